"""When a run that does not start is a fault, who learns its cause, and which healthy waits stay silent."""

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.core.machine.requests.queries import ShowCluster
from slimjobs.eventlog.events.definitions import EnvironmentVariable, Overrides, Requeue, Resources, Visibility
from slimjobs.eventlog.events.roles import EXTERNAL, Grant, Rights, Role
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy
from tests.core.machine.support.alert_scene import summaries
from tests.core.machine.support.pod_scene import (
    NO_MACHINE,
    NO_ROOM,
    NO_SECRET,
    PULLING,
    PodScene,
    not_set_up,
    refused,
    unschedulable,
)
from tests.core.machine.support.work_scene import HOUR, JOB, MINUTE, plan

BLOCKED = ("RunBlocked", "dump")
READER = Rights(False, Grant(Role.READ, "reader"))
NEW_VOLUME = unschedulable("0/3 nodes are available: pod has unbound immediate PersistentVolumeClaims.")
UNKNOWN_REFUSAL = refused("the moon is full")
UNKNOWN_ERROR = not_set_up("the moon is full", "CreateContainerError")
ROOT_IMAGE = not_set_up("container has runAsNonRoot and image will run as root")
ABOVE_QUOTA = refused("exceeded quota: q, requested: limits.cpu=5, used: limits.cpu=0, limited: limits.cpu=4")
SLOW_WEBHOOK = refused('failed calling webhook "a": context deadline exceeded')
TOO_LARGE = refused("maximum cpu usage per Container is 1, but limit is 2")
DENIED = refused('admission webhook "policy" denied the request: no')

MOUNT_PAUSES = (1, 1, 2, 4, 8, 15, 33, 64, 122, 122, 366, 244, 366)
"""The seconds between the events of a kubelet. The last three are those of one that throttles its warnings."""


def assert_silent(scene, seconds):
    for _ in range(0, seconds, 5):
        assert scene.wait(5) == []
        assert scene.entries() == ()


def fail_mounts(scene, run, pauses, volumes=1):
    """Yields before each repetition of the events."""
    for pause in (0, *pauses):
        yield scene.wait(pause)
        for each in range(volumes):
            scene.warn(run, "FailedMount", f'MountVolume.SetUp failed for volume "v{each}" : secret "db" not found')


def test_status_has_the_fault_after_a_minute_and_webhooks_after_five():
    scene = PodScene(jobs={"dump": replace(JOB, number_parallel_job=2)})
    runs = [scene.show(scene.trigger(), NO_SECRET) for _ in range(2)]
    scene.wait(59)
    assert scene.entries() == ()
    scene.wait(1)
    assert scene.faults() == [BLOCKED]
    assert scene.metric() == 1
    assert scene.wait(239) == []
    [alert] = scene.wait(11)
    assert alert.summary == {"Began": [BLOCKED]}
    assert "a Secret or one of its keys is missing" in alert.message.text
    assert "not found" not in f"{alert.message.text} {alert.data}"
    scene.succeed(scene.start(runs[0]))
    assert scene.faults() == [BLOCKED]
    scene.succeed(scene.start(runs[1]))
    assert scene.entries() == ()
    assert summaries(scene.wait(2 * MINUTE)) == [{"Ended": [BLOCKED]}]


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    "wait", [NO_MACHINE, NO_ROOM, PULLING, NEW_VOLUME], ids=["machine", "quota", "image", "volume"]
)
def test_healthy_wait_is_silent_even_with_a_late_secret_and_a_new_leader(wait):
    scene = PodScene()
    run = scene.show(scene.trigger(), wait)
    assert_silent(scene, 10 * MINUTE)
    scene.show(run, NO_SECRET)
    assert_silent(scene, 15)
    scene.outage(1)
    assert_silent(scene, 15)
    scene.show(run, PULLING)
    assert_silent(scene, 10 * MINUTE)


