"""Faults, and what becomes of the runs that they hit.

At the end of each test, `recorder` checks what must always hold against what the API server saw.
"""

from __future__ import annotations

import json
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

import pytest

from tests.cluster.control_plane import ControlPlane
from tests.e2e.support.fault_world import SECONDS, TEMPLATE, FaultWorld, events_in_log, world
from tests.e2e.support.namespaces import await_account
from tests.e2e.support.platforms import job_policy, mutation
from tests.e2e.support.proxy import RETRY_AFTER_SECONDS, DropResponse, Hold, HoldResponse, Refuse, Rule
from tests.e2e.support.recorder import RUN
from tests.e2e.support.webhooks import silent_webhook
from tests.support.clusters import NAMES

ALONE: Final = ["node-0"]
RELEASE: Final = '"suspend":false'


@pytest.fixture
def one(plane: ControlPlane, tmp_path: Path) -> Iterator[FaultWorld]:
    with world(plane, tmp_path, ALONE) as made:
        yield made


@pytest.fixture
def three(plane: ControlPlane, tmp_path: Path) -> Iterator[FaultWorld]:
    with world(plane, tmp_path, NAMES) as made:
        yield made


def _trigger_and_hold(service: FaultWorld, job: str, method: str, body: str = "") -> tuple[str, Hold]:
    """Trigger a run, and hold back its first such request."""
    held = service.proxy.rule(Hold(), method, "/jobs", body)
    run = service.add_run(job)
    assert held.matched.wait(SECONDS)
    return run, held


# The connection to the API server -------------------------------------------------------------------------------------


def test_runs_survive_api_server_restart(plane: ControlPlane, one: FaultWorld) -> None:
    runs = [one.add_run("held") for _ in range(5)]
    one.until_status("Running", *runs[:2])
    plane.components["kube-apiserver"].kill()
    one.held_job.release()
    runs.append(one.add_run("held"))  # it is accepted all the same
    time.sleep(2)  # the length of the outage
    plane.start("kube-apiserver")
    one.until_status("Succeeded", *runs)


def test_node_accepts_runs_without_api_server(plane: ControlPlane, one: FaultWorld) -> None:
    plane.components["kube-apiserver"].kill()
    one.node.kill()
    one.cluster.start().ready()
    run = one.add_run("quick")
    one.cluster.until(lambda: "refused" in one.why(run).lower() or one.status(run) == "Pending", "it waits")
    plane.start("kube-apiserver")
    one.until_status("Succeeded", run)


def test_silent_watch_is_replaced(one: FaultWorld) -> None:
    silence = one.proxy.silence_watches()
    run = one.add_run("quick")
    assert silence.matched.wait(SECONDS)
    one.proxy.resume_watches()  # new watches work; the old connections stay open and silent
    one.until_status("Succeeded", run)
    silence.release()


@pytest.mark.parametrize(("status", "pause_seconds"), [(429, RETRY_AFTER_SECONDS), (500, 1)])
def test_transient_error_is_retried_after_pause(one: FaultWorld, status: int, pause_seconds: int) -> None:
    refusals = [one.proxy.rule(Refuse(status, 2), method, "/jobs") for method in ("POST", "PATCH")]
    one.until_status("Succeeded", one.add_run("quick"))
    for refusal in refusals:
        first, second = refusal.matched_at
        assert second - first >= pause_seconds


@pytest.mark.parametrize("method", ["POST", "PATCH"])
def test_lost_response_has_one_effect(one: FaultWorld, method: str) -> None:
    lost = one.proxy.rule(DropResponse(), method, "/jobs")
    run = one.add_run("held")
    one.finish(run)
    assert lost.status in (200, 201)


# A node dies ----------------------------------------------------------------------------------------------------------


def test_restart_creates_job_of_committed_run(one: FaultWorld) -> None:
    run, held = _trigger_and_hold(one, "held", "POST")
    one.node.kill()
    one.cluster.start().ready()
    one.finish(run)
    held.release()
    assert held.done.wait(SECONDS)
    assert held.status == 409, "its name is taken"


