"""Finds the time that an edit of a schedule passes over.

At 08:30, a customer moves a daily report from 09:00 to 08:00. The old plan will not fire at 09:00, and the new plan's
08:00 has passed, so that day would have no report. Its 08:00 is *passed over*. Weekly and monthly plans can lose their
week or month in the same way.

Each time belongs to the day that its run would get as its scheduled date, in the zone of its own plan.
"""

from __future__ import annotations

import enum
from datetime import date, timedelta
from typing import Final

from slimjobs.core.configuration.cron.grammar import CronExpression
from slimjobs.core.configuration.cron.instants import DAY_SECONDS, Timetable

_SEARCHED_MS: Final = 33 * DAY_SECONDS * 1000
"""The present month began less than this long ago, in every zone."""


class _Period(enum.Enum):
    """A span in which a plan is due at most once."""

    DAY = enum.auto()
    WEEK = enum.auto()
    MONTH = enum.auto()

    def first_day(self, timetable: Timetable, instant: int) -> date:
        """The start of the period that has this instant. A week begins on Monday."""
        day = date.fromisoformat(timetable.date_of(instant))
        if self is _Period.WEEK:
            return day - timedelta(days=day.weekday())
        return day.replace(day=1) if self is _Period.MONTH else day


def passed_over_time(
    old: Timetable, new: Timetable, at: int, *, last_run_for: int | None, passed_before: int | None
) -> int | None:
    """The instant of the new plan that an edit at the time `at` passes over, if there is one.

    `last_run_for` is the latest instant that has a run. `passed_before` was passed over by an earlier edit, and still
    has no run.
    """
    period = _period_of(old.expression)
    if period is None or period is not _period_of(new.expression):
        return None
    awaited = old.next_after(at) if passed_before is None else passed_before
    first = new.next_after(at - _SEARCHED_MS)
    if awaited is None or first is None or first > at:
        return None
    passed = new.latest(at, first)
    present = period.first_day(new, passed)
    has_run = last_run_for is not None and period.first_day(old, last_run_for) >= present
    return passed if period.first_day(old, awaited) <= present and not has_run else None


def _period_of(expression: CronExpression) -> _Period | None:
    """None if the expression is due several times a day. One for some days, such as `MON-FRI`, counts as daily."""
    if len(expression.minutes.values) > 1 or len(expression.hours.values) > 1:
        return None
    if expression.either_day:
        return _Period.DAY
    if expression.calendar_day is not None or len(expression.days.values) == 1:
        return _Period.MONTH
    return _Period.WEEK if len(expression.weekdays.values) == 1 else _Period.DAY