def test_large_image_after_a_late_volume_is_silent():
    scene = PodScene()
    assert not any(fail_mounts(scene, scene.trigger(), MOUNT_PAUSES[:6]))
    assert_silent(scene, 10 * MINUTE)


def test_volume_that_comes_after_three_minutes_sends_no_alert():
    scene = PodScene()
    assert not any(fail_mounts(scene, scene.trigger(), MOUNT_PAUSES[:8]))
    assert scene.wait(10 * MINUTE) == []
    assert scene.entries() == ()


def test_failed_mount_is_a_fault_throughout_its_repetitions():
    scene = PodScene()
    faults = [scene.faults() for _ in fail_mounts(scene, scene.trigger(), MOUNT_PAUSES)]
    assert faults == [[]] * 8 + [[BLOCKED]] * 6


def test_fault_of_four_missing_volumes_needs_no_further_events():
    scene = PodScene()
    run = scene.trigger()
    assert not any(fail_mounts(scene, run, MOUNT_PAUSES[:5], volumes=4))
    assert_silent(scene, 40)
    scene.wait(5)
    assert scene.faults() == [BLOCKED]
    assert summaries(scene.wait(20 * MINUTE)) == [{"Began": [BLOCKED]}]
    scene.warn(run, "Pulling")
    assert scene.entries() == ()


@pytest.mark.parametrize(("is_repeated", "faults"), [(False, []), (True, [BLOCKED])])
def test_four_late_volumes_count_beside_a_busy_disk_only_if_they_are_reported_again(is_repeated, faults):
    scene = PodScene()
    run = scene.warn(scene.trigger(), "FailedAttachVolume", "Multi-Attach error")
    assert not any(fail_mounts(scene, run, MOUNT_PAUSES[:5], volumes=4))
    assert_silent(scene, 6 * MINUTE)
    if is_repeated:
        assert not any(fail_mounts(scene, run, ()))
    scene.wait(MINUTE)
    assert scene.faults() == faults


@pytest.mark.slow
def test_large_image_after_four_late_volumes_is_silent():
    scene = PodScene()
    run = scene.trigger()
    assert not any(fail_mounts(scene, run, MOUNT_PAUSES[:5], volumes=4))
    scene.wait(16)
    scene.warn(run, "Pulling")
    assert_silent(scene, 12 * MINUTE)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    "begin",
    [
        lambda scene, run: scene.warn(run, "FailedAttachVolume", "Multi-Attach error"),
        lambda scene, run: scene.warn(run, "FailedCreatePodSandBox", "no free address"),
        lambda scene, run: scene.warn(run, "FailedMount", "Unable to attach or mount volumes: timed out"),
        lambda scene, run: scene.show(run, SLOW_WEBHOOK),
    ],
    ids=["disk", "sandbox", "mount", "webhook"],
)
def test_obstacle_that_often_passes_is_a_fault_after_ten_minutes(begin):
    scene = PodScene()
    begin(scene, scene.trigger())
    assert_silent(scene, 10 * MINUTE - 5)
    assert summaries(scene.wait(20)) == [{"Began": [BLOCKED]}]
    assert scene.faults() == [BLOCKED]


def test_brief_error_after_a_long_wait_for_a_disk_is_silent():
    scene = PodScene()
    run = scene.warn(scene.trigger(), "FailedAttachVolume", "Multi-Attach error")
    assert_silent(scene, 7 * MINUTE)
    scene.show(run, NO_SECRET)
    assert_silent(scene, 55)


@pytest.mark.parametrize(
    "status", [UNKNOWN_REFUSAL, UNKNOWN_ERROR, unschedulable('persistentvolumeclaim "a" not found')]
)
def test_any_obstacle_is_a_fault_after_a_minute(status):
    scene = PodScene()
    scene.show(scene.trigger(), status)
    assert_silent(scene, 55)
    scene.wait(5)
    assert scene.faults() == [BLOCKED]


