"""Follows runs to their latest automatic tries, and builds the status of each.

A failure and its next try are in one record. So a transaction that has the failure has the try too, unless the history
has a gap or the record is stored in several transactions.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from typing import Final

from msgspec import UNSET

from slimjobs.core.node.history.queries.conditions import Scope, visible
from slimjobs.core.node.history.queries.details import visible_result
from slimjobs.core.node.history.rendering import HistoryRunJson
from slimjobs.core.node.history.store.tables import Tables
from slimjobs.core.node.history.work_status import FoundWork, WorkStatusJson
from slimjobs.eventlog.events.runs import AttemptEnded, RunId, run_id_text
from slimjobs.projections.history.rows import OUTCOME_UNKNOWN, StoredRun
from slimjobs.projections.history.views import HistoryStatus
from slimjobs.projections.runs.follow_ups import next_try_id

# The tries that end with a run, given its id and its `requeues`.
_TRIES: Final = """WITH RECURSIVE tries (id, earlier) AS (
    SELECT ?, ?
    UNION ALL
    SELECT retry_of, earlier - 1 FROM tries CROSS JOIN runs INDEXED BY runs_by_id
    WHERE runs.id = tries.id AND earlier > 0)"""


def latest_tries(
    tables: Tables, scope: Scope, runs: Collection[RunId], clusters: Sequence[str]
) -> dict[RunId, StoredRun]:
    """The latest try that the history has of each run. Runs that the caller may not see are left out."""
    latest = {row.id: row for row in tables.runs(runs) if scope.includes_run(row)}
    following = latest
    while next_ids := {run: next_id for run, row in following.items() if (next_id := _requeued_as(row))}:
        rows = {row.id: row for row in tables.runs(next_ids.values())}
        following = {run: rows[next_id] for run, next_id in next_ids.items() if next_id in rows}
        latest.update(following)
    return {run: _after_gap(tables, row, clusters) if lacks_outcome(row) else row for run, row in latest.items()}


def _requeued_as(row: StoredRun) -> RunId | None:
    failure = row.failure if row.status is HistoryStatus.FAILED else None
    return None if failure is None else failure.requeued_as


def lacks_outcome(latest: StoredRun) -> bool:
    """Whether the history lacks the end of this try, or the try that followed it."""
    return latest.reason == OUTCOME_UNKNOWN or _requeued_as(latest) is not None


def _after_gap(tables: Tables, row: StoredRun, clusters: Sequence[str]) -> StoredRun:
    """The latest try after a gap, or else `row`. The ids of tries follow from each other, so none needs a link."""
    declared = tables.definition(row.definition)
    if declared is None or (policy := declared.definition.requeue) is None:
        return row
    for cluster in clusters:  # after a recovery, the ids continue from the try that was queued then
        later = list(_later_ids(cluster, row.id, policy.times - row.requeues))
        row = max(tables.runs(later), key=lambda each: each.requeues, default=row)
    return row


def _later_ids(cluster: str, run: RunId, count: int) -> Iterator[RunId]:
    for _ in range(count):
        run = next_try_id(cluster, run)
        yield run


def work_of(tables: Tables, scope: Scope, run: RunId, latest: StoredRun, summary: HistoryRunJson) -> FoundWork:
    """The status of `run`. `summary` is its `latest` try as lists show it to this caller."""
    has_ended, is_unknown = latest.ended_at >= 0, lacks_outcome(latest)
    has_outcome = has_ended and not is_unknown
    result = visible_result(tables, scope, latest) if has_outcome else {}
    reason = OUTCOME_UNKNOWN if is_unknown else latest.reason
    status = WorkStatusJson(
        id=summary.id if run == latest.id else run_id_text(run),
        current_id=summary.id,
        job=latest.job,
        status=HistoryStatus.DELETED if is_unknown else latest.status,
        has_ended=has_ended,
        tries=latest.requeues + 1,
        position_in_queue=None,
        parameters=summary.parameters or {},
        reason=reason if has_ended and reason else None,
        exit_code=latest.exit_code if has_outcome else None,
        result=result.get("result"),
        result_truncated=result.get("result_truncated", False),
        result_masked=result.get("result_masked", False),
        replaced_by=_replaced_by(tables, scope, latest) if summary.replaced_by else None,
        retried_as=_retried_as(tables, scope, latest) if has_ended and (summary.retried or latest.requeues) else None,
        percent=None,
        progress_text=None,
        why=None,
        runs_ahead=None,
        attempt_reason=_attempt_reason(latest) if has_outcome else None,
        result_withheld=result.get("result_withheld", UNSET),
    )
    return FoundWork(status, latest, summary.progress or None)


def _attempt_reason(row: StoredRun) -> str | None:
    for each in reversed(row.events):
        if type(each.event) is AttemptEnded and each.event.attempt == row.attempts:
            return each.event.reason or None
    return None


def _replaced_by(tables: Tables, scope: Scope, row: StoredRun) -> str | None:
    if row.failure is None or (newer := row.failure.replaced_by) is None:
        return None
    return run_id_text(newer) if any(map(scope.includes_run, tables.runs([newer]))) else None


def _retried_as(tables: Tables, scope: Scope, latest: StoredRun) -> str | None:
    where = visible(scope)
    where.add("retry_of IN (SELECT id FROM tries) AND id NOT IN (SELECT id FROM tries)")
    select = f"{_TRIES} SELECT id FROM runs INDEXED BY runs_by_original WHERE {where.sql} ORDER BY seq DESC LIMIT 1"
    retry = tables.value(select, (latest.id, latest.requeues, *where.parameters))
    return run_id_text(RunId(retry)) if isinstance(retry, bytes) else None
