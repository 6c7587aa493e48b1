"""Finds what followed a failed run, so that an auditor can tell who dealt with it.

Say Monday's report fails, and Tuesday's succeeds. On Friday, somebody makes up for Monday, and dismisses the job:

    succeeded_retry        None: no run of its piece of work has succeeded (see `slimjobs.core.work.pieces`)
    made_up_by             Friday's run, which has succeeded for the same schedule and time (see `make_ups`)
    dismissal              Friday's, which is the first after the failure
    dismissed_while_open   False: Tuesday's success had ended the fault (see `open_faults`)
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import TypedDict

from msgspec import UNSET, UnsetType

from slimjobs.core.node.history import rendering
from slimjobs.core.node.history.queries.conditions import Scope, visible
from slimjobs.core.node.history.queries.make_ups import make_ups_of, scheduled_times
from slimjobs.core.node.history.queries.open_faults import DismissedFailure, open_at_dismissal
from slimjobs.core.node.history.queries.retries import SUCCESSES_OF_PIECE
from slimjobs.core.node.history.queries.single_dismissals import first_single_dismissals
from slimjobs.core.node.history.store.tables import LAST_SEQ, Tables
from slimjobs.eventlog.events.levels import encode
from slimjobs.eventlog.events.roles import Rights
from slimjobs.eventlog.events.runs import RunId, run_id_text
from slimjobs.projections.history.gaps import gaps_of
from slimjobs.projections.history.rows import POSITION_BITS, StoredChange, StoredRun
from slimjobs.projections.history.views import ChangeTopic, HistoryStart, HistoryStatus


class AfterFailure(TypedDict):
    succeeded_retry: rendering.SucceededRetryJson | None
    dismissal: rendering.RunDismissalJson | None
    not_checked: str | UnsetType
    made_up_by: rendering.MadeUpByJson | None
    dismissed_while_open: bool | None


def after_failures(
    tables: Tables, scope: Scope, rows: Iterable[StoredRun], start: HistoryStart
) -> dict[int, AfterFailure]:
    """For the `seq` of each failed run among these, the fields of its JSON that say what followed."""
    failures = sorted((row for row in rows if row.status is HistoryStatus.FAILED), key=lambda row: row.failure_seq)
    if not failures:
        return {}
    recovery = _last_recovery(tables, failures[0].failure_seq)
    times = scheduled_times(tables, scope, failures)
    make_ups = make_ups_of(tables, scope, failures, times)
    singly = first_single_dismissals(tables, scope, [row.seq for row in failures])
    fields: dict[int, AfterFailure] = {}
    dismissed: list[DismissedFailure] = []
    # Changes have no index, and a run may have 1,000 tries. So an answer serves later failures while it is valid.
    retries: dict[RunId | None, rendering.SucceededRetryJson | None] = {}
    dismissals: dict[tuple[str, str], StoredChange | None] = {}
    for row in failures:
        retry = retries.get(row.retry_of)
        if row.retry_of not in retries or (retry is not None and retry.finish_timestamp < row.ended_at):
            retry = _succeeded_retry(tables, scope, row)
        names = row.job, row.queue
        dismissal = dismissals.get(names)
        if names not in dismissals or (dismissal is not None and dismissal.seq < row.failure_seq):
            dismissal = _first_dismissal(tables, scope, row)
        retries[row.id] = retry
        dismissals[names] = dismissal
        if row.seq in singly and (dismissal is None or singly[row.seq] < dismissal.seq):
            (dismissal,) = tables.at(StoredChange, "changes", [singly[row.seq]])
        fields[row.seq] = {
            "succeeded_retry": retry,
            "dismissal": rendering.dismissal_json(dismissal, scope.viewer),
            "not_checked": _not_checked(row, start, recovery, scope.viewer) or UNSET,
            "made_up_by": make_ups.get(row.seq),
            "dismissed_while_open": None,
        }
        if dismissal is not None and scope.viewer.has_role:  # other callers may not see the job's successes
            dismissed.append(DismissedFailure(row, times.get(row.seq), dismissal))
    for seq, was_open in _dismissed_while_open(tables, scope, dismissed, start).items():
        fields[seq]["dismissed_while_open"] = was_open
    return fields


def _dismissed_while_open(
    tables: Tables, scope: Scope, dismissed: Sequence[DismissedFailure], start: HistoryStart
) -> dict[int, bool | None]:
    """The answer for the `seq` of each failure. None if a success that ended the fault may be lost or hidden."""
    still_open = open_at_dismissal(tables, scope, dismissed)
    answers: dict[int, bool | None] = {}
    recoveries: dict[int, int] = {}  # by the `seq` of a dismissal
    for row, _, dismissal in dismissed:
        if row.seq not in still_open:
            answers[row.seq] = False
            continue
        if row.queue and not scope.viewer.sees_all_jobs:  # any name under `Default` may have had that success
            answers[row.seq] = None
            continue
        if dismissal.seq not in recoveries:
            recoveries[dismissal.seq] = _last_recovery(tables, row.failure_seq, dismissal.seq)
        earlier_gap_ends = [gap.end for gap in gaps_of(start) if gap.first << POSITION_BITS < dismissal.seq]
        last_loss = max([recoveries[dismissal.seq], *earlier_gap_ends])
        answers[row.seq] = None if last_loss << POSITION_BITS > row.failure_seq else True
    return answers


def _last_recovery(tables: Tables, after_seq: int, before_seq: int = LAST_SEQ) -> int:
    """The log index of the last recovery or restore between these positions; 0 if there is none."""
    select = "SELECT max(seq) FROM changes WHERE seq > ? AND seq < ? AND kind = ? AND instr(body, ?)"
    job_and_action = encode("") + encode("Founded")
    return tables.number(select, (after_seq, before_seq, ChangeTopic.CLUSTER.value, job_and_action)) >> POSITION_BITS


def _first_dismissal(tables: Tables, scope: Scope, failed: StoredRun) -> StoredChange | None:
    """The first dismissal after a failure. That of `Default` covers all names that ran under it."""
    where, names = visible(scope), (failed.job, failed.queue or failed.job)
    where.add("seq > ? AND job IN (?, ?)", failed.failure_seq, *names)
    # The action has no column, so this searches the encoded body. No valid text contains the same bytes.
    encoded = (b"".join(map(encode, (ChangeTopic.QUEUE, name, name, "Dismissed"))) for name in names)
    where.add("kind = ? AND (instr(body, ?) OR instr(body, ?))", ChangeTopic.QUEUE.value, *encoded)
    select = f"SELECT body FROM changes WHERE {where.sql} ORDER BY seq LIMIT 1"
    return next(iter(tables.bodies(StoredChange, select, where.parameters)), None)


def _succeeded_retry(tables: Tables, scope: Scope, failed: StoredRun) -> rendering.SucceededRetryJson | None:
    where = visible(scope)
    where.add(f"seq IN ({SUCCESSES_OF_PIECE})", failed.seq)
    # After a clock reset, a later run may have an earlier time.
    where.add("(ended_at >= ? OR seq > ?)", failed.ended_at, failed.failure_seq)
    select = f"SELECT body FROM runs NOT INDEXED WHERE {where.sql} ORDER BY ended_at, seq LIMIT 1"
    for retry in tables.bodies(StoredRun, select, where.parameters):
        return rendering.SucceededRetryJson(run_id_text(retry.id), retry.ended_at)
    return None


# This must not depend on the hidden rows, or it would reveal them.
def _not_checked(failed: StoredRun, start: HistoryStart, recovery: int, viewer: Rights) -> str:
    """Why a retry or a dismissal may have been missed; empty if none can."""
    reasons = []
    if gaps := [gap for gap in gaps_of(start) if gap.end << POSITION_BITS > failed.failure_seq]:
        reasons.append(f"the history lacks {rendering.describe_gaps(gaps)}")
    if viewer.has_role and recovery << POSITION_BITS > failed.failure_seq:
        reasons.append("the service was restored or recovered afterwards, which may have lost events")
    if not viewer.has_role:
        reasons.append("an external caller sees only public retries and dismissals")
    elif viewer.only_owner is not None:
        reasons.append("the role trigger sees only its own runs, and no dismissals")
    elif not viewer.covers(failed.queue or failed.job):
        reasons.append(f"this caller's role does not cover the dismissals of {failed.queue}")
    return "; ".join(reasons)