@pytest.mark.slow
def test_overlapping_runs_that_each_wait_briefly_do_not_add_up():
    scene = PodScene(jobs={"dump": replace(JOB, number_parallel_job=3)})
    cancelled = scene.show(scene.trigger(), NO_SECRET)
    assert_silent(scene, 25)
    scene.send(commands.CancelRun(cancelled, True))
    earlier = scene.show(scene.trigger(), NO_SECRET)
    for _ in range(14):
        assert_silent(scene, 25)
        later = scene.show(scene.trigger(), NO_SECRET)
        scene.succeed(scene.start(earlier))
        earlier = later


def test_obstacle_is_timed_across_runs_that_replace_each_other():
    scene = PodScene()
    scene.declare([plan("* * * * *", concurrency=ConcurrencyPolicy.REPLACE)])
    received = scene.wait(MINUTE + 15)
    for _ in range(12):
        scene.show(scene.active()[0], NO_SECRET)
        received += scene.wait(MINUTE)
    assert summaries(received) == [{"Began": [BLOCKED]}]


def test_obstacle_is_timed_across_tries_that_miss_their_deadline():
    scene = PodScene(jobs={"dump": replace(JOB, start_deadline_seconds=40, requeue=Requeue(5, 5))})
    scene.show(scene.trigger(), NO_SECRET)
    scene.wait(50)
    scene.show(scene.active()[0], NO_SECRET)
    scene.wait(10)
    assert BLOCKED in scene.faults()


def test_much_later_run_is_timed_anew():
    scene = PodScene()
    scene.send(commands.CancelRun(scene.show(scene.trigger(), NO_SECRET), True))
    scene.wait(2 * MINUTE)
    scene.show(scene.trigger(), NO_SECRET)
    assert_silent(scene, 55)


def test_new_leader_has_the_fault_at_once_and_does_not_repeat_it():
    scene = PodScene()
    scene.show(scene.trigger(), NO_SECRET)
    assert summaries(scene.wait(6 * MINUTE)) == [{"Began": [BLOCKED]}]
    scene.outage(5)
    assert scene.faults() == [BLOCKED]
    assert scene.wait(10 * MINUTE) == []


def test_new_leader_times_an_unreported_obstacle_itself():
    scene = PodScene()
    run = scene.show(scene.trigger(), PULLING)
    scene.wait(10 * MINUTE)
    scene.show(run, NO_SECRET)
    scene.outage(1)
    assert_silent(scene, 55)
    assert scene.wait(4 * MINUTE) == []
    assert scene.faults() == [BLOCKED]
    assert summaries(scene.wait(20)) == [{"Began": [BLOCKED]}]


def test_blocked_job_is_not_listed_as_late_too():
    scene = PodScene(webhooks=(), wakes_when_idle=False)
    scene.show(scene.trigger(), NO_SECRET)
    scene.wait(25 * HOUR)
    assert [each.kind for each in scene.entries()] == ["RunBlocked"]


def test_cancellation_closes_the_fault_with_the_command_for_its_work():
    scene = PodScene()
    run = scene.show(scene.trigger(), NO_SECRET)
    scene.wait(6 * MINUTE)
    scene.send(commands.CancelRun(run, True))
    assert scene.entries() == ()
    [ended] = scene.wait(2 * MINUTE)
    assert ended.data["Ended"][0]["Remedy"].startswith("slimjobs retry dump/")


MUTATED = refused("policy 'defaults' with binding 'all' denied request: no such key: team")


@pytest.mark.parametrize(
    ("status", "is_public"), [(NO_SECRET, False), (DENIED, False), (MUTATED, False), (TOO_LARGE, True)]
)
def test_message_is_shown_to_those_who_may_read_it(status, is_public):
    scene = PodScene()
    scene.show(scene.trigger(), status)
    scene.wait(MINUTE)
    assert scene.entries()[0].text.endswith(status.detail)
    for viewer in READER, EXTERNAL:
        [entry] = scene.entries(viewer)
        assert (status.detail in repr(entry)) == is_public
    assert scene.entries(Rights(False, Grant(Role.READ, "other", ("other",)))) == ()
    assert scene.entries(Rights(False, Grant(Role.TRIGGER, "other"))) == ()
    [finding] = scene.world.request(ShowCluster()).findings
    assert status.detail not in finding.text, "an older node passes the text on to every role"


