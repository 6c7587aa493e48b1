"""When a Job may be deleted. That the real controller answers as assumed here is shown in `tests/e2e`."""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping
from pathlib import Path
from typing import Any

import pytest
import trio

from slimjobs.core.orchestrators.kubernetes.runs import fencing
from slimjobs.core.orchestrators.kubernetes.runs.jobs import KubernetesJobs
from slimjobs.core.ports import Accepted, Delete, MayStillStart, Stop, Unavailable
from tests.core.orchestrators.kubernetes.support.clients import jobs_of
from tests.core.orchestrators.kubernetes.support.objects import NAME, RUN, UID, condition, job_json, pod_json
from tests.support.api_server import JOBS, PODS, SECONDS, ApiServer, CannedResponse, listing, refused
from tests.support.processes import until

DELETE, PATH = Delete(RUN, NAME, UID), f"{JOBS}/{NAME}"
FAILING = job_json(condition("FailureTarget", "DeadlineExceeded"))


def fenced(**spec: object) -> Mapping[str, Any]:
    job: Mapping[str, Any] = job_json()
    return {**job, "spec": {**job["spec"], "activeDeadlineSeconds": 0, **spec}}


@pytest.fixture
def api() -> ApiServer:
    """A server with a released Job, whose controller says nothing."""
    api = ApiServer()
    job: Mapping[str, Any] = job_json()
    api.responses["GET", PATH] = CannedResponse(200, {**job, "metadata": {**job["metadata"], "resourceVersion": "7"}})
    api.responses["PATCH", PATH] = api.responses["DELETE", PATH] = CannedResponse(200, fenced())
    api.responses["GET", JOBS] = listing(fenced())
    api.responses["GET", PODS] = listing()
    return api


