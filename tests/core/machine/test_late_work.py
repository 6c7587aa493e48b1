"""Work that is not done is a fault after its usual time plus a grace, and healthy work is none."""

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.core.machine import inputs
from slimjobs.core.machine.attention.listing import MAX_LISTED
from slimjobs.core.ports import Changed, ObservedAttempt, Phase
from slimjobs.eventlog.events.definitions import Overrides, Requeue, Visibility
from slimjobs.eventlog.events.queues import PoolPaused, PoolResumed, QueuePaused, QueueResumed
from slimjobs.eventlog.events.roles import EXTERNAL, Grant, Rights, Role
from slimjobs.eventlog.events.runs import RunId, run_id_text
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy, schedule_id_text
from tests.core.machine.support.levels import with_open_runs
from tests.core.machine.support.work_scene import DAY, HOUR, JOB, MIDNIGHT_MS, MINUTE, Scene, plan

NIGHTLY, WEEKLY = plan("0 3 * * *"), plan("0 3 * * WED")
HOURLY = plan("0 * * * *")
LATE = [("WorkLate", "dump")]
POOLED = replace(JOB, pool="db")


def reader_of(*jobs):
    return Rights(False, Grant(Role.READ, "reader", jobs))


def after_a_success(schedule=NIGHTLY, job=JOB, takes=0):
    """At 03:00, when the schedule has just fired. A run by hand has succeeded before."""
    scene = Scene((), {"dump": job})
    run = scene.trigger()
    scene.wait(takes)
    scene.succeed(run)
    scene.wait(-takes % (7 * DAY))
    scene.declare((schedule,))
    scene.wait(3 * HOUR)
    return scene


def late(scene):
    return [each for each in scene.entries() if each.kind == "WorkLate"]


def assert_fault_after(scene, seconds, expected=LATE):
    scene.wait(seconds - 1)
    assert (scene.faults(), scene.metric()) == ([], 0)
    scene.wait(1)
    assert (scene.faults(), scene.metric()) == (expected, len(expected))


@pytest.mark.parametrize("policy", ConcurrencyPolicy)
def test_hung_run_is_a_notice_after_an_hour_and_a_fault_after_a_day(policy):
    scene = after_a_success(replace(NIGHTLY, concurrency=policy))
    scene.wait(HOUR - 1)
    assert scene.entries() == ()
    scene.wait(1)
    assert scene.notices() == LATE
    assert_fault_after(scene, 23 * HOUR)
    scene.wait(27 * DAY)
    assert scene.faults() == scene.faults(reader_of("dump")) == scene.faults(EXTERNAL) == LATE
    assert scene.faults(reader_of("other")) == []
    while scene.active():
        scene.succeed()
    assert scene.entries() == ()


@pytest.mark.parametrize("policy", ConcurrencyPolicy)
@pytest.mark.parametrize(
    ("expression", "takes", "threshold"),
    [
        ("*/5 3-23 * * *", 20, 20 + HOUR),
        ("0 3-23 * * *", 0, 3 * HOUR),
        ("0 3-23 * * *", 90 * MINUTE, 4 * HOUR),
        ("0,5 3,20 * * *", 0, 17 * HOUR + 5 * MINUTE),
        ("0 3,15 * * *", 0, DAY),
    ],
)
@pytest.mark.slow_after(3)
def test_grace_lasts_until_the_schedule_was_due_three_more_times(expression, takes, threshold, policy):
    assert_fault_after(after_a_success(plan(expression, concurrency=policy), takes=takes), threshold)


def test_grace_is_a_day_without_a_success():
    scene = Scene((HOURLY,))
    assert_fault_after(scene, HOUR + DAY)


def test_tries_do_not_restart_the_clock():
    scene = after_a_success(WEEKLY, replace(JOB, requeue=Requeue(times=20, delay_seconds=5 * HOUR)))
    for hours in range(1, 40):  # the grace ends during a delay, and later tries do not end the fault
        scene.wait(HOUR)
        assert (LATE[0] in scene.faults()) == (hours >= 5 + 24), hours
        if hours % 6 == 1:
            scene.fail()


