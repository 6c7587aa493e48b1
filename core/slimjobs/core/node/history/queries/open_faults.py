"""Tells whether a job was still failing when it was dismissed, or whether a success had ended that fault.

This is only for failures from before the list of missing work (see `listed`).

Say a dump fails on 1 July, and succeeds on 2 July. It fails again on 26 July, and is dismissed with a ticket. That is
the first dismissal after both failures, but it was written only for the second.

The state has forgotten both by then. So this applies the rule of `slimjobs.projections.work` to the history: a failure
is a fault until a run of its definition succeeds that has started and ended after it. A scheduled failure is also a
fault while its time is owed, which `owed_times` tells.

Each search reads successes from the dismissal backwards, and serves all failures that share the dismissal.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from slimjobs.core.node.history.queries.conditions import Scope, first_ended_since, last_clock_reset, visible
from slimjobs.core.node.history.queries.superseded import pages_of
from slimjobs.core.node.history.store.schema import NOT_SUCCEEDED
from slimjobs.core.node.history.store.tables import Tables
from slimjobs.eventlog.events.runs import RunAdmitted, RunSucceeded
from slimjobs.projections.history.rows import StoredChange, StoredRun
from slimjobs.projections.state import DEFAULT_DEFINITION


class DismissedFailure(NamedTuple):
    row: StoredRun
    dismissal: StoredChange
    """The first after the failure."""


def without_later_success(tables: Tables, scope: Scope, failures: Sequence[DismissedFailure]) -> set[int]:
    """The `seq` of the failures whose fault no success that the caller may see had ended."""
    if not failures:
        return set()
    search = _Search(tables, scope, min(failure.row.seq for failure in failures))
    groups: dict[tuple[str, int], list[DismissedFailure]] = defaultdict(list)
    for failure in failures:
        groups[failure.row.queue or failure.row.job, failure.dismissal.seq].append(failure)
    return {
        row.seq
        for (name, _), group in groups.items()
        for row in search.not_ended(name, [failure.row for failure in group], group[0].dismissal)
    }


class _Search:
    """Searches the successes after the position `first`, within one transaction."""

    def __init__(self, tables: Tables, scope: Scope, first: int) -> None:
        self._tables = tables
        self._scope = scope
        self._was_clock_reset = last_clock_reset(tables, first) > 0

    def not_ended(self, definition: str, failures: list[StoredRun], dismissal: StoredChange) -> list[StoredRun]:
        """Those of the failures of one definition and dismissal that no success has ended."""
        before = dismissal.seq
        while failures:
            page = next(self._pages(definition, failures, dismissal, before), None)
            if page is None:
                break
            before = min(page)
            rows = self._tables.at(StoredRun, "runs", page)
            spans = [(row.position_of(RunAdmitted), row.position_of(RunSucceeded)) for row in rows]
            in_time = [(start, end) for start, end in spans if end < dismissal.seq]
            failures = [failed for failed in failures if not _is_ended(failed, in_time)]
        return failures

    def _pages(
        self, definition: str, failures: list[StoredRun], dismissal: StoredChange, before: int
    ) -> Iterator[list[int]]:
        """The successes below `before` that may have ended between one of the failures and their dismissal."""
        since_ms = min(row.ended_at for row in failures)
        oldest = min(row.seq for row in failures)
        where = visible(self._scope)
        where.add(f"NOT {NOT_SUCCEEDED} AND seq >= ?", min(oldest, first_ended_since(self._tables, since_ms)))
        where.add("(ended_at >= ? OR seq > ?)", since_ms, oldest)
        if not self._was_clock_reset:
            where.add("ended_at <= ?", dismissal.at)
        if definition == DEFAULT_DEFINITION:  # its runs have many names
            index = "NOT INDEXED"
            where.add("definition IN (SELECT number FROM definitions WHERE name = ?)", definition)
        else:
            index = "INDEXED BY runs_by_job"
            where.add("job = ?", definition)
        return pages_of(self._tables, f"runs {index} WHERE {where.sql}", where.parameters, before)


def _is_ended(failed: StoredRun, successes: list[tuple[int, int]]) -> bool:
    """Each success is given by the positions of its start and its end."""
    started = failed.position_of(RunAdmitted)
    ended = failed.failure_seq
    return any(start >= started and end > ended for start, end in successes)
