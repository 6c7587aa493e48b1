"""Selects the times of one schedule that need a success. They are the times that the schedule had then.

Take a daily report that an outage has skipped on Monday and Tuesday at 08:00. On Tuesday at 08:30, it moves to 09:00:

    Monday 08:00     was due, and keeps its date
    Monday 09:00     was never due. It counts only if somebody has given it a run, and then replaces 08:00
    Tuesday 08:00    was due. But a day needs only one success, so 09:00 replaces it
    Tuesday 09:00    is due, even if 08:00 has succeeded. With `CatchUpSeconds` it then is not (see `job_plan`)

Weeks and months work like days. If the two plans have no such period in common, each time stands alone.
"""

from __future__ import annotations

import enum
from bisect import bisect_left
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Sequence
from itertools import pairwise
from typing import NamedTuple

from slimjobs.core.configuration.cron import Timetable
from slimjobs.core.configuration.cron.passed_over import counterpart
from slimjobs.core.work.period import Period, timetable_of
from slimjobs.core.work.schedule_past import Doubt, Recurrence, SchedulePast, Span


class LeftOut(enum.Enum):
    """What the plan leaves out. The first two count schedules, and the others count times."""

    PAUSED_SCHEDULE = enum.auto()
    REMOVED_SCHEDULE = enum.auto()
    BEFORE_ADDITION = enum.auto()
    DURING_PAUSE = enum.auto()
    OUT_OF_BOUNDS = enum.auto()
    SKIPPED_BY_FORBID = enum.auto()
    MOVED = enum.auto()
    DISMISSED = enum.auto()


class DueTime(NamedTuple):
    instant: int
    recurrence: Recurrence
    """It gives the time its date."""


