"""Finds the changes of one schedule, and the alias that a change is shown with.

The row for a pause has only the schedule's id. A reader who has paused `report/customer-17` looks for that name.
"""

from __future__ import annotations

from collections.abc import Sequence

from slimjobs.core.node.history.queries.conditions import Conditions, add_action
from slimjobs.core.node.history.queries.schedule_edits import select_forms
from slimjobs.core.node.history.store.tables import EACH, Tables, json_array
from slimjobs.eventlog.events.levels import encode
from slimjobs.eventlog.events.record import Event
from slimjobs.eventlog.events.roles import Rights
from slimjobs.eventlog.events.schedules import (
    RunDismissed,
    ScheduleAdded,
    ScheduleDismissed,
    ScheduleId,
    schedule_id_text,
)
from slimjobs.projections.history.rows import StoredChange, value_key
from slimjobs.projections.history.views import ChangeTopic


def add_schedule(where: Conditions, tables: Tables, viewer: Rights, schedule: ScheduleId) -> None:
    """Select the changes of this schedule, under any of its ids, and the dismissals that have covered its work."""
    forms = [form for (form,) in tables.connection.execute(select_forms("?", "1"), (schedule,))]
    names = [schedule_id_text(form) for form in forms]
    own = Conditions()
    own.add(f"CASE WHEN kind = ? THEN change_name(body) END IN {EACH}", ChangeTopic.SCHEDULE.value, json_array(names))
    choices = [own, _dismissals_that_name(forms)]
    present = next(filter(None, (_present_version(tables, name) for name in names)), None)
    if present is not None and viewer.has_role:
        choices.append(_dismissals_of_job(present.job, own))
    either = " OR ".join(f"({choice.sql})" for choice in choices)
    where.add(f"({either})", *(value for choice in choices for value in choice.parameters))


def _dismissals_that_name(forms: Sequence[ScheduleId]) -> Conditions:
    """The schedule has no column, so this searches the encoded body. No valid text contains the same bytes."""
    encoded = json_array(encode(form).hex() for form in forms)
    where = Conditions()
    where.add("kind = ?", ChangeTopic.QUEUE.value)
    where.add("EXISTS (SELECT 1 FROM json_each(?) WHERE instr(body, from_hex(value)))", encoded)
    return where


def _dismissals_of_job(job: str, own: Conditions) -> Conditions:
    """Those since the schedule was added. `own` selects its changes."""
    added = own.copy()
    add_action(added, ChangeTopic.SCHEDULE, "Added")
    where = Conditions()
    where.add("job = ?", job)
    add_action(where, ChangeTopic.QUEUE, "Dismissed")
    first = f"SELECT seq FROM changes WHERE job = ? AND {added.sql} ORDER BY seq LIMIT 1"
    where.add(f"seq > coalesce(({first}), 0)", job, *added.parameters)
    return where


def schedule_of(row: StoredChange) -> str:
    """The id of the schedule that a change or a dismissal is about; empty if there is none."""
    if isinstance(row.after, ScheduleDismissed | RunDismissed) and row.after.schedule is not None:
        return schedule_id_text(row.after.schedule)
    return row.name if row.kind is ChangeTopic.SCHEDULE else ""


def aliases_of(tables: Tables, rows: Sequence[StoredChange]) -> dict[str, str]:
    """The aliases of the schedules in these rows, by id. An id is a hash of its alias, so any version has the same."""
    changes = [row for row in rows if row.kind is ChangeTopic.SCHEDULE]
    versions: dict[str, Event | None] = {
        row.name: version for row in changes if (version := row.after or row.before) is not None
    }
    for name in set(filter(None, map(schedule_of, rows))) - versions.keys():
        versions[name] = _present_version(tables, name)
    return {name: each.alias for name, each in versions.items() if isinstance(each, ScheduleAdded)}


def _present_version(tables: Tables, name: str) -> ScheduleAdded | None:
    current = tables.current_value(value_key(ChangeTopic.SCHEDULE, name))
    return current.event if current is not None and isinstance(current.event, ScheduleAdded) else None
