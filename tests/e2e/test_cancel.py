"""Cancelling runs on a real control plane, where stopping a Job deletes its pod with the output."""

from tests.e2e.support.fault_world import CAP, SECONDS, events_in_log, world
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


def report_exit(service, run):
    """Report that the run's container has exited with 0, while its pod is still `Running`, as a kubelet does."""
    service.until_status("Running", run)
    [pod] = service.pods(run)
    [container] = pod["status"]["containerStatuses"]
    started_at = container["state"]["running"]["startedAt"]
    exit_with_0 = {"exitCode": 0, "reason": "Completed", "startedAt": started_at, "finishedAt": started_at}
    container |= {"ready": False, "state": {"terminated": exit_with_0}}
    path = f"/api/v1/namespaces/{service.namespace}/pods/{pod['metadata']['name']}/status"
    del pod["metadata"]["resourceVersion"]
    assert service.admin.request("PUT", path, pod).status == 200
    service.cluster.until(lambda: ("AttemptEnded", run) in events_in_log(service.node), "the log has the exit")


def test_stop_after_the_exit_keeps_the_success(plane, tmp_path):
    with world(plane, tmp_path, ["node-0"]) as service:
        cancelled, deleted = service.add_run("held"), service.add_run("held")
        report_exit(service, deleted)
        service.delete(deleted)
        assert service.node.get(f"/runs/{deleted}")["Status"] == "Succeeded"

        report_exit(service, cancelled)
        assert (service.status(cancelled), service.node.get(f"/runs/{cancelled}")["Status"]) == ("Running", "Running")
        refused = service.node.request("POST", f"/runs/{cancelled}/cancel")
        assert (refused.status, "exited with 0" in refused.body["detail"]) == (409, True)
        assert service.node.request("POST", f"/runs/cancel?id={cancelled}").body == {"Count": 0}
        service.finish(cancelled)