def _kill_between_create_and_record(service: FaultWorld) -> tuple[str, str]:
    """Kill the leader when a Job exists, but no response or watch has reported it. Returns the run and uid."""
    service.until_status("Succeeded", service.add_run("quick"))  # so it watches
    leader = service.cluster.leader()
    service.proxy.silence_watches()
    held = service.proxy.rule(HoldResponse(), "POST", "/jobs")
    run = service.add_run("held")
    assert held.done.wait(SECONDS)
    uid = _uid(service, run)
    assert {event for event, each in events_in_log(leader) if each == run} == {"RunEnqueued", "RunAdmitted"}
    service.proxy.resume_watches()  # for new watches only
    leader.kill()
    return run, uid


def _uid(service: FaultWorld, run: str) -> str:
    job = service.job(run)
    assert job is not None
    return str(job["metadata"]["uid"])


def test_restart_adopts_created_job(one: FaultWorld) -> None:
    run, uid = _kill_between_create_and_record(one)
    one.cluster.start().ready()
    one.finish(run)
    assert _uid(one, run) == uid


@contextmanager
def _policy(one: FaultWorld, field: str, value: object, condition: str = "true") -> Iterator[None]:
    """Let the API server write this into the `spec` of all Jobs for which the condition holds."""
    policy = mutation(f"Object{{spec: Object.spec{{{field}: {json.dumps(value)}}}}}")
    policy["matchConditions"] = [{"name": "condition", "expression": condition}]
    with job_policy(one.admin, one.namespace, policy, lambda job: job.body["spec"].get(field) == value):
        yield


@pytest.fixture
def _jobs_without_time_to_live_get_one(one: FaultWorld) -> Iterator[None]:
    """Many clusters have such a policy."""
    with _policy(one, "ttlSecondsAfterFinished", 0, "!has(object.spec.ttlSecondsAfterFinished)"):
        yield


@pytest.mark.usefixtures("_jobs_without_time_to_live_get_one")
def test_short_ttl_loses_no_outcome_in_outage(one: FaultWorld) -> None:
    run = one.add_run("fleeting")
    one.until_status("Running", run)
    one.node.kill()
    one.held_job.release()

    def has_ended() -> bool:
        job = one.job(run)
        return job is not None and any(each["type"] == "Complete" for each in job["status"].get("conditions", ()))

    one.cluster.until(has_ended, "its Job has ended")
    time.sleep(3)  # longer than either time to live
    one.cluster.start().ready()
    one.cluster.until(lambda: one.is_cleaned_up(run), "the Job expires once its outcome is known")
    assert ("RunSucceeded", run) in events_in_log(one.node)


# Another leader -------------------------------------------------------------------------------------------------------


def test_next_leader_creates_missing_job(three: FaultWorld) -> None:
    run, held = _trigger_and_hold(three, "held", "POST")
    three.cluster.leader().kill()
    three.finish(run)
    held.release()
    assert held.done.wait(SECONDS)
    assert held.status == 409


def test_next_leader_adopts_created_job(three: FaultWorld) -> None:
    run, uid = _kill_between_create_and_record(three)
    three.finish(run)
    assert _uid(three, run) == uid


def test_late_release_after_delete_starts_nothing(three: FaultWorld) -> None:
    run, held = _trigger_and_hold(three, "long", "PATCH", RELEASE)
    # The next leader must not release it before it is deleted.
    three.proxy.rule(Refuse(500, 1 << 30), "PATCH", "/jobs", RELEASE)
    three.cluster.leader().kill()
    three.cluster.leader()
    three.delete(run)
    held.release()
    assert held.done.wait(SECONDS)
    three.cluster.until(lambda: three.is_cleaned_up(run), "nothing of it is there")


# Requests that arrive late --------------------------------------------------------------------------------------------


