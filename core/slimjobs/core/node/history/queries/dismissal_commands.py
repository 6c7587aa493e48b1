"""Completes the command that dismisses one run or one schedule with the facts that the state lacks.

Say customer A's run fails, then B's run, then the retry of B's run. The state knows only the last of these failures.
So the dismissal of B's first run must name its retry, and A's failure, with which the job goes on failing.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from msgspec.structs import replace

from slimjobs.core.decide.commands import DismissRun, DismissSchedule
from slimjobs.core.node.history.queries.conditions import Scope
from slimjobs.core.node.history.queries.make_ups import Origin, origins_of
from slimjobs.core.node.history.queries.retries import PIECE_OF_RUN
from slimjobs.core.node.history.queries.schedule_edits import OWN, other_runs, own_forms, select_forms
from slimjobs.core.node.history.queries.unresolved import newest_unresolved
from slimjobs.core.node.history.store.schema import NOT_SUCCEEDED
from slimjobs.core.node.history.store.tables import EACH, Tables, Value, json_array
from slimjobs.eventlog.events.runs import RunId, run_id_text
from slimjobs.eventlog.events.schedules import OpenFailure
from slimjobs.projections.history.rows import StoredRun
from slimjobs.projections.history.views import RunFilter, Unresolved

MAX_RUNS: Final = 100
"""A command names only the newest failed runs. Older ones were retried, and are not among the job's last outcomes."""

_MAX_NEIGHBOURS: Final = 10_000

_SAME_WORK: Final = f"""{PIECE_OF_RUN} SELECT runs.seq FROM work CROSS JOIN runs INDEXED BY runs_by_id USING (id)
UNION SELECT run.seq FROM {OWN} CROSS JOIN {other_runs(f"other.schedule IN ({own_forms()})")}
    AND own.seq = ? AND own.instant >= 0"""
"""SQL for the `seq` of all runs in the piece of work of the run with a given `seq`, or for its scheduled time."""

_OF_SCHEDULE: Final = f"""SELECT seq FROM runs INDEXED BY runs_by_schedule WHERE schedule IN ({select_forms("?", "1")})
UNION SELECT seq FROM origins INDEXED BY retries_by_schedule
    WHERE schedule IN ({select_forms("?", "1")}) AND source != seq"""


def for_schedule(tables: Tables, scope: Scope, command: DismissSchedule) -> DismissSchedule:
    failed = _ended_without_success(tables, command.job, _OF_SCHEDULE, command.schedule, command.schedule)
    last_failure = _last_other_failure(tables, scope, command.job, failed)
    return replace(command, runs=_newest_ids(tables, failed), last_failure=last_failure)


def for_run(tables: Tables, scope: Scope, command: DismissRun, row: StoredRun) -> DismissRun:
    failed = _ended_without_success(tables, row.job, _SAME_WORK, row.seq, row.seq)
    last_failure = _last_other_failure(tables, scope, row.job, failed)
    command = replace(command, runs=_newest_ids(tables, failed - {row.seq}), last_failure=last_failure)
    origin = origins_of(tables, [row]).get(row.seq)
    if origin is None or origin.seq != row.seq or origin.instant < 0:  # the time of an item is its group's
        return command
    neighbours = _neighbours(tables, scope, row.job, origin)
    return replace(command, schedule=origin.schedule, instant=origin.instant, neighbours=neighbours)


def _ended_without_success(tables: Tables, job: str, among: str, *parameters: Value) -> set[int]:
    select = f"""SELECT seq FROM runs NOT INDEXED
        WHERE seq IN ({among}) AND job = ? AND {NOT_SUCCEEDED} AND ended_at IS NOT NULL"""
    return {seq for (seq,) in tables.tuples(tuple[int], "seq", select, (*parameters, job))}


def _newest_ids(tables: Tables, seqs: Iterable[int]) -> tuple[RunId, ...]:
    return tuple(row.id for row in tables.at(StoredRun, "runs", sorted(seqs)[-MAX_RUNS:]))


def _last_other_failure(tables: Tables, scope: Scope, job: str, dismissed: set[int]) -> OpenFailure | None:
    # A failure before a success is no fault of the job, so the search ends there.
    select = f"SELECT ended_at FROM runs INDEXED BY runs_by_job WHERE job = ? AND NOT {NOT_SUCCEEDED} ORDER BY seq DESC"
    last_success = tables.number(f"{select} LIMIT 1", (job,))
    newest = _unresolved(tables, scope, RunFilter(job=job, from_ms=last_success), len(dismissed) + 1)
    return next(_open_failures(tables, [seq for seq in newest if seq not in dismissed][:1]), None)


def _neighbours(tables: Tables, scope: Scope, job: str, origin: Origin) -> tuple[OpenFailure, ...]:
    seqs = json_array(_unresolved(tables, scope, RunFilter(job=job, schedule=origin.schedule), _MAX_NEIGHBOURS))
    nearest = (
        tables.number(f"SELECT seq FROM origins WHERE seq IN {EACH} AND {side} LIMIT 1", (seqs, origin.instant))
        for side in ("instant < ? ORDER BY instant DESC", "instant > ? ORDER BY instant")
    )
    return tuple(_open_failures(tables, list(nearest)))


def _unresolved(tables: Tables, scope: Scope, selected: RunFilter, count: int) -> list[int]:
    tables.connection.execute("SAVEPOINT search")
    found = newest_unresolved(tables, scope, replace(selected, unresolved=Unresolved.ALL), None, count)
    tables.connection.execute("ROLLBACK TO search")  # the next search creates the same temporary tables
    return found


def _open_failures(tables: Tables, seqs: list[int]) -> Iterator[OpenFailure]:
    for row in tables.at(StoredRun, "runs", seqs):
        yield OpenFailure(run_id_text(row.id), row.ended_at, row.instant if row.instant >= 0 else None)
