"""Finds what each schedule of a job was like at earlier times, by undoing the history's changes, newest first.

Take a schedule that is now due at 09:00:

    change                    the span that ends with it
    (the present)             due at 09:00
    Thursday: moved to 09:00  due at 08:00; these are former times
    Wednesday: resumed        paused
    Monday: added             not added yet

No change says that the schedule was added in a paused state. The resume proves it. In the same way, a span needs only
the changes that come after it.
"""

from __future__ import annotations

import enum
import json
from collections import defaultdict
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from itertools import groupby
from typing import Any, Final, NamedTuple

Row = Mapping[str, Any]
"""A schedule or a change, as JSON."""

TIME_FIELDS: Final = {
    "Expression": "Schedule",
    "TimeZone": "TimeZone",
    "NotBefore": "NotBefore",
    "NotAfter": "NotAfter",
}
"""The fields that say when a schedule is due: their names in a change, and in the list of schedules."""

Times = tuple[Any, ...]
"""The values of the `TIME_FIELDS`."""

RESTORE_MS: Final = 60_000
"""A restore adds its schedules in several records, and is recorded after the last. It takes less than this."""

_FOREVER: Final = 1 << 62
_POLICY_FIELDS: Final = ("Concurrency", "StartingDeadlineSeconds")
_BOUND_FIELDS: Final = ("NotBefore", "NotAfter")
_NOT_INPUT: Final = frozenset({*_POLICY_FIELDS, *TIME_FIELDS, "Alias", "Author", "Owner", "Administrator"})


class Doubt(enum.Enum):
    """Why a time is unknown."""

    FORMER_TIMES = enum.auto()
    """The schedule's times were changed afterwards."""
    NO_PAST = enum.auto()
    """The schedule may be older than its addition: a restore added it, or an edit with an unclear predecessor."""
    FORBID = enum.auto()
    """The policy was Forbid, and the schedule no longer remembers why it skipped the time."""
    LOST_OUTCOME = enum.auto()
    HISTORY = enum.auto()


class Span(NamedTuple):
    """A schedule's settings from the end of the span before, up to and including `until`."""

    until: int
    times: Times
    forbids: bool
    is_paused: bool = False
    is_added: bool = True
    doubt: Doubt | None = None


class SchedulePast:
    """A schedule of the list, with the spans that its changes have revealed so far, newest first."""

    __slots__ = ("alias", "former_ids", "id", "is_paused", "job", "replaced_at", "spans")

    def __init__(self, row: Row) -> None:
        self.id: str = row["Id"]
        self.job: str = row["Name"]
        self.alias: str | None = row.get("Alias")
        self.is_paused: bool = row["Paused"]
        times = tuple(row.get(key) for key in TIME_FIELDS.values())
        self.spans = [Span(_FOREVER, times, row["ConcurrencyPolicy"] == "Forbid", self.is_paused)]
        self.replaced_at = 0
        """The last time at which its input may have been replaced."""
        self.former_ids: tuple[tuple[str, int], ...] = ()
        """The ids that a declared schedule had before its edits, each with the time of that edit."""

    def add_earlier_span(self, until: int, **differences: Any) -> None:
        self.spans.append(self.spans[-1]._replace(until=until, **differences))

    def undo_edit(self, at: int, former: Mapping[str, Any]) -> None:
        """`former` has the earlier values of the fields that differ."""
        later = self.spans[-1]
        times = tuple(former.get(field, value) for field, value in zip(TIME_FIELDS, later.times, strict=True))
        forbids = former["Concurrency"] == "Forbid" if "Concurrency" in former else later.forbids
        doubt = later.doubt if times == later.times else Doubt.FORMER_TIMES
        self.add_earlier_span(at, times=times, forbids=forbids, doubt=doubt)


