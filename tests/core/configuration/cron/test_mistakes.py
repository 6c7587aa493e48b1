"""The advice for common mistakes. What it claims is compared with plain calendar arithmetic."""

import calendar
import re
from datetime import UTC, date, datetime, timedelta

import pytest

from slimjobs.core.configuration.cron import Timetable, parse_cron
from slimjobs.core.configuration.cron.mistakes import likely_mistakes
from slimjobs.eventlog.events.levels import EVENT_LEVEL

START, END = datetime(2027, 1, 1, tzinfo=UTC), datetime(2029, 1, 1, tzinfo=UTC)
DAYS = [START.date() + timedelta(offset) for offset in range((END - START).days)]
MON, TUE, WED, THU, FRI, SAT, SUN = range(7)


def due_times(text, end=END):
    timetable = Timetable(parse_cron(text), "UTC", EVENT_LEVEL)
    instant = timetable.next_after(int(START.timestamp()) * 1000 - 1)
    while instant < end.timestamp() * 1000:
        yield datetime.fromtimestamp(instant / 1000, UTC)
        instant = timetable.next_after(instant)


def due_days(*texts):
    return sorted(time.date() for text in texts for time in due_times(text))


def advice_and_replacements(text):
    [advice] = likely_mistakes(parse_cron(text))
    replacements = re.findall("'(.*?)'", advice)
    if further := re.search("such a schedule for (.*)", advice):
        start = replacements[0].rpartition(" ")[0]
        replacements += [f"{start} {weekday}" for weekday in re.split(", | and ", further[1])]
    for replacement in replacements:
        assert likely_mistakes(parse_cron(replacement)) == []
    return advice, replacements


def month_length(day: date):
    return calendar.monthrange(day.year, day.month)[1]


@pytest.mark.parametrize(
    ("text", "advice"),
    [
        (
            "0 3 1-7 * 1",
            "is due on the days 1-7 and also on every MON, since either day field suffices. "
            "For only the first MON of the month, write '0 3 * * MON#1'",
        ),
        (
            "* */6 * * *",
            "is due 60 times in each of its hours, once a minute. For one run in each, write '0 */6 * * *'",
        ),
        (
            "0 9 31 * *",
            "has no run for day 31 in FEB, APR, JUN, SEP and NOV. For the last day of the month, write '0 9 L * *'",
        ),
    ],
)
def test_advice_says_what_happens_and_what_to_write(text, advice):
    assert likely_mistakes(parse_cron(text)) == [advice]


@pytest.mark.parametrize(
    ("text", "days", "weekdays", "weeks"),
    [
        ("0 3 1-7 * 1", range(1, 8), [MON], [1]),
        ("0 3 1,2,3,4,5,6,7 * 7", range(1, 8), [SUN], [1]),
        ("0 3 8-14 * tue", range(8, 15), [TUE], [2]),
        ("0 3 15-21 * 3", range(15, 22), [WED], [3]),
        ("0 3 22-28 * 4", range(22, 29), [THU], [4]),
        ("0 3 29-31 * 6", range(29, 32), [SAT], [5]),
        ("0 3 1-7 * SAT-SUN", range(1, 8), [SAT, SUN], [1]),
        ("0 3 1-7,15-21 * 1,5", [*range(1, 8), *range(15, 22)], [MON, FRI], [1, 3]),
        ("0 3 25-31 * FRI", range(25, 32), [FRI], ["last"]),
        ("0 3 22-31 * 5", range(22, 32), [FRI], ["last"]),
        ("0 3 24-30 * 0", range(24, 31), [SUN], ["last"]),
    ],
)
def test_week_of_the_month_with_a_weekday(text, days, weekdays, weeks):
    def is_in_the_weeks(day):
        return day.day + 7 > month_length(day) if weeks == ["last"] else (day.day + 6) // 7 in weeks

    advice, replacements = advice_and_replacements(text)
    named = re.search("also on every (.*?), since", advice)[1]
    assert set(re.split(", | and ", named)) == {calendar.day_abbr[each].upper() for each in weekdays}
    assert due_days(text) == [day for day in DAYS if day.day in days or day.weekday() in weekdays]
    assert due_days(*replacements) == [day for day in DAYS if day.weekday() in weekdays and is_in_the_weeks(day)]


