"""Finds the later runs with the input of failures that no list has.

Say a payment fails and is dismissed. The application sends it again, and that run succeeds. The list has recorded
nothing, since the item was gone. The same holds for a cancelled run, and for a counted one. If the two runs differ in
their idempotency keys, the later one may have been another payment, so the failure only may have run.

Say three equal payments are queued, and one is cancelled. It has never started, so the others were not sent in its
place. Only a payment that is sent after the cancellation does its work.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from slimjobs.core.node.history.queries.conditions import Conditions
from slimjobs.core.node.history.queries.inputs import InputSearch, RunInput
from slimjobs.core.node.history.queries.retries import has_never_started
from slimjobs.core.node.history.queries.superseded import oldest_of_series
from slimjobs.core.node.history.store.schema import NOT_SUCCEEDED
from slimjobs.core.node.history.store.tables import Tables
from slimjobs.eventlog.events.runs import RunId
from slimjobs.projections.history.rows import StoredRun
from slimjobs.projections.work.objections import Objection, ObjectionKind


@dataclass(slots=True)
class _Sought:
    """A failure for which no run has been found that does its work."""

    run: RunId
    seq: int
    input: RunInput
    sent_after: int
    """A run counts only if its series began after this position."""
    is_doubted: bool = False
    """A run has been found that may have done it."""


def later_runs_with_input(tables: Tables, failures: Sequence[StoredRun]) -> Iterator[tuple[RunId, Objection]]:
    """Each failure for whose input a later run has succeeded or is unfinished. An item does only its own work."""
    search = InputSearch(tables)
    for job in {row.job for row in failures if not row.is_group}:
        rows = {row.seq: row for row in failures if row.job == job and not row.is_group}
        sought = [
            _Sought(rows[seq].id, seq, found, _sent_after(tables, rows[seq])) for seq, found in search.inputs(rows)
        ]
        yield from _in_job(tables, search, job, sought)


def _sent_after(tables: Tables, failure: StoredRun) -> int:
    return failure.failure_seq if has_never_started(tables, failure) else 0


def _in_job(tables: Tables, search: InputSearch, job: str, sought: list[_Sought]) -> Iterator[tuple[RunId, Objection]]:
    by_digest: dict[bytes, list[_Sought]] = defaultdict(list)
    for failure in sought:
        by_digest[failure.input.digest].append(failure)
    where = Conditions()
    where.add("job = ? AND seq > ?", job, min(failure.seq for failure in sought))
    where.add(f"(ended_at IS NULL OR NOT {NOT_SUCCEEDED}) AND typeof(schedule) != 'text'")
    for page in search.matching(where, [failure.input for failure in sought]):
        wanted = [seq for seq, found in page.items() if by_digest[found.digest]]
        for later in sorted(tables.at(StoredRun, "runs", wanted), key=lambda row: row.seq):
            if (oldest := oldest_of_series(tables, later)).group is None:
                yield from _compare(later, oldest.seq, page[later.seq], by_digest[page[later.seq].digest])
        if not any(by_digest.values()):
            return


def _compare(later: StoredRun, sent: int, given: RunInput, sought: list[_Sought]) -> Iterator[tuple[RunId, Objection]]:
    """Removes from `sought` the failures whose work the later run does. A follow-up does only its parent's."""
    kind = ObjectionKind.UNDER_WAY if later.ended_at < 0 else ObjectionKind.DONE
    remaining = []
    for failure in sought:
        is_related = (
            failure.seq < later.seq and failure.sent_after < sent and given.parent in (None, failure.input.parent)
        )
        if is_related and (given.work, given.parent) == (failure.input.work, failure.input.parent):
            yield failure.run, Objection(kind, later.id)
            continue
        if is_related and not failure.is_doubted:
            failure.is_doubted = True
            yield failure.run, Objection(ObjectionKind.MAY_HAVE_RUN, later.id)
        remaining.append(failure)
    sought[:] = remaining
