"""A schedule says how its last time went."""

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.core.decide.recovery import recover
from slimjobs.eventlog.events.cluster import ClockReset, LevelRaised
from slimjobs.eventlog.events.definitions import Overrides, Requeue
from slimjobs.eventlog.events.runs import CANCELLED, RunEnqueued, RunStopping, RunSucceeded
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy
from slimjobs.eventlog.raft.types import NodeId
from slimjobs.projections.fold import apply_events
from slimjobs.projections.schedules.ledger import LastOutcome, TimeStatus
from slimjobs.projections.snapshot import restore, snapshot_frames
from tests.compatibility import frozen_logs
from tests.core.machine.support.subscriptions import report, subscribe
from tests.core.machine.support.work_scene import DAY, HOUR, JOB, MIDNIGHT_MS, Scene, plan
from tests.support.work import lines_of

NINE = MIDNIGHT_MS + 9 * HOUR * 1000
NEXT_NINE = NINE + DAY * 1000
DAILY = plan("0 9 * * *", "acme")


def fired(wanted=DAILY, job=JOB, **settings):
    scene = Scene([wanted], jobs={"dump": replace(job, number_parallel_job=3)}, **settings)
    scene.wait(9 * HOUR)
    return scene, scene.active()[0]


def last(scene):
    """Also checks that a snapshot has it."""
    schedule = scene.state.schedules.by_id[scene.schedule()]
    assert restore(snapshot_frames(scene.state)).schedules.by_id[schedule.schedule] == schedule
    return schedule.last_outcome


def retry(scene, run, instant=NINE):
    return scene.trigger("acme", retry_of=run, scheduled_at=instant)


def make_up(scene, instant):
    return scene.send(commands.RunSchedule("dump", scene.schedule(), scene.new_id(), True, instant=instant)).runs[0]


def cancel(scene, run):
    scene.send(commands.EndRuns((run,), delete=False, keep_slots=False))


def test_schedule_that_was_never_due_has_none():
    assert last(Scene([DAILY])) is None


def test_each_time_is_unfinished_until_its_run_ends():
    scene, run = fired()
    assert last(scene) == LastOutcome(TimeStatus.UNFINISHED, NINE, run)
    scene.succeed()
    assert last(scene) == LastOutcome(TimeStatus.SUCCEEDED, NINE, run)
    scene.wait(DAY)
    run = scene.fail()
    assert last(scene) == LastOutcome(TimeStatus.FAILED, NEXT_NINE, run)


@pytest.mark.parametrize("is_dismissed", [False, True])
def test_retry_that_succeeds_counts(is_dismissed):
    scene, run = fired()
    scene.fail()
    first = scene.fail(retry(scene, run))
    if is_dismissed:
        scene.send(commands.DismissJob("dump", internal=True))
    assert last(scene) == LastOutcome(TimeStatus.FAILED, NINE, first)
    second = retry(scene, first)
    assert last(scene) == LastOutcome(TimeStatus.UNFINISHED, NINE, second)
    scene.succeed()
    assert last(scene) == LastOutcome(TimeStatus.SUCCEEDED, NINE, second)


def test_retry_of_a_cancelled_run_counts():
    scene, run = fired()
    cancel(scene, run)
    assert last(scene) == LastOutcome(TimeStatus.CANCELLED, NINE, run)
    again = scene.succeed(retry(scene, run))
    assert last(scene) == LastOutcome(TimeStatus.SUCCEEDED, NINE, again)


def test_failed_repeat_does_not_undo_a_success():
    scene, run = fired()
    scene.succeed()
    scene.fail(retry(scene, run))
    assert last(scene) == LastOutcome(TimeStatus.SUCCEEDED, NINE, run)


def test_time_is_unfinished_while_one_of_its_retries_is():
    scene, run = fired()
    scene.fail()
    first, second = retry(scene, run), retry(scene, run)
    scene.fail(second)
    assert last(scene) == LastOutcome(TimeStatus.UNFINISHED, NINE, first)
    scene.succeed(first)
    assert last(scene) == LastOutcome(TimeStatus.SUCCEEDED, NINE, first)


def test_requeued_run_is_unfinished_with_its_next_try():
    scene, _ = fired(job=replace(JOB, requeue=Requeue(times=1, delay_seconds=60)))
    scene.fail()
    [next_try] = scene.state.queued
    assert last(scene) == LastOutcome(TimeStatus.UNFINISHED, NINE, next_try)


def test_skipped_time_has_no_run_until_it_is_made_up():
    scene = Scene([DAILY])
    scene.outage(2 * DAY)
    assert last(scene) == LastOutcome(TimeStatus.SKIPPED, NEXT_NINE, None)
    scene.succeed(make_up(scene, NINE))
    assert last(scene) == LastOutcome(TimeStatus.SKIPPED, NEXT_NINE, None)
    run = scene.succeed(make_up(scene, NEXT_NINE))
    assert last(scene) == LastOutcome(TimeStatus.SUCCEEDED, NEXT_NINE, run)