@pytest.mark.parametrize(
    ("field", "days"), [("*/2", range(1, 32, 2)), ("*/14", [1, 15, 29]), ("2-8", range(2, 9)), ("1-31", range(1, 32))]
)
def test_other_range_or_step_with_a_weekday_needs_a_job_that_tests_its_date(field, days):
    text = f"0 3 {field} * TUE"
    advice, replacements = advice_and_replacements(text)
    assert f"on the days {field} and also on every TUE" in advice
    assert "SLIMFAAS_SCHEDULED_DATE" in advice
    assert due_days(text) == [day for day in DAYS if day.day in days or day.weekday() == TUE]
    assert due_days(*replacements) == [day for day in DAYS if day.weekday() == TUE]


@pytest.mark.parametrize("text", ["0 3 15 * 0-6", "0 3 15 * 1-7"])
def test_range_of_all_weekdays_hides_the_day(text):
    advice, replacements = advice_and_replacements(text)
    assert advice.startswith("is due every day")
    assert due_days(text) == DAYS
    assert due_days(*replacements) == [day for day in DAYS if day.day == 15]


@pytest.mark.parametrize(
    ("text", "hours"),
    [
        ("* */6 * * *", [0, 6, 12, 18]),
        ("* 3 * * *", [3]),
        ("*/1 3 * * FRI", [3]),
        ("? 9,17 * * *", [9, 17]),
        ("* 8-12/2 * * *", [8, 10, 12]),
        ("* */1 * * *", range(24)),
    ],
)
def test_every_minute_of_single_hours(text, hours):
    def times_of_one_day(expression):
        return [(time.hour, time.minute) for time in due_times(expression, START + timedelta(1))]

    advice, [replacement] = advice_and_replacements(text)
    assert "60 times in each of its hours" in advice
    assert times_of_one_day(text) == [(hour, minute) for hour in hours for minute in range(60)]
    assert times_of_one_day(replacement) == [(hour, 0) for hour in hours]


@pytest.mark.parametrize(
    ("text", "late_day", "other_day", "months"),
    [
        ("0 9 31 * *", 31, None, range(1, 13)),
        ("0 9 30 * ?", 30, None, range(1, 13)),
        ("0 9 29 * *", 29, None, range(1, 13)),
        ("0 9 30,31 * *", 30, None, range(1, 13)),
        ("0 9 29-31 * *", 29, None, range(1, 13)),
        ("0 9 31 MAR,JUN,SEP,DEC *", 31, None, [3, 6, 9, 12]),
        ("0 9 15,30 * *", 30, 15, range(1, 13)),
        ("0 9 1,31 */3 *", 31, 1, [1, 4, 7, 10]),
    ],
)
def test_day_that_some_months_lack(text, late_day, other_day, months):
    advice, replacements = advice_and_replacements(text)
    last_days = [day for day in DAYS if day.month in months and day.day == month_length(day)]
    with_run = {(day.year, day.month) for day in due_days(text) if day.day >= late_day}
    without_run = [day for day in last_days if (day.year, day.month) not in with_run]
    assert f"has no run for day {late_day} in" in advice
    assert set(re.findall("[A-Z]{3}", advice.partition(".")[0])) == {f"{day:%b}".upper() for day in without_run}
    assert ("except in leap years" in advice) == ((2028, 2) in with_run)
    other_days = [day for day in DAYS if day.month in months and day.day == other_day]
    assert due_days(*replacements) == sorted(last_days + other_days)


def test_each_mistake_of_an_expression_gets_advice():
    minutes, days = likely_mistakes(parse_cron("*\u00a09  31 * *"))
    assert minutes.endswith("'0 9 31 * *'")
    assert days.endswith("'* 9 L * *'")


@pytest.mark.parametrize(
    "text",
    [
        *("* * * * *", "*/1 */1 * * *", "* 0-23 * * *", "* 9-17 * * 1-5", "* 23,0 * * *", "* 9-11,14 * * *"),
        *("0-59 3 * * *", "*/5 3 * * *", "* * 1 * *", "@monthly", "@hourly"),
        *("0 3 1-7 * *", "0 3 */2 * *", "0 3 * * MON#1", "0 3 ? * 5L", "0 3 */1 * 1", "0 3 1-31 * 0-6"),
        *("0 3 1 * SUN", "30 4 1,15 * 5", "0 3 31 * 5"),
        *("0 0 30 6 *", "0 0 31 1,3,5 *", "0 0 30 3-12 *", "0 0 30,31 3,6,9,12 *", "0 0 29 2 *", "0 0 L * *"),
        *("0 0 28 * *", "0 0 1,15 * *", "0 0 28-31 * *", "0 0 28,29 * *", "0 0 1-31 * *", "0 0 */10 * *"),
        *("0 0 */30 * *", "0 0 1,8,15,22,29 * *"),
    ],
)
def test_expression_that_may_be_meant_gets_no_advice(text):
    assert likely_mistakes(parse_cron(text)) == []
