"""The output of a failed pod outlives its Job and the node that read it."""

from __future__ import annotations

import json
from contextlib import suppress

from slimjobs.client import ClientError
from tests.e2e.support.fault_world import SECONDS, events_in_log, world
from tests.e2e.support.proxy import Hold
from tests.support.clusters import NAMES
from tests.support.nodes import slimjobs


def assert_logs_show_why(service, run):
    service.cluster.settle()
    for node in service.cluster.started:
        shown = slimjobs("logs", f"doomed/{run}", "--url", node.url)
        assert shown.returncode == 0, shown.stderr
        assert shown.stdout.endswith("4999\n5000\nno database\n")
        assert len(shown.stdout) == 4096


def test_logs_survive_job_and_leader(plane, tmp_path):
    with world(plane, tmp_path, NAMES) as service:
        run = service.add_run("doomed")
        service.cluster.until(lambda: service.row(run) is None and service.is_cleaned_up(run), "its Job is gone")
        service.cluster.until(lambda: ("RunsExpired", "") in events_in_log(service.node), "the log has its expiry")
        service.cluster.leader().kill()
        service.cluster.leader()
        assert service.row(run) is None
        assert_logs_show_why(service, run)
        events = slimjobs("events", "--run", run, "--type", "RunEnqueued", "--json", "--url", service.node.url).stdout
        assert json.loads(events)["Actor"]["Address"] == "127.0.0.1"


def test_next_leader_repeats_unfinished_read(plane, tmp_path):
    with world(plane, tmp_path, NAMES) as service:
        held = service.proxy.rule(Hold(), "GET", "/log")
        run = service.add_run("doomed")
        assert held.matched.wait(SECONDS)
        service.cluster.leader().kill()
        assert service.job(run) is not None
        service.cluster.until(lambda: service.is_cleaned_up(run), "its Job is gone")
        held.release()
        assert_logs_show_why(service, run)


def test_ignored_eviction_keeps_numbers_and_outputs(plane, tmp_path):
    def output(path, attempt):
        with suppress(ClientError):
            return b"".join(service.node.client.stream(f"{path}/{run}/logs?attempt={attempt}"))
        return b""

    with world(plane, tmp_path, ["node-0"]) as service:
        run = service.add_run("preemptible")
        service.until_status("Running", run)
        service.cluster.until(lambda: output("/job/preemptible", 1), "the first attempt writes")
        first, name = output("/job/preemptible", 1), service.pods(run)[0]["metadata"]["name"]
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}}
        path = f"/api/v1/namespaces/{service.namespace}/pods/{name}"
        assert service.admin.post(f"{path}/eviction", eviction).status == 201
        service.cluster.until(lambda: service.admin.get(path).status == 404, "the evicted pod is gone")
        service.node.kill()
        service.cluster.start().ready()

        service.cluster.until(lambda: output("/job/preemptible", 2), "the second attempt writes")
        second = output("/job/preemptible", 2)
        assert second != first
        assert "failed" not in service.job(run)["status"], "Kubernetes has not counted the first pod"
        assert output("/job/preemptible", 1) == b""
        service.cluster.until(lambda: service.row(run)["Attempts"] == 2, "the log has the second attempt")

        service.held_job.release(code=3)
        service.cluster.until(lambda: service.is_cleaned_up(run), "its Job is gone")
        assert output("/runs", 2) == second
        assert output("/runs", 1) in (first, b"")  # the pod may have been gone before it was read
