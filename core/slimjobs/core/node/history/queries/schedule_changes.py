"""Finds the changes of one schedule, and the alias that a change is shown with.

The row for a pause has only the schedule's id. A reader who has paused `report/customer-17` looks for that name.
"""

from __future__ import annotations

from collections.abc import Sequence

from slimjobs.core.node.history.queries.conditions import Conditions
from slimjobs.core.node.history.queries.schedule_edits import select_forms
from slimjobs.core.node.history.store.tables import EACH, Tables, json_array
from slimjobs.eventlog.events.schedules import ScheduleAdded, ScheduleId, schedule_id_text
from slimjobs.projections.history.rows import StoredChange, value_key
from slimjobs.projections.history.views import ChangeTopic


def add_schedule(where: Conditions, tables: Tables, schedule: ScheduleId) -> None:
    """Select the changes of this schedule, under any of its ids."""
    forms = tables.connection.execute(select_forms("?", "1"), (schedule,))
    names = json_array(schedule_id_text(form) for (form,) in forms)
    where.add(f"CASE WHEN kind = ? THEN change_name(body) END IN {EACH}", ChangeTopic.SCHEDULE.value, names)


def aliases_of(tables: Tables, rows: Sequence[StoredChange]) -> dict[str, str]:
    """The aliases of the schedules in these rows, by id. An id is a hash of its alias, so any version has the same."""
    changes = [row for row in rows if row.kind is ChangeTopic.SCHEDULE]
    versions = {row.name: version for row in changes if (version := row.after or row.before) is not None}
    for name in {row.name for row in changes} - versions.keys():
        if (current := tables.current_value(value_key(ChangeTopic.SCHEDULE, name))) is not None:
            versions[name] = current.event
    return {name: each.alias for name, each in versions.items() if isinstance(each, ScheduleAdded)}
