"""How long a job's fault is held back when it returns soon after its end.

A flaky job fails and recovers all day. So a fault that returns is sent only once it has lasted an hour. For the failure
of a scheduled run, waiting helps only if a run is coming that can end it. Take a failure that returns at 09:00:

    the schedule's next run                               the failure is sent
    is due tomorrow                                       at once
    is due at 09:30 and fails, and further runs follow    at 10:00
    is due at 09:30, and is still running at 10:00        when it fails, or at 11:00

Times are Unix ms.
"""

from __future__ import annotations

from typing import Final

import msgspec

from slimjobs.core.machine.alerts.sightings import Sighting
from slimjobs.core.machine.attention.pace import HOUR_MS
from slimjobs.projections.schedules.tables import NEVER
from slimjobs.projections.state import State
from slimjobs.projections.work.missing import Item

HOLD_MS: Final = HOUR_MS
"""How long a returning fault must last before it is sent. A frequent job that is only flaky recovers sooner."""

LONGEST_HOLD_MS: Final = 2 * HOUR_MS
"""The limit while a run is under way that may end the fault. An hourly job's next run can end after `HOLD_MS`."""


class NextRun(msgspec.Struct, frozen=True):
    """What is known of the run whose success would end one scheduled failure."""

    is_under_way: bool
    """It is queued or active, and was due within `HOLD_MS` of the fault's return. Later runs do not extend the hold."""
    is_coming_soon: bool
    """Such a run is expected within `HOLD_MS` from now."""


def hold_ms(state: State, fault: Sighting | None, returned_at: int, now_ms: int) -> int:
    """How long the fault must have lasted before it is sent. Of several items, the shortest wait counts."""
    missing = None if fault is None else fault.missing
    if missing is None:
        return HOLD_MS
    due_by = returned_at + HOLD_MS
    newest = missing.newest
    if missing.of_schedules:
        is_under_way = not missing.next_chance and missing.under_way_until <= due_by
        return _hold_for(NextRun(is_under_way, is_coming_soon=missing.next_chance <= now_ms + HOLD_MS))
    next_run = None if newest is None else _next_run_through_parents(state, newest, due_by, now_ms)
    return HOLD_MS if next_run is None else _hold_for(next_run)  # no schedule tells when a triggered job runs next


def _hold_for(run: NextRun) -> int:
    if run.is_under_way:
        return LONGEST_HOLD_MS
    return HOLD_MS if run.is_coming_soon else 0


def _next_run_through_parents(state: State, item: Item, due_by: int, now_ms: int) -> NextRun | None:
    """For a follow-up, whose parent's schedule tells when the next one comes. None if no schedule is behind it."""
    if item.instant is None:
        return None
    if item.has_own_time:
        return NextRun(is_under_way=item.next_run is not None, is_coming_soon=False)
    jobs = {item.job, *state.chains().before(item.job)}
    due_times = [each.next_due for name in jobs for each in state.schedules.in_force(name) if not each.is_paused]
    if not due_times:
        return None
    active_times = (run.scheduled_at or 0 for run in state.active.values() if run.job in jobs)
    is_under_way = any(item.instant < each <= due_by for each in active_times)
    has_queued_runs = any(queue.name in jobs for queue in state.waiting_queues())
    return NextRun(is_under_way, has_queued_runs or any(NEVER < each <= now_ms + HOLD_MS for each in due_times))