def test_late_requests_of_dead_leader_change_nothing(three: FaultWorld) -> None:
    running, ended, deleted = (
        dict([_trigger_and_hold(three, job, "POST"), _trigger_and_hold(three, job, "PATCH", RELEASE)])
        for job in ("long", "quick", "held")
    )
    a_minute_later = time.monotonic() + 60
    three.proxy.rule(Refuse(500, 1 << 30), "PATCH", "/jobs/held", RELEASE)  # they are deleted before they start
    three.cluster.leader().kill()
    three.until_status("Running", *running)
    three.until_status("Succeeded", *ended)
    for run in deleted:
        three.delete(run)
    three.cluster.until(lambda: all(map(three.is_cleaned_up, deleted)), "their names are free")
    time.sleep(max(0, a_minute_later - time.monotonic()))

    late = [*running.values(), *ended.values(), *deleted.values()]
    for held in late:
        held.release()
        assert held.done.wait(SECONDS)
    assert [held.status for held in late] == [409, 200, 409, 200, 201, 404]
    three.cluster.until(lambda: all(map(three.is_cleaned_up, deleted)), "the late Job is swept")
    found = [(three.status(run), len(three.pods(run))) for run in (*running, *ended)]
    assert found == 2 * [("Running", 1)] + 2 * [("Succeeded", 1)]


def test_delete_waits_for_pod_in_creation(one: FaultWorld) -> None:
    one.until_status("Running", one.add_run("long"))
    with silent_webhook(one.admin, one.namespace, "pods", 30) as webhook:
        run, following = one.add_run("long"), one.add_run("long")
        with webhook.accept()[0]:
            assert one.node.request("DELETE", f"/job/long/{run}").status == 202
            assert one.status(following) == "Queued"
    one.until_status("Running", following)
    one.deleted[run] = one.recorder.revision()
    one.cluster.until(lambda: one.is_cleaned_up(run), "nothing of it is there")


def test_release_during_delete_starts_nothing(one: FaultWorld) -> None:
    run, release = _trigger_and_hold(one, "long", "PATCH", RELEASE)
    one.proxy.rule(Refuse(500, 1 << 30), "PATCH", "/jobs", RELEASE)
    deletion = one.proxy.rule(Hold(), "DELETE", "/jobs")
    one.node.kill()
    one.cluster.start().ready()
    assert one.node.request("DELETE", f"/job/long/{run}").status == 202
    assert deletion.matched.wait(SECONDS)
    release.release()
    one.cluster.until(lambda: "DeadlineExceeded" in str(one.job(run)) or bool(one.pods(run)), "it is acted upon")
    deletion.release()
    one.cluster.until(lambda: one.is_cleaned_up(run), "nothing of it is there")
    assert not [each for each in one.recorder.until_current() if each.kind == "Pod" and each.label(RUN) == run]
    one.deleted[run] = one.recorder.revision()


def test_delete_works_despite_deadline_policy(one: FaultWorld) -> None:
    with _policy(one, "activeDeadlineSeconds", 3600):
        run = one.add_run("long")
        one.until_status("Running", run)
        one.delete(run)
        one.cluster.until(lambda: one.is_cleaned_up(run), "nothing of it is there")


def test_create_after_delete_is_cleaned_up(one: FaultWorld) -> None:
    run, held = _trigger_and_hold(one, "long", "POST")
    one.delete(run)
    held.release()
    assert held.done.wait(SECONDS)
    one.cluster.until(lambda: one.is_cleaned_up(run), "nothing of it is there")


def test_create_after_run_ended_is_cleaned_up(one: FaultWorld) -> None:
    run, held = _trigger_and_hold(one, "quick", "POST")
    one.until_status("Succeeded", run)  # through another request, after this one had timed out
    assert one.admin.request("DELETE", f"{one.job_path(run)}?propagationPolicy=Background").status == 200
    one.cluster.until(lambda: one.is_cleaned_up(run), "its name is free")
    held.release()
    assert held.done.wait(SECONDS)
    assert held.status == 201
    one.cluster.until(lambda: one.is_cleaned_up(run), "nothing of it is there")
    assert one.status(run) == "Succeeded"


def test_release_after_run_ended_finds_nothing(one: FaultWorld) -> None:
    run, held = _trigger_and_hold(one, "quick", "PATCH", RELEASE)
    one.until_status("Succeeded", run)
    assert one.admin.request("DELETE", f"{one.job_path(run)}?propagationPolicy=Background").status == 200
    one.cluster.until(lambda: one.is_cleaned_up(run), "its Job is gone")
    held.release()
    assert held.done.wait(SECONDS)
    assert held.status == 404


