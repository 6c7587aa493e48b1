"""Finds out whether a run waited for a pool or for its concurrency key.

No event says that one is full. So its holders are counted at two moments: when the run began to wait, and just before
it left its queue. A holder counts for the pool of the definition that accepted it.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import cache
from typing import Final

from slimjobs.core.node.history.conditions import ALL_ROWS, Scope, of_runs
from slimjobs.core.node.history.tables import LAST_SEQ, Tables
from slimjobs.eventlog.events.definitions import Definition
from slimjobs.eventlog.events.queues import POOL_OF_ALL
from slimjobs.eventlog.events.runs import RunAdmitted, run_id_text
from slimjobs.projections.history.rows import POSITION_BITS, StoredRun, StoredTrigger
from slimjobs.projections.history.views import HistoryWait, RunFilter
from slimjobs.projections.history.waiting import queue_exit
from slimjobs.projections.queues.history import Changes, pool_row_name, pools_of
from slimjobs.projections.runs.why import MAX_IDS, key_detail, pool_detail
from slimjobs.projections.views import WhyKind

MAX_HOLDERS: Final = 1000
"""While more runs than this were active, a wait may stay unexplained."""


def with_shared_waits(
    tables: Tables,
    scope: Scope,
    row: StoredRun,
    definition: Definition,
    waits: list[HistoryWait],
    changes: Changes,
) -> list[HistoryWait]:
    """Add the waits for pools and for the key. They replace that for the job's cap, unless this was reached too."""
    sizes = {pool: changes(pool_row_name(WhyKind.POOL, pool)) for pool in pools_of(definition)}
    key_cap = definition.number_parallel_per_key
    key = key_cap and _key_of(tables, *tables.runs([row.id]))  # after a delay, `row` has another `seq`
    left_index, left_at = queue_exit(row) or (LAST_SEQ, -1)
    ready = [wait.until for wait in waits if wait.kind is WhyKind.DEPENDENCY]
    if left_index == row.index or left_at in ready or not (any(sizes.values()) or key):
        return waits

    @cache
    def pools_of_version(number: int) -> tuple[str, ...]:
        declared = tables.definition(number)
        return (POOL_OF_ALL,) if declared is None else pools_of(declared.definition)

    def wait_for(kind: WhyKind, detail: str, holders: list[StoredRun]) -> HistoryWait:
        ids = [run_id_text(each.id) for each in holders if scope.includes_run(each)]
        return HistoryWait(kind, f"{detail}.", tuple(ids[:MAX_IDS]), max([row.enqueued_at, *ready]), left_at, row.index)

    found: dict[str | None, HistoryWait] = {}
    was_at_cap = False
    for index, at in [(row.index, row.enqueued_at), (left_index - 1, left_at)][bool(ready) :]:
        active = list(_active_runs(tables, index, at))
        own = [each for each in active if (each.queue or each.job) == (row.queue or row.job)]
        was_at_cap |= len(own) >= definition.number_parallel_job
        if key and key_cap and len(same := [each for each in own if _key_of(tables, each) == key]) >= key_cap:
            found.setdefault(None, wait_for(WhyKind.KEY, key_detail(len(same), key_cap), same))
        for pool, resized in sizes.items():
            size = next((each.event.reason for each in reversed(resized) if each.seq >> POSITION_BITS <= index), "")
            holders = [each for each in active if pool in pools_of_version(each.definition)]
            if size and len(holders) >= int(size):
                found.setdefault(pool, wait_for(WhyKind.POOL, pool_detail(pool, len(holders), int(size)), holders))
    return [*(wait for wait in waits if wait.kind is not WhyKind.CAP or was_at_cap or not found), *found.values()]


def _key_of(tables: Tables, row: StoredRun) -> str | None:
    return next((each.overrides.concurrency_key for each in tables.at(StoredTrigger, "triggers", [row.seq])), None)


def _active_runs(tables: Tables, index: int, at: int) -> Iterator[StoredRun]:
    """The runs that held a slot after the record at this index, at this time; with -1, those that hold one now."""
    if at < 0:
        source, parameters = "INDEXED BY runs_by_end WHERE ended_at IS NULL AND admitted_at IS NOT NULL", []
    else:
        where = of_runs(tables, ALL_ROWS, RunFilter(from_ms=at, to_ms=at + 1))
        where.add("admitted_at <= ?", at)
        source, parameters = f"NOT INDEXED WHERE {where.sql}", where.parameters
    for row in tables.bodies(StoredRun, f"SELECT body FROM runs {source} LIMIT {MAX_HOLDERS}", parameters):
        admitted = next((row.index + each.index for each in row.events if isinstance(each.event, RunAdmitted)), 0)
        if admitted <= index and (row.ended_at < 0 or row.end_index > index):
            yield row
