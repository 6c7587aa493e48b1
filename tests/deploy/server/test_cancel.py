"""Cancelling real processes: with a node's own runner, a shared one, and a shared one of the release."""

import tempfile
from contextlib import ExitStack, contextmanager

import pytest

from tests.support.builds import CURRENT, extract_release
from tests.support.nodes import Node, node
from tests.support.processes import alive, until

pytestmark = pytest.mark.slow

SETTINGS = {"SlimFaas__GraceSeconds": "20", "SlimFaas__BackoffSeconds": "0.01"}


def jobs(directory):
    """`polite` notes each attempt. After SIGTERM, it exits with 0 once the file `go` exists."""
    leave = f"echo stopping; until [ -e {directory}/go ]; do sleep 0.02; done; exit 0"
    script = f"trap '{leave}' TERM; echo working; echo $$ >> {directory}/pids; while :; do sleep 0.02 & wait; done"
    return {"polite": {"Command": ["/bin/sh", "-c", script], "BackoffLimit": 5}}


def pids(directory):
    return [int(each) for each in (directory / "pids").read_text().split()] if (directory / "pids").exists() else []


def output(service, run):
    return b"".join(service.client.stream(f"/job/polite/{run}/logs"))


@contextmanager
def shared_runner(directory, build):
    """Yields its address."""
    with tempfile.TemporaryDirectory() as folder:
        address = f"unix:{folder}/runner.sock"
        settings = {"SlimData__Directory": str(directory / "runner"), "SlimFaas__Runner": address, **SETTINGS}
        with Node(build.environment(settings), "runner", build.command(directory / "imports")) as runner:
            runner.ready()
            yield address


@pytest.mark.parametrize("runner", ["own", "shared", "released"])
def test_cancel_stops_process_and_keeps_output(tmp_path, runner):
    with ExitStack() as stack:
        build = extract_release(tmp_path / "release") if runner == "released" else CURRENT
        address = "" if runner == "own" else stack.enter_context(shared_runner(tmp_path, build))
        settings = SETTINGS if runner == "own" else {"SlimFaas__Runner": address}
        service = stack.enter_context(node(tmp_path / "data", jobs(tmp_path), **settings))
        run, following = service.trigger("polite"), service.trigger("polite")
        service.until_status("polite", run, "Running")
        until(lambda: output(service, run) == b"working\n" and pids(tmp_path), "it has written")
        assert service.client.request("POST", f"/runs/{run}/cancel").status == 200
        until(lambda: output(service, run) == b"working\nstopping\n", "it has got SIGTERM")
        assert service.row("polite", following)["Status"] == "Queued"
        (tmp_path / "go").touch()
        service.until_status("polite", run, "Failed")
        assert not alive(pids(tmp_path)[0])
        assert (service.row("polite", run)["Reason"], service.row("polite", run)["Attempts"]) == ("Cancelled", 1)
        assert output(service, run) == (b"working\n" if runner == "released" else b"working\nstopping\n")
        service.until_status("polite", following, "Running")


def test_cancelled_run_does_not_restart_after_kill(tmp_path):
    with node(tmp_path / "data", jobs(tmp_path), **SETTINGS) as service:
        run = service.trigger("polite")
        until(lambda: pids(tmp_path), "it runs")
        assert service.client.request("POST", f"/runs/{run}/cancel").status == 200
    with node(tmp_path / "data", jobs(tmp_path), **SETTINGS) as service:
        service.until_status("polite", run, "Failed")
        assert service.row("polite", run)["Reason"] == "Cancelled"
        [pid] = pids(tmp_path)
        assert not alive(pid)
