"""A naive calculation of when a schedule is due: check every minute what a clock on the wall shows."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime, timedelta
from zoneinfo import ZoneInfo

from slimjobs.core.configuration.cron import CronExpression

MINUTE = timedelta(minutes=1)


def ms(when: datetime) -> int:
    """Unix time in ms."""
    return int(when.timestamp() * 1000)


def matches(expression: CronExpression, wall: datetime) -> bool:
    """Whether the expression matches this time on the wall clock."""
    day = wall.day in expression.days.values
    weekday = wall.isoweekday() % 7 in expression.weekdays.values
    on_day = (day or weekday) if expression.either_day else (day and weekday)
    return (
        on_day
        and wall.minute in expression.minutes.values
        and wall.hour in expression.hours.values
        and wall.month in expression.months.values
    )


def brute_force_instants(
    expression: CronExpression, zone: str, begin: datetime, end: datetime, every: timedelta = MINUTE
) -> Iterator[int]:
    """Every instant in Unix ms, from checking the clock at each step.

    Times that clocks skip count at the next check. Times that they repeat count only for every hour and for steps.
    """
    repeats = len(expression.hours.values) == 24 or expression.hours.stepped
    before = (begin - every).astimezone(ZoneInfo(zone)).replace(tzinfo=None)
    while begin < end:
        local = begin.astimezone(ZoneInfo(zone))
        wall = local.replace(tzinfo=None)
        shown = [wall] if repeats or not local.fold else []
        while (before := before + every) < wall:
            shown.append(before)
        if any(matches(expression, each) for each in shown):
            yield ms(begin)
        before, begin = wall, begin + every
