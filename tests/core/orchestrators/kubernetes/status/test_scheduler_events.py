"""A scheduler may say only in a `FailedScheduling` event why it does not place a pod, as that of EKS Fargate does."""

import msgspec
import pytest

from slimjobs.core.orchestrators.kubernetes.objects import PodObject
from slimjobs.core.orchestrators.kubernetes.status.object_cache import ObjectCache
from slimjobs.core.orchestrators.kubernetes.status.phases import summarize_pod
from slimjobs.core.orchestrators.kubernetes.status.scheduler_events import MAX_EARLY_EVENTS
from tests.core.orchestrators.kubernetes.support.objects import UID, condition, event, job, ms, pod_json

UNSUPPORTED = 'Pod not supported on Fargate: volumes not supported: persistentvolumeclaim "data" not found'
WAS_GATED = condition("PodScheduled", "SchedulingGated", "blocked", "False")
NO_MACHINE = condition("PodScheduled", "Unschedulable", "no machine", "False")


def pod(*conditions, uid="pod-1", deleted=None, **spec):
    written = pod_json(uid=uid, deleted=deleted, conditions=conditions)
    written["spec"] |= {"schedulerName": "fargate-scheduler", **spec}
    return summarize_pod(msgspec.convert(written, PodObject))


def cache_with(*pods):
    cache = ObjectCache()
    cache.replace_jobs([job(active=1)])
    cache.replace_pods(pods, ms(5))
    cache.listed()
    return cache


def refuse(cache, message=UNSUPPORTED, at=6, about="pod-1"):
    return cache.note_scheduler_event(event("FailedScheduling", message, about=about), ms(at))


def shown(cache):
    [observed] = cache.listed().jobs
    return observed


@pytest.mark.parametrize("unplaced", [pod(), pod(WAS_GATED), pod(schedulerName="default-scheduler")])
def test_message_is_shown_as_a_healthy_wait(unplaced):
    cache = cache_with(unplaced)
    assert refuse(cache) == UID
    observed = cache.report(UID).job
    assert observed.reason == "FailedScheduling"
    assert observed.detail == UNSUPPORTED
    assert observed.obstacle.kind == "NoRoom"


def test_latest_message_counts_in_any_order():
    cache = cache_with(pod())
    refuse(cache, "second", at=8)
    refuse(cache, "first", at=7)
    assert shown(cache).detail == "second"
    refuse(cache, "third", at=8)
    assert shown(cache).detail == "third"


@pytest.mark.parametrize(
    ("later", "detail"), [(pod(nodeName="m1"), ""), (pod(deleted=(9, 0)), ""), (pod(NO_MACHINE), "no machine")]
)
def test_message_ends_when_the_pod_is_placed_deleted_or_has_its_own(later, detail):
    cache = cache_with(pod())
    refuse(cache)
    cache.put_pod(later)
    assert shown(cache).detail == detail
    assert refuse(cache, "late", at=10) is None
    assert shown(cache).detail == detail


def test_next_pod_does_not_inherit_the_message():
    cache = cache_with(pod())
    refuse(cache)
    cache.replace_pods([pod(uid="pod-2")], ms(9))
    assert shown(cache).detail == ""


@pytest.mark.parametrize("before", [(), (pod(WAS_GATED, schedulingGates=[{"name": "slimjobs/chosen-pod"}]),)])
def test_event_that_overtakes_its_pod_or_the_lifting_of_its_gate_is_kept(before):
    cache = cache_with(*before)
    refuse(cache)
    assert cache.put_pod(pod(WAS_GATED)).job.detail == UNSUPPORTED


def test_only_the_last_events_of_unknown_pods_are_kept():
    cache = cache_with()
    for number in range(MAX_EARLY_EVENTS + 1):
        refuse(cache, f"about {number}", about=f"pod-{number}")
    cache.put_pod(pod(uid="pod-0"))
    assert shown(cache).detail == ""
    assert cache.put_pod(pod(uid="pod-1")).job.detail == "about 1"


def test_timeout_has_the_message():
    cache = cache_with(pod())
    cache.report(refuse(cache))
    cache.remove_pod(pod(deleted=(30, 0)), ms(31))
    ended = cache.put_job(job(condition("Failed", "DeadlineExceeded", "too long"), failed=1)).job
    assert ended.detail == f"too long; it never started: FailedScheduling: {UNSUPPORTED}"
