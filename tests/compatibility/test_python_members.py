"""The released Python names keep their public members and parameters.

`python_members.json` is the result of `python_members.members` on release 0.1.0.
"""

import json
from pathlib import Path

import trio

from slimjobs.core.configuration.document.services import Service
from slimjobs.core.orchestrators.shared import open_remote
from slimjobs.core.ports import ObservedService, ServicesListed
from tests.compatibility.python_members import accepts_released_calls, members
from tests.compatibility.releases import FIRST_RELEASE
from tests.core.orchestrators.shared.support.shared_world import free_address, served

RELEASED = json.loads(Path(__file__).with_name("python_members.json").read_text())


def test_released_members_exist():
    assert sorted(RELEASED.keys() - members(FIRST_RELEASE.load("python.json")).keys()) == []


def test_released_parameters_are_accepted():
    current = members(FIRST_RELEASE.load("python.json"))
    broken = [name for name in RELEASED.keys() & current if not accepts_released_calls(RELEASED[name], current[name])]
    assert {name: current[name] for name in broken} == {}


async def test_serve_runner_accepts_a_runner_with_only_lookout():
    class ReleasedRunner:
        def lookout(self):
            return self

        async def next(self, declared):
            return ServicesListed(tuple(ObservedService(name, ready=True) for name in declared))

    with free_address() as address, trio.fail_after(10):
        async with served(ReleasedRunner(), address), open_remote(address) as remote:
            event = await remote.lookout().next({"web": Service(("serve",), 8081)})
    assert event == ServicesListed((ObservedService("web", ready=True),))
