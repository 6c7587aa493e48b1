"""Finds the times that one schedule has had in a period, and says which of them were not due.

Take a daily report that an outage has skipped on Monday and Tuesday at 08:00. On Tuesday at 08:30, it moves to 09:00.
Its times are then Monday at 08:00, Tuesday at 08:00 and Tuesday at 09:00. The last two have one key (see `days`).
"""

from __future__ import annotations

import enum
from collections.abc import Iterator
from functools import lru_cache
from itertools import islice
from typing import Final

from slimjobs.core.configuration.cron.passed_over import counterpart
from slimjobs.core.work.days import ScheduledTime, recorded_time, time_in
from slimjobs.core.work.period import Period, timetable_of
from slimjobs.core.work.schedule_past import SchedulePast

_MAX_DAYS_BROUGHT_BACK: Final = 3
"""A move to the west can make this many days come again."""

# Many schedules share their times.
_time_in: Final = lru_cache(maxsize=4096)(time_in)
_recorded_time: Final = lru_cache(maxsize=4096)(recorded_time)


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


def time_of(schedule: SchedulePast, instant: int, recorded_day: str = "") -> ScheduledTime:
    """The time of a run, a skip or a missing item."""
    span = schedule.span_at(instant)
    recurrences = [span.recurrence, *schedule.recurrences()] if span.is_added else schedule.recurrences()
    time = _recorded_time(tuple(map(timetable_of, recurrences)), instant, recorded_day)
    # Before the addition, an instant that no plan has is one of a removed schedule, not one that zone data has shifted.
    return time if span.is_added else _time_in(time.timetable, instant, recorded_day)


def regular_times(schedule: SchedulePast, period: Period) -> Iterator[ScheduledTime]:
    """The times of the plans that the schedule had then."""
    for span, instants in period.by_span(schedule.spans):
        timetable = timetable_of(span.recurrence)
        yield from (_time_in(timetable, instant) for instant in instants)


def times_never_due(schedule: SchedulePast, period: Period) -> Iterator[ScheduledTime]:
    """The present plan's times from before the addition, outside the former bounds, or on a day that a move has passed.

    If a report has moved from Tuesdays and Fridays to Wednesdays and Saturdays, the earlier Wednesdays are none.
    """
    present = timetable_of(schedule.present.recurrence)
    [(_, instants)] = period.by_span([schedule.present])
    for instant in instants:
        span = schedule.span_at(instant)
        then = timetable_of(span.recurrence)
        if not span.is_added or then is present or counterpart(instant, present, then) is not None:
            yield _time_in(present, instant)


def keys_to_come(schedule: SchedulePast, now: int) -> set[int]:
    """The keys of the schedule's next times. After a move, such a day can have had a time already."""
    if schedule.next_due < 0 or schedule.present.is_paused or not schedule.is_moved:
        return set()
    timetable = timetable_of(schedule.present.recurrence, schedule.present.bounds)
    instants = islice(timetable.upto(max(schedule.next_due - 1, now), timetable.last_ms), _MAX_DAYS_BROUGHT_BACK)
    return {time_in(timetable, instant).key for instant in instants}
