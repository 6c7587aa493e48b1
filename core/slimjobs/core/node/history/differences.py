"""A change as a list of fields with their values before and after, named as in events."""

from __future__ import annotations

from collections.abc import Container, Iterator
from typing import Final

import msgspec

from slimjobs.core.json.leaves import changed_leaves, leaves
from slimjobs.core.node.event_feed.cursor import OLDEST
from slimjobs.core.node.event_feed.rendering import render_event
from slimjobs.eventlog.events.cluster import DefinitionDeclared
from slimjobs.eventlog.events.record import Event, Record
from slimjobs.eventlog.events.roles import Rights
from slimjobs.eventlog.events.schedules import RunDismissed, ScheduleAdded, ScheduleDismissed
from slimjobs.projections.history.rows import StoredChange
from slimjobs.projections.history.views import ChangeTopic
from slimjobs.projections.runs.parameters import may_see

_NOT_SETTINGS: Final = frozenset(
    {"Index", "At", "Cause", "Type", "Job", "Name", "Number", "Schedule", "Pool"}
    | {"NextDue", "LastFired", "PausedSince", "Unfinished", "Replaces", "PassedOver", "OwedFrom", "OwedUntil", "Move"}
    | {"DecidedDay", "DecidedExpression", "LateDays", "UtcOffset", "RunIds", "LastFailure", "Neighbour"}
    | {"MayHaveRun", "MayBeEdit"}
)
_UNWRAPPED: Final = ("Definition.", "Plan.Overrides.", "Plan.")


def changed_fields(change: StoredChange, viewer: Rights, shown: Container[str]) -> Iterator[tuple[str, object, object]]:
    """Each field that differs, with its old and new value.

    Fields that the viewer may not see in events are left out, except for the `shown` parameters of a schedule.
    """
    if change.kind is ChangeTopic.CLUSTER and not viewer.is_admin:
        return iter(())
    before, after = _fields(change.before, viewer, shown), _fields(change.after, viewer, shown)
    if change.action in ("Paused", "Resumed"):  # a paused queue may be paused again, with another end or reason
        paused = change.action == "Paused"
        before, after = {"Paused": not paused or change.before is not None} | before, {"Paused": paused} | after
    is_whole = change.before is None or change.after is None
    return (each for each in changed_leaves(before, after) if not (is_whole and [] in each))


def hidden_fields(change: StoredChange, viewer: Rights, shown: Container[str]) -> list[str]:
    """The parameters and variables of which the viewer sees only the names.

    They are listed whether they differ or not, since a comparison would tell something about their values.
    """
    fields: list[str] = []
    for event in () if viewer.is_admin else (change.before, change.after):
        if isinstance(event, ScheduleAdded):
            overrides = event.plan.overrides
            values = overrides.parameters or ()
            fields += (f"Parameters.{each.name}" for each in values if not may_see(viewer, each.name, shown))
            fields += (f"Environments.{each.name}" for each in overrides.environments or ())
        elif isinstance(event, DefinitionDeclared):
            fields += (f"Environments.{each.name}" for each in event.definition.environments)
    return list(dict.fromkeys(fields))


def _fields(event: Event | None, viewer: Rights, shown: Container[str]) -> dict[str, object]:
    if event is None:
        return {}
    rendered = render_event(OLDEST, Record(0, "", ()), event, None, viewer=viewer)
    is_dismissal = isinstance(event, RunDismissed | ScheduleDismissed)  # its change has the job's name
    hidden = _NOT_SETTINGS - {"Schedule"} if is_dismissal else _NOT_SETTINGS
    document = msgspec.json.decode(msgspec.json.encode({key: rendered[key] for key in rendered if key not in hidden}))
    fields: dict[str, object] = {}
    for path, value in leaves("", document):
        prefix = next((each for each in _UNWRAPPED if path.startswith(each)), "")
        fields[path.removeprefix(prefix)] = value
    values = event.plan.overrides.parameters if isinstance(event, ScheduleAdded) else None
    return fields | {
        f"Parameters.{each.name}": each.value for each in values or () if may_see(viewer, each.name, shown)
    }
