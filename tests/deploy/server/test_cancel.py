"""Cancelling real processes: with a node's own runner, a shared one, and a shared one of the release."""

import pytest

from tests.support.builds import FIFTH_CODE, extract_release
from tests.support.clusters import Cluster
from tests.support.jobs import HeldJob
from tests.support.nodes import configuration, node
from tests.support.processes import alive, until

pytestmark = pytest.mark.slow

SETTINGS = {"SlimFaas__GraceSeconds": "3600", "SlimFaas__BackoffSeconds": "0.01"}


def jobs(job):
    """After SIGTERM, `polite` exits with 0 once its step `cleanup` is released."""
    script = "trap 'echo stopping; hold cleanup; exit 0' TERM; echo working; hold"
    return {"polite": {"Command": job.command(script), "BackoffLimit": 5}}


def output(service, run):
    return b"".join(service.client.stream(f"/job/polite/{run}/logs"))


@pytest.mark.parametrize("runner", ["own", "shared", "released"])
def test_cancel_stops_process_and_keeps_output(tmp_path, runner):
    job = HeldJob(tmp_path)
    settings = {"SlimFaas__JobsConfiguration": configuration(jobs(job))}
    with Cluster(tmp_path, settings, names=["node"], shared_runner=runner != "own") as nodes:
        [service] = nodes
        (nodes.runner or service).settings |= SETTINGS
        if runner == "released":
            nodes.runner.build = extract_release(tmp_path / "release", release=FIFTH_CODE)
        nodes.start().ready()
        run, following = service.trigger("polite"), service.trigger("polite")
        service.until_status("polite", run, "Running")
        until(lambda: output(service, run) == b"working\n" and job.pids(), "it has written")
        assert service.client.request("POST", f"/runs/{run}/cancel").status == 200
        until(lambda: output(service, run) == b"working\nstopping\n", "it has got SIGTERM")
        assert service.row("polite", following)["Status"] == "Queued"
        job.release("cleanup")
        service.until_status("polite", run, "Failed")
        assert not alive(job.pids()[0])
        assert (service.row("polite", run)["Reason"], service.row("polite", run)["Attempts"]) == ("Cancelled", 1)
        assert output(service, run) == b"working\nstopping\n"
        service.until_status("polite", following, "Running")


def test_cancelled_run_does_not_restart_after_kill(tmp_path):
    job = HeldJob(tmp_path)
    with node(tmp_path / "data", jobs(job), **SETTINGS) as service:
        run = service.trigger("polite")
        job.ready()
        assert service.client.request("POST", f"/runs/{run}/cancel").status == 200
    with node(tmp_path / "data", jobs(job), **SETTINGS) as service:
        service.until_status("polite", run, "Failed")
        assert service.row("polite", run)["Reason"] == "Cancelled"
        [pid] = job.pids()
        assert not alive(pid)
