"""The text of one entry of `slimjobs changes`, and the entries that its text leaves out."""

from __future__ import annotations

from typing import Final

from slimjobs.deploy.cli.client import Row
from slimjobs.deploy.cli.printing.run_text import actor_text
from slimjobs.deploy.cli.printing.tables import compared_value, local_time, truncate

_TIME_FIELDS: Final = ("Until", "Instant", "NoSuccessSince", "OverdueSince")


def is_drop_by_age(change: Row) -> bool:
    """Each node records one every day. A drop for another reason means that history was lost early."""
    is_by_age = any(field["Field"] == "Reason" and field["To"] == "Age" for field in change["Fields"])
    return change["Action"] == "HistoryDropped" and is_by_age


def change_lines(change: Row) -> list[str]:
    name = change["Name"]
    if change["Kind"] == "Schedule":
        name = f"{change['Job']}/{change.get('Alias', name)}"
    elif "Alias" in change:
        name = f"{change['Job']}/{change['Alias']}"
    by = f" by {actor}" if (actor := actor_text(change)) else ""
    changed = " ".join(filter(None, (change["Kind"].lower(), name)))
    lines = [f"{local_time(change['At'], dated=True)}  {changed}: {change['Action']}{by}"]
    for field in change["Fields"]:
        before, after = (_value_text(change, field["Field"], field[key]) for key in ("From", "To"))
        if change["Action"] == "Removed":
            values = truncate(before)
        elif field["From"] is None and change["Action"] != "Changed":
            values = truncate(after)
        else:
            values = f"{'(unknown)' if change['Partial'] else before} -> {after}"
        lines.append(f"  {field['Field']}: {values}")
    if "Hidden" in change:
        note = "hidden, and may have changed" if change["Action"] == "Changed" else "hidden"
        lines.append(f"  {note}: {truncate(', '.join(change['Hidden']))}")
    return lines


def _value_text(change: Row, field: str, value: object) -> str:
    if change["Kind"] in ("Queue", "Pool") and field in _TIME_FIELDS and isinstance(value, int) and value >= 0:
        return local_time(value, dated=True)
    return compared_value(value)
