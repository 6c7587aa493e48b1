"""Combines what different sources know about one run.

A row from the log has everything up to some index. A row from a snapshot has the later state, but no callers and no
causes. Merging fills in what one row lacks from the other, and is idempotent.
"""

from __future__ import annotations

from msgspec.structs import replace

from slimjobs.projections.history.rows import EVENTS_HEAD, EVENTS_TAIL, OUTCOME_UNKNOWN, StoredEvent, StoredRun
from slimjobs.projections.history.views import HistoryStatus


def closed_run(row: StoredRun, at: int) -> StoredRun:
    """The row of a run that expired or was deleted during a gap. `at` is the time at which the gap began."""
    closed = replace(row, listed=False, holds_slot=False)
    if row.ended_at < 0:
        closed.status, closed.reason = HistoryStatus.DELETED, OUTCOME_UNKNOWN
        closed.ended_at = max(at, row.enqueued_at, row.admitted_at)
    return closed


def merged_run(own: StoredRun, other: StoredRun, through: int) -> StoredRun:
    """Complete `own` from `other`. Events after the index `through` are not taken: the log will bring them."""
    knows_more = other.reason != OUTCOME_UNKNOWN or other.end_index > own.end_index
    if own.reason == OUTCOME_UNKNOWN and knows_more and other.ended_at >= 0:
        row, rest = replace(other, listed=False, holds_slot=False), own
    else:
        row, rest = replace(own), other
    if row.is_from_snapshot and not rest.is_from_snapshot:
        row.seq, row.recorded_at, row.cause, row.actor = rest.seq, rest.recorded_at, rest.cause, rest.actor
        row.schedule, row.instant, row.trusted = rest.schedule, rest.instant, rest.trusted
        row.ahead, row.taken = -1 if row.delay_ms else rest.ahead, rest.taken
        if row.admitted_at >= 0 and rest.admitted_at >= 0:
            row.overtaken = rest.overtaken
    if row.retry_of is not None:  # only one of the sources may have known its original
        inherit_caller(row, rest)
    row.parent = row.parent or rest.parent
    records, others = _events_by_record(own, row), _events_by_record(other, row)
    for index, events in others.items():
        if row.index + index <= through and _detail(events) > _detail(records.get(index, [])):
            records[index] = events
    row.events = [event for index in sorted(records) for event in records[index]]
    row.partial = (own.partial and other.partial) or len(row.events) >= EVENTS_HEAD + EVENTS_TAIL
    del row.events[EVENTS_HEAD:-EVENTS_TAIL]
    return row


def inherit_caller(row: StoredRun, original: StoredRun) -> None:
    """Copy `trusted` from the original run to its retry. A try of `Requeue` also inherits the actor and schedule."""
    row.trusted |= original.trusted
    if row.requeues:
        row.actor, row.schedule = original.actor or row.actor, original.schedule or row.schedule


def _events_by_record(source: StoredRun, row: StoredRun) -> dict[int, list[StoredEvent]]:
    """The events of `source` by their relative index, with times that are relative to `row`."""
    records: dict[int, list[StoredEvent]] = {}
    for event in source.events:
        records.setdefault(event.index, []).append(replace(event, at=source.recorded_at + event.at - row.recorded_at))
    return records


def _detail(events: list[StoredEvent]) -> tuple[int, bool]:
    """A sort key that prefers the fuller copy of a record's events: more events, then events with a cause.

    Events from a snapshot have no cause.
    """
    return len(events), any(event.cause for event in events)
