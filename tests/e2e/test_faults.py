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
from tests.deploy.support.nodes import until
from tests.e2e.support.fault_world import SECONDS, TEMPLATE, World, after, world
from tests.e2e.support.namespaces import await_account
from tests.e2e.support.proxy import RETRY_AFTER_SECONDS, DropResponse, Hold, HoldResponse, Refuse, Rule
from tests.e2e.support.recorder import RUN
from tests.e2e.support.webhooks import silent_webhook

ALONE: Final = ["node-0"]
THREE: Final = ["node-0", "node-1", "node-2"]
RELEASE: Final = '"suspend":false'


@pytest.fixture
def one(plane: ControlPlane, tmp_path: Path) -> Iterator[World]:
    with world(plane, tmp_path, ALONE) as made:
        yield made


@pytest.fixture
def three(plane: ControlPlane, tmp_path: Path) -> Iterator[World]:
    with world(plane, tmp_path, THREE) as made:
        yield made


def _held_up(service: World, job: str, method: str, body: str = "") -> tuple[str, Hold]:
    """Trigger a run, and hold back its first such request."""
    held = service.proxy.rule(Hold(), method, "/jobs", body)
    run = service.trigger(job)
    assert held.matched.wait(SECONDS)
    return run, held


# The connection to the API server -------------------------------------------------------------------------------------


def test_jobs_start_and_end_through_the_death_of_the_api_server(plane: ControlPlane, one: World) -> None:
    runs = [one.trigger("brief") for _ in range(5)]
    one.until_status("Running", *runs[:2])
    plane.components["kube-apiserver"].kill()
    runs.append(one.trigger("brief"))  # it is accepted all the same
    after(2)
    plane.start("kube-apiserver")
    one.until_status("Succeeded", *runs)


def test_a_node_starts_and_takes_runs_while_there_is_no_api_server(plane: ControlPlane, one: World) -> None:
    plane.components["kube-apiserver"].kill()
    one.kill("node-0")
    one.start("node-0")
    run = one.trigger("quick")
    until(lambda: "refused" in one.why(run).lower() or one.status(run) == "Pending", "it waits", SECONDS)
    plane.start("kube-apiserver")
    one.until_status("Succeeded", run)


def test_a_watch_that_falls_silent_is_not_believed_for_ever(one: World) -> None:
    silence = one.proxy.silence_watches()
    run = one.trigger("quick")
    assert silence.matched.wait(SECONDS)
    one.proxy.resume_watches()  # new watches work; the old connections stay open and silent
    one.until_status("Succeeded", run)
    silence.release()


@pytest.mark.parametrize(("status", "pause_seconds"), [(429, RETRY_AFTER_SECONDS), (500, 1)])
def test_what_is_refused_for_now_is_asked_for_again_after_a_pause(one: World, status: int, pause_seconds: int) -> None:
    refusals = [one.proxy.rule(Refuse(status, 2), method, "/jobs") for method in ("POST", "PATCH")]
    one.until_status("Succeeded", one.trigger("quick"))
    for refusal in refusals:
        first, second = refusal.matched_at
        assert second - first >= pause_seconds


@pytest.mark.parametrize("method", ["POST", "PATCH"])
def test_what_was_done_and_never_answered_is_done_once(one: World, method: str) -> None:
    lost = one.proxy.rule(DropResponse(), method, "/jobs")
    run = one.trigger("brief")
    one.until_status("Succeeded", run)
    assert lost.status in (200, 201)


# A node dies ----------------------------------------------------------------------------------------------------------


def test_a_node_that_dies_between_commit_and_create_creates_it_in_its_next_life(one: World) -> None:
    run, held = _held_up(one, "brief", "POST")
    one.kill("node-0")
    one.start("node-0")
    one.until_status("Succeeded", run)
    held.release()
    assert held.done.wait(SECONDS)
    assert held.status == 409, "its name is taken"


def _kill_between_create_and_record(service: World) -> tuple[str, str]:
    """Kill the leader when a Job exists, but neither its answer nor a watch has told so. Returns the run and uid."""
    service.until_status("Succeeded", service.trigger("quick"))  # so it watches
    leader = service.leader()
    service.proxy.silence_watches()
    held = service.proxy.rule(HoldResponse(), "POST", "/jobs")
    run = service.trigger("brief")
    assert held.done.wait(SECONDS)
    uid = _uid(service, run)
    assert {event for event, each in service.log(leader) if each == run} == {"RunEnqueued", "RunAdmitted"}
    service.proxy.resume_watches()  # for new watches only
    service.kill(leader)
    return run, uid


