"""Decides what happens next to a fault that was reported before, and so has a row in the state.

    no row --due--> open --gone--> ended --a day--> no row
                      ^             |   ^
                      |     returns |   | is gone at the daily message
                      |             v   |
                      +--persists-- held back

Take a triggered job that is flaky, and no other fault:

    Mon 09:00  a run fails     open: a message says that the fault began
    Mon 09:05  a retry works   ended: a message says so
    Mon 14:00  a run fails     held back: no message
    Mon 14:05  a retry works   still held back
    Tue 09:05                  ended: the daily message counts the failure of 14:00

A fault stays open until its end is sent. A fault without a job, such as a full disk, is never held back, and its row
is kept only for an hour. If it returns within that hour, `conditions` delays its next end instead.

A missed deadline is never held back. If its job's fault is still open, that fault begins again, with the same id.
"""

from __future__ import annotations

from collections.abc import Mapping
from math import inf
from typing import Final

from msgspec.structs import replace

from slimjobs.core.attention import AttentionKind
from slimjobs.core.machine.alerts.closure import awaits_follow_up, closure, must_stay_open
from slimjobs.core.machine.alerts.growth import has_doubled
from slimjobs.core.machine.alerts.holding import hold_ms
from slimjobs.core.machine.alerts.sightings import RESTRICTIONS, Sighting, is_missing_work, unreported_failure
from slimjobs.core.machine.alerts.steps import Comparison, Move, Step, beginning, ending, row_of
from slimjobs.core.machine.attention.pace import DAY_MS, HOUR_MS, MINUTE_MS
from slimjobs.eventlog.events.faults import ReportedFault

JOB_FAULT_KEPT_MS: Final = DAY_MS
"""How long the row of a job's fault outlasts its end. A fault that returns meanwhile is held back, as a flaky one."""

SERVICE_FAULT_KEPT_MS: Final = HOUR_MS
"""The same for a fault without a job. One that returns meanwhile is sent again, but its next end waits longer."""

MANY_ROWS: Final = 1000
"""With more, an ended fault is forgotten together with its name. Callers may invent names under `Default` all day."""

END_DELAY_MS: Final = HOUR_MS
"""How long the end of a fault waits for another message to join. Good news is not urgent while other faults go on."""

WAIT_FOR_RETRY_MS: Final = MINUTE_MS
"""People cancel a hung run and then retry it. A message between these two commands would advise a second retry."""

NEXT_DEADLINE_MS: Final = HOUR_MS
"""While a fault is open, further missed deadlines are sent no sooner than this after the one that was reported last.

So each miss of an hourly or a nightly job is sent at once, but a stream of late triggers sends one message an hour.
"""

_KINDS_OF_LATE_WORK: Final = AttentionKind.WORK_LATE, AttentionKind.WORK_HELD_UP


def forgotten_at(comparison: Comparison, row: ReportedFault) -> float:
    """When the row may be removed. After that, the same fault would count as a new one."""
    if row.ended_at is None or row.is_held_back:
        return inf
    state = comparison.state
    is_name_gone = row.job and row.job not in state.current and row.job not in state.schedules.by_job
    if is_name_gone and len(state.faults.by_key) > MANY_ROWS:
        return comparison.now_ms
    return comparison.after(row.ended_at, JOB_FAULT_KEPT_MS if row.job else SERVICE_FAULT_KEPT_MS)


def next_step(comparison: Comparison, row: ReportedFault, present: Mapping[str, Sighting]) -> Step | None:
    """None if the fault has ended and not returned. `present` has its sighting, if there is one."""
    if row.ended_at is None:
        return _step_of_open_fault(comparison, row, present)
    return _step_of_ended_fault(comparison, row, present)


def step_in_daily_message(comparison: Comparison, held: Step, present: Mapping[str, Sighting]) -> Step:
    """The daily message holds nothing back. So a held fault begins if it is still there, and otherwise ends.

    It also begins if the job's failures have doubled, even if the job's very last run has succeeded.
    """
    row = comparison.state.faults.by_key[held.fault.key]
    if has_doubled(comparison, held.fault) or _goes_on(comparison, row, present):
        step = beginning(present.get(row.key, held.fault) if is_missing_work(row) else held.fault)
    elif comparison.may_have_missed_work(row.job):
        return held
    else:
        step = ending(held.fault, comparison.now_ms)
    return step._replace(noted_row=held.noted_row)


def released(comparison: Comparison, held: Step, present: Mapping[str, Sighting]) -> Step:
    """A held-back fault begins now, if it is there and due."""
    due = _due_sighting(comparison, comparison.state.faults.by_key[held.fault.key], present)
    return held if due is None else beginning(due)._replace(noted_row=held.noted_row, timer=held.timer)


