"""The installation label on new Jobs, what is observed of labelled Jobs, and the memory that they take."""

import gc
import tracemalloc

import msgspec
import pytest

from slimjobs.core.orchestrators.kubernetes.api_server import watch
from slimjobs.core.orchestrators.kubernetes.objects import INSTALLATION, OWNER_NAME, OWNER_UID, JobObject
from slimjobs.core.orchestrators.kubernetes.runs.manifest import manifest
from slimjobs.core.orchestrators.kubernetes.status.object_cache import ObjectCache
from slimjobs.core.orchestrators.kubernetes.status.ownership import Ownership
from slimjobs.core.orchestrators.kubernetes.status.phases import summarize_job
from slimjobs.core.ports import Job, Listed, Phase, Vanished
from slimjobs.core.supervisor.foreign_jobs import ForeignJobs
from slimjobs.eventlog.events.definitions import Definition
from slimjobs.eventlog.events.foreign_jobs import ForeignCluster
from slimjobs.eventlog.events.runs import RunId, job_object_name, run_id_text
from tests.core.orchestrators.kubernetes.support.clients import jobs_of
from tests.core.orchestrators.kubernetes.support.objects import (
    CLUSTER,
    LABELS,
    NAME,
    RUN,
    condition,
    container,
    ended,
    job_json,
    ms,
    pod_json,
    running,
)
from tests.support.api_server import JOBS, PODS, ApiServer, CannedResponse, listing


def job_and_pod(number, installation="blue", runs=False):
    """A Job of `CLUSTER` and its pod, which runs or has succeeded."""
    run, uid = RunId(number.to_bytes(10)), f"{number:036}"
    name = job_object_name("fibonacci", run)
    labels = {**LABELS, "slimfaas-job-element-id": run_id_text(run), INSTALLATION: installation}
    job = job_json(uid=uid, active=1) if runs else job_json(condition("Complete"), uid=uid, succeeded=1)
    job["metadata"] |= {"name": name, "labels": labels}
    phase, state = ("Running", running()) if runs else ("Succeeded", ended())
    pod = pod_json(phase, container(state), uid=f"pod-{uid}")
    pod["metadata"]["labels"] = {**labels, OWNER_UID: uid, OWNER_NAME: name}
    return job, pod


def api_with(objects):
    api = ApiServer()
    for path, items in zip((JOBS, PODS), zip(*objects, strict=True), strict=True):
        api.responses["GET", path] = CannedResponse(200, msgspec.json.encode(listing(*items).body))
    return api


async def next_list(observations):
    while not isinstance(observation := await anext(observations), Listed):
        pass
    return observation


def finished_job(**spec):
    written, _ = job_and_pod(0)
    written["spec"] |= spec
    return summarize_job(msgspec.json.decode(msgspec.json.encode(written), type=JobObject))


def listed(cache, jobs):
    cache.replace_jobs(jobs)
    cache.replace_pods((), ms(100))
    return cache.listed()


@pytest.mark.parametrize("installation", ["blue", ""])
def test_installation_label_overrides_the_template(installation):
    template = msgspec.json.encode({"metadata": {"labels": {INSTALLATION: "green"}}})
    job = manifest(Job(NAME, CLUSTER, RUN, "fibonacci", "", Definition(pod_template=template)), installation)
    for metadata in (job["metadata"], job["spec"]["template"]["metadata"]):
        assert metadata["labels"].get(INSTALLATION) == (installation or None)


def test_finished_job_shows_installation_end_and_later_ttl():
    cache = ObjectCache()
    [job] = listed(cache, [finished_job()]).jobs
    assert (job.installation, job.ended_at_ms, job.ttl_seconds) == ("blue", ms(50), None)
    assert cache.put_job(finished_job(ttlSecondsAfterFinished=600)).job.ttl_seconds == 600
    assert cache.put_job(finished_job(ttlSecondsAfterFinished=600)) is None


async def test_own_jobs_of_any_installation_are_observed(tmp_path):
    async with jobs_of(api_with([job_and_pod(0, "renamed")]), tmp_path, lambda: Ownership(CLUSTER, "blue")) as jobs:
        [job] = (await next_list(jobs.observe())).jobs
    assert (job.phase, len(job.attempts)) == (Phase.SUCCEEDED, 1)


async def test_successor_observes_only_its_installation(tmp_path):
    objects = [job_and_pod(0), job_and_pod(1, runs=True), job_and_pod(2, ""), job_and_pod(3, "green", runs=True)]
    api = api_with(objects)
    async with jobs_of(api, tmp_path, lambda: Ownership("successor", "blue")) as jobs:
        observations = jobs.observe()
        phases = {int(job.uid): job.phase for job in (await next_list(observations)).jobs}
        assert phases == {0: Phase.SUCCEEDED, 1: Phase.RUNNING, 2: Phase.SUCCEEDED}
        await api.send_events(PODS, "MODIFIED", job_and_pod(3, "green")[1], job_and_pod(1)[1])
        job = (await anext(observations)).job
        assert (int(job.uid), job.phase, job.attempts[-1].ended_at_ms) == (1, Phase.SUCCEEDED, ms(9))
        await api.send_events(JOBS, "DELETED", objects[0][0])
        gone = await anext(observations)
        assert (type(gone), int(gone.job.uid)) == (Vanished, 0)


@pytest.mark.slow
async def test_ten_thousand_predecessor_jobs_take_under_five_mib(tmp_path, monkeypatch):
    monkeypatch.setattr(watch, "MAX_PAGE_BYTES", 32 << 20)  # this server has no pages
    async with jobs_of(api_with([job_and_pod(0)]), tmp_path, lambda: Ownership("successor", "blue")) as jobs:
        await next_list(jobs.observe())  # the first request loads modules, which must not count
    api, foreign = api_with(map(job_and_pod, range(10_000))), ForeignJobs("blue")
    async with jobs_of(api, tmp_path, lambda: Ownership("successor", "blue")) as jobs:
        observations = jobs.observe()
        tracemalloc.start()
        try:
            first = await next_list(observations)
            await api.forget(JOBS, "too old")
            foreign.observe("successor", await next_list(observations), ())
            gc.collect()
            kept, _ = tracemalloc.get_traced_memory()
        finally:
            tracemalloc.stop()
    assert len(first.jobs) == 10_000  # still referenced, so the second list must share its objects
    assert foreign.clusters == (ForeignCluster(CLUSTER, True, 10_000, 0),)
    assert kept < 5 << 20
