"""The API requests for effects, observations and outputs, and the handling of their responses."""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping
from pathlib import Path
from typing import Any

import msgspec
import pytest
import trio
from trio.testing import assert_no_checkpoints

from slimjobs.core import ports
from slimjobs.core.orchestrators.kubernetes.runs import observer, outputs
from slimjobs.core.orchestrators.kubernetes.runs.jobs import KubernetesJobs
from slimjobs.core.orchestrators.kubernetes.runs.observer import GATHER_FROM_RUNS, gather_seconds
from slimjobs.core.orchestrators.kubernetes.runs.outputs import MAX_CONCURRENT_STREAMS
from slimjobs.core.ports.output import OutputQuery
from slimjobs.eventlog.events.definitions import Definition
from tests.core.orchestrators.kubernetes.support.clients import jobs_of
from tests.core.orchestrators.kubernetes.support.objects import (
    CLUSTER,
    NAME,
    RUN,
    UID,
    at,
    condition,
    container,
    ended,
    job_json,
    pod_json,
    running,
)
from tests.support.api_server import JOBS, PODS, SECONDS, ApiServer, CannedResponse, listing, refused

MERGE = "application/merge-patch+json"
REQUESTED_JOB = ports.Job(NAME, CLUSTER, RUN, "fibonacci", "", Definition(image="a"))
RELEASE, EXPIRE = ports.Release(RUN, NAME, UID), ports.Expire(RUN, NAME, UID, 60)
DELETE, GIVE_UP = ports.Delete(RUN, NAME, UID), ports.GiveUp(RUN, NAME, UID)


@pytest.fixture
def api() -> ApiServer:
    return ApiServer()


@pytest.fixture
async def jobs(api: ApiServer, tmp_path: Path, no_proxy: None) -> AsyncIterator[KubernetesJobs]:
    async with jobs_of(api, tmp_path) as opened:
        with trio.fail_after(SECONDS):
            yield opened


@pytest.fixture
def no_proxy(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("no_proxy", "127.0.0.1")


def remove_job(api: ApiServer) -> None:
    for method in ("GET", "PATCH", "DELETE"):
        api.responses[method, f"{JOBS}/{NAME}"] = refused(404, "NotFound", "not found", NAME)


def patch(metadata: Mapping[str, object], **spec: object) -> tuple[str, str, Any]:
    return "PATCH", MERGE, {"metadata": {"uid": UID, **metadata}, "spec": spec}


# Effects --------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("effect", "request_"),
    [
        (RELEASE, patch({"annotations": {"SlimFaas/Released": "true"}, "managedFields": [{}]}, suspend=False)),
        (EXPIRE, patch({}, ttlSecondsAfterFinished=60)),
        (ports.Expire(RUN, NAME, UID, 1 << 40), patch({}, ttlSecondsAfterFinished=(1 << 31) - 1)),
        (GIVE_UP, patch({}, activeDeadlineSeconds=1)),
    ],
)
async def test_effect_is_one_request_with_the_uid(
    api: ApiServer, jobs: KubernetesJobs, effect: ports.Effect, request_: tuple[str, str, Any]
) -> None:
    method, content_type, body = request_
    api.responses[method, f"{JOBS}/{NAME}"] = CannedResponse(200, job_json())
    assert await jobs.carry_out(effect) == ports.Accepted()
    (request,) = api.requests
    assert (request.method, request.path, request.content_type, request.body) == (
        method,
        f"{JOBS}/{NAME}",
        content_type,
        body,
    )


async def test_create_is_one_request(api: ApiServer, jobs: KubernetesJobs) -> None:
    api.responses["POST", JOBS] = CannedResponse(201, job_json(suspend=True))
    created = await jobs.carry_out(ports.Create(REQUESTED_JOB))
    assert created == ports.Created(ports.ObservedJob(NAME, UID, CLUSTER, RUN, ports.Phase.SUSPENDED))
    (request,) = api.requests
    assert (request.method, request.path, request.body["metadata"]["name"]) == ("POST", JOBS, NAME)


async def test_invalid_pod_template_is_not_sent(api: ApiServer, jobs: KubernetesJobs) -> None:
    request = msgspec.structs.replace(REQUESTED_JOB, definition=Definition(pod_template=b"[]"))
    assert isinstance(await jobs.carry_out(ports.Create(request)), ports.Rejected)
    assert api.requests == []


