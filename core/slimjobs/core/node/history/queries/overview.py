"""Queries about all jobs at once: their recent outcomes, their queues at a past moment, and statistics."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Container, Iterable, Iterator
from operator import attrgetter
from typing import Final

from slimjobs.core.node.history.api import TOO_SLOW, HistoryTimeout, HistoryTooLarge, HistoryUnavailable
from slimjobs.core.node.history.queries.conditions import LAST_MS, Conditions, Scope, of_runs, visible
from slimjobs.core.node.history.rendering import OutcomeJson, RecentJson, StatsJson, stats_json
from slimjobs.core.node.history.store.schema import IS_OUTCOME, STATUS_CODES
from slimjobs.core.node.history.store.tables import Tables
from slimjobs.eventlog.events.runs import CANCELLED, RunId, parse_run_id, run_id_text
from slimjobs.projections.history.statistics import DAILY_STEP_MS, HOURLY_STEP_MS, Sums, sums_prefix
from slimjobs.projections.history.views import HistoryStatus, JobLoad, RunFilter, StatsFilter, SummedOver

MAX_OUTCOMES: Final = 5000
"""The most runs in one result. With many definitions, each gets fewer than were asked for."""

MAX_STATS_ROWS: Final = 10_000
STATS_ROW_BYTES: Final = 600
"""What a row of statistics takes while it is encoded."""

_ADVICE: Final = {
    None: "Choose a longer step, a shorter range or one job, or add 'sum=jobs' or 'sum=steps'.",
    SummedOver.JOBS: "Choose a longer step or a shorter range.",
    SummedOver.STEPS: "Choose a shorter range or one job.",
}

MAX_JOBS: Final = 10_000
CHUNK_ROWS: Final = 5000
"""SQLite sorts the rows of a GROUP BY in memory, so it gets this many at a time."""

_STATUSES: Final = {code: status for status, code in STATUS_CODES.items()}

# All runs of one version of a definition are either private or public, so checking one of them is enough. The `+`
# removes the integer affinity of `number`, with which SQLite would not search the index.
_OUTCOMES: Final = f"""SELECT seq, id, job, status, reason, enqueued_at, admitted_at, ended_at
FROM runs INDEXED BY runs_by_outcome WHERE {IS_OUTCOME} AND definition IN (
    SELECT +number FROM definitions WHERE name = ?1 AND (?2 OR NOT (
        SELECT private FROM runs INDEXED BY runs_by_outcome WHERE {IS_OUTCOME} AND definition = +number LIMIT 1
    ))
) AND ended_at >= ?4 ORDER BY ended_at DESC LIMIT ?3"""

_LAST_STARTED: Final = f"SELECT * FROM ({_OUTCOMES}) ORDER BY admitted_at DESC, seq DESC LIMIT 1"

_FAILED: Final = f"status = {STATUS_CODES[HistoryStatus.FAILED]}"

# The run that was due last, if it has a scheduled time. If several runs have that time, a success is preferred.
# Decoding a row is slow, so none is read unless one of the runs has failed.
_LAST_DUE: Final = f"""SELECT * FROM (
    SELECT *, (SELECT scheduled_at(body) FROM runs WHERE seq = outcome.seq) AS instant FROM ({_OUTCOMES}) AS outcome
    WHERE EXISTS (SELECT 1 FROM ({_OUTCOMES}) WHERE {_FAILED})
    ORDER BY coalesce(instant, enqueued_at) DESC, {_FAILED}, seq DESC LIMIT 1
) WHERE instant IS NOT NULL"""

MAX_OVERLAPPING: Final = 1000
"""How many of the most recently ended runs are searched for the one that started last, and the one due last."""


def recent_outcomes(tables: Tables, scope: Scope, limit: int) -> list[RecentJson]:
    """See `HistoryQueries.recent`."""
    names = definition_names(tables, scope)
    limit = max(1, min(limit, MAX_OUTCOMES // max(1, len(names))))
    return [RecentJson(name, runs) for name in names if (runs := _outcomes(tables, scope, _OUTCOMES, name, limit))]


def last_failures(tables: Tables, scope: Scope, except_for: Container[str]) -> dict[str, OutcomeJson]:
    """See `HistoryQueries.last_failures`."""
    failures = {}
    for name in definition_names(tables, scope):
        if name in except_for:
            continue
        failed = (run for run in _latest_runs(tables, scope, name) if run.status is HistoryStatus.FAILED)
        if (run := next(failed, None)) is not None:
            failures[name] = run
    return failures


def _latest_runs(tables: Tables, scope: Scope, name: str) -> Iterator[OutcomeJson]:
    """The runs that ended last, started last and were due last.

    A late success of old work must not hide a newer failure.
    """
    for last in _outcomes(tables, scope, _OUTCOMES, name, 1):
        yield last
        yield from _outcomes(tables, scope, _LAST_STARTED, name, MAX_OVERLAPPING, ended_since=last.start_timestamp)
        select = "SELECT scheduled_at(body) FROM runs INDEXED BY runs_by_id WHERE id = ?"
        if (instant := tables.number(select, (parse_run_id(last.id),), default=-1)) >= 0:
            yield from _outcomes(tables, scope, _LAST_DUE, name, MAX_OVERLAPPING, ended_since=instant)


def definition_names(tables: Tables, scope: Scope) -> list[str]:
    """The definitions that the caller may see, also removed ones."""
    rows = tables.tuples(tuple[str], "name", "SELECT DISTINCT name FROM definitions")
    return sorted(name for (name,) in rows if scope.includes(name))


def _outcomes(
    tables: Tables, scope: Scope, select: str, name: str, limit: int, ended_since: int = 0
) -> list[OutcomeJson]:
    rows = tables.tuples(
        tuple[int, int, str, str, int, str, int],
        "ended_at, seq, hex(id), job, status, coalesce(reason, ''), coalesce(admitted_at, -1)",
        select,
        (name, scope.viewer.has_role, limit, ended_since),
    )
    return [
        OutcomeJson(run_id_text(RunId(bytes.fromhex(run))), job, _STATUSES[status], reason, admitted_at, ended_at)
        for ended_at, _, run, job, status, reason, admitted_at in sorted(rows, reverse=True)
        if scope.includes(job)
    ]


def loads_at(tables: Tables, scope: Scope, at: int, only_job: str | None) -> list[JobLoad]:
    """See `HistoryQueries.loads`."""
    queued, occupied, before = Counter[str](), Counter[str](), None
    while True:
        where = of_runs(tables, scope, RunFilter(only_job, from_ms=at + 1, to_ms=at + 1), before)
        chunk = f"""SELECT seq, job, coalesce(admitted_at <= ?, 0) AS held FROM runs NOT INDEXED WHERE {where.sql}
            ORDER BY seq DESC LIMIT {CHUNK_ROWS}"""
        rows = tables.tuples(
            tuple[int, str, int, int],
            "first, job, total, held",
            f"SELECT min(seq) AS first, job, count(*) AS total, sum(held) AS held FROM ({chunk}) GROUP BY job",
            (at, *where.parameters),
        )
        for _, job, total, held in rows:
            queued[job] += total - held
            occupied[job] += held
        if len(queued) > MAX_JOBS:
            raise HistoryTooLarge(f"More than {MAX_JOBS} jobs had runs at that time. Choose one job.")
        if sum(total for _, _, total, _ in rows) < CHUNK_ROWS:
            return [JobLoad(job, queued[job], occupied[job]) for job in sorted(queued)]
        before = min(rows)[0]


def stats(
    tables: Tables,
    scope: Scope,
    where: StatsFilter,
    is_cancelled: Callable[[], bool],
    take_memory: Callable[[int], bool],
) -> list[StatsJson]:
    """See `HistoryQueries.stats`."""
    step = where.step_ms
    start = min(LAST_MS, max(0, where.from_ms) // step * step)
    end = min(LAST_MS, max(0, -(-where.to_ms // step) * step))
    steps: list[StatsJson] = []
    current: dict[str, Sums] = {}

    def next_chunk() -> Conditions:
        if is_cancelled():
            raise HistoryTimeout(TOO_SLOW)
        # The names of all public jobs would be sent to SQLite again for each chunk, so they are compared below.
        conditions = visible(Scope(scope.viewer, inverted=True))
        if where.job is not None:
            conditions.add("job = ?", where.job)
        return conditions

    def finish_step() -> None:
        steps.extend(stats_json(current[job]) for job in sorted(current))
        current.clear()

    step_start, advice = -1, _ADVICE[where.summed_over]
    read = _sums_of_runs if step % HOURLY_STEP_MS else _stored_sums
    for part in read(tables, next_chunk, step, start, end):
        if not scope.includes(part.job):
            continue
        if part.start // step * step != step_start:
            step_start = part.start // step * step
            if where.summed_over is not SummedOver.STEPS:
                finish_step()
        if where.summed_over is not None:  # the durations of all jobs in a whole period would take many megabytes
            part.waited, part.ran = {}, {}
        if where.summed_over is SummedOver.JOBS:
            part.job = ""
        if (sums := current.get(part.job)) is not None:
            sums.add(part)
            sums.step = step_start + step - sums.start
            continue
        part.step, part.start, current[part.job] = step, step_start, part
        if len(steps) + len(current) > MAX_STATS_ROWS:
            raise HistoryTooLarge(f"The result would have more than {MAX_STATS_ROWS} rows. {advice}")
        if not take_memory(STATS_ROW_BYTES):
            raise HistoryUnavailable(f"This node is short of memory for so many rows. {advice}")
    finish_step()
    return steps


def _stored_sums(
    tables: Tables, next_chunk: Callable[[], Conditions], step_ms: int, start: int, end: int
) -> Iterator[Sums]:
    step = HOURLY_STEP_MS if step_ms % DAILY_STEP_MS else DAILY_STEP_MS
    after = sums_prefix(step, start)
    while True:
        where = next_chunk()
        where.add("key > ? AND key < ?", after, sums_prefix(step, end))
        chunk = f"FROM sums WHERE {where.sql} ORDER BY key LIMIT 100"
        last = tables.value(f"SELECT max(key) FROM (SELECT key {chunk})", where.parameters)
        if not isinstance(last, str):
            return
        after = last
        yield from sorted(tables.bodies(Sums, f"SELECT body {chunk}", where.parameters), key=attrgetter("start"))


def _sums_of_runs(
    tables: Tables, next_chunk: Callable[[], Conditions], step_ms: int, start: int, end: int
) -> Iterator[Sums]:
    after = start, -1
    while True:
        where = next_chunk()
        where.add("ended_at >= ? AND (ended_at > ? OR seq > ?) AND ended_at < ?", after[0], *after, end)
        rows = tables.tuples(
            tuple[int, int, str, int, int, int, int],
            f"ended_at, seq, job, status, reason IS '{CANCELLED}', enqueued_at + delay_ms, ifnull(admitted_at, 0)",
            f"SELECT * FROM runs INDEXED BY runs_by_end WHERE {where.sql} ORDER BY ended_at, seq LIMIT 2000",
            where.parameters,
        )
        if not rows:
            return
        rows.sort()
        after = rows[-1][:2]
        yield from _sums_by_step(rows, step_ms)


def _sums_by_step(rows: Iterable[tuple[int, int, str, int, int, int, int]], step: int) -> Iterable[Sums]:
    sums: dict[tuple[int, str], Sums] = {}
    for ended_at, _, job, status, is_cancelled, due_at, admitted_at in rows:
        key = ended_at // step * step, job
        if key not in sums:
            sums[key] = Sums(step, *key, private=False)
        sums[key].count(
            CANCELLED if is_cancelled else _STATUSES[status], max(admitted_at - due_at, 0), ended_at - admitted_at
        )
    return sums.values()
