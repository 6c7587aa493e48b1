"""Finds the outages (see `outages`) in the skips of a new leader. The log has no heartbeat that would show them.

Take a poll every five minutes and a dump at 02:30, on a node that is down from 02:12 to 04:01:

    04:01:00  the poll skips 02:15 to 03:55    an outage from 02:15 to 04:01, with 21 times of the poll
    04:01:00  the dump skips 02:30             02:30 is before 04:01, so it belongs to the same outage
    04:01:10  a message has the notice         no later message has it, whichever node leads

Thousands of schedules take many records, and another leader may write the rest. Their times belong to it all the same.
"""

from __future__ import annotations

from typing import Final

from slimjobs.eventlog.events import schedules
from slimjobs.eventlog.events.faults import TEAMS_LEVEL, FaultMessageQueued, FaultsChanged
from slimjobs.projections.schedules import ledger
from slimjobs.projections.schedules.tables import NEVER, Schedule
from slimjobs.projections.state import State
from slimjobs.projections.topic import SnapshotTable, one_per_block
from slimjobs.projections.work.outages import MAX_SHORT_MS, OUTAGES_LEVEL, Outage

MAX_OUTAGES: Final = 5

MAX_JOBS: Final = 100
"""The most names that an outage counts one by one, since `Default` may run 10,000.

From event level 12 on, every defined job is counted too. Otherwise one team's jobs could hide the outage from another.
"""

TABLE: Final = SnapshotTable(
    57,
    Outage,
    save=lambda state: state.outages,
    restore=lambda state, row: state.outages.append(row),
    blocks=one_per_block,
)


def note_skip(state: State, event: schedules.ScheduleSkipped) -> None:
    """A restore skips times too, but the former cluster may have run them."""
    is_by_outage = event.reason is schedules.SkipReason.NO_LEADER and event.detail != schedules.RESTORE_DETAIL
    if state.level < OUTAGES_LEVEL or not is_by_outage:
        return
    outage = _outage_of(state, event)
    if event.first < outage.last_fired:
        return  # later times have fired, so only this schedule was held up, as by a zone that the leader lacked
    schedule = state.schedules.by_id[event.schedule]
    outage.since = min(outage.since, event.first)
    outage.last_skipped = max(outage.last_skipped, event.last)
    if schedule.plan.time_zone not in outage.zones:
        outage.zones += (schedule.plan.time_zone,)
    _count(state, outage, schedule.job, event.count, event.waiting)


def _outage_of(state: State, event: schedules.ScheduleSkipped) -> Outage:
    latest = state.outages[-1] if state.outages else None
    if latest is not None and event.last <= latest.until:
        return latest
    last_fired = max(each.last_fired for each in state.schedules.by_id.values())
    if latest is not None and event.first <= latest.until and last_fired <= latest.until + MAX_SHORT_MS:
        latest.until = state.at  # the service went down again before it had skipped all times
        return latest
    earlier = [each for each in state.outages if each.is_worth_notice]
    earlier = [each for each in earlier if each.awaits_message or each.is_recent(state.at)]
    new = Outage(since=state.at, until=state.at, last_fired=last_fired, awaits_message=bool(state.faults.webhooks))
    state.outages = [*earlier, new][-MAX_OUTAGES:]
    return new


def _count(state: State, outage: Outage, job: str, skipped: int, waiting: int) -> None:
    is_always_counted = state.level >= TEAMS_LEVEL and job in state.current and skipped > 0
    is_full = outage.of_other_jobs or len(outage.skipped) >= MAX_JOBS
    if is_full and job not in outage.skipped and not is_always_counted:
        outage.of_other_jobs = max(outage.of_other_jobs + skipped, 0)
        return
    skipped_before, waiting_before = outage.skipped.pop(job, (0, 0))
    if skipped_before + skipped > 0:
        outage.skipped[job] = skipped_before + skipped, waiting_before + waiting


def note_edit(state: State, former: Schedule, event: schedules.ScheduleAdded) -> None:
    """Takes back the count of times that the edited schedule will fire or skip once more."""
    repeated = skip_due_again(former, event) if state.outages else None
    if repeated is not None and state.outages[-1].since <= repeated.first:
        _count(state, state.outages[-1], former.job, -repeated.count, 0)


def skip_due_again(former: Schedule, event: schedules.ScheduleAdded) -> ledger.LedgerRow | None:
    """The skip that an edit has logged for overdue times, if the edited schedule will fire or skip them once more.

    That happens when a node starts with a configuration that was edited during the outage.
    """
    row = next(former.rows(), None)
    if row is None or row.outcome is not ledger.LedgerOutcome.NO_LEADER:
        return None
    return row if event.next_due != NEVER and row.first <= event.next_due <= row.last else None


def note_message(state: State, event: FaultMessageQueued) -> None:
    keys = {each.key for each in event.notices.listed}
    for outage in state.outages:
        if outage.key in keys:
            outage.awaits_message = False


def note_webhooks(state: State, event: FaultsChanged) -> None:
    """If the last webhook is removed, one that is added months later must not get an old outage."""
    if not event.webhooks:
        for outage in state.outages:
            outage.awaits_message = False


def reset_clock(state: State, at: int) -> None:
    """An outage that ends in the future came from the wrong clock."""
    state.outages = [each for each in state.outages if each.until <= at]