@pytest.mark.slow
def test_late_try_is_found_behind_any_number_of_delayed_runs():
    scene = after_a_success(WEEKLY, replace(JOB, requeue=Requeue(times=20, delay_seconds=5 * HOUR)))
    later = Overrides(not_before=scene.world.now.wall_ms + 5 * DAY * 1000)
    runs = tuple(commands.RunRequest(RunId(b"%010d" % number), "dump", later) for number in range(2500))
    scene.send(commands.Trigger(runs, internal=True))
    for hours in range(1, 30):
        scene.wait(HOUR)
        if hours % 6 == 1:
            scene.fail()
    assert scene.active() == []
    assert LATE[0] in scene.faults()


def test_wait_of_a_try_for_a_healthy_run_does_not_count():
    scene = after_a_success(WEEKLY, replace(JOB, requeue=Requeue(times=1, delay_seconds=MINUTE)))
    scene.trigger()
    scene.wait(10 * HOUR)
    scene.fail()
    scene.wait(2 * MINUTE)
    scene.wait(20 * HOUR)
    scene.send(commands.CancelRun(scene.active()[0], True))
    scene.wait(14 * HOUR - 2 * MINUTE)
    assert LATE[0] not in scene.faults()
    scene.wait(3 * MINUTE)
    assert LATE[0] in scene.faults()


def test_times_that_a_cancelled_run_has_blocked_stay_owed():
    scene = after_a_success(replace(NIGHTLY, concurrency=ConcurrencyPolicy.FORBID))
    scene.wait(3 * DAY + HOUR)
    (run,), (entry,) = scene.active(), late(scene)
    assert entry.text.endswith(f": run dump/{run_id_text(run)} has been running since 2023-11-15T03:00:00+00:00")
    assert entry.remedy == "if it hangs: slimjobs cancel {0} && slimjobs retry {0}".format(f"dump/{run_id_text(run)}")
    scene.send(commands.CancelRun(run, True))
    (entry,) = late(scene)
    make_up = f"slimjobs schedule run dump/{schedule_id_text(scene.schedule())} --for 2023-11-16T03:00:00Z"
    assert entry.text.startswith("its work for 2023-11-16T03:00:00+00:00 is not done")
    assert (entry.is_fault, entry.remedy) == (True, make_up)


def test_hung_run_that_holds_a_pool_makes_the_waiting_job_late():
    scene = Scene({"report": (NIGHTLY,)}, {"dump": POOLED, "report": POOLED}, pools=[("db", 1)])
    holder = run_id_text(scene.trigger())
    scene.wait(27 * HOUR)
    assert scene.faults() == [*LATE, ("WorkLate", "report")]
    assert f"pool 'db' is held. Run dump/{holder} has been running" in scene.entries()[1].text
    (entry,) = scene.entries(reader_of("report"))
    assert entry.text.endswith("is queued. The pool 'db' has no free slot")
    assert holder not in entry.remedy


@pytest.mark.parametrize("policy", ConcurrencyPolicy)
def test_wait_behind_a_late_run_counts_whatever_the_policy(policy):
    scene = Scene(jobs={"dump": POOLED, "report": POOLED}, pools=[("db", 1)])
    scene.succeed(scene.trigger(job="report"))
    scene.trigger()
    scene.wait(2 * DAY + 30 * MINUTE)
    scene.declare({"report": (replace(HOURLY, concurrency=policy),)})
    scene.wait(30 * MINUTE + 3 * HOUR - 1)
    assert scene.faults(reader_of("report")) == []
    scene.wait(1)
    assert scene.faults(reader_of("report")) == [("WorkLate", "report")]


def observe(scene, **changes):
    (job,) = scene.world.orchestrator.objects.values()
    scene.world.turn(inputs.JobObserved(scene.world.watch_number, Changed(replace(job, **changes))))


