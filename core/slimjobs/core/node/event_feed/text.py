"""A rendered event as a line for the command line. It starts from the JSON, since a client has nothing else."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

import msgspec

from slimjobs.core.node.event_feed.fields import paths_hidden_in_text
from slimjobs.eventlog.utc import utc_offset_millis

_HEAD: Final = frozenset({"Index", "At", "Cause", "Type", "Job", "Id"})
_NOT_LISTED: Final = _HEAD | {"CpuSeconds", "PeakMemoryBytes", "ScheduledDate"}
"""The fields that are not listed as `KEY=VALUE`: those of the line's head, and three of level 5 that only JSON has.

Later fields need no entry here, since their declaration with `added` decides.
"""


def format_event(fields: Mapping[str, Any], *, as_json: bool) -> str:
    """An event as one line of JSON or text.

    The text has the index, time, cause, type, run (`NAME/ID`, as commands accept it), and the other fields.
    """
    if as_json:
        return msgspec.json.encode(fields).decode()
    at = utc_offset_millis(fields["At"])
    run = "/".join(fields[key] for key in ("Job", "Id") if key in fields)
    listed = {key: value for key, value in fields.items() if key not in _NOT_LISTED}
    for path in paths_hidden_in_text(fields["Type"]):
        listed = _without(listed, *path)
    rest = [f"{key}={msgspec.json.encode(value).decode()}" for key, value in listed.items()]
    return " ".join(filter(None, (fields["Index"], at, fields.get("Cause", ""), fields["Type"], run, *rest)))


def _without(value: Any, key: str, *below: str) -> Any:
    """Copy a JSON value without the field at this path. A nested object that becomes empty is removed too."""
    if isinstance(value, list):
        return [_without(each, key, *below) for each in value]
    if not isinstance(value, dict) or key not in value:
        return value
    if below and (rest := _without(value[key], *below)) != {}:
        return value | {key: rest}
    return {name: each for name, each in value.items() if name != key}