@pytest.mark.parametrize(
    ("effect", "outcome"),
    [
        (RELEASE, ports.Unavailable(f"{NAME} is gone, but its pods still run")),
        (GIVE_UP, ports.Unavailable(f"{NAME} is gone, but its pods still run")),
        (DELETE, ports.Accepted()),
        # Its run has ended, so nobody waits for its pods.
        (EXPIRE, ports.Missing()),
    ],
)
async def test_job_is_missing_only_without_running_pods(
    api: ApiServer, jobs: KubernetesJobs, effect: ports.Effect, outcome: object
) -> None:
    remove_job(api)
    api.responses["GET", PODS] = listing(pod_json("Running", container(running())))
    assert await jobs.carry_out(effect) == outcome
    api.responses["GET", PODS] = listing(pod_json("Failed", container(ended(1))))
    assert await jobs.carry_out(effect) == ports.Missing()
    request = [request.query for request in api.requests if request.path == PODS]
    assert all(query == {"labelSelector": f"batch.kubernetes.io/controller-uid={UID}"} for query in request)


async def test_orphaned_pods_block_the_delete(api: ApiServer, jobs: KubernetesJobs) -> None:
    remove_job(api)
    pod: dict[str, Any] = {**pod_json("Running", container(running()))}
    pod["metadata"] = {**pod["metadata"], "ownerReferences": []}
    api.responses["GET", PODS] = listing(pod)
    message = f"{NAME} was deleted without its pods; delete them by hand: pod-1"
    assert await jobs.carry_out(DELETE) == ports.Unavailable(message)
    pod["metadata"]["deletionTimestamp"] = at(60)
    api.responses["GET", PODS] = listing(pod)
    assert await jobs.carry_out(DELETE) == ports.Accepted()


async def test_pending_pod_of_a_missing_job_may_still_start(api: ApiServer, jobs: KubernetesJobs) -> None:
    remove_job(api)
    api.responses["GET", PODS] = listing(pod_json("Pending"))
    assert await jobs.carry_out(DELETE) == ports.MayStillStart()


async def test_failed_pod_list_is_unavailable(api: ApiServer, jobs: KubernetesJobs) -> None:
    api.responses["PATCH", f"{JOBS}/{NAME}"] = refused(404, "NotFound", "not found", NAME)
    api.responses["GET", PODS] = refused(403, "Forbidden", "pods is forbidden")
    assert await jobs.carry_out(RELEASE) == ports.Unavailable("pods is forbidden")


# Observations ---------------------------------------------------------------------------------------------------------


def phases(observation: ports.Observation) -> list[tuple[str, ports.Phase]]:
    match observation:
        case ports.Listed(jobs):
            return [(job.uid, job.phase) for job in jobs]
        case ports.Changed(job) | ports.Vanished(job):
            return [(job.uid, job.phase)]
    raise AssertionError(observation)


async def test_list_starts_after_unobserved(api: ApiServer, jobs: KubernetesJobs) -> None:
    seen = jobs.observe()
    assert await anext(seen) == ports.Unobserved("")
    assert api.requests == []
    api.responses["GET", JOBS] = listing(job_json(active=1))
    api.responses["GET", PODS] = listing(pod_json("Running", container(running())))
    assert phases(await anext(seen)) == [(UID, ports.Phase.RUNNING)]
    first = [request.query for request in api.requests if "watch" not in request.query]
    assert sorted(query.get("labelSelector", "") for query in first) == ["", "slimfaas-cluster"]


async def test_job_and_pod_changes_are_combined(api: ApiServer, jobs: KubernetesJobs) -> None:
    seen = jobs.observe()
    assert await anext(seen) == ports.Unobserved("")
    assert await anext(seen) == ports.Listed(())
    await api.send_events(JOBS, "ADDED", job_json(suspend=True))
    assert phases(await anext(seen)) == [(UID, ports.Phase.SUSPENDED)]
    await api.send_events(JOBS, "MODIFIED", job_json())
    assert phases(await anext(seen)) == [(UID, ports.Phase.PENDING)]
    await api.send_events(PODS, "ADDED", pod_json("Succeeded", container(ended())))
    assert phases(await anext(seen)) == [(UID, ports.Phase.SUCCEEDED)]
    await api.send_events(JOBS, "DELETED", job_json())
    assert isinstance(await anext(seen), ports.Vanished)


