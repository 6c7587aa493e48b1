"""How far apart the times of schedules are, without clock changes."""

from __future__ import annotations

from dataclasses import replace
from functools import cache, lru_cache
from itertools import pairwise
from typing import Final

from slimjobs.core.configuration.cron.grammar import CronExpression, parse_cron
from slimjobs.core.configuration.cron.instants import DAY_SECONDS, matches_day

_DAYS: Final = range(2 * 365, 7 * 365)
"""The years 1972 to 1976, which have two leap days."""

_MIDNIGHT: Final = parse_cron("0 0 * * *")


@lru_cache(maxsize=64)  # many jobs share a schedule
def longest_gap_seconds(expressions: tuple[CronExpression, ...]) -> int:
    """The longest gap between the times of these expressions in one time zone, without clock changes."""

    @cache
    def summary_of_day(is_on: tuple[bool, ...]) -> tuple[int, int, int]:
        """The first time, the last time and the longest gap of a day on which these expressions match."""
        due = (each for each, matches in zip(expressions, is_on, strict=True) if matches)
        times = sorted({time for each in due for time in times_of_day(each)})
        return times[0], times[-1], max((later - earlier for earlier, later in pairwise(times)), default=0)

    longest, previous = 0, None
    for day in _days_to_search(*expressions):
        if any(is_on := tuple(matches_day(each, day) for each in expressions)):
            first, last, gap = summary_of_day(is_on)
            longest = max(longest, gap, 0 if previous is None else day * DAY_SECONDS + first - previous)
            previous = day * DAY_SECONDS + last
    return longest


def shortest_gap_seconds(expression: CronExpression) -> int:
    """The shortest gap between two times of this expression."""
    times = times_of_day(expression)
    days_apart, _ = _day_pattern(_only_days(expression))
    return min(later - earlier for earlier, later in pairwise([*times, times[0] + days_apart * DAY_SECONDS]))


def times_within(expression: CronExpression, seconds: int) -> int:
    """How many times of this expression a period of this length has on average."""
    _, share_of_days = _day_pattern(_only_days(expression))
    return int(len(times_of_day(expression)) * share_of_days * seconds / DAY_SECONDS)


def times_of_day(expression: CronExpression) -> list[int]:
    """The times of a day on which the expression matches, as seconds after midnight."""
    return sorted(3600 * hour + 60 * minute for hour in expression.hours.values for minute in expression.minutes.values)


def _only_days(expression: CronExpression) -> CronExpression:
    """A key for the cache, which thousands of schedules share that differ only in their time of day."""
    return replace(_MIDNIGHT, days=expression.days, months=expression.months, weekdays=expression.weekdays)


@lru_cache(maxsize=256)
def _day_pattern(expression: CronExpression) -> tuple[int, float]:
    """The fewest days from one matching day to the next, and the share of all days that match."""
    searched = _days_to_search(expression)
    days = [day for day in searched if matches_day(expression, day)]
    days_apart = min((later - earlier for earlier, later in pairwise(days)), default=len(searched))
    return days_apart, len(days) / len(searched)


def _days_to_search(*expressions: CronExpression) -> range:
    is_weekly = all(
        len(each.days.values) == 31 and len(each.months.values) == 12 and each.calendar_day is None
        for each in expressions
    )
    return _DAYS[:14] if is_weekly else _DAYS