# Changes by others ----------------------------------------------------------------------------------------------------


def test_externally_deleted_job_fails_run(one: FaultWorld) -> None:
    run, other = one.add_run("long"), one.add_run("long")
    one.until_status("Running", run, other)
    assert one.admin.request("DELETE", f"{one.job_path(run)}?propagationPolicy=Background").status == 200
    one.until_status("Failed", run)
    row = one.row(run)
    assert row is not None
    assert row["Reason"] == "JobVanished"
    third = one.add_run("long")
    one.until_status("Running", third)
    assert one.is_cleaned_up(run)


def test_recreated_job_keeps_slot_until_pods_end(one: FaultWorld) -> None:
    run, other, third = (one.add_run("stubborn") for _ in range(3))
    one.until_status("Running", run, other)
    one.held_job.ready(times=2)
    job = one.job(run)
    assert job is not None
    assert one.admin.request("DELETE", f"{one.job_path(run)}?propagationPolicy=Background").status == 200
    metadata = {"name": job["metadata"]["name"], "labels": job["metadata"]["labels"]}
    replacement = {"metadata": metadata, "spec": {"suspend": True, "template": TEMPLATE}}
    assert one.admin.post(one.job_path(run).rpartition("/")[0], replacement).status == 201
    one.until_status("Running", third)
    assert one.status(run) == "Failed"
    assert one.is_cleaned_up(run)


def test_externally_suspended_job_stays_suspended(one: FaultWorld) -> None:
    run = one.add_run("long")
    one.until_status("Running", run)
    assert one.admin.request("PATCH", one.job_path(run), {"spec": {"suspend": True}}).status == 200
    one.cluster.until(lambda: "suspended from outside" in one.why(run), "the wait reason is shown")
    one.node.kill()
    one.cluster.start().ready()
    other = one.add_run("quick")
    one.until_status("Succeeded", other)
    assert "suspended from outside" in one.why(run)
    assert one.pods(run) == []


def test_modified_job_is_still_released(one: FaultWorld) -> None:
    one.proxy.rule(Refuse(500, 3), "PATCH", "/jobs", RELEASE)
    run = one.add_run("quick")
    one.cluster.until(lambda: one.job(run) is not None, "there is a Job")
    for limit in (2, 3):
        assert one.admin.request("PATCH", one.job_path(run), {"spec": {"backoffLimit": limit}}).status == 200
    one.until_status("Succeeded", run)


def test_job_suspended_by_policy_is_reported(one: FaultWorld) -> None:
    with _policy(one, "suspend", True):
        run = one.add_run("quick")
        one.cluster.until(lambda: "suspended from outside" in one.why(run), "the wait reason is shown")


def test_suspension_during_downtime_is_noticed_and_costs_an_attempt(one: FaultWorld) -> None:
    run = one.add_run("long")
    one.until_status("Running", run)
    assert one.admin.request("PATCH", one.job_path(run), {"spec": {"backoffLimit": 2}}).status == 200

    def unseen(suspend: bool) -> None:
        one.node.kill()
        assert one.admin.request("PATCH", one.job_path(run), {"spec": {"suspend": suspend}}).status == 200
        one.cluster.until(lambda: bool(one.pods(run)) is not suspend, "it is so")
        one.cluster.start().ready()

    for status in ("Running", "Running", "Failed"):
        unseen(suspend=True)
        one.until_status("Pending", run)
        unseen(suspend=False)
        one.until_status(status, run)
    assert (one.row(run) or {})["Reason"] == "BackoffLimitExceeded"


