"""Decides what a message says about the faults that the state does not know by key, and which of them get a row.

A *row* is what the state keeps of one reported fault. There are at most `MAX_ROWS_PER_KIND` (100) for each kind, and a
present fault may take the row of an ended one. Of any further faults, the state keeps only their count:

    09:00  103 jobs fail                      103 began. 100 get a row, and the count is 3
    11:00  2 more jobs fail                   the count rises to 5, so 2 began
    13:00  a job without a row succeeds       the count falls to 4, so 1 ended. The message cannot say which
    15:00  one more succeeds, and one fails   the count stays at 4, so nothing seems to begin or end

To reveal the failure of 15:00, the daily message comes every hour while such a fault is newer than the last message.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

import msgspec

from slimjobs.core.attention import AttentionKind
from slimjobs.core.machine.alerts.sightings import Sighting, is_missing_work, unreported_failure
from slimjobs.core.machine.alerts.steps import Comparison, Move, Step, beginning, row_of
from slimjobs.core.machine.alerts.survey import (
    MAX_ROWS_PER_KIND,
    Shortlist,
    Survey,
    is_newer_than_last_message,
)
from slimjobs.eventlog.events.faults import ReportedFault, failure_key


class Tally(msgspec.Struct, frozen=True):
    """What becomes of the faults of one kind that have no row, if a message is sent now."""

    kind: str
    steps: Sequence[Step]
    """What happens to each fault that the message could name."""
    still_without_row: int
    """The count that the state keeps after the message."""
    unnamed: Mapping[Move, int] = {}
    """How many further faults begin, go on and end. The message only counts them."""
    getting_row: Mapping[str, Sighting] = {}
    """The present faults that get a row, by key."""
    evicted: Collection[str] = ()
    """The keys of the ended faults that give up their rows to make room."""
    has_unnamed_news: bool = False
    """Whether a fault is newer than the last message, although the count has not risen for it."""


class _Counts(NamedTuple):
    """How many faults of one kind without a row have begun, gone on and ended since the last message."""

    began: int
    going_on: int
    ended: int


def tallies_of(
    comparison: Comparison, survey: Survey, rows: Mapping[str, ReportedFault], in_use: Collection[str]
) -> list[Tally]:
    """A tally for each kind, and a last one for the failures of jobs that have already recovered.

    `in_use` has the keys of the `rows` that must stay, because their faults are open or have returned.
    """
    counted_before = dict(comparison.state.faults.others)
    # Releases up to 0.10.0 stored a fault for each skipped schedule. Those all end, and the faults of their jobs begin.
    former = {
        key for key, row in rows.items() if row.kind == AttentionKind.SCHEDULE_SKIPPED and not is_missing_work(row)
    }
    rows = {key: row for key, row in rows.items() if key not in former}
    has_former_count = not former.isdisjoint(in_use) and all(
        row.kind != AttentionKind.SCHEDULE_SKIPPED for row in rows.values()
    )
    tallies = []
    for kind in sorted({*survey.without_row, *counted_before}):
        evictable = [row for row in rows.values() if row.kind == kind and row.key not in in_use]
        counts = _count_changes(comparison, survey, kind, counted_before.get(kind, 0))
        if has_former_count and kind == AttentionKind.SCHEDULE_SKIPPED:
            counts = _Counts(survey.due.get(kind, Shortlist()).total, going_on=0, ended=counted_before.get(kind, 0))
        tallies.append(_tally_of_kind(comparison, survey, kind, counts, rows, evictable))
    free_rows = _free_rows(AttentionKind.RUN_FAILED, rows, tallies)
    return [*tallies, _tally_of_recovered_jobs(comparison, survey, rows, free_rows)]


def _count_changes(comparison: Comparison, survey: Survey, kind: str, counted_before: int) -> _Counts:
    """Compares the number of present faults with `counted_before`, which was stored with the last message."""
    due = survey.due.get(kind, Shortlist())
    began = max(due.total - counted_before, 0)
    if comparison.is_leader_new:  # it may not have heard of every fault yet, so it ends none
        return _Counts(began, going_on=counted_before, ended=0)
    going_on = min(counted_before, survey.without_row[kind] - began)
    return _Counts(began, going_on, ended=counted_before - going_on)


def _tally_of_kind(
    comparison: Comparison,
    survey: Survey,
    kind: str,
    counts: _Counts,
    rows: Mapping[str, ReportedFault],
    evictable: Sequence[ReportedFault],
) -> Tally:
    reported = comparison.state.faults
    due = survey.due.get(kind, Shortlist())

    # The counts do not say which faults began. Take those that are newer than the last message, which come first in
    # the shortlist. If more began than that, take the next ones too: a fault can become due long after its own time.
    shortlisted_new = sum(is_newer_than_last_message(reported, each) for each in due.kept)
    began_with_new_time = min(counts.began, shortlisted_new)
    began_with_old_time = max(counts.began - due.total_new, 0)
    named_as_beginning = began_with_new_time + began_with_old_time
    began = due.kept[:named_as_beginning]
    going_on = due.kept[named_as_beginning:]

    # The shortlisted faults get the free rows, and then the rows of the faults that ended longest ago.
    free_rows = _free_rows(kind, rows, ())
    missing_rows = max(len(due.kept) - free_rows, 0)
    evicted = sorted(evictable, key=lambda row: row.ended_at or 0)[:missing_rows]
    getting_row = {each.key: each for each in due.kept[: free_rows + len(evicted)]}

    steps = [_beginning_step(each, gets_row=each.key in getting_row) for each in began]
    for sighting in going_on:
        row = row_of(sighting) if sighting.key in getting_row else None
        steps.append(Step(Move.GOES_ON, sighting, sent_row=row))
    return Tally(
        kind,
        steps,
        still_without_row=counts.going_on + counts.began - len(getting_row),
        unnamed={
            Move.BEGINS: counts.began - len(began),
            Move.GOES_ON: counts.going_on - len(going_on),
            Move.ENDS: counts.ended,
        },
        getting_row=getting_row,
        evicted=[row.key for row in evicted],
        has_unnamed_news=any(is_newer_than_last_message(reported, each) for each in going_on),
    )


def _tally_of_recovered_jobs(comparison: Comparison, survey: Survey, rows: Collection[str], free_rows: int) -> Tally:
    """A job's first failure begins a fault even if another run has succeeded before the leader could report it.

    Such a fault has no sighting in the survey. The next comparison finds it gone.
    """
    state = comparison.state
    steps: list[Step] = []
    for job in reversed(state.faults.failures):  # the latest failure first
        if job in survey.failing or failure_key(job) in rows:
            continue  # `_tally_of_kind` or `known_faults` deals with this job
        failure = unreported_failure(state, job)
        if failure is not None and comparison.unreported_before.get(job):  # a later one may be missing work
            steps.append(_beginning_step(failure, gets_row=len(steps) < free_rows))
    return Tally(AttentionKind.RUN_FAILED, steps, still_without_row=len(steps[free_rows:]))


def _beginning_step(sighting: Sighting, *, gets_row: bool) -> Step:
    """A fault that gets a row asks for a message at once. One without a row waits for `changes.BULK_MESSAGE_MS`."""
    return beginning(sighting) if gets_row else Step(Move.BEGINS, sighting)


def _free_rows(kind: str, rows: Mapping[str, ReportedFault], tallies: Sequence[Tally]) -> int:
    """How many more rows this kind may have, once the faults in `tallies` have got theirs."""
    existing = sum(row.kind == kind for row in rows.values())
    added = sum(len(each.getting_row) - len(each.evicted) for each in tallies if each.kind == kind)
    return MAX_ROWS_PER_KIND - existing - added
