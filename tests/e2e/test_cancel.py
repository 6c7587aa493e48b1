"""Cancelling runs on a real control plane, where stopping a Job deletes its pod with the output."""

from tests.e2e.support.fault_world import CAP, SECONDS, world
from tests.e2e.support.proxy import Hold
from tests.support.clusters import NAMES


def cancel(service, run):
    """Cancel a run, and from then on let the recorder refuse new pods of it."""
    assert service.node.request("POST", f"/runs/{run}/cancel").status == 200
    service.deleted[run] = service.recorder.revision()


def output(service, run):
    return service.cluster.request("GET", f"/job/talkative/{run}/logs").content


def test_cancel_keeps_output_and_cap(plane, tmp_path):
    with world(plane, tmp_path, ["node-0"]) as service:
        *running, queued = [service.add_run("talkative") for _ in range(CAP + 1)]
        service.until_status("Running", *running)
        service.cluster.until(lambda: output(service, running[0]) == b"working\n", "it has written")
        cancel(service, running[0])
        service.held_job.ready("cleanup")
        assert service.pods(running[0])
        assert service.status(queued) == "Queued"
        service.held_job.release("cleanup")
        service.until_status("Failed", running[0])
        service.until_status("Running", queued)
        service.cluster.until(lambda: service.is_cleaned_up(running[0]), "its pod is gone")
        assert (service.row(running[0])["Reason"], output(service, running[0])) == ("Cancelled", b"working\n")


def test_next_leader_finishes_cancellation(plane, tmp_path):
    with world(plane, tmp_path, NAMES) as service:
        run = service.add_run("talkative")
        service.until_status("Running", run)
        service.cluster.until(lambda: output(service, run) == b"working\n", "it has written")
        held = service.proxy.rule(Hold(), "GET", "/log")
        assert service.node.request("POST", f"/runs/cancel?id={run}").body == {"Count": 1}
        assert held.matched.wait(SECONDS)
        service.cluster.leader().kill()
        service.deleted[run] = service.recorder.revision()
        service.held_job.ready("cleanup")
        service.held_job.release("cleanup")
        service.until_status("Failed", run)
        held.release()
        service.cluster.until(lambda: service.is_cleaned_up(run), "its pod is gone")
        assert (service.row(run)["Reason"], output(service, run)) == ("Cancelled", b"working\n")
