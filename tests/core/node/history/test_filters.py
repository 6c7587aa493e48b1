"""The accepted forms of times, durations and statuses."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from slimjobs.core.configuration.durations import parse_duration
from slimjobs.core.node.history.filters import MAX_TIME_MS, parse_day, parse_statuses, parse_time
from slimjobs.eventlog.utc import utc_millis
from slimjobs.projections.history.views import HistoryStatus

TWO_AM = 1_772_330_400_000


@pytest.mark.parametrize(
    "text",
    [
        "1772330400000",
        "2026-03-01T02",
        "2026-03-01 02:00",
        "2026-03-01t02:00:00z",
        "2026-03-01T02:00:00.000999Z",
        "2026-03-01T03:00+01:00",
        "2026-03-01T03:00 01:00",  # an unescaped '+' in a query string
        "2026-02-28T21:30-0430",
    ],
)
def test_time_forms(text):
    assert parse_time(text) == TWO_AM


def test_time_bounds():
    assert parse_time("2026-03-01") == TWO_AM - 7_200_000
    assert parse_time("0") == parse_time("0001-01-01T00:00+01:00") == 0
    assert parse_time("9999-12-31T23:59-01:00") == MAX_TIME_MS


@pytest.mark.parametrize(
    "text",
    [
        "",
        "yesterday",
        "-1",
        "1e12",
        "1772330400",
        "20260301",
        "2026-02-30",
        "2026-03-01T25:00",
        "2026-03-01T02+24",
        "9" * 15,
        "\u0661",
    ],
)
def test_invalid_time(text):
    assert parse_time(text) is None


@given(st.integers(0, MAX_TIME_MS))
def test_printed_time_is_accepted(ms):
    assert parse_time(utc_millis(ms)) == ms


@pytest.mark.parametrize(
    ("text", "seconds"), [("90", 90), ("90s", 90), ("5m", 300), ("1h30m", 5400), ("1w1d", 691_200)]
)
def test_duration_forms(text, seconds):
    assert parse_duration(text) == seconds * 1000


@pytest.mark.parametrize("text", ["", "0", "0h", "-5m", "1.5h", "5M", "30m1h", "h", "9" * 5000, "\u00b2"])
def test_invalid_duration(text):
    assert parse_duration(text) is None


def test_statuses():
    assert parse_statuses("failed, DELETED,Failed") == (HistoryStatus.FAILED, HistoryStatus.DELETED)
    assert [parse_statuses(text) for text in ("", "Failed,", "Broken")] == [None] * 3


def test_day_of_a_leap_year():
    assert parse_day("2028-02-29") == "2028-02-29"


@pytest.mark.parametrize("text", ["", "2026-02-29", "2026-3-1", "20260301", "2026-W10-1", "2026-03-01T00", "2026-03"])
def test_day_has_only_the_recorded_form(text):
    assert parse_day(text) is None
