"""Stopping a node or a shared runner gives its jobs the grace period, and never turns half a job into a success."""

from __future__ import annotations

import json
import signal
from contextlib import ExitStack, contextmanager

import pytest

from tests.support.nodes import Node, node
from tests.support.processes import alive, descendants, until

pytestmark = pytest.mark.slow

EXPORT = """
cd "$1"
trap 'touch cleaning; until [ -e go ]; do sleep 0.01; done; touch cleaned; exit 0' TERM
touch started
while :; do sleep 0.01; done
"""
SETTINGS = {"SlimFaas__GraceSeconds": "3600"}


@contextmanager
def service(directory, shared):
    """Yields a node, and the process that owns its jobs."""
    definitions = {
        "export": {"Command": ["sh", "-c", EXPORT, "sh", str(directory)], "BackoffLimit": 0, "OnSuccess": ["publish"]},
        "publish": {"Command": ["true"]},
    }
    settings = SETTINGS | ({"SlimFaas__Runner": f"unix:{directory}/s"} if shared else {})
    with ExitStack() as stack:
        runner = None
        if shared:
            runner = Node(settings | {"SlimData__Directory": str(directory / "runner")}, "runner")
            stack.callback(runner.kill)
        running = stack.enter_context(node(directory / "data", definitions, **settings))
        yield running, (runner or running).ready()


@pytest.mark.parametrize("shared", [False, True], ids=["own runner", "shared runner"])
@pytest.mark.parametrize(
    ("second", "exit_code"), [(None, 0), (signal.SIGTERM, 1), (signal.SIGKILL, -9)], ids=["waits", "TERM", "KILL"]
)
def test_interrupted_job_is_lost(tmp_path, shared, second, exit_code):
    with service(tmp_path, shared) as (running, owner):
        run_id = running.trigger("export")
        until((tmp_path / "started").exists, "the job runs")
        children = descendants(owner.pid)
        owner.signal(signal.SIGTERM)
        until((tmp_path / "cleaning").exists, "the job cleans up")
        if second is None:
            (tmp_path / "go").touch()
        else:
            owner.signal(second)
        assert owner.exit_code() == exit_code
        until(lambda: not any(map(alive, children)), "its children are gone")
        assert owner.logged("waiting for jobs to end")
        assert (tmp_path / "cleaned").exists() == (second is None)
    with service(tmp_path, shared) as (running, _):
        running.until_status("export", run_id, "Failed")
        assert "NodeLost" in json.dumps(running.row("export", run_id)["Events"])
        assert running.client.request("GET", "/job/publish").body == []
