"""The fold of `ClockReset`."""

from hypothesis import given, settings
from hypothesis import strategies as st

from slimjobs.core.decide.errors import DiskFull
from slimjobs.core.decide.runs.deadlines import next_pull_deadline
from slimjobs.eventlog.events.cluster import LevelRaised, SightLost
from slimjobs.eventlog.events.runs import ImageNotPulled, RunBound
from slimjobs.projections.runs.listing import tombstone_of
from slimjobs.projections.snapshot import restore, snapshot_frames
from slimjobs.projections.state import queued_numbers, unpack_finished
from tests.core.decide.support.index_checker import check_indexes
from tests.core.decide.support.log_builder import FIB, LogBuilder
from tests.core.decide.support.schedule_clock import HOUR, NOON, Clock
from tests.projections.support.random_logs import STEPS, history_of, image, reset

YEAR = 365 * 86_400_000


def times(state):
    """Every time in the state from which a lifetime, a deadline or a duration is counted."""
    runs = [*state.active.values(), *map(unpack_finished, state.finished.values())]
    return [
        *(queued_numbers(packed).at for packed in state.queued.values()),
        *(time for run in runs for time in (run.enqueued_at, run.admitted_at, run.ended_at, run.without_image_since)),
        *(tombstone_of(state, run).at for run in state.tombstones),
        *(each.since for each in (*state.dependencies.values(), *state.conditions.values())),
        *(key.at for _, key in state.keys.level_1_rows()),
    ]


@settings(max_examples=25, deadline=None)
@given(STEPS, STEPS, st.booleans())
def test_reset_clamps_times_and_survives_snapshot(before, ahead, is_far):
    log = history_of(before)
    log.append((LevelRaised(2),))
    present = log.now + 1
    log.now += YEAR if is_far else 100_000
    log.run_steps(ahead)
    log.append((SightLost("Jobs", "403"),))
    state, restored = log.state, restore(snapshot_frames(log.state))
    expected = [min(time, present) for time in times(state)]
    reset(state, present)
    reset(restored, present)
    assert times(state) == expected
    assert image(restored) == image(state)
    assert sorted(state.expiries) == sorted(restore(snapshot_frames(state)).expiries)
    check_indexes(state)


def test_deadlines_and_durations_count_from_reset():
    log = LogBuilder()
    log.configure({"fib": FIB})
    present = log.now
    log.now += YEAR
    first, _, _ = (log.enqueue("fib") for _ in range(3))
    log.append((LevelRaised(2), RunBound(first, "uid"), ImageNotPulled(first, "no such image")))
    reset(log.state, present)
    assert next_pull_deadline(log.state) == present + 1000 * FIB.image_pull_deadline_seconds
    log.now = present + 700
    log.observe_gone(first)
    counters = log.state.queues["fib"].counters
    assert (counters.ran.total, counters.waited.total) == (700, 700)


def test_reset_voids_refusal_of_future_instant():
    clock = Clock()
    clock.add()
    clock.decide_run = lambda _: DiskFull()
    clock.at(5 * HOUR).fire()
    assert clock.schedule.refused_at == NOON + 5 * HOUR
    reset(clock.log.state, NOON)
    assert clock.schedule.refused_at == -1