def test_late_run_between_two_attempts_has_not_waited_all_the_time():
    scene = after_a_success()
    scene.wait(DAY + HOUR)
    [job] = (each for each in scene.world.orchestrator.objects.values() if each.run == scene.active()[0])
    lost = replace(job, phase=Phase.PENDING, attempts=(ObservedAttempt(1, 1, 2, 1),))
    scene.world.turn(inputs.JobObserved(scene.world.watch_number, Changed(lost)))
    assert "has been active since 2023-11-15T03:00:00" in scene.entries()[0].text


def test_run_that_cannot_start_is_a_fault_with_its_reason():
    scene = Scene()
    scene.starts_programs = False
    scene.trigger()
    observe(scene, detail='secret "db" not found')
    assert_fault_after(scene, DAY)
    assert scene.entries()[0].text.endswith(
        'has waited to start since 2023-11-15T00:00:00+00:00: secret "db" not found'
    )
    (for_reader,) = scene.entries(reader_of())
    assert (for_reader.is_fault, '"db"' in for_reader.text) == (True, False)


def test_sidecar_that_never_ends_is_no_permanent_worker():
    scene = Scene()
    scene.trigger()
    observe(scene, detail="its own container has ended")
    assert_fault_after(scene, DAY)
    assert mark_worker(scene) == []


def test_private_run_is_hidden_from_external_callers():
    scene = after_a_success(job=replace(JOB, visibility=Visibility.PRIVATE))
    scene.wait(2 * DAY)
    assert (scene.faults(), scene.entries(EXTERNAL)) == (LATE, ())


def test_fault_that_explains_it_takes_its_place():
    scene = after_a_success(job=replace(JOB, expect_success_seconds=DAY))
    scene.wait(3 * DAY)
    assert ([each.kind for each in scene.entries()], scene.metric()) == (["JobOverdue"], 0)


@pytest.mark.slow
def test_many_late_jobs_are_counted():
    names = [f"job-{number}" for number in range(MAX_LISTED + 2)]
    scene = Scene(jobs=dict.fromkeys(names, JOB))
    scene.starts_programs = False
    scene.send(commands.Trigger(tuple(commands.RunRequest(scene.new_id(), name) for name in names), internal=True))
    scene.wait(DAY)
    summary, *named = scene.entries()
    assert (summary.text, len(named), scene.metric()) == ("2 more jobs are late", MAX_LISTED, MAX_LISTED + 2)


# Healthy work -------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("job", "takes", "usual"),
    [
        (JOB, 10 * HOUR, 10 * HOUR),
        (replace(JOB, start_deadline_seconds=HOUR), 10 * HOUR, 10 * HOUR),
        (replace(JOB, start_deadline_seconds=2 * DAY), 0, 2 * DAY),
        (replace(JOB, image_pull_deadline_seconds=2 * DAY), 0, 2 * DAY),
        (replace(JOB, expect_success_seconds=8 * DAY), 0, 0),
        (replace(JOB, requeue=Requeue(times=2, delay_seconds=DAY)), 0, 0),
    ],
)
def test_both_thresholds_follow_the_usual_time(job, takes, usual):
    scene = after_a_success(WEEKLY, job, takes)
    scene.wait(usual + HOUR - 1)
    assert scene.entries() == ()
    scene.wait(1)
    assert scene.notices() == LATE
    assert_fault_after(scene, 23 * HOUR)


def test_run_is_not_late_before_its_deadline():
    scene = after_a_success(job=replace(JOB, active_deadline_seconds=2 * DAY))
    scene.wait(2 * DAY - 1)
    assert scene.entries() == ()


def test_expected_time_counts_before_the_first_success():
    scene = Scene((NIGHTLY,), {"dump": replace(JOB, expect_success_seconds=5 * DAY)})
    scene.wait(4 * DAY)
    assert scene.entries() == ()


def test_outage_does_not_count_as_the_duration_of_a_run():
    scene = after_a_success(WEEKLY)
    (name,) = scene.world.orchestrator.objects
    scene.world.orchestrator.move(name)  # it succeeds, but the node does not see that before it goes down
    scene.outage(3 * DAY)
    scene.wait(4 * DAY)
    assert_fault_after(scene, DAY)