def test_job_without_labels_keeps_its_run(one: FaultWorld) -> None:
    run = one.add_run("long")
    one.until_status("Running", run)
    labels = dict.fromkeys(("slimfaas-cluster", "slimfaas-job-element-id", "slimfaas-job-name"))
    assert one.admin.request("PATCH", one.job_path(run), {"metadata": {"labels": labels}}).status == 200
    [pod] = one.pods(run)
    path = f"/api/v1/namespaces/{one.namespace}/pods/{pod['metadata']['name']}"
    assert one.admin.request("DELETE", path).status == 200
    one.cluster.until(lambda: (one.row(run) or {})["Attempts"] == 2, "there is another attempt")
    one.node.kill()
    one.cluster.start().ready()
    one.until_status("Succeeded", one.add_run("quick"))
    assert one.status(run) == "Running"


def test_evicted_pod_counts_as_attempt(one: FaultWorld) -> None:
    run = one.add_run("held")
    one.until_status("Running", run)
    [pod] = one.pods(run)
    name = pod["metadata"]["name"]
    path = f"/api/v1/namespaces/{one.namespace}/pods/{name}/eviction"
    eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name, "namespace": one.namespace}}
    assert one.admin.post(path, eviction).status == 201
    one.cluster.until(lambda: name not in [each["metadata"]["name"] for each in one.pods(run)], "the pod is gone")
    one.held_job.release()
    one.until_status("Succeeded", run)
    row = one.row(run)
    assert row is not None
    assert row["Attempts"] == 2


def test_job_quota_delays_run(one: FaultWorld) -> None:
    quotas = f"/api/v1/namespaces/{one.namespace}/resourcequotas"
    metadata = {"name": "none", "namespace": one.namespace}
    quota = {"metadata": metadata, "spec": {"hard": {"count/jobs.batch": "3"}}}  # three Jobs of others exist
    assert one.admin.post(quotas, quota).status == 201
    one.cluster.until(lambda: "used" in one.admin.get(f"{quotas}/none").body.get("status", {}), "it is counted")
    creations = one.proxy.rule(Rule(times=3), "POST", "/jobs")
    run = one.add_run("quick")
    one.cluster.until(lambda: "exceeded quota" in one.why(run), "the wait reason is shown")
    one.cluster.until(lambda: len(creations.matched_at) == 3, "it is tried again")
    first, second, third = creations.matched_at
    assert second - first >= 1
    assert third - second >= 2
    assert one.admin.request("DELETE", f"{quotas}/none").status == 200
    one.until_status("Succeeded", run)


def test_pod_quota_is_reported(one: FaultWorld) -> None:
    quotas = f"/api/v1/namespaces/{one.namespace}/resourcequotas"
    quota = {"metadata": {"name": "no-pods", "namespace": one.namespace}, "spec": {"hard": {"pods": "0"}}}
    assert one.admin.post(quotas, quota).status == 201
    one.cluster.until(lambda: "used" in one.admin.get(f"{quotas}/no-pods").body.get("status", {}), "it is counted")
    run = one.add_run("quick")
    one.cluster.until(lambda: "exceeded quota: no-pods" in one.why(run), "the wait reason is shown")
    assert one.status(run) == "Pending"
    assert one.admin.request("DELETE", f"{quotas}/no-pods").status == 200
    one.until_status("Succeeded", run)


def test_namespace_deletion_fails_active_runs_only(one: FaultWorld) -> None:
    path = f"/api/v1/namespaces/{one.namespace}"
    one.namespace_deleted = True
    kept = {"metadata": {"name": "kept", "finalizers": ["example.org/held"]}}
    assert one.admin.post(f"{path}/configmaps", kept).status == 201
    run = one.add_run("long")
    one.until_status("Running", run)
    assert one.admin.request("DELETE", path).status == 200
    one.until_status("Failed", run)
    waiting = one.add_run("quick")
    one.cluster.until(lambda: "being terminated" in one.why(waiting), "the wait reason is shown")
    assert one.admin.request("PATCH", f"{path}/configmaps/kept", {"metadata": {"finalizers": []}}).status == 200
    one.cluster.until(lambda: one.admin.get(path).status == 404, "the namespace is gone")
    assert one.admin.post("/api/v1/namespaces", {"metadata": {"name": one.namespace}}).status == 201
    await_account(one.admin, one.namespace)
    one.until_status("Succeeded", waiting)
