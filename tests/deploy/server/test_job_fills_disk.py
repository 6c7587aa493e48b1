"""A job that fills a real volume can be cancelled and deleted, and stays stopped after a crash."""

from __future__ import annotations

from contextlib import ExitStack, contextmanager

import pytest

from tests.deploy.support.volumes import tmpfs
from tests.support.nodes import SLIMJOBS, Node, configuration
from tests.support.processes import alive, until

pytestmark = pytest.mark.slow

# It takes every block that becomes free, and lists its pid outside the volume once that is full.
FILL = 'fill() { cat /dev/zero >> "$1/volume/fill" 2> /dev/null; }; fill "$1"; echo $$ >> "$1/pids"; '
FILL += 'while :; do fill "$1"; sleep 0.01; done'


@contextmanager
def service(directory, volumes, shared):
    """A node. Its runner is on the small volume, and so is its log unless the runner is shared."""
    definitions = {"fill": {"Command": ["sh", "-c", FILL, "sh", str(directory)], "BackoffLimit": 5}}
    on_volume = {"SlimData__Directory": str(directory / "volume" / "data"), "SlimFaas__BackoffSeconds": "0"}
    settings = on_volume | {"SlimFaas__JobsConfiguration": configuration(definitions)}
    program = (*volumes.prefix, *SLIMJOBS)
    with ExitStack() as stack:
        if shared:
            address = {"SlimFaas__Runner": f"unix:{directory}/s"}
            stack.callback(Node(on_volume | address, "runner", program).kill)
            settings |= address | {"SlimData__Directory": str(directory / "data")}
        running = Node(settings, program=program)
        stack.callback(running.kill)
        yield running.ready()


@pytest.mark.parametrize(("shared", "action"), [(False, "cancel"), (True, "delete")], ids=["own", "shared"])
def test_job_that_fills_the_disk_is_stopped(tmp_path, shared, action):
    pids = tmp_path / "pids"
    with tmpfs(tmp_path / "volume") as volumes:
        with service(tmp_path, volumes, shared) as running:
            run_id = running.trigger("fill")
            until(lambda: pids.exists() and pids.read_text().endswith("\n"), "the volume is full")
            request = ("POST", f"/runs/{run_id}/cancel") if action == "cancel" else ("DELETE", f"/job/fill/{run_id}")
            assert running.client.request(*request).status == 200
            until(lambda: occupied(running) == 0, "its slot is free")
            assert not alive(int(pids.read_text()))
        with service(tmp_path, volumes, shared) as again:
            assert occupied(again) == 0
    assert len(pids.read_text().split()) == 1


def occupied(running):
    return sum(each["Occupied"] for each in running.client.request("GET", "/jobs/status").body["Definitions"])
