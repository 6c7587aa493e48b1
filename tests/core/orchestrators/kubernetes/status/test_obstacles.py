"""Which of Kubernetes' messages are obstacles. The texts about missing objects are those of a kubelet 1.34."""

import msgspec
import pytest

from slimjobs.core.orchestrators.kubernetes.objects import PodObject
from slimjobs.core.orchestrators.kubernetes.status.object_cache import ObjectCache
from slimjobs.core.orchestrators.kubernetes.status.obstacles import kind_of_failed_mount, kind_of_refusal
from slimjobs.core.orchestrators.kubernetes.status.phases import summarize_pod
from tests.core.orchestrators.kubernetes.support.objects import (
    UID,
    condition,
    container,
    ended,
    event,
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
        ('MountVolume.SetUp failed for volume "v" : hostPath type check failed: /a is not a directory', "HostPath"),
        ('container has runAsNonRoot and image will run as root (pod: "p", container: c)', "RootUser"),
        ("the moon is full", "Setup"),
    ],
)
def test_text_chooses_the_kind_of_a_pods_obstacle(message, kind):
    assert kind_of_failed_mount(message) == kind
    assert kind_of(pod("Pending", container(waiting("CreateContainerConfigError", message))).status) == kind


@pytest.mark.parametrize(
    ("message", "kind"),
    [
        ("Unable to attach or mount volumes: unmounted volumes=[secret]", "Attachment"),
        ('Unable to attach or mount volumes: persistentvolumeclaims "a" not found', "Claim"),
        ("MountVolume.MountDevice failed: driver name a not found in the list of registered CSI drivers", "Attachment"),
        ('MountVolume.SetUp failed for volume "a" : object "x"/"kube-root-ca.crt" not registered', "Attachment"),
        ("failed to sync secret cache: timed out waiting for the condition", "Attachment"),
        ("volume uses the ReadWriteOncePod access mode and is already in use by another pod", "Attachment"),
    ],
)
def test_busy_or_new_volume_often_passes(message, kind):
    assert kind_of_failed_mount(message) == kind


@pytest.mark.parametrize("reason", ["ContainerCreating", "PodInitializing", "ErrImagePull", "CrashLoopBackOff"])
def test_container_that_only_waits_has_no_obstacle(reason):
    assert pod("Pending", container(waiting(reason, "text"))).status.obstacle is None


QUOTA = "exceeded quota: q, requested: pods=1,requests.memory={}, used: pods=9,requests.memory=1Gi, limited: {}"


@pytest.mark.parametrize(
    ("message", "kind"),
    [
        ('admission webhook "a" denied the request: the argument serviceaccount "x" not found', "Policy"),
        ("ValidatingAdmissionPolicy 'a' with binding 'b' denied request: no", "Policy"),
        ("policy 'defaults' with binding 'all' denied request: no such key: team", "Policy"),
        ('admission webhook "a" denied the request: exceeded quota: team', "NoRoom"),
        (QUOTA.format("4096Mi", "pods=9,requests.memory=4Gi"), "NoRoom"),
        (QUOTA.format("4097Mi", "pods=9,requests.memory=4Gi"), "Quota"),
        (QUOTA.format("1", "pods=0,requests.memory=4Gi"), "Quota"),
        (QUOTA.format("1", "pods=many"), "NoRoom"),
        ('pods "x" is forbidden: status unknown for quota: team, resources: pods', "NoRoom"),
        ('Internal error occurred: failed calling webhook "a": context deadline exceeded', "Webhook"),
        ('Operation cannot be fulfilled on resourcequotas "team": the object has been modified', "NoRoom"),
        ("etcdserver: request timed out", "Webhook"),
        ("unable to validate against any security context constraint: [provider restricted-v2]", "SecurityConstraint"),
        ('pods "x" is forbidden: insufficient quota to consume: requests.cpu', "Refused"),
    ],
)
def test_text_chooses_the_kind_of_a_refusal(message, kind):
    assert kind_of_refusal(f"Error creating: {message}") == kind


def apply(cache, warning, at):
    return cache.on_setup_event(warning, ms(at), ms(at))


def test_failed_mount_has_the_reason_that_releases_write_into_a_failure():
    cache = cache_with(pod("Pending", CREATING))
    assert apply(cache, event("FailedMount", "the disk is in use"), 0).job.reason == "FailedCreate"


def test_busy_volume_neither_hides_nor_prolongs_a_missing_secret():
    cache = cache_with(pod("Pending", CREATING))
    assert apply(cache, event("FailedMount", 'secret "db" not found'), 16).job.obstacle.kind == "Secret"
    assert apply(cache, event("FailedAttachVolume", "the disk is in use"), 60) is None
    assert cache.expire_events(UID, ms(61)) is None
    assert cache.expire_events(UID, ms(62)).job.detail == "the disk is in use"
    assert cache.with_expiring_events() == []


def test_old_warnings_hold_if_the_kubelet_could_not_repeat_them():
    cache = cache_with(pod("Pending", CREATING))
    warnings = [event("FailedMount", f'secret "s{each}" not found', count=6) for each in range(4)]
    changes = [cache.on_setup_event(each, ms(16), ms(300)) for each in warnings]
    assert changes[:3] == [None] * 3
    assert changes[3].job.obstacle.expires_at_ms is None


@pytest.mark.parametrize(
    ("spec", "kind"),
    [({"schedulerName": "typo"}, "NoRoom"), ({"schedulerName": "a", "nodeName": "b"}, None), ({}, None)],
)
def test_pod_that_another_scheduler_has_not_placed_waits_for_room(spec, kind):
    written = pod_json()
    written["spec"] |= spec
    assert kind_of(cache_with(summarize_pod(msgspec.convert(written, PodObject))).listed().jobs[0]) == kind


def test_lifted_gate_is_no_reason_to_wait():
    assert pod(conditions=[condition("PodScheduled", "SchedulingGated", "blocked", "False")]).status.detail == ""


def test_event_that_overtakes_the_scheduling_of_its_pod_is_kept():
    cache = cache_with(pod(conditions=[condition("PodScheduled", "Unschedulable", "no machine", "False")]))
    apply(cache, event("FailedAttachVolume", "the disk is in use"), 0)
    assert cache.put_pod(pod("Pending", CREATING)).job.detail == "the disk is in use"


@pytest.mark.parametrize(
    "progress",
    [
        lambda cache: apply(cache, event("Pulling"), 9),
        lambda cache: cache.put_pod(pod("Pending", CREATING, conditions=[condition("PodReadyToStartContainers")])),
        lambda cache: cache.put_pod(pod("Pending", CREATING, initContainerStatuses=[container(ended(), name="a")])),
    ],
)
def test_progress_ends_a_warning(progress):
    cache = cache_with(pod("Pending", CREATING))
    apply(cache, event("FailedAttachVolume", "the disk is in use"), 0)
    assert apply(cache, event("FailedCreatePodSandBox", "no address"), 5).job.detail == "no address"
    job = progress(cache).job
    assert (job.detail, job.obstacle) == ("", None)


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