@pytest.mark.parametrize(("weeks", "usual"), [(6, 10 * HOUR), (7, 0)])  # 27 December and 3 January
def test_longest_success_counts_until_the_end_of_the_next_month(weeks, usual):
    scene = after_a_success(WEEKLY)
    scene.wait(10 * HOUR)
    for week in range(weeks):
        scene.succeed()
        scene.wait(7 * DAY - (0 if week else 10 * HOUR))
    assert_fault_after(scene, usual + DAY)


def test_rare_schedule_keeps_its_last_success():
    scene = after_a_success(plan("0 3 15 2,11 *"))
    scene.wait(2 * DAY)
    scene.succeed()
    scene.wait(90 * DAY)
    assert_fault_after(scene, 3 * DAY)


def test_edited_schedule_keeps_its_own_usual_time():
    scene = after_a_success(takes=10 * HOUR)
    scene.wait(2 * HOUR)
    scene.succeed()
    scene.declare((plan("0 6 * * *"),))
    assert_fault_after(scene, HOUR + 2 * HOUR + DAY)


def upgraded():
    """At 03:00, with a run of a schedule that is due every four hours. A run took eight hours at level 6."""
    scene = Scene().upgrade_from("6-success-after-eight-hours", 16 * HOUR)
    scene.declare((plan("0 3-23/4 * * *"),))
    scene.wait(3 * HOUR)
    return scene


@pytest.mark.parametrize(("successes", "grace"), [(0, DAY), (42, DAY), (43, 12 * HOUR)])
@pytest.mark.slow_after(1)
def test_upgrade_keeps_the_durations_and_for_a_week_the_long_grace(successes, grace):
    scene = upgraded()
    for _ in range(successes):
        scene.succeed()
        scene.wait(4 * HOUR)
    assert_fault_after(scene, 8 * HOUR + grace)


def test_jump_of_the_clock_does_not_count_as_the_duration_of_a_run():
    scene = after_a_success(plan("0 3 15 * *"))
    right = scene.world.now.wall_ms
    scene.wait(20 * DAY)
    scene.succeed()
    scene.world.now = replace(scene.world.now, wall_ms=right)
    scene.send(commands.ResetClock())
    scene.wait(30 * DAY)
    assert_fault_after(scene, DAY)


@pytest.mark.parametrize("policy", [ConcurrencyPolicy.ALLOW, ConcurrencyPolicy.REPLACE])
def test_schedule_may_wait_for_a_slow_job_in_its_pool_and_then_catch_up(policy):
    scene = Scene(jobs={"dump": POOLED, "slow": POOLED}, pools=[("db", 1)])
    first = scene.trigger(job="slow")
    scene.wait(40 * HOUR)
    scene.succeed(first)
    scene.declare((replace(HOURLY, concurrency=policy),))
    second = scene.trigger(job="slow")
    scene.wait(40 * HOUR)
    assert scene.entries() == ()
    scene.succeed(second)
    while scene.active():
        scene.wait(10 * MINUTE)
        assert scene.faults() == []
        scene.succeed()


@pytest.mark.slow
def test_long_queue_is_fine_while_it_makes_progress():
    scene = Scene()
    for _ in range(100):
        scene.trigger()
    for _ in range(90):
        scene.wait(50 * MINUTE)
        assert scene.entries() == ()
        scene.succeed()
    assert_fault_after(scene, 50 * MINUTE + DAY)


def test_queue_is_not_late_behind_the_run_that_follows_a_cancelled_one():
    scene = Scene()
    for _ in range(5):
        scene.trigger(internal=False)
    scene.wait(20 * HOUR)
    scene.send(commands.CancelRun(scene.active()[0], False))
    assert_fault_after(scene, DAY)
    assert late(scene)[0].at == MIDNIGHT_MS  # a cancellation is no progress