class DueTimes:
    """`with_runs` are the instants that have a run, and `needs_run` tells whether these runs have failed.

    `skip_reason` gives None if the service does not know it.
    The `owed` instants count whatever the calendar says. A move may have passed over one that was never due.
    """

    def __init__(
        self,
        schedule: SchedulePast,
        with_runs: Collection[int],
        needs_run: Callable[[int], bool],
        skip_reason: Callable[[int], str | None],
        now: int,
        complete_from: int,
        owed: Collection[int] = (),
    ) -> None:
        self._schedule = schedule
        self._with_runs = {*with_runs, *owed}
        self._needs_run = needs_run
        self._owed = owed
        self._skip_reason = skip_reason
        self._now = now
        self._complete_from = complete_from
        self._recurrences = schedule.recurrences()
        # After an outage, the successor of an edited schedule decides about times from before the edit.
        self._has_forbidden = any(span.forbids for span in schedule.spans)

    def _timetable(self, recurrence: Recurrence) -> Timetable:
        return timetable_of(recurrence, self._schedule.present.bounds)

    def in_period(self, period: Period, left_out: Counter[LeftOut]) -> Iterator[DueTime]:
        """The times that were due, and those that were not, but have a run. It counts the others in `left_out`."""
        regular: set[int] = set()
        for span, instants in period.by_span(self._schedule.spans):
            regular.update(instants)
            for instant in instants:
                time = DueTime(instant, span.recurrence)
                reason = self._reason_to_leave_out(time, span)
                if reason is None:
                    yield time
                else:
                    left_out[reason] += 1
        others = (each for each in self._with_runs if each not in regular and period.since <= each <= period.until)
        for time in filter(None, map(self.time_at, others if len(self._schedule.spans) > 1 else ())):
            start, end = period.extent(self._timetable(time.recurrence).zone)
            if start <= time.instant <= end and self._counts(time):
                yield time

    def time_at(self, instant: int) -> DueTime | None:
        """None if no plan of the schedule has this instant. If several have it, the plan of that time decides."""
        span = self._schedule.span_at(instant)
        candidates = [span.recurrence, *self._recurrences] if span.is_added else self._recurrences
        return next((DueTime(instant, each) for each in candidates if timetable_of(each).has(instant)), None)

    def _reason_to_leave_out(self, time: DueTime, span: Span) -> LeftOut | None:
        if time.instant in self._owed:
            return None
        if not span.is_added:
            return LeftOut.BEFORE_ADDITION
        if not self._is_within_bounds(time):
            return LeftOut.OUT_OF_BOUNDS
        if span.is_paused and time.instant >= self._complete_from:  # before a gap, it may have been in any state
            return LeftOut.DURING_PAUSE
        if (
            self._has_forbidden
            and self.is_past_without_run(time.instant)
            and self._skip_reason(time.instant) == "Overlap"
        ):
            return LeftOut.SKIPPED_BY_FORBID
        return None

    def _is_within_bounds(self, time: DueTime) -> bool:
        timetable = self._timetable(time.recurrence)
        return timetable.first_ms <= time.instant <= timetable.last_ms

    def is_past_without_run(self, instant: int) -> bool:
        is_undecided = instant > self._now or 0 <= self._schedule.next_due <= instant
        return instant not in self._with_runs and not is_undecided

    def is_regular(self, time: DueTime) -> bool:
        """Whether the schedule had this time in its plan then."""
        span = self._schedule.span_at(time.instant)
        return span.recurrence == time.recurrence and timetable_of(span.recurrence, span.bounds).has(time.instant)

    def _counts(self, time: DueTime) -> bool:
        is_wanted = self.is_regular(time) or self._has_run(time)
        return is_wanted and self._reason_to_leave_out(time, self._schedule.span_at(time.instant)) is None

    def _has_run(self, time: DueTime) -> bool:
        return time.instant in self._with_runs and self.time_at(time.instant) == time

    def _run_stands_for_day(self, time: DueTime) -> bool:
        """A run has done its day even if new bounds exclude its time. But if it has failed, it must not be retried."""
        return self._has_run(time) and (self._is_within_bounds(time) or not self._needs_run(time.instant))

    def counterparts(self, time: DueTime) -> Iterator[DueTime]:
        """The times of the schedule's other plans that count for the same day, week or month, or have a run."""
        for recurrence in self._recurrences:
            if recurrence != time.recurrence:
                instant = counterpart(time.instant, timetable_of(time.recurrence), timetable_of(recurrence))
                other = None if instant is None else DueTime(instant, recurrence)
                if other is not None and (self._run_stands_for_day(other) or self._counts(other)):
                    yield other

    def was_left_out(self, time: DueTime) -> bool:
        """Whether the service has neither fired nor skipped this time, as after a move with `CatchUpSeconds`."""
        if len(self._recurrences) == 1 or time.instant < self._complete_from:
            return False
        span = self._schedule.span_at(time.instant)
        is_in_force = span.is_added and not span.is_paused and span.doubt is None and self.is_regular(time)
        if not (is_in_force and self.is_past_without_run(time.instant)) or self._skip_reason(time.instant):
            return False
        # The key may have been removed since. But old histories lack skips, so the day must then have a known time.
        others = (each.instant for each in self.counterparts(time))
        return self._schedule.catches_up or any(each in self._with_runs or self._skip_reason(each) for each in others)

    def replacement(self, time: DueTime) -> DueTime:
        """The time that does the work of this one's day, week or month. It may be this one, or still to come."""
        others = [each for each in self.counterparts(time) if not self.was_left_out(each)]
        if not others:
            return time
        return max(time, *others, key=self._wanted_since)

    def _wanted_since(self, time: DueTime) -> int:
        """When the time was due. For one that never was, this is when the schedule got its plan."""
        if self.is_regular(time):
            return time.instant
        spans = pairwise(self._schedule.spans)
        starts = (earlier.until + 1 for span, earlier in spans if span.recurrence == time.recurrence)
        return min((start for start in starts if start > time.instant), default=time.instant)

    def doubt(self, time: DueTime) -> Doubt | None:
        """Why it is not certain that this time was due."""
        span = self._schedule.span_at(time.instant)
        needs_reason = span.forbids and time.instant >= self._complete_from and self.is_past_without_run(time.instant)
        if span.doubt is None and needs_reason and self._skip_reason(time.instant) is None:
            return Doubt.FORBID
        return span.doubt

    def for_present_plan(self, instants: Sequence[int], neighbours: Sequence[int], around: Period) -> Iterator[DueTime]:
        """The times for these instants of the present plan, whether or not they were due.

        A former time stands for the instant of its day, week or month, or else for the nearest of `neighbours`.
        Otherwise a move would make all earlier work look missed. `around` has those former times.
        """
        present = self._schedule.present.recurrence
        taken: set[int] = set()
        if len(self._recurrences) > 1:
            for former in {*self.in_period(around, Counter()), *filter(None, map(self.time_at, self._with_runs))}:
                if former.recurrence != present:
                    other = counterpart(former.instant, timetable_of(former.recurrence), timetable_of(present))
                    taken.update(nearest(neighbours, former.instant) if other is None else [former.instant])
        for instant in instants:
            time = DueTime(instant, present)
            if self._has_run(time) or self._counts(time):
                yield time
            else:
                yield from list(self.counterparts(time)) or ([] if instant in taken else [time])


def nearest(instants: Sequence[int], time: int) -> list[int]:
    """The instant that is closest to a time, or both if it lies halfway between two."""
    position = bisect_left(instants, time)
    neighbours = instants[max(position - 1, 0) : position + 1]
    distance = min((abs(each - time) for each in neighbours), default=0)
    return [each for each in neighbours if abs(each - time) == distance]
