"""Holds: the slots of a pool that stay taken after their runs have ended, until `MinHoldSeconds` after their starts.

So each slot allows one start per `MinHoldSeconds`, and an idle pool collects no credit for a later burst. A hold is
stored as the time at which it ends, without its run or job. A start counts from the record that reports it, so a late
report lengthens the hold. A new leader whose clock is ahead shortens it.
"""

from __future__ import annotations

from bisect import bisect_right, insort
from collections.abc import Iterable
from typing import Final, TypeGuard

from slimjobs.eventlog.events import runs
from slimjobs.eventlog.events.queues import PoolHoldEnded
from slimjobs.eventlog.events.record import Event
from slimjobs.projections.state import EVERY_QUEUE, LoggedEvent, PoolHolds, Queue, State
lazy from slimjobs.projections.history.views import HistoryRunEvent

HOLDS_LEVEL: Final = 5

_REASONS_AFTER_START: Final = frozenset({"BackoffLimitExceeded", "PodFailurePolicy", "JobVanished"})


def counts_as_start(event: Event) -> TypeGuard[runs.AttemptStarted | runs.RunSucceeded | runs.RunFailed | runs.RunGone]:
    """Whether a hold counts from this event.

    That is the start of an attempt, or an end of the run that an unobserved attempt may have preceded.
    """
    if type(event) is runs.RunFailed:
        return event.reason in _REASONS_AFTER_START
    if type(event) is runs.RunGone:
        return event.may_have_started
    return type(event) in (runs.AttemptStarted, runs.RunSucceeded)


def start_time(events: Iterable[LoggedEvent | HistoryRunEvent]) -> int | None:
    """The time from which the hold of a run with these events counts; None if it has not started."""
    return next((each.at for each in events if counts_as_start(each.event)), None)


def min_hold_seconds(state: State, pool: str) -> int:
    return state.pool_holds[pool].seconds if pool in state.pool_holds else 0


def count_holds(state: State, pool: str) -> int:
    return len(state.pool_holds[pool].releases) if pool in state.pool_holds else 0


def oldest_hold_start(state: State, pool: str) -> int:
    """The time from which the pool's oldest hold counts; the state's time if it has none."""
    holds = state.pool_holds.get(pool)
    return state.at if holds is None or not holds.releases else holds.releases[0] - 1000 * holds.seconds


def has_min_hold(state: State, queue: Queue) -> bool:
    """Whether one of the queue's pools has `MinHoldSeconds`."""
    return not state.pool_holds.keys().isdisjoint(queue.pools)


def add_holds(state: State, queue: Queue, started_at: int) -> None:
    """Adds a hold to each of the queue's pools in which a run frees its slot before `MinHoldSeconds` have passed."""
    started_at = min(started_at, state.at)  # the clock may have been reset since
    for holds in filter(None, map(state.pool_holds.get, queue.pools)):
        if (release := started_at + 1000 * holds.seconds) > state.at:
            insort(holds.releases, release)


def set_min_hold(state: State, pool: str, seconds: int) -> None:
    """Sets a pool's `MinHoldSeconds`, which also applies to its present holds. 0 ends them."""
    before = state.pool_holds.pop(pool, PoolHolds(0))
    if seconds:
        moved = (each + 1000 * (seconds - before.seconds) for each in before.releases)
        state.pool_holds[pool] = PoolHolds(seconds, [each for each in moved if each > state.at])


def end_holds(state: State, event: PoolHoldEnded) -> None:
    releases = state.pool_holds[event.pool].releases
    del releases[: bisect_right(releases, event.until_ms)]
    state.changed_queues.add(EVERY_QUEUE)


def clamp_holds(state: State, at: int) -> None:
    """Shortens the holds after a clock reset to `at`.

    No run started later than that, so each ends at most `MinHoldSeconds` after it.
    """
    for holds in state.pool_holds.values():
        holds.releases = [min(each, at + 1000 * holds.seconds) for each in holds.releases]