def _step_of_open_fault(comparison: Comparison, row: ReportedFault, present: Mapping[str, Sighting]) -> Step:
    sighting = present.get(row.key) if is_missing_work(row) else _due_sighting(comparison, row, present)
    if sighting is not None and (sighting.deadline or 0) > (row.deadline or 0):
        return _step_of_further_deadline(comparison, row, sighting)
    if sighting is not None:
        return Step(Move.GOES_ON, sighting, noted_row=_row_with_changed_nodes(row, sighting))
    if _goes_on(comparison, row, present) or not comparison.may_end(row):
        return Step(Move.GOES_ON, row)

    gone = comparison.timer(f"gone {row.key}")
    if comparison.may_have_missed_work(row.job):
        return Step(Move.GOES_ON, row, timer=gone)
    if row.kind == AttentionKind.WORK_HELD_UP and awaits_follow_up(comparison, row, gone.since):
        return Step(Move.GOES_ON, row, timer=gone)
    is_abandoned_late_work = row.kind in _KINDS_OF_LATE_WORK and closure(comparison, row) is not None
    retry_expected_by = comparison.after(gone.since, WAIT_FOR_RETRY_MS)
    # Between two steps of a comparison, late work may move to a table that has been read already.
    may_come_back = is_abandoned_late_work or row.deadline is not None
    if may_come_back and comparison.now_ms < retry_expected_by:
        return Step(Move.GOES_ON, row, changes_at=retry_expected_by, timer=gone)
    send_at = comparison.after(gone.since, END_DELAY_MS)
    return ending(row, comparison.now_ms)._replace(send_at=send_at, timer=gone)


def _step_of_further_deadline(comparison: Comparison, row: ReportedFault, sighting: Sighting) -> Step:
    """A fault whose end is only waiting for a message to join has returned, and so need not wait."""
    gone_ms = comparison.now_ms - comparison.timer(f"gone {row.key}").since
    if row.deadline is not None and gone_ms < WAIT_FOR_RETRY_MS:
        send_at = comparison.after(row.deadline, NEXT_DEADLINE_MS)
        if comparison.now_ms < send_at:
            return Step(Move.GOES_ON, sighting, changes_at=send_at)
    return Step(Move.BEGINS, sighting, replace(row, text=row_of(sighting).text, deadline=sighting.deadline), send_at=0)


def _row_with_changed_nodes(row: ReportedFault, sighting: Sighting) -> ReportedFault | None:
    """None if the same nodes have the fault. A later leader must know from which nodes to await the fault's end."""
    if not row.nodes:
        return None
    nodes = sighting.describe().nodes
    return None if nodes == row.nodes else replace(row, nodes=nodes)


def _step_of_ended_fault(comparison: Comparison, row: ReportedFault, present: Mapping[str, Sighting]) -> Step | None:
    due = _due_sighting(comparison, row, present)
    if due is not None and not row.job:
        return beginning(due, has_returned=True)
    if due is not None and row.kind in RESTRICTIONS:
        return beginning(due)  # a pause or a limit is not held back: it has had to last an hour to be due
    if due is not None and due.deadline is not None:
        return beginning(due)

    held = _held_back_step(comparison, row, due)
    if held is None:
        return None  # the fault has not returned
    if not _goes_on(comparison, row, present):
        return held  # it returned and is gone again; the daily message will mention it
    back = comparison.timer(f"back {row.key}")
    length_ms = hold_ms(comparison.state, present.get(row.key), back.since, comparison.now_ms)
    held_until = comparison.after(back.since, length_ms)
    if due is not None and held_until <= comparison.now_ms:
        return beginning(due)._replace(timer=back)  # its message may have to wait, which must not restart the hold
    return held._replace(changes_at=held_until, timer=back)


def _held_back_step(comparison: Comparison, row: ReportedFault, due: Sighting | None) -> Step | None:
    """None if the fault has not returned. A failure has returned even if another run has succeeded since."""
    returned = due
    if returned is None and is_missing_work(row):
        returned = unreported_failure(comparison.state, row.job)
    if row.is_held_back:
        return Step(Move.IS_HELD_BACK, returned or row)
    if returned is None:
        return None
    # The fault has just returned. Record that now, so that the daily message has it even after an election.
    held_row = replace(
        row_of(returned),
        ended_at=row.ended_at,
        has_returned=True,
        peak_failures=row.peak_failures,
        peak_at=row.peak_at,
    )
    return Step(Move.IS_HELD_BACK, returned, noted_row=held_row)


def _due_sighting(comparison: Comparison, row: ReportedFault, present: Mapping[str, Sighting]) -> Sighting | None:
    sighting = present.get(row.key)
    return sighting if sighting is not None and comparison.is_due(sighting) else None


def _goes_on(comparison: Comparison, row: ReportedFault, present: Mapping[str, Sighting]) -> bool:
    return row.key in present or must_stay_open(comparison, row)