def test_delayed_run_is_not_late():
    scene = Scene()
    scene.trigger(overrides=Overrides(not_before=scene.world.now.wall_ms + 5 * DAY * 1000))
    scene.wait(4 * DAY)
    assert scene.entries() == ()


@pytest.mark.slow
def test_group_is_fine_while_its_items_make_progress():
    jobs = {"dump": replace(JOB, group_of=("part",)), "part": JOB}
    scene = Scene(jobs=jobs)
    scene.trigger(items=(commands.ItemRequest(),) * 60)
    scene.trigger(items=(commands.ItemRequest(),))
    for _ in range(50):
        scene.wait(50 * MINUTE)
        assert scene.entries() == ()
        scene.succeed(job="part")
    assert_fault_after(scene, 50 * MINUTE + DAY, [*LATE, ("WorkLate", "part")])


def test_first_group_may_take_as_long_as_its_item():
    scene = Scene(jobs={"dump": replace(JOB, group_of=("part",)), "part": JOB})
    alone = scene.trigger(job="part")
    scene.wait(2 * DAY)
    scene.succeed(alone)
    scene.trigger(items=(commands.ItemRequest(),))
    scene.wait(2 * DAY)
    assert scene.entries() == ()


@pytest.mark.slow
def test_schedule_that_falls_ever_further_behind_is_a_fault():
    scene = Scene((plan("0 * * * *"),))
    scene.wait(HOUR)
    for _ in range(24):  # each run takes two hours, so the next starts an hour later than the one before
        scene.wait(2 * HOUR)
        assert scene.faults() == []
        scene.succeed()
    assert_fault_after(scene, 2 * HOUR)
    assert late(scene)[0].remedy == f"slimjobs show dump/{run_id_text(scene.active()[0])}"  # that run is healthy


@pytest.mark.slow
def test_schedule_that_is_far_behind_is_a_fault_unless_it_is_catching_up():
    scene = Scene((HOURLY,))
    scene.wait(HOUR)
    for runs, takes, expected in (40, 2 * HOUR, LATE), (6, 20 * MINUTE, []), (28, HOUR, LATE):
        for _ in range(runs):
            scene.wait(takes)
            scene.succeed()
        assert scene.faults() == expected


@pytest.mark.parametrize("policy", ConcurrencyPolicy)
def test_frequent_schedule_may_wait_for_a_run_that_is_on_time(policy):
    jobs = {"dump": POOLED, "slow": POOLED}
    scene = Scene((plan("*/20 * * * *", concurrency=policy),), jobs, pools=[("db", 1)])
    scene.succeed(scene.trigger())
    holder = scene.trigger(job="slow")
    scene.wait(5 * HOUR)
    assert scene.faults() == []
    scene.succeed(holder)
    while scene.active():
        scene.wait(MINUTE)
        assert scene.faults() == []
        scene.succeed()


def mark_worker(scene):
    return [each.kind for each in scene.send(commands.DismissJob("dump", True, only_notices=True)).intended]


def with_marked_worker(scene, **fields):
    scene.trigger(**fields)
    scene.wait(2 * DAY)
    assert mark_worker(scene) == ["WorkLate"]
    return scene


@pytest.mark.parametrize("policy", [None, ConcurrencyPolicy.FORBID, ConcurrencyPolicy.REPLACE])
def test_hung_first_run_is_a_fault_until_it_is_marked_as_a_worker(policy):
    scene = Scene((replace(NIGHTLY, concurrency=policy),) if policy else ())
    if policy is None:
        scene.trigger()
    else:
        scene.wait(3 * HOUR)
    assert_fault_after(scene, DAY)
    assert late(scene)[0].remedy.endswith("; if it is a permanent worker: slimjobs dismiss --notices dump")

    assert mark_worker(scene) == ["WorkLate"]
    for _ in range(4):
        scene.wait(2 * DAY)  # just when the schedule fires
        assert scene.faults() == []
    assert [each.is_fault for each in late(scene)] == [False]


