"""The start and the end of a schedule, `NotBefore` and `NotAfter`. Both are included.

A bound is kept as a day or a time, since a day depends on the zone's rules, and those can change. In Europe/Paris:

    NotBefore: 2027-03-01                the first instant may be 2027-02-28 23:00 UTC
    NotAfter: 2027-03-31                 the last one may be 2027-03-31 21:59 UTC
    NotAfter: 2027-03-31T12:00:00Z       the last one may be exactly this time

Bounds are stored as text, so their meaning must not depend on what `datetime.fromisoformat` accepts, which changes
between versions of Python. Releases have stored the hour 24, and offsets such as `+01:60`.
"""

from __future__ import annotations

import re
from datetime import UTC, date, datetime, time, timedelta, timezone, tzinfo
from typing import Final
from zoneinfo import ZoneInfo

from slimjobs.core.configuration.cron.zones import is_time_zone
from slimjobs.core.json.tree import printable
from slimjobs.eventlog.events.schedules import Plan
from slimjobs.eventlog.utc import EPOCH

FORMS: Final = 'a day, such as "2030-01-31", or a time with an offset, such as "2030-01-31T08:00:00Z"'
_BOUND: Final = (
    r"(?ai)(?P<year>[0-9]{4})-(?P<month>[0-9]{2})-(?P<day>[0-9]{2})"
    r"([T ](?P<hour>[0-9]{2}):(?P<minute>[0-9]{2})(:(?P<second>[0-9]{2})(\.(?P<fraction>[0-9]{1,9}))?)?"
    r"(?P<offset>Z|(?P<sign>[+-])(?P<offset_hours>[0-9]{2})(:?(?P<offset_minutes>[0-9]{2}))?)?)?"
)
_SPACED_ZONE: Final = (
    r"(?P<day>[0-9-]{10})[T ](?P<time>[0-9]{2}:[0-9:.]+)[ \t]+"
    r"(?:Z|UTC|(?P<sign>[+-])(?P<hours>[0-9]{1,2})(?P<minutes>:[0-9]{2}|(?<=[0-9]{2})[0-9]{2})?)"
)
_DAY_LENGTH: Final = len("2030-01-31")
_MILLISECOND: Final = timedelta(milliseconds=1)


def normalize_bound(text: str) -> str:
    """A bound that a user has written, in the form that is stored. Any other text stays as it is.

    YAML allows `2030-03-11 08:00:00 +01:00`, and `schedule list` prints `2030-03-11 07:00:00 UTC`.
    The hour 24 and offsets such as `+01:60` are rewritten, since earlier releases and clients may fail on them.
    """
    text = _with_joined_zone(text)
    match = re.fullmatch(_BOUND, text)
    if match is None or (match["hour"] != "24" and int(match["offset_minutes"] or 0) < 60) or bound_complaint(text):
        return text
    return _moment(text).isoformat().replace("+00:00", "Z")


def _with_joined_zone(text: str) -> str:
    match = re.fullmatch(_SPACED_ZONE, text, re.IGNORECASE | re.ASCII)
    if match is None:
        return text
    offset = f"{match['sign']}{match['hours']:0>2}:{(match['minutes'] or '00')[-2:]}" if match["sign"] else "Z"
    return f"{match['day']}T{match['time']}{offset}"


def bound_complaint(text: str) -> str | None:
    """What is wrong with a normalized bound; None if nothing is."""
    match = re.fullmatch(_BOUND, text)
    if match is None and re.fullmatch(r"[0-9-]{10} [0-9:]{5,8} [A-Z]{3,5}", text):  # as `schedule list` prints it
        return f"'{text}' has a zone's abbreviation, which can be ambiguous; write an offset such as +01:00, or UTC"
    if match is None:
        return f"'{printable(text)}' is not {FORMS}"
    if match["hour"] and not match["offset"]:
        return f"'{text}' has no offset; it must be {FORMS}"
    try:
        year = _moment(text).year
    except (ValueError, OverflowError) as error:
        return f"'{text}' does not exist: {error}"
    return f"'{text}' is before 1970" if year < EPOCH.year else None


def _moment(bound: str) -> datetime:
    """A text that matches `_BOUND`, with a day as its start in UTC. Raises ValueError or OverflowError."""
    match = re.fullmatch(_BOUND, bound)
    assert match is not None, bound
    parts = match.groupdict("0")
    offset = timedelta(hours=int(parts["offset_hours"]), minutes=int(parts["offset_minutes"]))
    if offset.days:
        raise ValueError("an offset must be less than 24 hours")
    zone = timezone(-offset if parts["sign"] == "-" else offset)
    day = date(int(parts["year"]), int(parts["month"]), int(parts["day"]))
    microsecond = int(parts["fraction"][:6].ljust(6, "0"))
    clock = (int(parts["hour"]), int(parts["minute"]), int(parts["second"]), microsecond)
    if clock == (24, 0, 0, 0):
        return datetime.combine(day + timedelta(days=1), time(), zone)
    return datetime.combine(day, time(*clock), zone)


def is_day(bound: str) -> bool:
    return len(bound) == _DAY_LENGTH


def start_ms(bound: str, zone: tzinfo) -> int:
    """The first time that a valid `NotBefore` includes (Unix ms)."""
    if is_day(bound):
        return _milliseconds(datetime.combine(date.fromisoformat(bound), time(), zone))
    return _milliseconds(_moment(bound))


def end_ms(bound: str, zone: tzinfo) -> int:
    """The last time that a valid `NotAfter` includes (Unix ms)."""
    if not is_day(bound):
        return start_ms(bound, zone)
    day = date.fromisoformat(bound)
    if day == date.max:  # applications write this for "never"
        return _milliseconds(datetime.combine(day, time.max, zone))
    return _milliseconds(datetime.combine(day + timedelta(days=1), time(), zone)) - 1


def is_before_start(plan: Plan, at_ms: int) -> bool:
    return plan.not_before is not None and at_ms < start_ms(plan.not_before, _zone_of(plan))


def is_after_end(plan: Plan, at_ms: int) -> bool:
    return plan.not_after is not None and at_ms > end_ms(plan.not_after, _zone_of(plan))


def includes(plan: Plan, at_ms: int) -> bool:
    """Whether a time is within the plan's bounds."""
    return not is_before_start(plan, at_ms) and not is_after_end(plan, at_ms)


def _zone_of(plan: Plan) -> tzinfo:
    """A node may lack the zone of a schedule that another node has accepted. That is a problem of its own."""
    return ZoneInfo(plan.time_zone) if is_time_zone(plan.time_zone) else UTC


def _milliseconds(moment: datetime) -> int:
    return (moment - EPOCH) // _MILLISECOND
