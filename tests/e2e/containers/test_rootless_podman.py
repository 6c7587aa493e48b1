"""Podman as an unprivileged user. Jobs use the host's network: a bridge needs /dev/net/tun, which CI keeps for root."""

import json

import pytest

from slimjobs.core import ports
from slimjobs.core.orchestrators.containers import creation
from slimjobs.eventlog.events.definitions import Resources
from tests.core.orchestrators.support import contract
from tests.core.orchestrators.support.contract import UNTIL_TERMINATED, endings, shell, started
from tests.e2e.containers.support.engines import NOBODY, real_engine
from tests.e2e.containers.support.worlds import open_world, until


@pytest.fixture(scope="module")
def engine():
    with real_engine("rootless") as running:
        yield running


@pytest.fixture(autouse=True)
def host_network(monkeypatch):
    monkeypatch.setattr(creation, "networks_of", lambda *_: ("host",))


@pytest.fixture
async def contract_world(engine, tmp_path):
    async with open_world(engine, tmp_path) as opened:
        yield opened


class TestContract(contract.OrchestratorContract):
    pass


async def test_root_in_a_job_is_the_engines_user(engine, contract_world):
    container = json.dumps({"Mounts": [f"{engine.directory}:/shared"]}).encode()
    job = await contract_world.run(shell("id -u; touch /shared/mark", container=container))
    assert await contract_world.output(job) == b"0\n"
    assert (engine.directory / "mark").stat().st_uid == NOBODY


async def test_job_with_limits_and_another_user_is_adopted_with_its_result(engine, tmp_path):
    limits = Resources(limits={"cpu": "500m", "memory": "32Mi"})
    script = f"id -u > $SLIMFAAS_RESULT_FILE; {UNTIL_TERMINATED}"
    async with open_world(engine, tmp_path) as world:
        job = await started(world, shell(script, resources=limits, keep_result=True, container=b'{"User": "1234"}'))
    async with open_world(engine, tmp_path) as world:
        await world.runner.carry_out(ports.Stop(job.run, job.name, job.uid))
        job = await world.ended(job)
        assert (endings(job), job.result) == ([(7, "Error")], ports.ObservedResult(b"1234\n"))
        assert await world.output(job) == b"ready\nstopping\n"
        await until(lambda: engine.has_none(job.name))