def test_hung_triggered_run_is_a_fault_a_day_after_its_usual_time():
    scene = Scene()
    first = scene.trigger()
    scene.wait(2 * HOUR)
    scene.succeed(first)
    scene.trigger()
    assert_fault_after(scene, 2 * HOUR + DAY)


def test_hung_run_of_an_external_caller_stays_a_notice():
    scene = Scene()
    scene.trigger(internal=False)
    scene.wait(5 * DAY)
    assert scene.faults() == []
    assert scene.notices() == LATE


def test_scheduled_run_of_a_job_that_has_succeeded_cannot_be_marked():
    scene = after_a_success(replace(NIGHTLY, concurrency=ConcurrencyPolicy.FORBID))
    scene.wait(2 * DAY)
    assert "--notices" not in late(scene)[0].remedy
    assert mark_worker(scene) == []
    assert scene.faults() == LATE


def test_mark_covers_a_restarted_worker_until_its_job_succeeds_again():
    scene = Scene()
    scene.succeed(scene.trigger())
    with_marked_worker(scene)
    scene.send(commands.CancelRun(scene.active()[0], True))
    scene.trigger()
    scene.wait(3 * DAY)
    assert scene.faults() == []
    scene.succeed()
    scene.trigger()
    assert_fault_after(scene, 3 * DAY + DAY)


@pytest.mark.parametrize("key", [None, "customer"])
def test_run_that_waits_for_the_slot_of_a_marked_worker_is_a_fault(key):
    job = replace(JOB, number_parallel_job=9, number_parallel_per_key=1) if key else JOB
    scene = with_marked_worker(Scene(jobs={"dump": job}), overrides=Overrides(concurrency_key=key))
    scene.trigger(overrides=Overrides(concurrency_key=key))
    assert_fault_after(scene, DAY)


def test_mark_is_not_advised_if_it_would_leave_the_fault():
    scene = Scene()
    scene.trigger()
    scene.wait(HOUR)
    scene.trigger()
    scene.wait(DAY)
    assert scene.faults() == LATE
    assert "--notices" not in late(scene)[0].remedy
    assert mark_worker(scene) == []


def test_run_is_not_late_while_it_waits_for_the_hold_on_a_slot_beside_a_worker():
    jobs = {"dump": POOLED, "report": POOLED}
    scene = with_marked_worker(Scene(jobs=jobs, pools=[("db", 2)], min_hold_seconds=[("db", 23 * HOUR)]))
    scene.succeed(scene.trigger(job="report"))
    waiting = scene.trigger(job="report")
    scene.wait(2 * HOUR)
    assert waiting in scene.state.queued
    assert [each.job for each in scene.entries()] == ["dump"]


def test_worker_beside_a_busy_slot_stays_a_notice():
    scene = Scene(jobs={"dump": replace(JOB, number_parallel_job=2)})
    with_marked_worker(scene)
    scene.trigger()
    scene.trigger()
    assert (scene.faults(), scene.notices()) == ([], LATE)


@with_open_runs()
def test_worker_that_an_external_caller_has_stopped_is_a_fault():
    scene = Scene((replace(WEEKLY, concurrency=ConcurrencyPolicy.REPLACE),))
    scene.wait(2 * DAY)
    assert mark_worker(scene) == ["WorkLate"]
    scene.send(commands.CancelRun(scene.active()[0], False))
    assert_fault_after(scene, DAY)


def test_replaced_runs_that_never_start_are_no_worker():
    scene = Scene((plan("0 * * * *", concurrency=ConcurrencyPolicy.REPLACE),))
    scene.starts_programs = False
    assert_fault_after(scene, 25 * HOUR)


def test_paused_schedule_is_never_late():
    scene = after_a_success()
    scene.send(commands.PauseSchedule("dump", scene.schedule(), paused=True, internal=True))
    scene.wait(3 * DAY)
    assert scene.faults() == []
    scene.send(commands.PauseSchedule("dump", scene.schedule(), paused=False, internal=True))
    assert_fault_after(scene, DAY)


