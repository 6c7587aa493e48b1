"""Finds the other runs for the scheduled time of a failure. Audits name them, and a bulk retry must not repeat them.

Say the run A for 06:00 fails, and so does its retry B. The schedule is corrected, and 06:00 is made up for by a new run
C. That fails too, but its retry D succeeds. The time then has two *trees* of runs, each linked by `retry_of`:

    A - B     both were made up for by D, so a bulk retry leaves them out
    C - D     C has a retry that succeeded

An item of a group has the time and the tree of its group.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping
from typing import NamedTuple

from slimjobs.core.node.history.queries.conditions import Scope, visible
from slimjobs.core.node.history.queries.schedule_edits import OWN, Forms, other_runs, own_forms, select_forms
from slimjobs.core.node.history.rendering import MadeUpByJson
from slimjobs.core.node.history.store.schema import NOT_SUCCEEDED
from slimjobs.core.node.history.store.tables import EACH, Tables, json_array
from slimjobs.eventlog.events.runs import RunId, run_id_text
from slimjobs.eventlog.events.schedules import ScheduleId
from slimjobs.projections.history.rows import StoredRun


class Origin(NamedTuple):
    """Why a run exists, if it does the work of a scheduled time."""

    schedule: ScheduleId
    instant: int
    seq: int
    """The run that stands for it in a tree: itself, or for an item its group."""
    root: int
    """The `seq` of the oldest run of that tree."""


class ScheduledTime(NamedTuple):
    """An `Origin` with all forms of its schedule."""

    forms: Forms
    instant: int
    seq: int
    root: int


def origins_of(tables: Tables, rows: Iterable[StoredRun]) -> dict[int, Origin]:
    """By the `seq` of those of these runs that have one. An item, or a retry of one, has the origin of its group."""
    origins: dict[int, Origin] = {}
    select = f"SELECT * FROM origins WHERE seq IN {EACH}"
    standing_for = {row.seq: row for row in rows if row.instant >= 0}
    while standing_for:
        seqs = json_array(row.seq for row in standing_for.values())
        found = tables.tuples(tuple[str, int, int, int], "hex(schedule), instant, seq, root", select, (seqs,))
        stored = {seq: Origin(_schedule_id(digits), instant, seq, root) for digits, instant, seq, root in found}
        origins |= {seq: stored[row.seq] for seq, row in standing_for.items() if row.seq in stored}
        parents = {seq: row.group or row.retry_of for seq, row in standing_for.items() if row.seq not in stored}
        by_id = {row.id: row for row in tables.runs(set(filter(None, parents.values())))}
        standing_for = {seq: by_id[parent] for seq, parent in parents.items() if parent in by_id}
    return origins


def scheduled_times(tables: Tables, scope: Scope, rows: Iterable[StoredRun]) -> dict[int, ScheduledTime]:
    """By the `seq` of those of these runs that do the work of a scheduled time."""
    origins = origins_of(tables, rows)
    if not origins:
        return {}
    seqs = {origin.seq for origin in origins.values()}
    edited = visible(scope)
    edited.add("(at >= ? OR seq > ?)", min(origin.instant for origin in origins.values()), min(seqs))
    select = f"""SELECT schedule, (SELECT group_concat(hex(form)) FROM ({select_forms("schedule", edited.sql)})) AS ids
        FROM (SELECT DISTINCT schedule FROM origins WHERE seq IN {EACH})"""
    found = tables.tuples(tuple[str, str], "hex(schedule), ids", select, (*edited.parameters, json_array(seqs)))
    forms = {_schedule_id(digits): tuple(sorted(map(_schedule_id, ids.split(",")))) for digits, ids in found}
    return {
        seq: ScheduledTime(forms[origin.schedule], origin.instant, origin.seq, origin.root)
        for seq, origin in origins.items()
    }


def make_ups_of(
    tables: Tables, scope: Scope, failures: Iterable[StoredRun], times: Mapping[int, ScheduledTime]
) -> dict[int, MadeUpByJson]:
    """By the `seq` of a failure, the first later success in another tree of its time that the caller may see."""
    seen = visible(scope)
    in_other_tree = other_runs(f"other.root != own.root AND other.schedule IN ({own_forms(seen.sql)})")
    select = f"""SELECT own.root, run.ended_at, run.seq, run.id FROM {OWN} CROSS JOIN {in_other_tree}
        AND EXISTS (SELECT 1 FROM runs WHERE seq = run.seq AND NOT {NOT_SUCCEEDED} AND {seen.sql})
        AND own.seq IN {EACH}"""
    one_of_each_tree = {time.root: time.seq for time in times.values()}
    parameters = (*seen.parameters * 2, json_array(one_of_each_tree.values()))
    found = tables.tuples(tuple[int, int, int, str], "root, ended_at, seq, hex(id)", select, parameters)
    successes = defaultdict(list)
    for root, ended_at, seq, digits in sorted(found):
        successes[root].append((ended_at, seq, digits))
    make_ups = {}
    for failed in (row for row in failures if row.seq in times):
        for ended_at, seq, digits in successes[times[failed.seq].root]:
            # After a clock reset, a later run may have an earlier time.
            if ended_at >= failed.ended_at or seq > failed.failure_seq:
                make_ups[failed.seq] = MadeUpByJson(run_id_text(RunId(bytes.fromhex(digits))), ended_at)
                break
    return make_ups


def _schedule_id(digits: str) -> ScheduleId:
    return ScheduleId(bytes.fromhex(digits))