def undo_changes(schedules: Iterable[SchedulePast], changes: Iterable[Row], restores: Sequence[int]) -> list[Span]:
    """Give the schedules their earlier spans. Returns the last span of each schedule that was removed for good.

    `changes` are those of the job's schedules, newest first. `restores` are the times at which a backup was restored.
    """
    by_id = {schedule.id: schedule for schedule in schedules}  # by the id that each had at the time reached
    seen = set(by_id)
    removed = []
    for _, group in groupby(changes, key=lambda change: change["Index"]):
        record = list(group)
        predecessors, unpaired = _pair_edits(record)
        edited = {change["Name"] for change in predecessors.values()}
        for change in record:
            name, at, action = change["Name"], change["At"], change["Action"]
            if _is_known_removal(change) and name not in seen and name not in edited:
                former = _values(change, "From")
                removed.append(Span(at, tuple(map(former.get, TIME_FIELDS)), forbids=False))
            seen.add(name)
            schedule = by_id.get(name)
            if schedule is None:
                continue
            if action in ("Paused", "Resumed"):
                schedule.add_earlier_span(at, is_paused=action == "Resumed")
            elif action == "Changed":
                schedule.undo_edit(at, _values(change, "From"))
                if _may_change_input(change):
                    schedule.replaced_at = max(schedule.replaced_at, at)
            elif action == "Added" and name in predecessors:
                former_id = predecessors[name]["Name"]
                schedule.undo_edit(at, dict.fromkeys(TIME_FIELDS) | _values(predecessors[name], "From"))
                schedule.former_ids += ((former_id, at),)
                by_id[former_id] = by_id.pop(name)
            elif action == "Added":
                is_restored = any(0 <= restored_at - at < RESTORE_MS for restored_at in restores)
                if is_restored or change["Partial"] or name in unpaired:
                    schedule.add_earlier_span(at, doubt=Doubt.NO_PAST)
                else:
                    schedule.add_earlier_span(at, is_added=False)
                del by_id[name]  # if its alias was in use before, that schedule was removed
    return removed


def _values(change: Row, side: str) -> dict[str, Any]:
    return {each["Field"]: each[side] for each in change["Fields"] if each["Field"] != "MissedAt"}  # it is no setting


def _is_known_removal(change: Row) -> bool:
    """At the beginning of the history, a removal may lack the values of its schedule."""
    return change["Action"] == "Removed" and bool(change["Fields"])


def _may_change_input(change: Row) -> bool:
    sees_all_fields = change["Caller"] is not None  # only administrators see the caller, and every value
    return not sees_all_fields or not _NOT_INPUT.issuperset(_values(change, "To"))


def _pair_edits(record: Sequence[Row]) -> tuple[dict[str, Row], set[str]]:
    """The edits of declared schedules in one record, each of which is a removal and an addition.

    Returns the removal that belongs to each added id, and the added ids whose removal may be any of several. The
    likenesses are those of the service's `pair_schedules`. But a role does not see every value, so only a match that
    is unique counts here.
    """
    removals = {change["Name"]: change for change in record if _is_known_removal(change)}
    if not removals:
        return {}, set()
    old = {name: _values(change, "From") for name, change in removals.items()}
    new = {change["Name"]: _values(change, "To") for change in record if change["Action"] == "Added"}
    pairs = {}
    likenesses: tuple[Callable[[Row], Hashable], ...] = (
        lambda values: _without(values, *_POLICY_FIELDS),
        lambda values: _without(values, *_POLICY_FIELDS, *_BOUND_FIELDS),
        lambda values: _without(values, *_POLICY_FIELDS, *TIME_FIELDS),
        lambda values: tuple(map(values.get, TIME_FIELDS)),
        lambda values: (values.get("Expression"), values.get("TimeZone")),
        lambda _: None,
    )
    for likeness in likenesses:
        candidates = _grouped(old, likeness)
        for key, successors in _grouped(new, likeness).items():
            if len(successors) == len(candidates[key]) == 1:
                pairs[successors[0]] = removals[candidates[key][0]]
                del new[successors[0]], old[candidates[key][0]]
    return pairs, set(new) if old else set()


def _without(values: Row, *fields: str) -> str:
    return json.dumps({field: value for field, value in values.items() if field not in fields}, sort_keys=True)


def _grouped(schedules: Mapping[str, Row], likeness: Callable[[Row], Hashable]) -> dict[Hashable, list[str]]:
    groups: dict[Hashable, list[str]] = defaultdict(list)
    for name, values in schedules.items():
        groups[likeness(values)].append(name)
    return groups
