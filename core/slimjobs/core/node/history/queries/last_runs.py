"""Finds how each definition has fared lately, so that the overview can sort its jobs and describe their last runs.

As in `overview`, only runs that succeeded or failed count, and no cancelled ones.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator
from typing import Final

from msgspec import UNSET

from slimjobs.core.node.history.api import HistoryUnavailable
from slimjobs.core.node.history.queries import overview
from slimjobs.core.node.history.queries.comparison import USUAL_RUNS, ComparisonQuery
from slimjobs.core.node.history.queries.conditions import (
    LAST_MS,
    Conditions,
    Scope,
    last_clock_reset,
    of_runs_in_range,
    visible,
)
from slimjobs.core.node.history.queries.schedule_successes import schedule_of
from slimjobs.core.node.history.rendering import LastRunJson
from slimjobs.core.node.history.store.schema import IS_OUTCOME, STATUS_CODES
from slimjobs.core.node.history.store.tables import OWNER_PREFIX, Tables, Value
from slimjobs.eventlog.events.runs import run_id_text
from slimjobs.projections.history.rows import StoredRun
from slimjobs.projections.history.statistics import DAILY_STEP_MS, HOURLY_STEP_MS
from slimjobs.projections.history.views import HistoryStatus, LastEnd, RunFilter, StatsFilter, SummedOver
from slimjobs.projections.runs.listing import has_succeeded_late, or_unset
from slimjobs.projections.state import DEFAULT_DEFINITION

MAX_OWN_RUNS: Final = 5000
"""How many of its latest runs count for a caller that sees only its own."""

MAX_SEARCHED_FOR_USUAL: Final = 1000
"""How many runs of a schedule or job are searched for successes."""

MIN_STEPS_PER_PERIOD: Final = 5
"""Failure rates use the sums of days or hours only for a period of this many. Rounding distorts a shorter one."""

LAST_END_BYTES: Final = 300

OUTCOMES: Final = f"runs INDEXED BY runs_by_outcome WHERE {IS_OUTCOME}"

IS_VISIBLE_VERSION: Final = f"NOT (SELECT private FROM {OUTCOMES} AND definition = +number LIMIT 1)"
"""Whether external callers may see the runs of a row of `definitions`. All runs of one version are alike in that."""

_HAS_FAILED: Final = f"status = {STATUS_CODES[HistoryStatus.FAILED]}"
_NAME: Final = "(SELECT name FROM definitions WHERE number = definition)"


def last_ends(tables: Tables, scope: Scope, take_memory: Callable[[int], bool]) -> dict[str, LastEnd]:
    """See `HistoryQueries.last_ends`."""
    if not take_memory(LAST_END_BYTES * tables.number("SELECT count(DISTINCT name) FROM definitions")):
        raise HistoryUnavailable("This node is short of memory for the last runs of so many jobs.")
    ends = _last_ends_among(tables, scope, Conditions())
    # Before a reset of the clock, runs may have been dated far ahead. They must not hide the runs that followed.
    if reset_seq := last_clock_reset(tables):
        first_trigger = "SELECT enqueued_at FROM runs WHERE seq > ? ORDER BY seq LIMIT 1"
        after_reset = Conditions()
        after_reset.add("seq > ? AND ended_at >= ?", reset_seq, tables.number(first_trigger, (reset_seq,), LAST_MS))
        ends |= _last_ends_among(tables, scope, after_reset)
    return ends


def _last_ends_among(tables: Tables, scope: Scope, among: Conditions) -> dict[str, LastEnd]:
    if (owner := scope.viewer.only_owner) is not None:
        own, parameters = _own_outcomes(scope, owner)
        select = f"SELECT name, seq, max(ended_at) AS ended_at, status FROM ({own}) WHERE {among.sql} GROUP BY name"
    else:
        where = Conditions() if scope.viewer.sees_all_jobs else visible(scope)
        last = f"""SELECT seq FROM {OUTCOMES} AND definition IN (
            SELECT +number FROM definitions WHERE name = names.name AND (? OR {IS_VISIBLE_VERSION})
        ) AND (names.name != '{DEFAULT_DEFINITION}' OR {where.sql}) AND {among.sql}
        ORDER BY ended_at DESC, seq DESC LIMIT 1"""
        select = f"""SELECT name, seq, ended_at, status
            FROM (SELECT DISTINCT name FROM definitions) AS names CROSS JOIN runs ON seq = ({last})"""
        parameters = [scope.viewer.has_role, *where.parameters]
    columns = f"name, seq, ended_at, {_HAS_FAILED}"
    rows = tables.tuples(tuple[str, int, int, int], columns, select, (*parameters, *among.parameters))
    return {name: LastEnd(seq, ended_at, bool(failed)) for name, seq, ended_at, failed in rows if scope.includes(name)}


def failure_rates(
    tables: Tables,
    scope: Scope,
    from_ms: int,
    to_ms: int,
    is_cancelled: Callable[[], bool],
    take_memory: Callable[[int], bool],
) -> dict[str, float]:
    """See `HistoryQueries.failure_rates`."""
    if (owner := scope.viewer.only_owner) is not None:
        own, parameters = _own_outcomes(scope, owner)
        select = f"SELECT name, avg({_HAS_FAILED}) AS rate FROM ({own}) WHERE ended_at BETWEEN ? AND ? GROUP BY name"
        rates = tables.tuples(tuple[str, float], "name, rate", select, (*parameters, from_ms, to_ms - 1))
        return {name: rate for name, rate in rates if rate}
    failed = Counter[str]()
    ended = Counter[str]()
    defined = set(overview.definition_names(tables, scope))
    where = StatsFilter(from_ms, to_ms, _step_ms(to_ms - from_ms), summed_over=SummedOver.STEPS)
    for row in overview.stats(tables, scope, where, is_cancelled, take_memory):
        name = row.job if row.job in defined else DEFAULT_DEFINITION
        failed[name] += row.failed
        ended[name] += row.failed + row.succeeded
    return {name: count / ended[name] for name, count in failed.items() if count}


def _step_ms(period_ms: int) -> int:
    """Statistics widen a period to whole steps. Longer steps are less exact, but have fewer rows to add up."""
    if period_ms >= MIN_STEPS_PER_PERIOD * DAILY_STEP_MS:
        return DAILY_STEP_MS
    return HOURLY_STEP_MS if period_ms >= MIN_STEPS_PER_PERIOD * HOURLY_STEP_MS else 1000


def own_runs(conditions: Conditions, owner: str) -> Conditions:
    """Adds the condition with which `runs_by_caller` finds the runs of this owner."""
    where = conditions.copy()
    where.add("caller IN (SELECT caller FROM callers WHERE name = ?)", OWNER_PREFIX + owner)
    return where


def _own_outcomes(scope: Scope, owner: str) -> tuple[str, list[Value]]:
    where = own_runs(visible(scope), owner)
    latest = f"""SELECT seq, definition, ended_at, status FROM runs INDEXED BY runs_by_caller
        WHERE {where.sql} AND {IS_OUTCOME} ORDER BY seq DESC LIMIT {MAX_OWN_RUNS}"""
    return f"SELECT *, {_NAME} AS name FROM ({latest}) WHERE name IS NOT NULL", where.parameters


def with_usual_duration(
    tables: Tables, scope: Scope, end: LastEnd | None, take_memory: Callable[[int], bool]
) -> tuple[LastRunJson | None, int | None]:
    """A last run in full, and how long such a run usually takes. Its row may have been trimmed meanwhile."""
    rows = [] if end is None else tables.at(StoredRun, "runs", [end.seq])
    if not rows or not scope.includes_run(rows[0]):
        return None, None
    run = rows[0]
    last_run = LastRunJson(
        id=run_id_text(run.id),
        job=run.job,
        status=run.status,
        reason=run.reason,
        start_timestamp=run.admitted_at,
        finish_timestamp=run.ended_at,
        exit_code=or_unset(run.exit_code),
        done_by_timestamp=or_unset(run.deadline),
        succeeded_late=has_succeeded_late(run) or UNSET,
    )
    return last_run, _usual_ms(tables, scope, run, take_memory)


# A comparison also follows a declared schedule through its edits, and counts retries by hand. Its search has no
# bound, which is too slow for a page of jobs.
def _usual_ms(tables: Tables, scope: Scope, run: StoredRun, take_memory: Callable[[int], bool]) -> int | None:
    """The median duration of the successes before a run: those of its schedule, or else its key, or else its job."""

    def candidates() -> Iterator[list[int]]:
        if (schedule := schedule_of(tables, run.seq)) is not None:
            yield _durations(tables, scope, run, "schedule", schedule)
        if key := ComparisonQuery(tables, scope, take_memory).usable_key(run):
            yield _durations(tables, scope, run, "job", run.job, key)
        yield _durations(tables, scope, run, "job", run.job)

    durations = next(filter(None, candidates()), None)
    return None if durations is None else sorted(durations)[(len(durations) - 1) // 2]


def _durations(
    tables: Tables, scope: Scope, run: StoredRun, column: str, value: Value, key: str | None = None
) -> list[int]:
    """The durations of the last successes before a run that have this value in an indexed column."""
    earlier = f"FROM runs INDEXED BY runs_by_{column} WHERE {column} = ? AND seq < ?"
    too_old = tables.number(
        f"SELECT seq {earlier} ORDER BY seq DESC LIMIT ?, 1", (value, run.seq, MAX_SEARCHED_FOR_USUAL), -1
    )
    selected = RunFilter(statuses=(HistoryStatus.SUCCEEDED,), started=True, concurrency_key=key)
    where, _, _ = of_runs_in_range(tables, scope, selected, None)
    select = f"SELECT ended_at, admitted_at {earlier} AND seq > ? AND {where.sql} ORDER BY seq DESC LIMIT {USUAL_RUNS}"
    rows = tables.tuples(
        tuple[int], "max(ended_at - admitted_at, 0)", select, (value, run.seq, too_old, *where.parameters)
    )
    return [duration for (duration,) in rows]
