"""`L`, `5L` and `1#2`, against a computation that uses neither croniter nor the parser."""

import calendar
from bisect import bisect_right
from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

import pytest

from slimjobs.core.configuration.cron import Timetable, parse_cron
from tests.core.configuration.support.wall_clock import ms

NAMES = ("SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT")

# Clocks change on the last Sunday, the second and first Sunday, the last Friday, at midnight, and by half an hour.
ZONES = ("UTC", "Europe/Paris", "America/New_York", "Africa/Cairo", "America/Havana", "Australia/Lord_Howe")


def day_in(year, month, weekday, nth):
    """The nth such weekday of the month (-1: the last one) as a list, which may be empty. No weekday: any day."""
    days = range(1, calendar.monthrange(year, month)[1] + 1)
    days = [day for day in days if weekday in (None, (calendar.weekday(year, month, day) + 1) % 7)]
    return days[-1:] if nth == -1 else days[nth - 1 : nth]


def instants_of(wall, zone, repeats):
    """When clocks show this time: once, twice, or at the end of the gap that contains it."""
    first, second = (wall.replace(tzinfo=zone, fold=fold).astimezone(UTC) for fold in (0, 1))
    if first <= second:
        return {ms(first), ms(second)} if repeats else {ms(first)}
    while second.astimezone(zone).replace(tzinfo=None) < wall:
        second += timedelta(minutes=1)
    return {ms(second)}


def check(weekday, nth, zone, years, hours="2", months=range(1, 13)):
    days = "L {} *" if weekday is None else f"* {{}} {weekday}{'L' if nth == -1 else f'#{nth}'}"
    timetable = Timetable(parse_cron(f"15 {hours} {days.format(','.join(map(str, months)))}"), zone)
    walls = (
        datetime(year, month, day, hour, 15, tzinfo=UTC).replace(tzinfo=None)
        for year in years
        for month in months
        for day in day_in(year, month, weekday, nth)
        for hour in (range(24) if hours == "*" else map(int, hours.split(",")))
    )
    expected = sorted(set().union(*(instants_of(wall, ZoneInfo(zone), hours == "*") for wall in walls)))
    assert len(expected) > 2
    assert list(timetable.upto(expected[0] - 86_400_000, expected[-1])) == expected
    assert timetable.count(expected[0], expected[-1]) == len(expected)
    for at in range(1, len(expected), len(expected) // 12 + 1):
        first = expected[max(at - 30, 0)]
        for until in (expected[at] - 1, expected[at], expected[at] + 9 * 86_400_000):
            if until <= expected[-1]:
                assert timetable.latest(until, first) == expected[bisect_right(expected, until) - 1]


@pytest.mark.parametrize(
    ("weekday", "nth", "zone"),
    [(None, -1, ZONES[1]), (0, -1, ZONES[1]), (0, 2, ZONES[2]), (5, -1, ZONES[3]), (0, 1, ZONES[4]), (0, 1, ZONES[5])],
)
@pytest.mark.parametrize("hours", ["0,1,2", "*"])
def test_calendar_day_follows_clock_changes(weekday, nth, zone, hours):
    check(weekday, nth, zone, range(2024, 2026), hours)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(("weekday", "nth"), [(None, -1), (1, 5), (4, -1)])
def test_calendar_day_in_february_across_a_century(weekday, nth):
    check(weekday, nth, "Europe/Paris", range(2040, 2150), months=[2])


@pytest.mark.slow
@pytest.mark.parametrize("nth", [-1, 1, 2, 3, 4, 5])
def test_every_calendar_day_for_a_cycle_of_28_years(nth):
    for weekday in range(7):
        check(weekday, nth, ZONES[(weekday + nth) % len(ZONES)], range(2010, 2038))


@pytest.mark.slow
@pytest.mark.parametrize("zone", ZONES)
def test_last_day_for_a_cycle_of_28_years(zone):
    check(None, -1, zone, range(2010, 2038), "0,2,23")


def test_calendar_day_takes_names_in_any_case():
    def first(days):
        return Timetable(parse_cron(f"0 0 {days}"), "UTC").next_after(ms(datetime(2026, 1, 1, tzinfo=UTC)))

    assert first("l * ?") == first("L * *") == ms(datetime(2026, 1, 31, tzinfo=UTC))
    assert first("? * 7L") == first("* * 0l") == ms(datetime(2026, 1, 25, tzinfo=UTC))
    assert first("* JUL 7#1") == ms(datetime(2026, 7, 5, tzinfo=UTC))
    for number, name in enumerate(NAMES):
        assert first(f"* * {name}L") == first(f"* * {name.lower()}l") == first(f"* * {number}L")
        assert first(f"* * {name.title()}#3") == first(f"* * {number}#3")
