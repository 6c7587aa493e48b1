"""At event level 10: counts the skipped times that have no run of their own, for schedules without `CatchUpSeconds`.

The owed times cannot tell that: they have only the first and the last skipped time, and any later success settles both.
Take a daily report:

    Fri  the service is back, and skips Monday to Friday    5 times have no run
    Fri  someone makes up Tuesday                           4 times
    Sat  the report succeeds                                still 4 times, which the message about the fault's end names
    Sun  the schedule fires                                 the fault is over, so the count is forgotten

There may be 10,000 schedules, so each has only a count and a few periods, packed into 21 to 69 bytes.
"""

from __future__ import annotations

import struct
from itertools import starmap
from typing import Final, NamedTuple

from slimjobs.eventlog.events import schedules
from slimjobs.eventlog.events.schedules import ScheduleId, SkipReason
from slimjobs.projections.schedules import ledger
from slimjobs.projections.schedules.tables import NEVER, Schedule
from slimjobs.projections.state import State
from slimjobs.projections.work.failed_runs import LIST_LEVEL
from slimjobs.projections.work.outage_folds import skip_due_again
from slimjobs.projections.work.outcomes import Interval
from slimjobs.projections.work.unmet import MISSED, MISSING

SKIPPED_TIMES_LEVEL: Final = 10

MAX_PERIODS: Final = 4
"""Beyond this, the two oldest periods are joined. The count stays as it is."""

_HEADER: Final = struct.Struct(">IB")
_PERIOD: Final = struct.Struct(">QQ")
_MAX_TOTAL: Final = (1 << 32) - 1
_MISSED_REASONS: Final = frozenset({SkipReason.NO_LEADER, SkipReason.DEADLINE, SkipReason.REFUSED})


class SkippedTimes(NamedTuple):
    """The skipped times of one schedule that have no run."""

    total: int = 0
    periods: tuple[Interval, ...] = ()
    """All of the times lie within these, both ends included. A make-up splits its period."""
    fits_plan: bool = True
    """Whether they are exactly the times that the schedule's expression and zone have within the `periods`."""
    is_complete: bool = True
    """False if `total` may be too low, as for times that were skipped before an upgrade."""


def of(state: State, schedule: ScheduleId) -> SkippedTimes:
    packed = state.skipped_times.get(schedule)
    if packed is None:
        return _from_owed_times(state, schedule)
    total, flags = _HEADER.unpack_from(packed)
    periods = tuple(_PERIOD.iter_unpack(packed[_HEADER.size :]))
    return SkippedTimes(total, periods, fits_plan=bool(flags & 1), is_complete=bool(flags & 2))


def _from_owed_times(state: State, schedule: ScheduleId) -> SkippedTimes:
    """For times that were skipped below the event level, or while the job had `CatchUpSeconds`."""
    owed = state.owed.by_id.get(schedule)
    if owed is None or not owed.has(*MISSED):
        return SkippedTimes()
    missed = [each for each in owed.unmet() if each.cause in MISSED]
    total = sum(each.run is None and not owed.runs_for(each.instant) for each in missed)
    period = missed[0].first_time, max(each.last_time for each in missed)
    return SkippedTimes(total, (period,), fits_plan=False, is_complete=period[0] == period[1])


def _store(state: State, schedule: ScheduleId, times: SkippedTimes) -> None:
    periods = [(first, last) for first, last in times.periods if first <= last] if times.total else []
    fits_plan = times.fits_plan or not periods
    if len(periods) > MAX_PERIODS:
        periods[:2] = [(periods[0][0], periods[1][1])]
        fits_plan = False
    header = _HEADER.pack(min(times.total, _MAX_TOTAL) if periods else 0, fits_plan | times.is_complete << 1)
    state.skipped_times[schedule] = header + b"".join(starmap(_PERIOD.pack, periods))


def is_missed(event: schedules.ScheduleSkipped) -> bool:
    return event.reason in _MISSED_REASONS and event.detail != schedules.RESTORE_DETAIL


def note_skip(state: State, event: schedules.ScheduleSkipped) -> None:
    """Call it before the skip changes the schedule and its owed times."""
    if not SKIPPED_TIMES_LEVEL <= state.level < LIST_LEVEL or not is_missed(event):
        return
    if event.instants:  # the job has `CatchUpSeconds`, so the owed times list these
        state.skipped_times.pop(event.schedule, None)
        return
    schedule = state.schedules.by_id[event.schedule]
    forget_if_over(state, schedule)
    times = of(state, event.schedule)
    periods = [*times.periods, (event.first, event.last)]
    _, previous_instant = ledger.latest(schedule.ledger)
    if times.periods and times.periods[-1][1] == previous_instant:
        periods[-2:] = [(times.periods[-1][0], event.last)]
    _store(state, event.schedule, times._replace(total=times.total + event.count, periods=tuple(sorted(periods))))


def note_make_up(state: State, event: schedules.ScheduleMadeUp) -> None:
    if event.schedule not in state.skipped_times or event.after_failure:
        return
    times = of(state, event.schedule)
    for position, (first, last) in enumerate(times.periods):
        if first <= event.instant <= last:
            split = (first, event.instant - 1), (event.instant + 1, last)
            periods = (*times.periods[:position], *split, *times.periods[position + 1 :])
            _store(state, event.schedule, times._replace(total=times.total - 1, periods=periods))
            return


def note_edit(state: State, former: Schedule, event: schedules.ScheduleAdded) -> None:
    """The edited schedule takes over the times. It may have a new id."""
    if former.schedule not in state.skipped_times:
        return
    times = of(state, former.schedule)
    del state.skipped_times[former.schedule]
    repeated = skip_due_again(former, event)
    if repeated is not None and times.periods and times.periods[-1][1] == repeated.last:
        times = times._replace(total=times.total - repeated.count, periods=_up_to(times, repeated.first - 1))
    if former.plan.recurrence != event.plan.recurrence:
        times = times._replace(fits_plan=False)
    _store(state, event.schedule, times)


def forget_if_over(state: State, schedule: Schedule) -> None:
    """Forgets the times once they are no fault, and no message has yet to report the end of that fault."""
    if schedule.schedule not in state.skipped_times or schedule.missed_at != NEVER:
        return
    owed = state.owed.by_id.get(schedule.schedule)
    if owed is not None and owed.has(*MISSING):
        return
    if not any(row.schedule == schedule.schedule and row.awaits_end for row in state.faults.by_key.values()):
        del state.skipped_times[schedule.schedule]


def reset_clock(state: State, at: int) -> None:
    """The times after `at` will be due again. A fold has no calendar, so it cannot count those that remain."""
    for schedule in list(state.skipped_times):
        times = of(state, schedule)
        periods = _up_to(times, at)
        if periods != times.periods:
            _store(
                state, schedule, times._replace(total=min(len(periods), 1), periods=periods, is_complete=not periods)
            )


def _up_to(times: SkippedTimes, until: int) -> tuple[Interval, ...]:
    return tuple((first, min(last, until)) for first, last in times.periods if first <= until)