async def test_simultaneous_changes_are_batched(api: ApiServer, jobs: KubernetesJobs) -> None:
    seen = jobs.observe()
    assert await anext(seen) == ports.Unobserved("")
    assert await anext(seen) == ports.Listed(())
    await api.send_events(JOBS, "ADDED", *(job_json(uid=uid) for uid in "abc"))
    assert phases(await anext(seen)) == [("a", ports.Phase.PENDING)]
    with assert_no_checkpoints():
        assert [phases(await anext(seen)) for _ in "bc"] == [[("b", ports.Phase.PENDING)], [("c", ports.Phase.PENDING)]]


async def test_gather_time_grows_with_live_runs(
    api: ApiServer, jobs: KubernetesJobs, monkeypatch: pytest.MonkeyPatch
) -> None:
    request: list[int] = []

    def never(live: int) -> float:
        request.append(live)
        return 0.0

    monkeypatch.setattr(observer, "gather_seconds", never)
    api.responses["GET", JOBS] = listing(*(job_json(uid=f"uid-{number}") for number in range(50)))
    seen = jobs.observe()
    assert await anext(seen) == ports.Unobserved("")
    assert len(phases(await anext(seen))) == 50
    await api.send_events(JOBS, "ADDED", job_json(uid="a"))
    assert phases(await anext(seen)) == [("a", ports.Phase.PENDING)]
    assert request == [51]


@pytest.mark.parametrize(
    ("live", "seconds"), [(0, 0), (GATHER_FROM_RUNS - 1, 0), (GATHER_FROM_RUNS, 0.02), (50, 0.1), (10_000, 0.1)]
)
def test_only_many_runs_delay_changes(live: int, seconds: float) -> None:
    assert gather_seconds(live) == seconds


@pytest.mark.parametrize("lost", [JOBS, PODS])
async def test_lost_watch_restarts_both(api: ApiServer, jobs: KubernetesJobs, lost: str) -> None:
    seen = jobs.observe()
    assert await anext(seen) == ports.Unobserved("")
    assert await anext(seen) == ports.Listed(())
    api.responses["GET", JOBS] = listing(job_json())
    await api.forget(lost, "too old resource version")
    assert await anext(seen) == ports.Unobserved("too old resource version")
    assert (api.lists(JOBS), api.lists(PODS)) == (1, 1)
    assert phases(await anext(seen)) == [(UID, ports.Phase.PENDING)]
    assert (api.lists(JOBS), api.lists(PODS)) == (2, 2)


