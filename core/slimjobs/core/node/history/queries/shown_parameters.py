"""Finds the parameters whose values a role may see in the changes of schedules.

A value is shown only if its parameter has had `Shown` from that change until now. Say a job gets the key on Tuesday:

    Mon  CUSTOMER is set to a secret       hidden, as the values of Monday's runs are
    Tue  one reload adds `Shown`, and      hidden, since no role could ever see the old value
         replaces the secret with a name
    Wed  CUSTOMER is set to another name   both names are shown

What the history cannot prove stays hidden: the changes before a gap, and those of a name without its own definition.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence

from slimjobs.core.node.history.store.tables import EACH, Tables, json_array
from slimjobs.eventlog.events.cluster import DefinitionDeclared
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.record import Event
from slimjobs.eventlog.events.schedules import ScheduleAdded
from slimjobs.projections.history.rows import POSITION_BITS, StoredChange, value_key
from slimjobs.projections.history.views import ChangeTopic
from slimjobs.projections.runs.parameters import withheld_names


def shown_in_changes(tables: Tables, changes: Sequence[StoredChange], complete_from: int) -> dict[int, set[str]]:
    """By `seq`, the names whose old and new values are both no secret. No gap follows the index `complete_from`."""
    rows = [row for row in changes if _index(row.seq) >= complete_from and _inputs_with_parameters(row)]
    if not rows:
        return {}
    since_by_job = _shown_since(tables, {row.job for row in rows}, min(_index(row.seq) for row in rows))
    shown = {}
    for row in rows:
        needed_from = _index(row.seq) if row.before is None else _index(row.seq) - 1
        names = {name for name, since in since_by_job[row.job].items() if since <= needed_from}
        shown[row.seq] = names.difference(*map(withheld_names, _inputs_with_parameters(row)))
    return shown


def _shown_since(tables: Tables, jobs: set[str], first: int) -> dict[str, dict[str, int]]:
    """By job, each parameter that has `Shown` now, with the index at which it last got the key; 0 if before `first`."""
    select = f"SELECT job, seq FROM changes WHERE seq >= ? AND kind = ? AND job IN {EACH}"
    parameters = (first << POSITION_BITS, ChangeTopic.DEFINITION.value, json_array(jobs))
    edits = defaultdict[str, list[int]](list)
    for job, seq in tables.tuples(tuple[str, int], "job, seq", select, parameters):
        edits[job].append(seq)
    since = {}
    for job in jobs:
        current = tables.current_value(value_key(ChangeTopic.DEFINITION, job))
        unbroken = _shown_names(None if current is None else current.event)
        since[job] = dict.fromkeys(unbroken, 0)
        for seq in sorted(edits[job], reverse=True) if unbroken else ():
            (edit,) = tables.at(StoredChange, "changes", [seq])
            gained = unbroken - _shown_names(edit.before)
            since[job] |= dict.fromkeys(gained, _index(seq))
            unbroken -= gained
    return since


def _index(seq: int) -> int:
    return seq >> POSITION_BITS


def _inputs_with_parameters(row: StoredChange) -> list[Overrides]:
    inputs = (each.plan.overrides for each in (row.before, row.after) if isinstance(each, ScheduleAdded))
    return [each for each in inputs if each.parameters]


def _shown_names(event: Event | None) -> set[str]:
    if not isinstance(event, DefinitionDeclared):
        return set()
    return {each.name for each in event.definition.parameters if each.shown}
