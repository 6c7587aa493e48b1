"""The next step of a fault that has a row in the state, because it was reported.

    unknown --due--> open --gone--> ended --a day--> unknown
                      ^             |   ^
                      |     returns |   | gone at the daily message
                      |             v   |
                      +---lasts---- held back

A fault stays open until its end is sent. A fault of the service is never held back: if it returns within an hour,
`reporter` delays its next end instead.
"""

from __future__ import annotations

from collections.abc import Mapping
from math import inf
from typing import Final

from msgspec.structs import replace

from slimjobs.core.attention import AttentionKind
from slimjobs.core.machine.alerts.growth import has_doubled
from slimjobs.core.machine.alerts.holding import hold_ms
from slimjobs.core.machine.alerts.sightings import RESTRICTIONS, Sighting, unreported_failure
from slimjobs.core.machine.alerts.steps import Comparison, Move, Step, beginning, ending, row_of
from slimjobs.core.machine.attention.pace import HOUR_MS
from slimjobs.eventlog.events.faults import ReportedFault

RETURN_MS: Final = 24 * HOUR_MS
"""A job's fault is held back if it returns so soon after its end."""

RETRY_MS: Final = 60_000
"""A hung run is cancelled and then retried. A message between these commands would advise a second retry."""


def forgotten_at(comparison: Comparison, row: ReportedFault) -> float:
    if row.ended_at is None or row.is_held_back:
        return inf
    return comparison.after(row.ended_at, RETURN_MS if row.job else HOUR_MS)


def next_step(comparison: Comparison, row: ReportedFault, present: Mapping[str, Sighting]) -> Step | None:
    """None if the fault has ended and not returned. `present` has the sightings of all faults with a row."""
    if row.ended_at is None:
        return _of_open(comparison, row, present)
    return _of_ended(comparison, row, present)


def released(comparison: Comparison, held: Step, present: Mapping[str, Sighting]) -> Step:
    """What the daily message says about a fault that was held back.

    Failures that have doubled begin a fault like a first failure, even if the very last run has succeeded.
    """
    state = comparison.state
    if has_doubled(state, held.fault) or _goes_on(comparison, state.faults.by_key[held.fault.key], present):
        step = beginning(held.fault)
    else:
        step = ending(held.fault, comparison.now_ms)
    return step._replace(noted_row=held.noted_row)


def _of_open(comparison: Comparison, row: ReportedFault, present: Mapping[str, Sighting]) -> Step:
    if (sighting := _due_sighting(comparison, row, present)) is not None:
        if row.nodes and (nodes := sighting.describe().nodes) != row.nodes:
            return Step(Move.GOES_ON, sighting, noted_row=replace(row, nodes=nodes))
        return Step(Move.GOES_ON, sighting)
    if _goes_on(comparison, row, present) or not comparison.may_end(row):
        return Step(Move.GOES_ON, row)
    gone = comparison.timer(f"gone {row.key}")
    retried_by = comparison.after(gone.since, RETRY_MS)
    may_be_retried = row.kind == AttentionKind.WORK_LATE and comparison.outcomes.closure(row) is not None
    if may_be_retried and comparison.now_ms < retried_by:
        return Step(Move.GOES_ON, row, changes_at=retried_by, timer=gone)
    return ending(row, comparison.now_ms)._replace(send_at=comparison.after(gone.since, HOUR_MS), timer=gone)


def _of_ended(comparison: Comparison, row: ReportedFault, present: Mapping[str, Sighting]) -> Step | None:
    due = _due_sighting(comparison, row, present)
    is_never_held = not row.job or row.kind in RESTRICTIONS  # a pause is due only when it has lasted an hour
    if due is not None and is_never_held:
        return beginning(due, has_returned=not row.job)
    if (held := _held_back(comparison, row, due)) is None or not _goes_on(comparison, row, present):
        return held
    back = comparison.timer(f"back {row.key}")
    held_until = comparison.after(back.since, hold_ms(comparison.state, row, back.since, comparison.now_ms))
    if due is not None and held_until <= comparison.now_ms:
        return beginning(due)._replace(timer=back)  # its message may have to wait, which must not restart the hold
    return held._replace(changes_at=held_until, timer=back)


def _held_back(comparison: Comparison, row: ReportedFault, due: Sighting | None) -> Step | None:
    """None if the fault has not returned. A failure has returned even if another run has succeeded since."""
    returned = due
    if returned is None and row.kind == AttentionKind.RUN_FAILED:
        returned = unreported_failure(comparison.state, row.job)
    if row.is_held_back:
        return Step(Move.IS_HELD_BACK, returned or row)
    if returned is None:
        return None
    noted = replace(row_of(returned), ended_at=row.ended_at, has_returned=True)
    noted = replace(noted, peak_failures=row.peak_failures, peak_at=row.peak_at)
    return Step(Move.IS_HELD_BACK, returned, noted_row=noted)


def _due_sighting(comparison: Comparison, row: ReportedFault, present: Mapping[str, Sighting]) -> Sighting | None:
    sighting = present.get(row.key)
    return sighting if sighting is not None and comparison.is_due(sighting) else None


def _goes_on(comparison: Comparison, row: ReportedFault, present: Mapping[str, Sighting]) -> bool:
    return row.key in present or comparison.outcomes.goes_on(row, present)
