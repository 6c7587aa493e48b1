"""Queries about all jobs at once: their recent outcomes, and their queues at a past moment."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from typing import Final

from slimjobs.core.node.history.api import HistoryTooLarge
from slimjobs.core.node.history.schema import IS_OUTCOME
from slimjobs.core.node.history.tables import Tables, Value
from slimjobs.eventlog.events.runs import RunId
from slimjobs.projections.history.views import HistoryStatus, JobLoad, RecentOutcome

MAX_OUTCOMES: Final = 5000
"""The most runs in one result. With many definitions, each gets fewer than were asked for."""

MAX_JOBS: Final = 10_000
CHUNK_ROWS: Final = 5000
"""SQLite sorts the rows of a GROUP BY in memory, so it gets this many at a time."""

_STATUSES: Final = tuple(HistoryStatus)

# All runs of one version of a definition are equally private, so one of them decides. The `+` removes the integer
# affinity of `number`, with which SQLite would not search the index.
_OUTCOMES: Final = f"""SELECT * FROM runs INDEXED BY runs_by_outcome WHERE {IS_OUTCOME} AND definition IN (
    SELECT +number FROM definitions WHERE name = ?1 AND (?2 OR NOT (
        SELECT private FROM runs INDEXED BY runs_by_outcome WHERE {IS_OUTCOME} AND definition = +number LIMIT 1
    ))
) ORDER BY ended_at DESC LIMIT ?3"""


def recent_outcomes(
    tables: Tables, limit: int, is_public: Callable[[str], bool] | None
) -> dict[str, list[RecentOutcome]]:
    """See `HistoryQueries.recent`. `is_public` is None for an internal caller."""
    is_visible = is_public or (lambda _: True)
    names = [name for (name,) in tables.tuples(tuple[str], "name", "SELECT DISTINCT name FROM definitions")]
    names = sorted(filter(is_visible, names))
    limit = max(1, min(limit, MAX_OUTCOMES // max(1, len(names))))
    recent = {}
    for name in names:
        rows = tables.tuples(
            tuple[int, int, str, str, int, str, int],
            "ended_at, seq, hex(id), job, status, coalesce(reason, ''), coalesce(admitted_at, -1)",
            _OUTCOMES,
            (name, is_public is None, limit),
        )
        if outcomes := [
            RecentOutcome(RunId(bytes.fromhex(run)), job, _STATUSES[status], reason, admitted_at, ended_at)
            for ended_at, _, run, job, status, reason, admitted_at in sorted(rows, reverse=True)
            if is_visible(job)
        ]:
            recent[name] = outcomes
    return recent


def loads_at(tables: Tables, at: int, unfinished: Callable[[int | None], tuple[str, Sequence[Value]]]) -> list[JobLoad]:
    """See `HistoryQueries.loads`. `unfinished` gives the WHERE clause for the runs of that moment before a `seq`."""
    queued, occupied, before = Counter[str](), Counter[str](), None
    while True:
        sql, parameters = unfinished(before)
        chunk = f"""SELECT seq, job, coalesce(admitted_at <= ?, 0) AS held FROM runs NOT INDEXED WHERE {sql}
            ORDER BY seq DESC LIMIT {CHUNK_ROWS}"""
        rows = tables.tuples(
            tuple[int, str, int, int],
            "first, job, total, held",
            f"SELECT min(seq) AS first, job, count(*) AS total, sum(held) AS held FROM ({chunk}) GROUP BY job",
            (at, *parameters),
        )
        for _, job, total, held in rows:
            queued[job] += total - held
            occupied[job] += held
        if len(queued) > MAX_JOBS:
            raise HistoryTooLarge(f"More than {MAX_JOBS} jobs had runs at that time. Choose one job.")
        if sum(total for _, _, total, _ in rows) < CHUNK_ROWS:
            return [JobLoad(job, queued[job], occupied[job]) for job in sorted(queued)]
        before = min(rows)[0]