def _uid(service: World, run: str) -> str:
    job = service.job(run)
    assert job is not None
    return str(job["metadata"]["uid"])


def test_a_node_that_dies_between_create_and_record_finds_what_it_created(one: World) -> None:
    run, uid = _kill_between_create_and_record(one)
    one.start("node-0")
    one.until_status("Succeeded", run)
    assert _uid(one, run) == uid


@contextmanager
def _policy(one: World, field: str, value: object, condition: str = "true") -> Iterator[None]:
    """Let the API server write this into the `spec` of all Jobs for which the condition holds."""
    path, metadata = "/apis/admissionregistration.k8s.io/v1/mutatingadmissionpol", {"metadata": {"name": "own-ideas"}}
    rule = {"apiGroups": ["batch"], "apiVersions": ["v1"], "operations": ["CREATE", "UPDATE"], "resources": ["jobs"]}
    here = {"matchLabels": {"kubernetes.io/metadata.name": one.namespace}}
    expression = f"Object{{spec: Object.spec{{{field}: {json.dumps(value)}}}}}"
    policy = {
        "reinvocationPolicy": "Never",
        "matchConstraints": {"resourceRules": [rule], "namespaceSelector": here},
        "matchConditions": [{"name": "condition", "expression": condition}],
        "mutations": [{"patchType": "ApplyConfiguration", "applyConfiguration": {"expression": expression}}],
    }
    assert one.admin.post(f"{path}icies", {**metadata, "spec": policy}).status == 201
    assert one.admin.post(f"{path}icybindings", {**metadata, "spec": {"policyName": "own-ideas"}}).status == 201
    probe = {"metadata": {"generateName": "probe-"}, "spec": {"template": TEMPLATE}}
    jobs = f"/apis/batch/v1/namespaces/{one.namespace}/jobs?dryRun=All"
    until(lambda: one.admin.post(jobs, probe).body["spec"].get(field) == value, "it is in force", SECONDS)
    try:
        yield
    finally:
        for kind in ("icybindings", "icies"):
            one.admin.request("DELETE", f"{path}{kind}/own-ideas")


@pytest.fixture
def _jobs_without_time_to_live_get_one(one: World) -> Iterator[None]:
    """Many clusters have such a policy."""
    with _policy(one, "ttlSecondsAfterFinished", 0, "!has(object.spec.ttlSecondsAfterFinished)"):
        yield


@pytest.mark.usefixtures("_jobs_without_time_to_live_get_one")
def test_a_time_to_live_that_is_shorter_than_the_outage_takes_no_outcome_away(one: World) -> None:
    run = one.trigger("fleeting")
    one.until_status("Running", run)
    one.kill("node-0")

    def has_ended() -> bool:
        job = one.job(run)
        return job is not None and any(each["type"] == "Complete" for each in job["status"].get("conditions", ()))

    until(has_ended, "its Job has ended", SECONDS)
    after(3)
    one.start("node-0")
    until(lambda: one.is_cleaned_up(run), "it lives no longer than it may, once its outcome is known", SECONDS)
    assert ("RunSucceeded", run) in one.log()


# Another leader -------------------------------------------------------------------------------------------------------


def test_another_leader_creates_what_the_one_that_died_had_not(three: World) -> None:
    run, held = _held_up(three, "brief", "POST")
    three.kill(three.leader())
    three.until_status("Succeeded", run)
    held.release()
    assert held.done.wait(SECONDS)
    assert held.status == 409


def test_another_leader_binds_what_the_one_that_died_had_created(three: World) -> None:
    run, uid = _kill_between_create_and_record(three)
    three.until_status("Succeeded", run)
    assert _uid(three, run) == uid


