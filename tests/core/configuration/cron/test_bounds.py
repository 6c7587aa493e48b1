"""The start and end of a timetable, against the instants of the same timetable without them."""

from datetime import UTC, date, datetime, timedelta, timezone
from zoneinfo import ZoneInfo

import pytest
from hypothesis import given
from hypothesis import strategies as st

from slimjobs.core.configuration.cron import Timetable, parse_cron
from slimjobs.core.configuration.cron.bounds import bound_complaint, normalize_bound, start_ms
from slimjobs.eventlog.utc import EPOCH

DAY_MS = 86_400_000


def ms(text):
    return int(datetime.fromisoformat(text).timestamp() * 1000)


@pytest.mark.parametrize("expression", ["0 0 * * *", "59 23 * * *", "30 23 * * *", "30 0 * * *", "*/30 * * * *"])
@pytest.mark.parametrize(
    ("zone", "first", "last"),
    [
        ("UTC", "2026-03-01", "2026-03-01"),
        ("Europe/Paris", "2026-03-27", "2026-03-29"),
        ("Pacific/Kiritimati", "2026-03-27", "2026-03-29"),
        ("America/Nuuk", "2026-03-26", "2026-03-28"),  # clocks jump from 23:00 on the 28th to midnight
        ("America/Nuuk", "2026-03-29", "2026-03-30"),
        ("America/Santiago", "2026-09-06", "2026-09-07"),  # the 6th begins at 01:00
        ("America/Santiago", "2026-04-03", "2026-04-04"),  # the last hour of the 4th occurs twice
    ],
)
def test_days_select_the_instants_with_these_scheduled_dates(expression, zone, first, last):
    whole = Timetable(parse_cron(expression), zone)
    start, end = ms(f"{first}T00:00Z") - 3 * DAY_MS, ms(f"{last}T00:00Z") + 3 * DAY_MS
    expected = [each for each in whole.upto(start, end) if first <= whole.date_of(each) <= last]
    bounded = whole.between(first, last)
    assert list(bounded.upto(start, end)) == expected
    assert bounded.latest(end, expected[0]) == expected[-1]
    assert bounded.count(start, end) == len(expected)
    assert bounded.next_after(expected[-1]) is None


def test_times_are_included_whatever_their_offset():
    hourly = Timetable(parse_cron("@hourly"), "Asia/Tokyo").between("2026-03-01T09:00+01:00", "2026-03-01t10:00:00z")
    hours = [datetime.fromtimestamp(each / 1000, ZoneInfo("UTC")).hour for each in hourly.upto(0, 1 << 50)]
    assert hours == [8, 9, 10]


def test_bounds_do_not_change_the_shared_timetable():
    whole = Timetable(parse_cron("@daily"), "UTC")
    assert whole.between(None, "1970-01-01").next_after(0) is None
    assert whole.next_after(0) == DAY_MS


@pytest.mark.parametrize("zone", ["Pacific/Kiritimati", "Etc/GMT+12"])
def test_first_and_last_possible_days_bound_nothing(zone):
    whole = Timetable(parse_cron("@daily"), zone)
    assert whole.between("1970-01-01", "9999-12-31").next_after(DAY_MS) == whole.next_after(DAY_MS)
    assert whole.between("1970-01-01T00:00+14:00", "9999-12-31T23:59:59-12:00").next_after(0) == whole.next_after(0)


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("2026-03-01T09:00", "has no offset"),
        ("2026-02-30", "does not exist"),
        ("2026-03-01T25:00Z", "does not exist"),
        ("2026-03-01T09:00+25:00", "does not exist"),
        ("1969-12-31", "before 1970"),
        ("20260301", "is not a day"),
        ("2026-W09-7", "is not a day"),
        ("1772323200000", "is not a day"),
        ("2026-03-01\n", "is not a day"),
        ("", "is not a day"),
        ("2026-03-01 09:00:00 CET", "abbreviation"),
        ("2026-03-01 UTC", "is not a day"),
        ("2026-03-01 09:00 +100", "is not a day"),
        ("2026-03-01 09:00Z UTC", "is not a day"),
        ("2026-02-30 09:00 UTC", "does not exist"),
    ],
)
def test_invalid_bound_names_its_fault(text, cause):
    assert cause in bound_complaint(normalize_bound(text))


@pytest.mark.parametrize(
    ("written", "stored"),
    [
        ("2030-03-11 08:00:00 +01:00", "2030-03-11T08:00:00+01:00"),
        ("2030-03-11t08:00:00.10  -5", "2030-03-11T08:00:00.10-05:00"),
        ("2030-03-11 08:00 +0530", "2030-03-11T08:00+05:30"),
        ("2030-03-11 08:00:00 Z", "2030-03-11T08:00:00Z"),
        ("2030-03-11 08:00:00 UTC", "2030-03-11T08:00:00Z"),
        ("2030-03-11 08:00:00+01", "2030-03-11 08:00:00+01"),  # a declared schedule's id depends on the text
        ("2030-03-11", "2030-03-11"),
    ],
)
def test_only_new_spellings_are_normalized_and_nodes_send_each_other_none(written, stored):
    assert normalize_bound(written) == stored
    assert bound_complaint(stored) is None
    assert (bound_complaint(written) is None) == (written == stored)


@pytest.mark.parametrize("expression", ["0 0 * * *", "30 23 * * *", "30 2 * * *", "30 0 * * SUN", "0 9 L * *"])
@pytest.mark.parametrize("zone", ["UTC", "Europe/Paris", "America/Nuuk", "America/Santiago", "Australia/Lord_Howe"])
def test_instant_of_each_day_is_the_one_that_the_search_finds(expression, zone):
    timetable = Timetable(parse_cron(expression), zone).between("2026-02-01", "2026-11-30")
    days = (date(2026, 1, 1) + timedelta(days=number) for number in range(365))
    found = [instant for day in days if (instant := timetable.instant_on(day)) is not None]
    assert found == list(timetable.upto(0, 1 << 50))


@pytest.mark.parametrize(
    ("stored", "usual"),
    [
        ("2030-03-31T08:00+01:60", "2030-03-31T08:00:00+02:00"),
        ("2030-03-31 08:00:01.5-0199", "2030-03-31T08:00:01.500000-02:39"),
        ("2030-03-31T24:00:00Z", "2030-04-01T00:00:00Z"),
        ("2030-12-31t24:00:00.0000009-05", "2031-01-01T00:00:00-05:00"),
    ],
)
def test_overflow_that_a_release_has_stored_keeps_its_time_and_is_not_stored_again(stored, usual):
    assert bound_complaint(stored) is None
    assert start_ms(stored, UTC) == ms(usual)
    assert normalize_bound(stored) == usual


@pytest.mark.parametrize(
    "text",
    [
        "2030-03-31T24:01Z",
        "2030-03-31T24:00:00.001Z",
        "2030-02-29T24:00Z",
        "9999-12-31T24:00Z",
        "2030-03-31T08:00+23:60",
        "2030-03-31T23:59:60Z",
    ],
)
def test_other_overflows_are_refused(text):
    assert "does not exist" in bound_complaint(normalize_bound(text))


@given(st.datetimes(EPOCH.replace(tzinfo=None)), st.integers(-1439, 1439))
def test_usual_time_stays_as_written_and_means_what_it_says(local, offset_minutes):
    moment = local.replace(tzinfo=timezone(timedelta(minutes=offset_minutes)))
    assert normalize_bound(moment.isoformat()) == moment.isoformat()
    assert start_ms(moment.isoformat(), UTC) == (moment - EPOCH) // timedelta(milliseconds=1)
