"""Shortens schedules for the dashboard's lists. Their overrides may be as large as a request, and a row shows one line.

A shortened schedule says so with the key `Shortened`. `PUT` and `POST` refuse that key, so nobody stores the remains.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any, Final

import msgspec

from slimjobs.core.configuration.fields.rendering import SCHEDULE_OVERRIDE_FIELDS
from slimjobs.http.rendering import ScheduleJson

KEPT_CHARACTERS: Final = 120
"""Of the arguments, and of the parameters."""


def without_overrides(schedule: ScheduleJson) -> ScheduleJson:
    """Only when the schedule fires, and how it has fared."""
    overrides = dict.fromkeys(field.name for field in SCHEDULE_OVERRIDE_FIELDS)
    return msgspec.structs.replace(schedule, **overrides, shortened=True)


def shortened_to_fit(schedule: ScheduleJson, max_bytes: int) -> ScheduleJson:
    """If the schedule's JSON is larger, its only overrides become the beginnings of its arguments and parameters."""
    if len(msgspec.json.encode(schedule)) <= max_bytes:
        return schedule
    fields: dict[str, Any] = msgspec.structs.asdict(schedule)
    args = [text for _, text in _beginning(("", text) for text in schedule.args or ())]
    parameters = dict(_beginning((fields["parameters"] or {}).items()))
    return msgspec.structs.replace(without_overrides(schedule), args=args or None, parameters=parameters or None)


def _beginning(values: Iterable[tuple[str, str | None]]) -> Iterator[tuple[str, str | None]]:
    """The first of these names with their values. A hidden value is None. The value that is cut ends with "…"."""
    room = KEPT_CHARACTERS
    for name, value in values:
        room -= len(name)
        if len(value or "") > room:
            yield name, None if value is None else value[: max(room, 0)] + "…"
            return
        yield name, value
        room -= len(value or "") + 1