@pytest.fixture
async def jobs(api: ApiServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[KubernetesJobs]:
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    async with jobs_of(api, tmp_path) as opened:
        with trio.fail_after(SECONDS):
            yield opened


def writes(api: ApiServer) -> list[str]:
    return [request.method for request in api.requests if request.method != "GET"]


async def test_delete_waits_for_the_controller(
    api: ApiServer, jobs: KubernetesJobs, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(fencing, "CONFIRMATION_SECONDS", 0.3)
    message = f"the Job controller has not yet confirmed that {NAME} creates no more pods"
    assert await jobs.carry_out(DELETE) == Unavailable(message)
    assert writes(api) == ["PATCH"]
    metadata = {"uid": UID, "annotations": {"SlimFaas/FencedAtVersion": "7"}}
    assert api.requests[1].body == {"metadata": metadata, "spec": {"activeDeadlineSeconds": 0}}


async def test_concurrent_waits_are_bounded(
    api: ApiServer, jobs: KubernetesJobs, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(fencing, "CONFIRMATION_SECONDS", 2 * SECONDS)
    async with trio.open_nursery() as nursery:
        for _ in range(fencing.MAX_CONCURRENT_WAITS):
            nursery.start_soon(jobs.carry_out, DELETE)
        await trio.to_thread.run_sync(
            until, lambda: api.lists(JOBS) >= fencing.MAX_CONCURRENT_WAITS, "all of them wait"
        )
        assert isinstance(await jobs.carry_out(DELETE), Unavailable)
        nursery.cancel_scope.cancel()
    assert writes(api) == ["PATCH"] * (fencing.MAX_CONCURRENT_WAITS + 1)


@pytest.mark.parametrize(("change", "job"), [("MODIFIED", FAILING), ("DELETED", fenced())])
async def test_confirmation_arrives_by_watch(
    api: ApiServer, jobs: KubernetesJobs, change: str, job: Mapping[str, object]
) -> None:
    async with trio.open_nursery() as nursery:
        nursery.start_soon(api.send_events, JOBS, change, job)
        assert await jobs.carry_out(DELETE) == Accepted()
    assert writes(api) == ["PATCH", "DELETE"]


async def test_confirmation_may_precede_the_watch(api: ApiServer, jobs: KubernetesJobs) -> None:
    api.responses["GET", JOBS] = listing(FAILING)
    assert await jobs.carry_out(DELETE) == Accepted()


@pytest.mark.parametrize("effect", [DELETE, Stop(RUN, NAME, UID)])
@pytest.mark.parametrize(
    ("phase", "policy", "machine", "deleted", "outcome"),
    [
        ("Pending", "Never", "machine", (1, 30), MayStillStart()),
        ("Pending", "Never", "", None, MayStillStart()),
        ("Pending", "Never", "", (1, 0), Accepted()),
        ("Running", "Never", "machine", (1, 30), Accepted()),
        ("Running", "OnFailure", "machine", (1, 30), MayStillStart()),
        ("Failed", "OnFailure", "machine", (1, 30), Accepted()),
    ],
)
async def test_kubelet_may_start_a_container_of_a_deleted_pod(
    api, jobs, effect, phase, policy, machine, deleted, outcome
) -> None:
    pod: Any = pod_json(phase, restart_policy=policy, deleted=deleted)
    pod["spec"]["nodeName"] = machine
    api.responses["GET", JOBS], api.responses["GET", PODS] = listing(FAILING), listing(pod_json("Failed"), pod)
    assert await jobs.carry_out(effect) == outcome
    assert writes(api) == ["PATCH", "DELETE"]


async def test_pods_that_cannot_be_listed_may_still_start(api: ApiServer, jobs: KubernetesJobs) -> None:
    api.responses["GET", JOBS], api.responses["GET", PODS] = listing(FAILING), refused(500, "", "not now")
    assert await jobs.carry_out(DELETE) == MayStillStart()


async def test_expired_job_is_deleted_without_listing_its_pods(api: ApiServer, jobs: KubernetesJobs) -> None:
    api.responses["GET", PATH] = CannedResponse(200, job_json(condition("Complete")))
    assert await jobs.carry_out(Delete(RUN, NAME, UID, has_expired=True)) == Accepted()
    assert api.lists(PODS) == 0


async def test_finished_job_needs_one_write(api: ApiServer, jobs: KubernetesJobs) -> None:
    api.responses["GET", PATH] = CannedResponse(200, job_json(condition("Complete")))
    assert await jobs.carry_out(DELETE) == Accepted()
    assert writes(api) == ["DELETE"]
    options = {"propagationPolicy": "Foreground", "preconditions": {"uid": UID}}
    assert api.requests[1].body == {"apiVersion": "v1", "kind": "DeleteOptions", **options}


@pytest.mark.parametrize(
    "response",
    [
        CannedResponse(200, fenced(suspend=True)),
        CannedResponse(200, fenced(managedBy="example.com/another")),
        CannedResponse(200, fenced(activeDeadlineSeconds=3600)),
        refused(403, "Forbidden", "a webhook denied the request"),
        refused(500, "InternalError", 'Internal error occurred: failed calling webhook "a.example.com"'),
        refused(422, "Invalid", "a policy denied the request"),
    ],
)
async def test_impossible_confirmation_is_not_awaited(
    api: ApiServer, jobs: KubernetesJobs, response: CannedResponse
) -> None:
    api.responses["PATCH", PATH] = response
    assert await jobs.carry_out(DELETE) == Accepted()
    assert (writes(api), api.lists(JOBS)) == (["PATCH", "DELETE"], 0)


@pytest.mark.parametrize(
    ("failing", "status"),
    [(("PATCH", PATH), 404), (("PATCH", PATH), 429), (("PATCH", PATH), 500), (("GET", JOBS), 403)],
)
async def test_transient_failure_deletes_nothing(
    api: ApiServer, jobs: KubernetesJobs, failing: tuple[str, str], status: int
) -> None:
    api.responses[failing] = refused(status, "", "not now")
    outcome = await jobs.carry_out(DELETE)
    assert isinstance(outcome, Unavailable)
    assert "not now" in outcome.detail
    assert writes(api) == ["PATCH"]