@pytest.mark.parametrize(
    ("pause", "resume", "kind"),
    [
        (commands.RestrictQueue(QueuePaused("dump")), commands.RestrictQueue(QueueResumed("dump")), "QueuePaused"),
        (commands.PausePool(PoolPaused("all")), commands.PausePool(PoolResumed("all")), "PoolPaused"),
    ],
)
def test_paused_time_does_not_count(pause, resume, kind):
    scene = Scene((NIGHTLY,))
    scene.send(pause)
    scene.wait(5 * DAY)
    assert [each.kind for each in scene.entries()] == [kind]
    scene.send(resume)
    scene.wait(HOUR)
    scene.send(pause)  # a second pause must not replace the first
    scene.send(resume)
    assert_fault_after(scene, 23 * HOUR)


def test_work_has_an_hour_to_catch_up_after_an_outage():
    scene = after_a_success(WEEKLY)
    scene.outage(3 * DAY)
    assert_fault_after(scene, HOUR)


def test_second_restart_does_not_end_the_time_to_catch_up():
    scene = after_a_success(WEEKLY)
    scene.outage(3 * DAY)
    scene.trigger()
    scene.wait(5 * MINUTE)
    scene.outage(5)
    assert_fault_after(scene, HOUR)


def test_pause_does_not_end_a_fault():
    scene = after_a_success(takes=9 * HOUR)
    scene.wait(3 * DAY)
    scene.send(commands.RestrictQueue(QueuePaused("dump")))
    scene.wait(MINUTE)
    scene.send(commands.RestrictQueue(QueueResumed("dump")))
    assert scene.faults() == LATE


def test_progress_in_a_pool_with_free_slots_does_not_count():
    scene = Scene(jobs={"dump": POOLED, "report": POOLED, "other": JOB}, pools=[("all", 10), ("db", 1)])
    scene.trigger()
    scene.trigger(job="report")
    for _ in range(3):
        scene.wait(8 * HOUR)
        scene.succeed(scene.trigger(job="other"))
    assert scene.faults(reader_of("report")) == [("WorkLate", "report")]


def test_restart_does_not_end_a_fault():
    scene = after_a_success()
    scene.wait(3 * DAY)
    scene.outage(MINUTE)
    assert scene.faults() == LATE


@pytest.mark.parametrize("has_recent_record", [False, True])
def test_restart_does_not_end_a_fault_that_began_while_nothing_was_recorded(has_recent_record):
    scene = after_a_success(WEEKLY)
    scene.wait(2 * DAY)
    if has_recent_record:
        scene.trigger()
    for _ in range(2):
        scene.outage(MINUTE)
        assert scene.faults() == LATE
    index = scene.state.index
    scene.wait(DAY)
    assert scene.state.index == index


def test_pause_of_its_queue_does_not_excuse_a_running_program():
    scene = after_a_success(WEEKLY)
    scene.send(commands.RestrictQueue(QueuePaused("dump")))
    scene.wait(2 * DAY)
    assert LATE[0] in scene.faults()
    scene.send(commands.RestrictQueue(QueueResumed("dump")))
    assert scene.faults() == LATE


# Warnings -----------------------------------------------------------------------------------------------------------


def test_warning_of_the_latest_run_is_a_notice_whose_text_only_administrators_get():
    scene = Scene()
    run = scene.trigger()
    (job,) = scene.world.orchestrator.objects.values()
    attempt = replace(job.attempts[0], ended_at_ms=scene.world.now.wall_ms, exit_code=0, warning="It left /srv/x.")
    observe(scene, attempts=(attempt,))
    scene.succeed(run)
    (entry,), (for_reader,) = scene.entries(), scene.entries(reader_of())
    assert (entry.kind, entry.is_fault) == ("RunWarned", False)
    assert (entry.text, for_reader.text) == ("its last run has a warning: It left /srv/x", "its last run has a warning")
    assert scene.entries(EXTERNAL) == ()
    scene.succeed(scene.trigger())
    assert scene.entries() == ()
