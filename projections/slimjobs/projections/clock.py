"""The fold of `ClockReset`: clamps every timestamp in the state to the new current time.

Shifting would need the moment at which the clock went wrong, which is unknown. Clamping is safe: everything in the log
happened no later than now, so no lifetime or deadline ends early. Earlier timestamps, the order of keys and tombstones,
run histories and schedule ledgers are unchanged. So is a `NotBefore`, which the caller chose: a queued run that became
due only by the wrong clock is delayed again.
"""

from __future__ import annotations

import heapq

import msgspec

from slimjobs.eventlog.events.cluster import ClockReset
from slimjobs.eventlog.events.levels import FIRST_LEVEL, encode
from slimjobs.eventlog.events.schedules import BackupRestored
from slimjobs.projections.queues.restrictions import rebase_restrictions
from slimjobs.projections.runs.follow_ups import rebase_dropped_follow_ups
from slimjobs.projections.runs.tables import expiry_of, keep_finished, set_due
from slimjobs.projections.schedules.tables import SCHEDULE_FOLDS
from slimjobs.projections.state import (
    ClockState,
    Run,
    State,
    queued_numbers,
    unpack_finished,
    unpack_queued,
    unpack_tombstone,
)


def apply_clock_reset(state: State, event: ClockReset) -> None:
    """Rebase the state to the time of the reset."""
    at = event.to_ms
    state.clock = ClockState(state.clock.resets + 1)
    state.keys.rebase(at)
    state.schedules.rebase(at)
    state.notifications.rebase(at)
    _rebase_runs(state, at)
    rebase_restrictions(state, at)
    rebase_dropped_follow_ups(state, at)
    for name, dependency in state.dependencies.items():
        state.dependencies[name] = msgspec.structs.replace(dependency, since=min(dependency.since, at))
    for name, condition in state.conditions.items():
        state.conditions[name] = msgspec.structs.replace(condition, since=min(condition.since, at))


def apply_backup_restored(state: State, event: BackupRestored) -> None:
    """Remember the time of a backup from the future. Its schedules wait for that time, or for a reset."""
    expected = state.schedules.expected
    if state.level > FIRST_LEVEL and expected is not None and expected.at > state.at:
        state.clock = ClockState(state.clock.resets, expected.at)
    SCHEDULE_FOLDS[BackupRestored](state.schedules, event, state.at)


def _rebase_runs(state: State, at: int) -> None:
    for run_id, packed in state.queued.items():
        numbers, queued = queued_numbers(packed), unpack_queued(packed)
        if numbers.at > at or (queued.due is not None and queued.due[1] > at):
            numbers.at = min(numbers.at, at)
            is_early = (queued.overrides.not_before or 0) > at
            due = None if queued.due is None or is_early else (queued.due[0], min(queued.due[1], at))
            set_due(state, run_id, numbers, queued, due)
    for run in state.active.values():
        _rebase_run(run, at)
    state.without_image = {run_id: min(since, at) for run_id, since in state.without_image.items()}
    state.expiries = []
    for run in map(unpack_finished, state.finished.values()):
        if run.ended_at > at:
            _rebase_run(run, at)
            keep_finished(state, run)
        heapq.heappush(state.expiries, (expiry_of(state, run), run.run))
    for run_id, packed in state.tombstones.items():
        if (tombstone := unpack_tombstone(packed)).at > at:
            state.tombstones[run_id] = encode(msgspec.structs.replace(tombstone, at=at))


def _rebase_run(run: Run, at: int) -> None:
    run.enqueued_at, run.admitted_at = min(run.enqueued_at, at), min(run.admitted_at, at)
    run.ended_at, run.without_image_since = min(run.ended_at, at), min(run.without_image_since, at)
    run.awaits_start_since = min(run.awaits_start_since, at)