def test_a_release_of_a_leader_that_died_starts_nothing_after_a_delete(three: World) -> None:
    run, held = _held_up(three, "long", "PATCH", RELEASE)
    # Nobody else may release it before it is deleted.
    three.proxy.rule(Refuse(500, 1 << 30), "PATCH", "/jobs", RELEASE)
    three.kill(three.leader())
    three.leader()
    three.delete(run)
    held.release()
    assert held.done.wait(SECONDS)
    until(lambda: three.is_cleaned_up(run), "nothing of it is there", SECONDS)


# Requests that arrive late --------------------------------------------------------------------------------------------


def test_creates_and_releases_of_a_dead_leader_that_arrive_a_minute_late_change_nothing(three: World) -> None:
    running, ended, deleted = (
        dict([_held_up(three, job, "POST"), _held_up(three, job, "PATCH", RELEASE)])
        for job in ("long", "quick", "brief")
    )
    a_minute_later = time.monotonic() + 60
    three.proxy.rule(Refuse(500, 1 << 30), "PATCH", "/jobs/brief", RELEASE)  # they are deleted before they start
    three.kill(three.leader())
    three.until_status("Running", *running)
    three.until_status("Succeeded", *ended)
    for run in deleted:
        three.delete(run)
    until(lambda: all(map(three.is_cleaned_up, deleted)), "their names are free", SECONDS)
    after(max(0, a_minute_later - time.monotonic()))

    late = [*running.values(), *ended.values(), *deleted.values()]
    for held in late:
        held.release()
        assert held.done.wait(SECONDS)
    assert [held.status for held in late] == [409, 200, 409, 200, 201, 404]
    until(lambda: all(map(three.is_cleaned_up, deleted)), "the late Job is swept", SECONDS)
    found = [(three.status(run), len(three.pods(run))) for run in (*running, *ended)]
    assert found == 2 * [("Running", 1)] + 2 * [("Succeeded", 1)]


def test_a_delete_waits_for_a_pod_whose_creation_is_under_way(one: World) -> None:
    one.until_status("Running", one.trigger("long"))
    with silent_webhook(one.admin, one.namespace, "pods", 30) as webhook:
        run, following = one.trigger("long"), one.trigger("long")
        with webhook.accept()[0]:
            assert one.node.client.request("DELETE", f"/job/long/{run}").status == 202
            assert one.status(following) == "Queued"
    one.until_status("Running", following)
    one.deleted[run] = one.recorder.revision()
    until(lambda: one.is_cleaned_up(run), "nothing of it is there", SECONDS)


def test_a_release_that_arrives_in_the_middle_of_a_delete_starts_nothing(one: World) -> None:
    run, release = _held_up(one, "long", "PATCH", RELEASE)
    one.proxy.rule(Refuse(500, 1 << 30), "PATCH", "/jobs", RELEASE)
    deletion = one.proxy.rule(Hold(), "DELETE", "/jobs")
    one.kill("node-0")
    one.start("node-0")
    assert one.node.client.request("DELETE", f"/job/long/{run}").status == 202
    assert deletion.matched.wait(SECONDS)
    release.release()
    until(lambda: "DeadlineExceeded" in str(one.job(run)) or bool(one.pods(run)), "it is acted upon", SECONDS)
    deletion.release()
    until(lambda: one.is_cleaned_up(run), "nothing of it is there", SECONDS)
    assert not [each for each in one.recorder.until_current() if each.kind == "Pod" and each.label(RUN) == run]
    one.deleted[run] = one.recorder.revision()


def test_a_run_is_deleted_though_a_policy_dictates_its_deadline(one: World) -> None:
    with _policy(one, "activeDeadlineSeconds", 3600):
        run = one.trigger("long")
        one.until_status("Running", run)
        one.delete(run)
        until(lambda: one.is_cleaned_up(run), "nothing of it is there", SECONDS)


def test_a_create_that_arrives_after_the_delete_starts_nothing_and_is_swept(one: World) -> None:
    run, held = _held_up(one, "long", "POST")
    one.delete(run)
    held.release()
    assert held.done.wait(SECONDS)
    until(lambda: one.is_cleaned_up(run), "nothing of it is there", SECONDS)


def test_a_create_that_arrives_after_the_end_of_its_run_starts_nothing_and_is_swept(one: World) -> None:
    run, held = _held_up(one, "quick", "POST")
    one.until_status("Succeeded", run)  # through another request, after this one had timed out
    assert one.admin.request("DELETE", f"{one.job_path(run)}?propagationPolicy=Background").status == 200
    until(lambda: one.is_cleaned_up(run), "its name is free", SECONDS)
    held.release()
    assert held.done.wait(SECONDS)
    assert held.status == 201
    until(lambda: one.is_cleaned_up(run), "nothing of it is there", SECONDS)
    assert one.status(run) == "Succeeded"