def test_end_of_an_earlier_run_does_not_count():
    scene, earlier = fired()
    scene.wait(DAY)
    later = scene.fail(scene.active()[1])
    scene.succeed(earlier)
    assert last(scene) == LastOutcome(TimeStatus.FAILED, NEXT_NINE, later)


def test_replaced_run_does_not_count():
    scene, _ = fired(replace(DAILY, concurrency=ConcurrencyPolicy.REPLACE))
    scene.wait(DAY)
    assert last(scene) == LastOutcome(TimeStatus.UNFINISHED, NEXT_NINE, scene.active()[0])


def test_extra_run_does_not_count():
    scene, run = fired()
    scene.fail()
    scene.succeed(scene.trigger("acme"))
    assert last(scene) == LastOutcome(TimeStatus.FAILED, NINE, run)


@pytest.mark.parametrize(("has_ended", "status"), [(False, TimeStatus.CANCELLED), (True, TimeStatus.FAILED)])
def test_deletion_cancels_only_an_unfinished_run(has_ended, status):
    scene, run = fired()
    if has_ended:
        scene.fail()
    scene.send(commands.DeleteRun("dump", run, internal=True))
    assert last(scene) == LastOutcome(status, NINE, run)


def test_run_that_succeeds_despite_its_cancellation_counts():
    scene, run = fired()
    state = restore(snapshot_frames(scene.state))
    apply_events(state, (RunStopping(run, CANCELLED), RunSucceeded(run)))
    assert state.schedules.by_id[scene.schedule()].last_outcome == LastOutcome(TimeStatus.SUCCEEDED, NINE, run)


def test_outcome_is_unknown_after_a_recovery():
    scene, _ = fired()
    state = restore(snapshot_frames(scene.state))
    apply_events(state, recover(state, "other", "node", NodeId(9)))
    assert state.schedules.by_id[scene.schedule()].last_outcome is None


def test_edited_declared_schedule_keeps_the_outcome_and_follows_its_run():
    scene, run = fired()
    scene.declare([replace(DAILY, overrides=Overrides(args=("edited",)))])
    assert last(scene) == LastOutcome(TimeStatus.UNFINISHED, NINE, run)
    scene.succeed()
    assert last(scene) == LastOutcome(TimeStatus.SUCCEEDED, NINE, run)


def test_clock_reset_forgets_the_outcome_of_a_later_time():
    scene, _ = fired()
    scene.succeed()
    state = restore(snapshot_frames(scene.state))
    apply_events(state, (ClockReset(NINE, MIDNIGHT_MS),))
    assert state.schedules.by_id[scene.schedule()].last_outcome is None


def test_run_that_fired_before_level_9_counts_when_it_ends():
    state = frozen_logs.state_of("8-fired-run")
    [run], [schedule] = state.active, state.schedules.by_id
    apply_events(state, (LevelRaised(9), RunSucceeded(run)))
    assert state.schedules.by_id[schedule].last_outcome == LastOutcome(TimeStatus.SUCCEEDED, NINE, run)


@pytest.mark.slow
def test_retry_finds_its_schedule_without_a_search_of_all():
    def lines_of_last_retry(customers):
        scene = Scene(jobs={"dump": replace(JOB, number_parallel_job=customers)})
        for number in range(customers):
            subscribe(scene, report(f"customer-{number}"))
        scene.wait(9 * HOUR)
        for run in scene.active():
            scene.fail(run)
        state = restore(snapshot_frames(scene.state))
        *_, schedule = state.schedules.of("dump")
        again = RunEnqueued(
            scene.new_id(),
            "dump",
            state.current["dump"],
            schedule.plan.overrides,
            retry_of=schedule.last_outcome.run,
            scheduled_at=NINE,
        )
        lines = lines_of(lambda: apply_events(state, (again,)))
        assert schedule.last_outcome == LastOutcome(TimeStatus.UNFINISHED, NINE, again.run)
        return lines

    assert lines_of_last_retry(80) <= lines_of_last_retry(10)


def test_resume_keeps_the_outcome_of_a_time_that_was_made_up_during_the_pause():
    scene = Scene([DAILY])
    scene.send(commands.PauseSchedule("dump", scene.schedule(), True, internal=True))
    scene.wait(10 * HOUR)
    run = scene.succeed(make_up(scene, NINE))
    scene.send(commands.PauseSchedule("dump", scene.schedule(), False, internal=True))
    assert last(scene) == LastOutcome(TimeStatus.SUCCEEDED, NINE, run)