async def test_success_does_not_wait_for_ever_for_its_pod(
    api: ApiServer, jobs: KubernetesJobs, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(observer, "POD_WAIT_SECONDS", 0.01)
    seen, complete = jobs.observe(), job_json(condition("Complete"), succeeded=1)
    assert await anext(seen) == ports.Unobserved("")
    assert await anext(seen) == ports.Listed(())
    api.responses["GET", JOBS] = listing(complete)
    await api.send_events(JOBS, "ADDED", complete)
    assert phases(await anext(seen)) == [(UID, ports.Phase.PENDING)]
    assert await anext(seen) == ports.Unobserved("")
    [job] = (await anext(seen)).jobs
    assert (job.phase, job.reason) == (ports.Phase.SUCCEEDED, ports.END_NOT_OBSERVED)


@pytest.mark.slow
async def test_pod_that_is_reported_in_time_causes_no_new_lists(
    api: ApiServer, jobs: KubernetesJobs, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(observer, "POD_WAIT_SECONDS", 2)
    seen = jobs.observe()
    assert await anext(seen) == ports.Unobserved("")
    assert await anext(seen) == ports.Listed(())
    await api.send_events(JOBS, "ADDED", job_json(condition("Complete"), succeeded=1))
    assert phases(await anext(seen)) == [(UID, ports.Phase.PENDING)]
    await api.send_events(PODS, "ADDED", pod_json("Succeeded", container(ended())))
    assert phases(await anext(seen)) == [(UID, ports.Phase.SUCCEEDED)]
    with trio.move_on_after(2.5) as silence:
        await anext(seen)
    assert silence.cancelled_caught


async def test_rejected_list_is_retried_and_reported(api: ApiServer, jobs: KubernetesJobs) -> None:
    api.responses["GET", PODS] = refused(403, "Forbidden", "pods is forbidden: no access")
    seen = jobs.observe()
    assert await anext(seen) == ports.Unobserved("")
    for lists in (1, 1, 2, 2):  # reported at once, and again after the pause, right before the next list
        assert await anext(seen) == ports.Unobserved("pods is forbidden: no access")
        assert api.lists(PODS) == lists
    api.responses["GET", PODS] = listing()
    assert await anext(seen) == ports.Listed(())


async def test_paused_observer_misses_nothing(api: ApiServer, jobs: KubernetesJobs) -> None:
    seen = jobs.observe()
    assert await anext(seen) == ports.Unobserved("")
    assert await anext(seen) == ports.Listed(())
    with trio.move_on_after(0.01) as scope:
        await anext(seen)
    assert scope.cancelled_caught
    await api.send_events(JOBS, "ADDED", job_json())
    assert phases(await anext(seen)) == [(UID, ports.Phase.PENDING)]


# Output ---------------------------------------------------------------------------------------------------------------


async def output(jobs: KubernetesJobs) -> bytes:
    return b"".join([chunk async for chunk in jobs.output(NAME, UID, None, None, follow=False)])


async def test_output_is_the_pod_log(api: ApiServer, jobs: KubernetesJobs) -> None:
    api.responses["GET", f"{JOBS}/{NAME}"] = CannedResponse(200, job_json(failed=1))
    api.responses["GET", PODS] = listing(pod_json("Failed", container(ended(1))))
    api.responses["GET", f"{PODS}/pod-1/log"] = CannedResponse(200, b"as it is\xff\n")
    assert await output(jobs) == b"as it is\xff\n"
    assert api.requests[-1].query == {"container": "main", "timestamps": "true"}


@pytest.mark.parametrize(
    ("message", "kind", "reason"),
    [
        (refused(404, "NotFound", 'pods "pod-1" not found'), ports.OutputMissing, 'pods "pod-1" not found'),
        (refused(400, "BadRequest", "is waiting to start"), ports.OutputMissing, "is waiting to start"),
        (refused(403, "Forbidden", "pods/log is forbidden"), ports.OutputUnavailable, "pods/log is forbidden"),
        (
            CannedResponse(200, b"unable to retrieve container logs for containerd://5f"),
            ports.OutputMissing,
            "no longer has",
        ),
        (
            CannedResponse(200, b'failed to try resolving symlinks in path "/0.log": lstat'),
            ports.OutputMissing,
            "no longer",
        ),
        (CannedResponse(502, b"bad gateway"), ports.OutputUnavailable, "the API server responded with status 502"),
    ],
)
async def test_unavailable_log_has_a_reason(
    api: ApiServer, jobs: KubernetesJobs, message: CannedResponse, kind: type[ports.OutputMissing], reason: str
) -> None:
    api.responses["GET", f"{JOBS}/{NAME}"] = CannedResponse(200, job_json(failed=1))
    api.responses["GET", PODS] = listing(pod_json("Failed", container(ended(1))))
    api.responses["GET", f"{PODS}/pod-1/log"] = message
    with pytest.raises(ports.OutputMissing, match=reason) as raised:
        await output(jobs)
    assert type(raised.value) is kind


@pytest.mark.parametrize(
    "written",
    [
        b"",
        b"unable",
        b"unable to connect",
        b"unable to retrieve container logs for containerd://5f\n",
        b"kubectl says:\nunable to retrieve container logs for containerd://5f",
    ],
)
async def test_output_that_resembles_a_kubelet_error_is_passed_on(api, jobs, written):
    api.responses["GET", f"{JOBS}/{NAME}"] = CannedResponse(200, job_json(failed=1))
    api.responses["GET", PODS] = listing(pod_json("Failed", container(ended(1))))
    api.responses["GET", f"{PODS}/pod-1/log"] = CannedResponse(200, written)
    assert await output(jobs) == written


@pytest.mark.parametrize(
    ("afterwards", "is_complete"),
    [
        ([container(running())], False),
        ([container(ended())], True),
        ([container(running(20), ended(1), restarts=1)], True),
        ([], True),
    ],
)
async def test_followed_log_is_complete_only_if_its_container_has_ended(
    api, jobs, monkeypatch, afterwards, is_complete
):
    monkeypatch.setattr(outputs, "EXIT_CHECK_PAUSES", (0, 0), raising=False)
    before = listing(pod_json("Running", container(running())))
    after = listing(*(pod_json("Running", each) for each in afterwards))
    api.respond_with(CannedResponse(200, job_json()), before, CannedResponse(200, b"a\n"), before, after)
    chunks = jobs.output(NAME, UID, None, None, follow=True)
    assert await anext(chunks) == b"a\n"
    with pytest.raises(StopAsyncIteration if is_complete else ports.OutputUnavailable):
        await anext(chunks)


async def test_output_readers_are_limited_and_do_not_block_kept_output(api: ApiServer, jobs: KubernetesJobs) -> None:
    async def read_as_caller() -> None:
        await anext(jobs.read_output(OutputQuery(NAME, UID)))

    api.free.clear()
    async with trio.open_nursery() as nursery:
        for _ in range(MAX_CONCURRENT_STREAMS):
            nursery.start_soon(read_as_caller)
        await trio.testing.wait_all_tasks_blocked()
        with pytest.raises(ports.OutputUnavailable, match="100 outputs are already being read"):
            await read_as_caller()
        nursery.start_soon(output, jobs)  # a refusal would fail the nursery
        await trio.testing.wait_all_tasks_blocked()
        nursery.cancel_scope.cancel()
    await trio.testing.wait_all_tasks_blocked()
    api.free.set()
    with pytest.raises(ports.OutputMissing, match="is gone"):
        await read_as_caller()


async def test_output_outlasts_its_job_while_the_pod_exists(api: ApiServer, jobs: KubernetesJobs) -> None:
    api.responses["GET", PODS] = listing(pod_json("Running", container(running())))
    api.responses["GET", f"{PODS}/pod-1/log"] = CannedResponse(200, b"stopping\n")
    assert await output(jobs) == b"stopping\n"


@pytest.mark.parametrize("has_exited", [True, False])
async def test_watched_attempt_is_followed_with_one_request(api, jobs, monkeypatch, has_exited):
    api.responses["GET", JOBS] = listing(job_json(active=1))
    api.responses["GET", PODS] = listing(pod_json("Running", container(running()), deleted=(30, 30)))
    api.responses["GET", f"{PODS}/pod-1/log"] = CannedResponse(200, b"stopping\n")
    seen = jobs.observe()
    assert await anext(seen) == ports.Unobserved("")
    assert isinstance(await anext(seen), ports.Listed)
    if not has_exited:
        monkeypatch.setattr(outputs, "EXIT_CHECK_PAUSES", (0,))
    chunks = jobs.output(NAME, UID, 1, 500, follow=True)
    assert await anext(chunks) == b"stopping\n"
    if has_exited:
        await api.send_events(PODS, "MODIFIED", pod_json("Failed", container(ended(143)), deleted=(30, 30)))
        await anext(seen)
    with pytest.raises(StopAsyncIteration if has_exited else ports.OutputUnavailable):
        await anext(chunks)
    assert api.lists(PODS) == (1 if has_exited else 2)


async def test_log_that_the_kubelet_cuts_short_is_unavailable(api: ApiServer, jobs: KubernetesJobs) -> None:
    api.responses["GET", PODS] = listing(pod_json("Running", container(running())))
    error = b"failed to create fsnotify watcher: too many open files"
    api.responses["GET", f"{PODS}/pod-1/log"] = CannedResponse(200, b"2030-01-01T00:00:09.000000000Z one\n" + error)
    chunks = jobs.output(NAME, UID, None, None, follow=True)
    assert await anext(chunks) == b"one\n"
    with pytest.raises(ports.OutputUnavailable, match="too many open files"):
        await anext(chunks)


async def test_output_of_another_uid_is_missing(api: ApiServer, jobs: KubernetesJobs) -> None:
    api.responses["GET", f"{JOBS}/{NAME}"] = CannedResponse(200, job_json(uid="another"))
    with pytest.raises(ports.OutputMissing, match=f"{NAME} is gone, and so is its output"):
        await output(jobs)
    del api.responses["GET", f"{JOBS}/{NAME}"]
    with pytest.raises(ports.OutputMissing, match=f"{NAME} is gone, and so is its output"):
        await output(jobs)
