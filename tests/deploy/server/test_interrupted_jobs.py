"""Stopping a node or a shared runner gives its jobs the grace period, and never turns half a job into a success."""

from __future__ import annotations

import json
import signal

import pytest

from tests.support.clusters import cluster
from tests.support.jobs import HeldJob
from tests.support.processes import alive, descendants, until

pytestmark = pytest.mark.slow

SETTINGS = {"SlimFaas__GraceSeconds": "3600"}


@pytest.mark.parametrize("shared", [False, True], ids=["own runner", "shared runner"])
@pytest.mark.parametrize(
    ("second", "exit_code"), [(None, 0), (signal.SIGTERM, 1), (signal.SIGKILL, -9)], ids=["waits", "TERM", "KILL"]
)
def test_interrupted_job_is_lost(tmp_path, shared, second, exit_code):
    job = HeldJob(tmp_path)
    export = job.command(f"trap 'hold cleanup; touch {tmp_path}/cleaned; exit 0' TERM; hold")
    definitions = {
        "export": {"Command": export, "BackoffLimit": 0, "OnSuccess": ["publish"]},
        "publish": {"Command": ["true"]},
    }
    with cluster(tmp_path, definitions, SETTINGS, names=["node"], shared_runner=shared) as nodes:
        [running] = nodes
        owner = nodes.runner or running
        run_id = running.trigger("export")
        job.ready()
        children = descendants(owner.pid)
        owner.signal(signal.SIGTERM)
        job.ready("cleanup")
        owner.expect_log("waiting for jobs to end")
        if second is None:
            job.release("cleanup")
        else:
            owner.signal(second)
        assert owner.exit_code() == exit_code
        until(lambda: not any(map(alive, children)), "its children are gone")
        assert (tmp_path / "cleaned").exists() == (second is None)
        running.kill()
        nodes.start().ready()
        running.until_status("export", run_id, "Failed")
        assert "NodeLost" in json.dumps(running.row("export", run_id)["Events"])
        assert running.client.request("GET", "/job/publish").body == []