def test_a_release_that_arrives_after_the_end_of_its_run_finds_nothing_to_release(one: World) -> None:
    run, held = _held_up(one, "quick", "PATCH", RELEASE)
    one.until_status("Succeeded", run)
    assert one.admin.request("DELETE", f"{one.job_path(run)}?propagationPolicy=Background").status == 200
    until(lambda: one.is_cleaned_up(run), "its Job is gone", SECONDS)
    held.release()
    assert held.done.wait(SECONDS)
    assert held.status == 404


# Changes by others ----------------------------------------------------------------------------------------------------


def test_a_job_that_somebody_deletes_fails_its_run_and_is_not_started_again(one: World) -> None:
    run, other = one.trigger("long"), one.trigger("long")
    one.until_status("Running", run, other)
    assert one.admin.request("DELETE", f"{one.job_path(run)}?propagationPolicy=Background").status == 200
    one.until_status("Failed", run)
    row = one.row(run)
    assert row is not None
    assert row["Reason"] == "JobVanished"
    third = one.trigger("long")
    one.until_status("Running", third)
    assert one.is_cleaned_up(run)


def test_a_job_that_somebody_makes_anew_keeps_its_slot_until_the_first_runs_no_more(one: World) -> None:
    run, other, third = (one.trigger("stubborn") for _ in range(3))
    one.until_status("Running", run, other)
    job = one.job(run)
    assert job is not None
    assert one.admin.request("DELETE", f"{one.job_path(run)}?propagationPolicy=Background").status == 200
    metadata = {"name": job["metadata"]["name"], "labels": job["metadata"]["labels"]}
    anew = {"metadata": metadata, "spec": {"suspend": True, "template": TEMPLATE}}
    assert one.admin.post(one.job_path(run).rpartition("/")[0], anew).status == 201
    one.until_status("Running", third)
    assert one.status(run) == "Failed"
    assert one.is_cleaned_up(run)


def test_a_job_that_somebody_suspends_says_so_and_is_resumed_by_nobody_else(one: World) -> None:
    run = one.trigger("long")
    one.until_status("Running", run)
    assert one.admin.request("PATCH", one.job_path(run), {"spec": {"suspend": True}}).status == 200
    until(lambda: "suspended from outside" in one.why(run), "it says why it waits", SECONDS)
    one.kill("node-0")
    one.start("node-0")
    other = one.trigger("quick")
    one.until_status("Succeeded", other)
    assert "suspended from outside" in one.why(run)
    assert one.pods(run) == []


def test_a_job_that_others_change_before_it_is_released_is_released_all_the_same(one: World) -> None:
    one.proxy.rule(Refuse(500, 3), "PATCH", "/jobs", RELEASE)
    run = one.trigger("quick")
    until(lambda: one.job(run) is not None, "there is a Job", SECONDS)
    for limit in (2, 3):
        assert one.admin.request("PATCH", one.job_path(run), {"spec": {"backoffLimit": limit}}).status == 200
    one.until_status("Succeeded", run)


def test_a_job_that_a_policy_keeps_suspended_says_so(one: World) -> None:
    with _policy(one, "suspend", True):
        run = one.trigger("quick")
        until(lambda: "suspended from outside" in one.why(run), "it says why it waits", SECONDS)


def test_a_job_that_somebody_suspends_and_resumes_while_nobody_looks_is_shown_as_it_is(one: World) -> None:
    run = one.trigger("long")
    one.until_status("Running", run)

    def unseen(suspend: bool) -> None:
        one.kill("node-0")
        assert one.admin.request("PATCH", one.job_path(run), {"spec": {"suspend": suspend}}).status == 200
        until(lambda: bool(one.pods(run)) is not suspend, "it is so", SECONDS)
        one.start("node-0")

    for _ in range(2):
        unseen(suspend=True)
        one.until_status("Pending", run)
        unseen(suspend=False)
        one.until_status("Running", run)


