"""Which of Kubernetes' messages are obstacles. The texts about missing objects are those of a kubelet 1.34."""

import msgspec
import pytest

from slimjobs.core.orchestrators.kubernetes.objects import PodObject
from slimjobs.core.orchestrators.kubernetes.status.object_cache import ObjectCache
from slimjobs.core.orchestrators.kubernetes.status.obstacles import failed_mount, refused_pod
from slimjobs.core.orchestrators.kubernetes.status.phases import summarize_pod
from tests.core.orchestrators.kubernetes.support.objects import (
    UID,
    condition,
    container,
    ended,
    job,
    ms,
    pod,
    pod_json,
    running,
    waiting,
)

NO_SECRET = pod("Pending", container(waiting("CreateContainerConfigError", 'secret "db" not found')))
CREATING = container(waiting("ContainerCreating"))
TIMED_OUT = job(condition("Failed", "DeadlineExceeded", "too long"), failed=1)


def kind_of(status):
    return status.obstacle and status.obstacle.kind


def cache_with(*pods):
    cache = ObjectCache()
    cache.replace_jobs([job(active=1)])
    cache.replace_pods(pods, ms(5))
    cache.listed()
    return cache


@pytest.mark.parametrize(
    ("message", "kind"),
    [
        ('[secret "db" not found, configmap "db" not found]', "Secret"),
        ('configmap "db" not found', "ConfigMap"),
        ("references non-existent secret key: k", "Secret"),
        ("configmap references non-existent config key: k", "ConfigMap"),
        ("couldn't find key k in Secret x/has", "Secret"),
        ("couldn't find key k in ConfigMap x/has", "ConfigMap"),
        ("failed to sync secret cache: timed out waiting for the condition", None),
        ("Unable to attach or mount volumes: unmounted volumes=[secret]", None),
    ],
)
def test_only_something_missing_is_an_obstacle_of_a_pod(message, kind):
    assert kind_of(failed_mount(message, 0, 0).status) == kind
    assert kind_of(pod("Pending", container(waiting("CreateContainerConfigError", message))).status) == kind


@pytest.mark.parametrize(
    ("message", "kind"),
    [
        ('admission webhook "a" denied the request: the argument serviceaccount "x" not found', "Policy"),
        ('admission webhook "a" denied the request: exceeded quota: team', None),
        ('Internal error occurred: failed calling webhook "a": context deadline exceeded', None),
        ('pods "x" is forbidden: status unknown for quota: team, resources: pods', None),
    ],
)
def test_refusal_that_may_pass_is_no_obstacle(message, kind):
    assert kind_of(refused_pod(f"Error creating: {message}", 0, None).status) == kind


def test_failed_mount_has_the_reason_that_releases_write_into_a_failure():
    assert failed_mount("the disk is in use", 0, 0).status.reason == "FailedCreate"


def test_busy_volume_neither_hides_nor_prolongs_a_missing_secret():
    cache = cache_with(pod("Pending", CREATING))
    assert cache.on_pod_blocked("pod-1", failed_mount('secret "db" not found', ms(0), ms(16))).job.obstacle
    assert cache.on_pod_blocked("pod-1", failed_mount("the disk is in use", ms(0), ms(60))) is None
    assert cache.expire_event(UID, ms(61)) is None
    assert cache.expire_event(UID, ms(62)).job.detail == ""


def with_sidecar(state, last=None, restarts=2, *, started=False, main=CREATING, **more):
    proxy = {**container(state, last, restarts, "proxy"), "started": started}
    written = pod_json("Pending", main, initContainerStatuses=[proxy], **more)
    written["spec"]["initContainers"] = [{"name": "proxy", "restartPolicy": "Always"}]
    return summarize_pod(msgspec.convert(written, PodObject)).status


@pytest.mark.parametrize("states", [(ended(3),), (waiting("CrashLoopBackOff"), ended(3)), (running(), ended(3))])
def test_crashing_sidecar_is_named_in_each_of_its_states(states):
    status = with_sidecar(*states)
    assert status.detail.startswith("container 'proxy': Error with exit code 3")
    assert kind_of(status) == "Sidecar"


def test_sidecar_is_no_obstacle_after_one_crash_or_beside_a_running_job():
    assert with_sidecar(ended(3), restarts=0).obstacle is None
    assert with_sidecar(ended(3), main=container(running())).obstacle is None


def test_sidecar_that_has_recovered_or_is_stopped_is_not_named():
    assert with_sidecar(running(), ended(3), started=True).detail == ""
    assert with_sidecar(ended(143), deleted=(8, 30)).detail == ""
    assert with_sidecar(ended(143), main=container(ended())).detail == ""


def test_restarted_sidecar_is_timed_from_its_crash_and_not_from_before_its_pull():
    assert with_sidecar(running(40), ended(3, 10, 18)).obstacle.since_ms == ms(18)


def test_sidecar_that_outlives_its_last_try_stops_being_an_obstacle():
    assert with_sidecar(running(40), ended(3, 10, 18)).obstacle.expires_at_ms == ms(78)


@pytest.mark.parametrize(
    ("later", "detail"),
    [
        (NO_SECRET, 'too long; it never started: CreateContainerConfigError: secret "db" not found'),
        (pod("Pending", CREATING), "too long; it never started: the orchestrator reported no reason"),
    ],
)
def test_timeout_has_the_last_cause_before_the_pod_was_deleted(later, detail):
    cache = cache_with(NO_SECRET)
    cache.put_pod(later)
    cache.put_pod(pod("Pending", CREATING, deleted=(30, 30)))
    cache.remove_pod(pod("Failed", CREATING, deleted=(30, 30)), ms(31))
    assert cache.put_job(TIMED_OUT).job.detail == detail


def test_timeout_after_a_start_has_no_such_cause():
    cache = cache_with(NO_SECRET)
    cache.remove_pod(pod("Failed", container(ended(143)), deleted=(30, 30)), ms(31))
    assert cache.put_job(TIMED_OUT).job.detail == "too long"


def test_pod_that_vanished_unobserved_may_have_started():
    cache = cache_with(NO_SECRET)
    cache.replace_jobs([TIMED_OUT])
    cache.replace_pods([], ms(99))
    assert cache.listed().jobs[0].detail == "too long"
