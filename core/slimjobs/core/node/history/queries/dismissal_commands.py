"""Completes the command that dismisses one run or one schedule with the failed runs that the state has forgotten.

Say a customer's run fails, and then its retry. The list has only the retry. The dismissal of either must name both.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from msgspec.structs import replace

from slimjobs.core.decide.commands import DismissRun, DismissSchedule
from slimjobs.core.node.history.queries.listed import listed_periods
from slimjobs.core.node.history.queries.make_ups import origins_of
from slimjobs.core.node.history.queries.retries import PIECE_OF_RUN
from slimjobs.core.node.history.queries.schedule_edits import OWN, other_runs, own_forms, select_forms
from slimjobs.core.node.history.store.schema import NOT_SUCCEEDED
from slimjobs.core.node.history.store.tables import LAST_SEQ, Tables, Value
from slimjobs.eventlog.events.runs import RunId
from slimjobs.projections.history.rows import StoredRun

MAX_RUNS: Final = 100
"""A command names only the newest failed runs. Older ones were retried, and are not among the job's last outcomes."""

_SAME_WORK: Final = f"""{PIECE_OF_RUN} SELECT runs.seq FROM work CROSS JOIN runs INDEXED BY runs_by_id USING (id)
UNION SELECT run.seq FROM {OWN} CROSS JOIN {other_runs(f"other.schedule IN ({own_forms()})")}
    AND own.seq = ? AND own.instant >= 0"""
"""SQL for the `seq` of all runs in the piece of work of the run with a given `seq`, or for its scheduled time."""

_OF_SCHEDULE: Final = f"""SELECT seq FROM runs INDEXED BY runs_by_schedule WHERE schedule IN ({select_forms("?", "1")})
UNION SELECT seq FROM origins INDEXED BY retries_by_schedule
    WHERE schedule IN ({select_forms("?", "1")}) AND source != seq"""

_OF_TIME: Final = f"SELECT seq FROM origins WHERE instant = ? AND schedule IN ({select_forms('?', '1')})"


def for_schedule(tables: Tables, command: DismissSchedule) -> DismissSchedule:
    if command.instant is None:
        failed = _ended_without_success(tables, command.job, _OF_SCHEDULE, command.schedule, command.schedule)
    else:
        failed = _ended_without_success(tables, command.job, _OF_TIME, command.instant, command.schedule)
    return replace(command, runs=_newest_ids(tables, failed))


def for_run(tables: Tables, command: DismissRun, row: StoredRun) -> DismissRun:
    failed = _ended_without_success(tables, row.job, _SAME_WORK, row.seq, row.seq)
    runs = _newest_ids(tables, failed - {row.seq})
    listed = listed_periods(tables, [row]).get(row.seq)
    if listed is not None and listed.until == LAST_SEQ and listed.first.instant < 0 and listed.first.seq != row.seq:
        runs = (*runs, listed.first.id)  # the list knows an item by its first and its last run
    command = replace(command, runs=runs)
    origin = origins_of(tables, [row]).get(row.seq)
    if origin is None or origin.seq != row.seq or origin.instant < 0:  # the time of an item is its group's
        return command
    return replace(command, schedule=origin.schedule, instant=origin.instant)


def _ended_without_success(tables: Tables, job: str, among: str, *parameters: Value) -> set[int]:
    select = f"""SELECT seq FROM runs NOT INDEXED
        WHERE seq IN ({among}) AND job = ? AND {NOT_SUCCEEDED} AND ended_at IS NOT NULL"""
    return {seq for (seq,) in tables.tuples(tuple[int], "seq", select, (*parameters, job))}


def _newest_ids(tables: Tables, seqs: Iterable[int]) -> tuple[RunId, ...]:
    return tuple(row.id for row in tables.at(StoredRun, "runs", sorted(seqs)[-MAX_RUNS:]))
