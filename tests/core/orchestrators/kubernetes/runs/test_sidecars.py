"""`StopSidecars`: how such pods appear, and the patches that end them."""

import msgspec
import pytest

from slimjobs.core.orchestrators.kubernetes.objects import JobObject, PodObject
from slimjobs.core.orchestrators.kubernetes.runs.sidecars import sidecar_patches
from slimjobs.core.orchestrators.kubernetes.status.phases import observed, summarize_job, summarize_pod
from slimjobs.core.ports import SIDECARS_TO_STOP, Phase
from tests.core.orchestrators.kubernetes.support.objects import condition, container, ended, job_json, pod_json, running

FAILED = condition("Failed", "BackoffLimitExceeded")
DEADLINE = {"reason": "DeadlineExceeded", "message": "Pod was active on the node longer than the specified deadline"}


def decode(written, kind, annotations):
    written["metadata"]["annotations"] = annotations
    return msgspec.json.decode(msgspec.json.encode(written), type=kind)


def make_pod(phase, main, proxy, *, stopped=False, **more):
    annotations = {"SlimFaas/StopSidecars": "true", "SlimFaas/SidecarsStopped": "true" * stopped}
    return decode(pod_json(phase, container(main), container(proxy, name="a-proxy"), **more), PodObject, annotations)


def make_job(*conditions, marked=False, **status):
    return decode(job_json(*conditions, **status), JobObject, {"SlimFaas/Succeeded": "true" * marked})


def show(job, *pods):
    return observed(summarize_job(job), [summarize_pod(pod) for pod in pods], 0)


def specs(job, *pods):
    return [patch["spec"] for _, patch in sidecar_patches("jobs", job, pods)]


def test_success_ends_the_retries_before_the_pod():
    earlier = make_pod("Failed", ended(3, 0, 1), ended(143, 0, 1), stopped=True, uid="pod-0", created=0, **DEADLINE)
    job, pod = make_job(active=1, failed=1), make_pod("Running", ended(0), running())
    assert (show(job, earlier, pod).phase, show(job, earlier, pod).reason) == (Phase.RUNNING, SIDECARS_TO_STOP)
    assert specs(job, earlier, pod) == [{"backoffLimit": 1}, {"activeDeadlineSeconds": 1}]
    job = make_job(active=1, failed=1, marked=True)
    assert specs(job, earlier, pod) == [{"activeDeadlineSeconds": 1}]
    pod = make_pod("Running", ended(0), running(), stopped=True)
    assert (show(job, earlier, pod).phase, specs(job, earlier, pod)) == (Phase.RUNNING, [])
    seen = show(job, earlier, make_pod("Failed", ended(0), ended(143), stopped=True, **DEADLINE))
    assert seen.phase is Phase.SUCCEEDED
    assert [(each.exit_code, each.reason) for each in seen.attempts] == [(3, "Error"), (0, "Completed")]
    assert show(make_job(FAILED, failed=2, marked=True)).phase is Phase.SUCCEEDED, "also without its pods"


def test_failure_keeps_the_retries_and_its_own_result():
    assert specs(make_job(active=1), make_pod("Running", ended(3), running())) == [{"activeDeadlineSeconds": 1}]
    pod = make_pod("Failed", ended(3), ended(0), stopped=True, **DEADLINE)
    assert show(make_job(failed=1), pod).reason == "BackOff"
    assert show(make_job(FAILED, failed=1), pod).detail == "the only attempt failed: Error with exit code 3"


def test_failed_sidecar_does_not_repeat_a_success():
    pod = make_pod("Failed", ended(0), ended(1))
    assert show(make_job(failed=1), pod).reason == SIDECARS_TO_STOP
    assert specs(make_job(failed=1), pod) == [{"backoffLimit": 0}]
    assert show(make_job(FAILED, failed=1), pod).phase is Phase.SUCCEEDED


@pytest.mark.parametrize("cause", [{"deleted": (8, 30)}, {"reason": "Evicted"}, {"restart_policy": "OnFailure"}])
def test_interrupted_container_is_no_success(cause):
    job, pod = make_job(active=1), make_pod("Running", ended(0), running(), **cause)
    assert show(job, pod).reason != SIDECARS_TO_STOP
    assert specs(job, pod) == []
