"""The longest time in which none of a job's schedules is due."""

from __future__ import annotations

from functools import cache, lru_cache
from itertools import pairwise
from typing import Final

from slimjobs.core.configuration.cron.grammar import CronExpression
from slimjobs.core.configuration.cron.instants import DAY_SECONDS, matches_day

_DAYS: Final = range(2 * 365, 7 * 365)
"""The years 1972 to 1976, which have two leap days."""


@lru_cache(maxsize=64)  # many jobs share a schedule
def longest_gap_seconds(expressions: tuple[CronExpression, ...]) -> int:
    """The longest gap between the times of these expressions in one time zone, without clock changes."""

    @cache
    def times_of_day(is_on: tuple[bool, ...]) -> tuple[int, int, int]:
        """The first time, the last time and the longest gap of a day on which these expressions match."""
        due = (each for each, matches in zip(expressions, is_on, strict=True) if matches)
        times = sorted(
            {3600 * hour + 60 * minute for each in due for hour in each.hours.values for minute in each.minutes.values}
        )
        return times[0], times[-1], max((later - earlier for earlier, later in pairwise(times)), default=0)

    is_weekly = all(
        len(each.days.values) == 31 and len(each.months.values) == 12 and each.calendar_day is None
        for each in expressions
    )
    longest, previous = 0, None
    for day in _DAYS[:14] if is_weekly else _DAYS:
        if any(is_on := tuple(matches_day(each, day) for each in expressions)):
            first, last, gap = times_of_day(is_on)
            longest = max(longest, gap, 0 if previous is None else day * DAY_SECONDS + first - previous)
            previous = day * DAY_SECONDS + last
    return longest
