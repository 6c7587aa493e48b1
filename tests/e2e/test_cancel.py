"""Cancelling runs on a real control plane, where stopping a Job deletes its pod with the output."""

from tests.e2e.support.fault_world import CAP, SECONDS, world
from tests.e2e.support.proxy import Hold
from tests.support.processes import until


def cancel(service, run):
    """Cancel a run, and from then on let the recorder refuse new pods of it."""
    assert service.node.client.request("POST", f"/runs/{run}/cancel").status == 200
    service.deleted[run] = service.recorder.revision()


def output(service, run):
    return b"".join(service.node.client.stream(f"/job/talkative/{run}/logs"))


def test_cancel_keeps_output_and_cap(plane, tmp_path):
    with world(plane, tmp_path, ["node-0"]) as service:
        *running, queued = [service.trigger("talkative") for _ in range(CAP + 1)]
        service.until_status("Running", *running)
        until(lambda: output(service, running[0]) == b"working\n", "it has written", SECONDS)
        cancel(service, running[0])
        assert service.pods(running[0])
        assert service.status(queued) == "Queued"
        service.until_status("Failed", running[0])
        service.until_status("Running", queued)
        until(lambda: service.is_cleaned_up(running[0]), "its pod is gone", SECONDS)
        assert (service.row(running[0])["Reason"], output(service, running[0])) == ("Cancelled", b"working\n")


def test_next_leader_finishes_cancellation(plane, tmp_path):
    with world(plane, tmp_path, ["node-0", "node-1", "node-2"]) as service:
        run = service.trigger("talkative")
        service.until_status("Running", run)
        until(lambda: output(service, run) == b"working\n", "it has written", SECONDS)
        held = service.proxy.rule(Hold(), "GET", "/log")
        assert service.node.client.request("POST", f"/runs/cancel?id={run}").body == {"Count": 1}
        assert held.matched.wait(SECONDS)
        service.kill(service.leader())
        service.deleted[run] = service.recorder.revision()
        service.until_status("Failed", run)
        held.release()
        until(lambda: service.is_cleaned_up(run), "its pod is gone", SECONDS)
        assert (service.row(run)["Reason"], output(service, run)) == ("Cancelled", b"working\n")
