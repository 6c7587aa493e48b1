"""Reads a job's `DoneBy`: a time of day such as `06:00`, or a duration such as `15m`.

A definition stores it as text, and a time of day always with two digits for the hour.
"""

from __future__ import annotations

import re
from datetime import time
from typing import Final

from slimjobs.core.configuration.durations import parse_duration
from slimjobs.core.json.tree import JsonLocation, printable
from slimjobs.eventlog.utc import DAY_MS

MAX_DAYS: Final = 366

_FORMS: Final = 'a time of day such as "06:00", or a duration such as 90s, 15m, 1h30m or 2d'
_TIME_OF_DAY: Final = re.compile(r"([01]?[0-9]|2[0-3]|24(?=:00)):([0-5][0-9])(?::00)?")

_HINTS: Final = {
    r"[-+]?[0-9.]+": "a bare number could mean either. Some tools also make a number of 6:30 unless it is in quotes",
    r"[0-9:.]+ ?[ap]\.?m\.?": "use the 24-hour clock",
    r"[0-9]+:[0-9]+:[0-9]+": "a time of day has no seconds",
    r"[0-9:]+:[0-9]+ ?[-+a-z].*": "a time of day has no zone: that of the schedule applies, or else the default zone",
}


def read_done_by(location: JsonLocation) -> str | None:
    if not isinstance(location.value, str):  # a JSON number is a subclass, and gets its own hint
        location.expected(_FORMS)
        return None
    text = location.value.strip()
    if found := _TIME_OF_DAY.fullmatch(text):
        return f"{int(found[1]) % 24:02}:{found[2]}"
    duration = None if text.isdigit() else parse_duration(text)
    if duration is None:
        hint = next((f"; {hint}" for form, hint in _HINTS.items() if re.fullmatch(form, text[:100].lower())), "")
        location.error(f"'{printable(text)}' is not {_FORMS}{hint}")
        return None
    if duration > MAX_DAYS * DAY_MS:
        location.error(f"the duration may be at most {MAX_DAYS}d")
        return None
    return text


def duration_ms(done_by: str) -> int | None:
    """None for a time of day."""
    return parse_duration(done_by)


def time_of_day(done_by: str) -> time:
    return time.fromisoformat(done_by)