def test_a_job_that_loses_its_labels_between_two_attempts_is_still_its_runs(one: World) -> None:
    run = one.trigger("long")
    one.until_status("Running", run)
    labels = dict.fromkeys(("slimfaas-cluster", "slimfaas-job-element-id", "slimfaas-job-name"))
    assert one.admin.request("PATCH", one.job_path(run), {"metadata": {"labels": labels}}).status == 200
    [pod] = one.pods(run)
    path = f"/api/v1/namespaces/{one.namespace}/pods/{pod['metadata']['name']}"
    assert one.admin.request("DELETE", path).status == 200
    until(lambda: (one.row(run) or {})["Attempts"] == 2, "there is another attempt", SECONDS)
    one.kill("node-0")
    one.start("node-0")
    one.until_status("Succeeded", one.trigger("quick"))
    assert one.status(run) == "Running"


def test_a_pod_that_is_evicted_is_an_attempt(one: World) -> None:
    run = one.trigger("brief")
    one.until_status("Running", run)
    [pod] = one.pods(run)
    name = pod["metadata"]["name"]
    path = f"/api/v1/namespaces/{one.namespace}/pods/{name}/eviction"
    eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name, "namespace": one.namespace}}
    assert one.admin.post(path, eviction).status == 201
    one.until_status("Succeeded", run)
    row = one.row(run)
    assert row is not None
    assert row["Attempts"] == 2


def test_a_quota_holds_a_run_up_for_as_long_as_it_is_exceeded(one: World) -> None:
    quotas = f"/api/v1/namespaces/{one.namespace}/resourcequotas"
    metadata = {"name": "none", "namespace": one.namespace}
    quota = {"metadata": metadata, "spec": {"hard": {"count/jobs.batch": "3"}}}  # three Jobs of others exist
    assert one.admin.post(quotas, quota).status == 201
    until(lambda: "used" in one.admin.get(f"{quotas}/none").body.get("status", {}), "it is counted")
    creations = one.proxy.rule(Rule(times=3), "POST", "/jobs")
    run = one.trigger("quick")
    until(lambda: "exceeded quota" in one.why(run), "it says why it waits", SECONDS)
    until(lambda: len(creations.matched_at) == 3, "it is tried again", SECONDS)
    first, second, third = creations.matched_at
    assert second - first >= 1
    assert third - second >= 2
    assert one.admin.request("DELETE", f"{quotas}/none").status == 200
    one.until_status("Succeeded", run)


def test_a_run_that_gets_no_pod_says_why(one: World) -> None:
    quotas = f"/api/v1/namespaces/{one.namespace}/resourcequotas"
    quota = {"metadata": {"name": "no-pods", "namespace": one.namespace}, "spec": {"hard": {"pods": "0"}}}
    assert one.admin.post(quotas, quota).status == 201
    until(lambda: "used" in one.admin.get(f"{quotas}/no-pods").body.get("status", {}), "it is counted")
    run = one.trigger("quick")
    until(lambda: "exceeded quota: no-pods" in one.why(run), "it says why it waits", SECONDS)
    assert one.status(run) == "Pending"
    assert one.admin.request("DELETE", f"{quotas}/no-pods").status == 200
    one.until_status("Succeeded", run)


def test_a_namespace_that_ends_takes_what_runs_and_what_comes_waits_for_the_next(one: World) -> None:
    path = f"/api/v1/namespaces/{one.namespace}"
    one.others_go = True
    kept = {"metadata": {"name": "kept", "finalizers": ["example.org/held"]}}
    assert one.admin.post(f"{path}/configmaps", kept).status == 201
    run = one.trigger("long")
    one.until_status("Running", run)
    assert one.admin.request("DELETE", path).status == 200
    one.until_status("Failed", run)
    waiting = one.trigger("quick")
    until(lambda: "being terminated" in one.why(waiting), "it says why it waits", SECONDS)
    assert one.admin.request("PATCH", f"{path}/configmaps/kept", {"metadata": {"finalizers": []}}).status == 200
    until(lambda: one.admin.get(path).status == 404, "the namespace is gone", SECONDS)
    assert one.admin.post("/api/v1/namespaces", {"metadata": {"name": one.namespace}}).status == 201
    await_account(one.admin, one.namespace)
    one.until_status("Succeeded", waiting)
