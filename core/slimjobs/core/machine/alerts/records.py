"""Builds the event that updates the rows of the reported faults after a comparison."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping

from msgspec.structs import replace

from slimjobs.core.machine.alerts.changes import Changes
from slimjobs.core.machine.alerts.growth import with_counts
from slimjobs.core.machine.alerts.sightings import is_missing_work
from slimjobs.core.machine.alerts.steps import Comparison, Move, Step
from slimjobs.eventlog.events.faults import FaultsChanged, ReportedFault


def event_with_message(comparison: Comparison, changes: Changes, webhooks: tuple[str, ...]) -> FaultsChanged:
    """The event that makes the state agree with the messages."""
    reported = comparison.state.faults
    failures = _counted_failures(changes)
    forgotten = {*changes.expired, *(key for each in changes.tallies for key in each.evicted)}
    counted = {*changes.survey.failing, *(each.fault.job for each in failures)}
    event = replace(
        _event(comparison, _noted_rows(changes) | _sent_rows(comparison, changes)),
        webhooks=webhooks,
        forgotten=tuple(key for key in reported.by_key if key in forgotten),
        others=_without_row(changes),
        counted=tuple(job for job, each in reported.failures.items() if each.unreported and job in counted),
    )
    leaves_nothing_out = changes.is_daily or not changes.awaits_daily
    if leaves_nothing_out:
        return replace(event, reminded_at=comparison.now_ms, noticed=tuple(each.key for each in changes.notices.named))
    return event


def event_without_message(comparison: Comparison, changes: Changes) -> FaultsChanged | None:
    """What must be recorded even if no message is sent; None if there is nothing."""
    event = _event(comparison, _noted_rows(changes))
    return event if event.changed else None


def _counted_failures(changes: Changes) -> list[Step]:
    """The steps whose failures or missing times the message counts."""
    in_message = (each for each in changes.steps if changes.is_daily or each.move in (Move.BEGINS, Move.ENDS))
    return [each for each in in_message if is_missing_work(each.fault) and each.move is not Move.IS_HELD_BACK]


def _sent_rows(comparison: Comparison, changes: Changes) -> dict[str, ReportedFault]:
    sent = {each.fault.key: each.sent_row for each in changes.steps if each.sent_row is not None}
    open_rows = {key: row for key, row in comparison.state.faults.by_key.items() if row.ended_at is None}
    for step in _counted_failures(changes):
        row = step.sent_row or open_rows.get(step.fault.key)
        if row is not None and (counted := with_counts(comparison, step.fault, row)) != row:
            sent[row.key] = counted
    return sent


def _noted_rows(changes: Changes) -> dict[str, ReportedFault]:
    return {each.fault.key: each.noted_row for each in changes.steps if each.noted_row is not None}


def _without_row(changes: Changes) -> tuple[tuple[str, int], ...]:
    counts = Counter[str]()
    for tally in changes.tallies:
        counts[tally.kind] += tally.still_without_row
    return tuple(sorted((kind, count) for kind, count in counts.items() if count))


def _event(comparison: Comparison, changed: Mapping[str, ReportedFault]) -> FaultsChanged:
    reported = comparison.state.faults
    return FaultsChanged(
        webhooks=reported.webhooks,
        changed=tuple(replace(row, seen_at=row.seen_at or comparison.now_ms) for row in changed.values()),
        others=reported.others,
        reminded_at=reported.reminded_at,
        noticed=reported.noticed,
    )
