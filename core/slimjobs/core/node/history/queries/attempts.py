"""Lists the attempts of runs with their kept output, for a search of their outputs."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import islice

from msgspec.structs import replace

from slimjobs.core.node.history.api import PastAttempt
from slimjobs.core.node.history.queries.conditions import Conditions, Scope, of_runs
from slimjobs.core.node.history.store.tables import EACH, Tables, json_array, within
from slimjobs.eventlog.events.runs import RECOVERED, RunId
from slimjobs.projections.history.rows import StoredRun
from slimjobs.projections.history.views import HistoryOutput, RunFilter
from slimjobs.projections.queues.holds import counts_as_start


def all_tries(tables: Tables, scope: Scope, where: RunFilter, before: int | None) -> Conditions:
    """Selects what a filter with `group` does, and also the earlier tries of the items. No index has those."""
    conditions = of_runs(tables, scope, replace(where, group=None), before)
    conditions.add(
        """seq IN (WITH RECURSIVE tries (seq, retry_of) AS (
            SELECT seq, retry_of FROM runs INDEXED BY runs_by_schedule WHERE schedule = hex(?)
            UNION SELECT earlier.seq, earlier.retry_of FROM tries CROSS JOIN runs AS earlier INDEXED BY runs_by_id
                ON earlier.id = tries.retry_of WHERE instr(earlier.body, ?)
        ) SELECT seq FROM tries)""",
        where.group,
        where.group,
    )
    return conditions


def attempts_of(
    tables: Tables,
    scope: Scope,
    where: RunFilter,
    rows: Sequence[StoredRun],
    first_seq: int | None,
    first_attempt: int | None,
) -> Iterator[tuple[StoredRun, int]]:
    """The attempts of these runs, each run's last one first. The run at `first_seq` begins with `first_attempt`."""
    for row in rows:
        if row.is_group:
            if _lacks_items(tables, scope, where, row.id):
                yield row, 0
            continue
        last = row.attempts or int(_may_have_run(row))
        if row.seq == first_seq and first_attempt is not None:
            last = min(last, first_attempt)
        for attempt in range(last, 0, -1):
            yield row, attempt


def with_kept_output(
    tables: Tables, attempts: Iterator[tuple[StoredRun, int]], limit: int, max_bytes: int
) -> tuple[list[PastAttempt], bool]:
    """The first attempts, within both limits, and whether they are all."""
    page = list(islice(attempts, limit + 1))
    select = f"SELECT rowid AS row, seq, attempt, length(body) AS size FROM outputs WHERE seq IN {EACH}"
    seqs = json_array({row.seq for row, _ in page})
    rows = tables.tuples(tuple[int, int, int, int], "row, seq, attempt, size", select, (seqs,))
    stored = {(seq, attempt): (rowid, size) for rowid, seq, attempt, size in rows if attempt}
    places = [stored.get((row.seq, attempt), (None, 0)) for row, attempt in page[:limit]]
    count = len(within(enumerate(size for _, size in places), max_bytes))
    found = []
    for (row, attempt), (rowid, _) in zip(page[:count], places, strict=False):
        kept = (
            [] if rowid is None else tables.bodies(HistoryOutput, "SELECT body FROM outputs WHERE rowid = ?", [rowid])
        )
        found.append(PastAttempt(row, attempt, next(iter(kept), None)))
    return found, count == len(page)


def _may_have_run(row: StoredRun) -> bool:
    """Whether a run may have printed something although the history knows of no attempt."""
    if row.reason == RECOVERED or (row.lacks_details and row.ended_at >= 0):
        return True
    return any(counts_as_start(each.event) for each in row.events)


def _lacks_items(tables: Tables, scope: Scope, where: RunFilter, group: RunId) -> bool:
    """Whether a group has items, and the filter selects none of them."""
    select = "SELECT 1 FROM runs INDEXED BY runs_by_schedule WHERE"
    selected = of_runs(tables, scope, replace(where, group=group))
    if tables.value(f"{select} {selected.sql}", selected.parameters):
        return False
    return bool(tables.value(f"{select} schedule = hex(?)", (group,)))
