"""Parses the values of history filters, for REST and the command line. Each parser returns None for an invalid text."""

from __future__ import annotations

import re
from datetime import date, datetime, timedelta
from typing import Final

from slimjobs.eventlog.utc import EPOCH
from slimjobs.projections.history.views import HistoryStatus

TIME_FORMS: Final = (
    "a time in ISO 8601 (2026-03-01, 2026-03-01T02:00Z, 2026-03-01T03:00:00+01:00; UTC without a zone) or in Unix "
    "milliseconds (1772330400000)"
)
DURATION_FORMS: Final = "a duration such as 90s, 5m, 12h, 30d or 1h30m, or a number of seconds"
DAY_FORM: Final = "a day such as 2026-03-01"
STATUS_FORMS: Final = f"one of {', '.join(HistoryStatus)}, or several with commas"

MAX_TIME_MS: Final = 253_402_300_799_999  # the end of the year 9999

_ISO: Final = re.compile(
    r"(\d{4}-\d\d-\d\d)(?:[T ](\d\d(?::\d\d(?::\d\d(?:[.,]\d{1,9})?)?)?)(Z|[-+ ]\d\d(?::?\d\d)?)?)?", re.A
)
_STATUSES: Final = {status.lower(): status for status in HistoryStatus}


def parse_time(text: str) -> int | None:
    """A time as Unix ms, from one of the `TIME_FORMS`."""
    if re.fullmatch(r"[0-9]{1,15}", text):
        # 8 to 10 digits are a date without hyphens or Unix seconds. As ms they would silently mean early 1970.
        return int(text) if int(text) <= MAX_TIME_MS and not 8 <= len(text) <= 10 else None
    if (found := _ISO.fullmatch(text.upper())) is None:
        return None
    # In a query string, a '+' that was not escaped arrives as a space.
    day, time, zone = found[1], found[2] or "00", (found[3] or "Z").replace(" ", "+")
    try:
        ms = (datetime.fromisoformat(f"{day}T{time}{zone}") - EPOCH) // timedelta(milliseconds=1)
    except ValueError:
        return None
    return min(max(ms, 0), MAX_TIME_MS)


def parse_day(text: str) -> str | None:
    """A day of the calendar, written exactly as runs record it."""
    try:
        return text if date.fromisoformat(text).isoformat() == text else None
    except ValueError:
        return None


def parse_statuses(text: str) -> tuple[HistoryStatus, ...] | None:
    """Statuses in upper or lower case, separated by commas."""
    names = dict.fromkeys(name.strip().lower() for name in text.split(","))
    return tuple(_STATUSES[name] for name in names) if names.keys() <= _STATUSES.keys() else None
