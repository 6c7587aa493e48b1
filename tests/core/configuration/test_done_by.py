"""`DoneBy`: the ways in which people write it, and the deadline that follows from it."""

from datetime import datetime

import pytest

from slimjobs.core.configuration.fields.done_by import read_done_by
from slimjobs.core.decide.runs.due_times import deadline_of
from slimjobs.core.json.relaxed import RelaxedDocument
from slimjobs.core.json.yaml_document import YamlDocument
from slimjobs.eventlog.events.runs import DueTime


def read(text, parser=YamlDocument):
    document = parser(text)
    return read_done_by(document.root), " ".join(map(str, document.problems))


@pytest.mark.parametrize(
    ("written", "stored"),
    [
        ('"06:00"', "06:00"),
        ("06:00", "06:00"),
        ("6:30", "06:30"),
        ("23:59", "23:59"),
        ("24:00", "00:00"),
        ("06:00:00", "06:00"),
        ("90s", "90s"),
        ("1h30m", "1h30m"),
        ("366d", "366d"),
    ],
)
def test_time_of_day_or_duration_is_accepted(written, stored):
    assert read(written) == (stored, "")


@pytest.mark.parametrize(
    ("written", "cause"),
    [
        ("900", "a bare number"),
        ("6.30", "a bare number"),
        ("6pm", "24-hour clock"),
        ("6:30 PM", "24-hour clock"),
        ("06:00:30", "no seconds"),
        ("06:00 Europe/Paris", "no zone"),
        ("06:00Z", "no zone"),
        ("367d", "at most 366d"),
        *((each, "a time of day such as") for each in ("24:01", "6:60", "6:5", "0m", "15min", "1.5h", "15M", "-5m")),
        *((each, "a time of day such as") for each in ('""', "true", "[15m]", "{At: 6}", "٦m")),
    ],
)
def test_anything_else_is_refused_with_its_cause(written, cause):
    value, problems = read(written)
    assert value is None
    assert cause in problems


def test_number_that_a_tool_has_made_of_a_time_is_refused():
    value, problems = read("390", RelaxedDocument)
    assert value is None
    assert "unless it is in quotes" in problems


def ms(text):
    return int(datetime.fromisoformat(text).timestamp() * 1000)


@pytest.mark.parametrize(
    ("done_by", "zone", "due", "deadline"),
    [
        ("15m", "UTC", "2026-03-01T23:50:07Z", "2026-03-02T00:05:07Z"),
        ("06:00", "UTC", "2026-03-01T02:00Z", "2026-03-01T06:00Z"),
        ("06:00", "UTC", "2026-03-01T22:00Z", "2026-03-02T06:00Z"),
        ("06:00", "UTC", "2026-03-01T06:00Z", "2026-03-02T06:00Z"),
        ("06:00", "Asia/Tokyo", "2026-03-02T02:00+09:00", "2026-03-02T06:00+09:00"),
        ("23:00", "America/Los_Angeles", "2026-03-01T22:00-08:00", "2026-03-01T23:00-08:00"),
        # The clocks go forward.
        ("06:00", "Europe/Paris", "2026-03-29T01:00+01:00", "2026-03-29T06:00+02:00"),
        ("02:30", "Europe/Paris", "2026-03-29T01:00+01:00", "2026-03-29T03:00+02:00"),
        ("2h", "Europe/Paris", "2026-03-29T01:00+01:00", "2026-03-29T04:00+02:00"),
        # The clocks go back.
        ("06:00", "Europe/Paris", "2026-10-25T01:00+02:00", "2026-10-25T06:00+01:00"),
        ("02:30", "Europe/Paris", "2026-10-25T01:00+02:00", "2026-10-25T02:30+02:00"),
        ("02:30", "Europe/Paris", "2026-10-25T02:45+02:00", "2026-10-26T02:30+01:00"),
        ("02:30", "Europe/Paris", "2026-10-25T02:15+01:00", "2026-10-25T02:30+01:00"),
    ],
)
def test_deadline_counts_from_the_due_time(done_by, zone, due, deadline):
    assert deadline_of(done_by, DueTime(ms(due), zone)) == ms(deadline)


def test_only_work_that_is_requested_before_its_deadline_has_it():
    assert deadline_of("1s", DueTime(5000, "UTC", requested_at=5999)) == 6000
    assert deadline_of("1s", DueTime(5000, "UTC", requested_at=6000)) is None