REFERENCE = Overrides(environments=(EnvironmentVariable("A", value_from=b'{"secretKeyRef":{"name":"db","key":"a"}}'),))
RESOURCES = Overrides(resources=Resources(requests={"cpu": "1m"}))
OVERRIDABLE = replace(JOB, allow_reference_overrides=True, resources=Resources(requests={"cpu": "1"}))
ARGUMENTS = Overrides(args=("a",))


@pytest.mark.parametrize(
    ("overrides", "status", "visibility", "faults"),
    [
        (REFERENCE, NO_SECRET, Visibility.PUBLIC, []),
        (RESOURCES, TOO_LARGE, Visibility.PUBLIC, []),
        (RESOURCES, DENIED, Visibility.PUBLIC, []),
        (Overrides(resources=Resources()), TOO_LARGE, Visibility.PUBLIC, [BLOCKED]),
        (Overrides(priority=-1), DENIED, Visibility.PUBLIC, [BLOCKED]),
        (ARGUMENTS, DENIED, Visibility.PUBLIC, []),
        (ARGUMENTS, UNKNOWN_REFUSAL, Visibility.PUBLIC, []),
        (ARGUMENTS, UNKNOWN_ERROR, Visibility.PUBLIC, []),
        (Overrides(), UNKNOWN_ERROR, Visibility.PUBLIC, [BLOCKED]),
        (RESOURCES, ABOVE_QUOTA, Visibility.PUBLIC, []),
        (ARGUMENTS, ABOVE_QUOTA, Visibility.PUBLIC, [BLOCKED]),
        (ARGUMENTS, ROOT_IMAGE, Visibility.PUBLIC, [BLOCKED]),
        (ARGUMENTS, NO_SECRET, Visibility.PUBLIC, [BLOCKED]),
        (ARGUMENTS, TOO_LARGE, Visibility.PUBLIC, [BLOCKED]),
        (Overrides(), DENIED, Visibility.PUBLIC, [BLOCKED]),
        (REFERENCE, NO_SECRET, Visibility.PRIVATE, [BLOCKED]),
    ],
)
def test_overrides_of_an_external_caller_cause_no_fault(overrides, status, visibility, faults):
    allowed = ("Args", "Resources", "Environments/A", "Priority")
    job = replace(OVERRIDABLE, visibility=visibility, allowed_overrides=allowed)
    scene = PodScene(jobs={"dump": job})
    scene.show(scene.trigger(overrides=overrides, internal=visibility is Visibility.PRIVATE), status)
    assert len(scene.wait(6 * MINUTE)) == len(faults)
    assert scene.faults() == faults


@pytest.mark.parametrize(("overrides", "status"), [(ARGUMENTS, DENIED), (RESOURCES, TOO_LARGE), (REFERENCE, NO_SECRET)])
def test_overrides_that_only_an_administrator_may_set_hide_no_fault(overrides, status):
    scene = PodScene(jobs={"dump": replace(OVERRIDABLE, allowed_overrides=())})
    scene.show(scene.trigger(overrides=overrides), status)
    scene.wait(MINUTE)
    assert scene.faults() == [BLOCKED]


@pytest.mark.parametrize(("internal", "faults"), [(True, [BLOCKED]), (False, [])])
def test_scheduled_run_is_judged_by_the_author_of_its_schedule(internal, faults):
    scene = PodScene()
    scene.send(commands.AddSchedule(b"schedule-1", "dump", plan("3 0 * * *", "a"), internal))
    scene.wait(2 * MINUTE)
    scene.show(scene.active()[0], DENIED)
    scene.wait(MINUTE)
    assert scene.faults() == faults
