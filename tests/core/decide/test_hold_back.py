"""A cluster that is recovered from a backup repeats nothing that the old one may have done after that backup."""

import pytest

from slimjobs.core.decide.recovery import PAUSE_NOTE, hold_back
from slimjobs.core.machine.leader.timetable_cache import TimetableCache
from slimjobs.eventlog.events import schedules
from slimjobs.eventlog.events.cluster import ClockReset, ClusterFounded, DefinitionDeclared, LevelRaised
from slimjobs.eventlog.events.definitions import Definition, Overrides, Source
from slimjobs.eventlog.events.levels import EVENT_LEVEL
from slimjobs.eventlog.events.queues import QueuePaused
from slimjobs.eventlog.events.record import Record, encode_record
from slimjobs.eventlog.events.runs import GroupEnqueued, RunAdmitted, RunBound, RunEnqueued, RunSucceeded
from slimjobs.projections.fold import apply
from slimjobs.projections.state import State

HOUR = 3_600_000
NOON = 500_000 * HOUR
ID = b"schedule-1"
HOURLY = schedules.Plan("0 * * * *", "UTC")
JOBS = ("idle", "queued", "delayed", "held", "held-briefly")


def write(state, at, *events):
    record = Record(at, "test", events)
    apply(state, state.index + 1, encode_record(record), record)
    return state


def cluster(*events):
    declared = (DefinitionDeclared(n, job, Source.CONFIGURATION, Definition()) for n, job in enumerate(JOBS, 1))
    return write(State(), NOON, ClusterFounded("old"), LevelRaised(EVENT_LEVEL), *declared, *events)


def enqueued(job, **overrides):
    return RunEnqueued(b"%010d" % JOBS.index(job), job, JOBS.index(job) + 1, Overrides(**overrides))


def recover_at(state, at):
    events = tuple(hold_back(state, TimetableCache(), at))
    write(state, at, *events)
    return events


def test_queues_with_runs_are_paused_until_further_notice():
    runs = enqueued("queued"), enqueued("delayed", not_before=NOON + HOUR), enqueued("held"), enqueued("held-briefly")
    state = cluster(*runs, QueuePaused("held", None, "why"), QueuePaused("held-briefly", NOON + HOUR))
    assert recover_at(state, NOON + 1)[-1] == schedules.BackupRestored("old", 1, 0, is_full=True)
    assert {job: (each.until, each.note) for job, each in state.restrictions.pauses.items()} == {
        **dict.fromkeys(("queued", "delayed", "held-briefly"), (None, PAUSE_NOTE)),
        "held": (None, "why"),
    }


GROUP, ITEM = b"the-group-", b"the-item--"
ITEM_EVENTS = RunAdmitted(ITEM), RunBound(ITEM, "uid"), RunSucceeded(ITEM)


@pytest.mark.parametrize(
    ("steps", "paused"), [(0, {"queued", "held"}), (2, {"held"}), (3, {"idle"})], ids=["queued", "active", "succeeded"]
)
def test_follow_up_that_a_group_could_start_without_a_resumption_is_paused(steps, paused):
    group = Definition(group_of=("queued",), on_success=("idle",), on_failure=("held", "undefined"))
    state = cluster(DefinitionDeclared(9, "batch", Source.CONFIGURATION, group), RunEnqueued(GROUP, "batch", 9))
    write(state, NOON, GroupEnqueued(GROUP, 1), RunEnqueued(ITEM, "queued", 2, group=GROUP), RunAdmitted(GROUP))
    recover_at(write(state, NOON, *ITEM_EVENTS[:steps]), NOON)
    assert set(state.restrictions.pauses) == paused


@pytest.mark.parametrize("source", [Source.API, Source.CONFIGURATION])
def test_instants_up_to_the_recovery_are_skipped(source):
    state = cluster(schedules.ScheduleAdded(ID, "idle", source, HOURLY, NOON + HOUR))
    skipped, _ = recover_at(state, NOON + 3 * HOUR)
    assert (skipped.first, skipped.last, skipped.count) == (NOON + HOUR, NOON + 3 * HOUR, 3)
    assert state.schedules.next_due() == (NOON + 4 * HOUR, ID)


@pytest.mark.parametrize(("events", "at"), [((), NOON + HOUR - 1), ((schedules.SchedulePaused(ID),), NOON + 3 * HOUR)])
def test_schedule_that_is_not_due_is_unchanged(events, at):
    state = cluster(schedules.ScheduleAdded(ID, "idle", Source.API, HOURLY, NOON + HOUR), *events)
    assert recover_at(state, at) == (schedules.BackupRestored("old", 1, 1, is_full=True),)


def test_only_real_instants_are_skipped_after_a_clock_reset():
    state = cluster(schedules.ScheduleAdded(ID, "idle", Source.API, HOURLY, NOON + HOUR))
    write(state, NOON - 5 * HOUR + 7, ClockReset(NOON, NOON - 5 * HOUR + 7))
    _, skipped, _ = recover_at(state, NOON - 4 * HOUR)
    assert (skipped.first, skipped.count, skipped.next_due) == (NOON - 4 * HOUR, 1, NOON - 3 * HOUR)


def test_blocked_instant_is_not_made_up_for():
    plan = schedules.Plan("0 * * * *", "UTC", concurrency=schedules.ConcurrencyPolicy.FORBID, catches_up=True)
    added = schedules.ScheduleAdded(ID, "idle", Source.ANNOTATION, plan, NOON, NOON - HOUR)
    state = cluster(added, schedules.ScheduleSkipped(ID, NOON, NOON, 1, schedules.SkipReason.OVERLAP, NOON + HOUR))
    assert state.schedules.by_id[ID].blocked_instant == NOON
    recover_at(state, NOON + 1)
    schedule = state.schedules.by_id[ID]
    assert (schedule.blocked_instant, schedule.next_due, schedule.last_fired) == (None, NOON + HOUR, NOON - HOUR)
