"""The entries of schedules that do not run: paused ones, and those that have skipped a time.

A skipped time is *missed* if the cause was an outage, the starting deadline or a refused trigger. That is a fault.
Other skips, such as those of the policy `Forbid`, are notices. Take a dump that is scheduled for 02:30:

    02:00  the service goes down
    08:00  it is back, and skips 02:30  the fault `ScheduleSkipped`
    09:00  someone makes up for 02:30   no entry while that run is unfinished
    09:05  the run succeeds             no entry: 02:30 is *settled*, which means that its work is done

There is also a notice for the opposite mistake: an edit has replaced a paused schedule by ones that do run.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import partial
from typing import Final, NamedTuple

from slimjobs.core.attention import AttentionEntry, AttentionKind, AttentionSeverity
from slimjobs.core.configuration.cron import bounds
from slimjobs.core.machine.attention import missing_times
from slimjobs.core.machine.attention.item import AttentionItem
from slimjobs.core.machine.attention.late_times import missed_to_list
from slimjobs.core.machine.attention.pace import DAY_MS
from slimjobs.core.machine.attention.remedies import Remedies, make_up
from slimjobs.core.machine.stepping import StepBudget, Steps, still_in
from slimjobs.eventlog.events.definitions import Source
from slimjobs.eventlog.events.schedules import Author, ScheduleId, schedule_id_text
from slimjobs.eventlog.utc import utc_offset_seconds
from slimjobs.projections.schedules.ledger import SKIPS, LedgerOutcome
from slimjobs.projections.schedules.tables import NEVER, Schedule
from slimjobs.projections.state import State
from slimjobs.projections.work.owed import Owed
from slimjobs.projections.work.unmet import MISSED, Cause

LOST_PAUSE_LISTED_MS: Final = DAY_MS
"""Long enough for a daily look. The new schedules may be meant to run, so the notice must end by itself."""

_CAUSES: Final[dict[LedgerOutcome | None, str]] = {
    LedgerOutcome.NO_LEADER: " because the service was down",
    LedgerOutcome.DEADLINE: " because its starting deadline had passed",
    LedgerOutcome.REFUSED: " because its trigger was refused",
    LedgerOutcome.OVERLAP: " because an earlier run was still active",
}


class Skip(NamedTuple):
    """The skipped time that a schedule is listed with."""

    instant: int
    outcome: LedgerOutcome | None
    """Why it was skipped, according to the schedule's ledger of recent times; None if the ledger lacks it."""
    is_fault: bool


def possibly_missed(state: State) -> Iterator[Schedule]:
    """The schedules that may have a missed time, and so a fault.

    This is fast. Callers that also want the notices must pass all schedules on, which decodes every ledger.
    """
    owed = state.owed.by_id
    return (each for each in state.schedules.by_id.values() if each.missed_at != NEVER or each.schedule in owed)


def count_missed(state: State, budget: StepBudget) -> Steps[int]:
    """The number of schedules whose skip is a fault."""
    count = 0
    for schedule in still_in(state.schedules.by_id, (each.schedule for each in possibly_missed(state))):
        skip = _skip_to_list(state, schedule)
        count += skip is not None and skip.is_fault
        yield from budget.spend()
    return count


def missed_but_not_listed(state: State) -> Iterator[Schedule]:
    """The schedules whose skip is not listed now, although its work may still be missing.

    An unfinished run may do that work. With `CatchUpSeconds`, the run that was to do it may also have failed.
    """
    for schedule_id, owed in state.owed.by_id.items():
        schedule = state.schedules.by_id[schedule_id]
        is_missing = owed.has(*MISSED) or missing_times.count_of(state, schedule) > 0
        if is_missing and missed_to_list(state, schedule, owed) is None:
            yield schedule


def first_missed_at(state: State, schedule: ScheduleId) -> int | None:
    """The schedule's first missed time that no success has settled yet."""
    owed = state.owed.by_id.get(schedule)
    first = None if owed is None else owed.first(MISSED)
    return None if first is None else first.first_time


def schedule_items(
    state: State, schedules: Iterable[Schedule], remedies: Remedies, now_ms: int, budget: StepBudget
) -> Iterator[AttentionItem | None]:
    """At most one item for each of these schedules.

    Two kinds of pause are not listed. A schedule with an alias belongs to an application, which pauses it on purpose.
    And after a schedule's `NotAfter`, a pause stops nothing.
    """
    for schedule in schedules:
        if schedule.is_paused and not schedule.alias and not bounds.is_after_end(schedule.plan, now_ms):
            kind = AttentionKind.SCHEDULE_PAUSED
            describe = partial(_paused_entry, schedule)
            yield AttentionItem(kind, False, schedule.job, schedule.paused_since, describe, schedule.schedule)
        elif (skip := _skip_to_list(state, schedule)) is not None:
            kind = AttentionKind.SCHEDULE_SKIPPED
            describe = partial(_skipped_entry, state, schedule, skip, remedies)
            yield AttentionItem(kind, skip.is_fault, schedule.job, skip.instant, describe, schedule.schedule)
        yield from budget.spend()


def lost_pauses(state: State, jobs: Iterable[str], now_ms: int) -> Iterator[AttentionEntry]:
    """A notice for each job whose paused schedule was replaced by new ones, none of which took over the pause."""
    for job in jobs:
        version = state.definition_for(job)
        at = None if version is None else state.work.of(version.name).pause_lost_at
        if at is None or now_ms - at >= LOST_PAUSE_LISTED_MS:
            continue
        added = [each for each in state.schedules.of(job) if each.added_at == at and each.source is not Source.API]
        was_paused_again = any(each.paused_since > at for each in added)
        if added and not was_paused_again:
            yield AttentionEntry(
                AttentionKind.PAUSE_LOST,
                AttentionSeverity.NOTICE,
                f"a paused schedule was removed at {utc_offset_seconds(at)}, and no new one took its pause",
                f"if one replaces it, pause that one: slimjobs schedule list {job}",
                job=job,
                at=at,
            )


def removed_time_entries(state: State, jobs: Iterable[str]) -> Iterator[AttentionEntry]:
    """A fault for each job with missing times of a declared schedule that is gone (see `work.removed_times`)."""
    for job in jobs:
        times = state.removed_times[job]
        if times.total:
            period = " to ".join(map(utc_offset_seconds, sorted({times.first, times.last})))
            noun = "time" if times.total == 1 else "times"
            yield AttentionEntry(
                AttentionKind.SCHEDULE_SKIPPED,
                AttentionSeverity.FAULT,
                f"a removed schedule has left {times.total} missing {noun}: {period}",
                f"check their work; if needed, run a present schedule with --for; then: slimjobs dismiss {job}",
                job=job,
                at=times.last,
            )


def _skip_to_list(state: State, schedule: Schedule) -> Skip | None:
    """The latest missed time that still lacks a run. Without one, the schedule's latest time, if it was skipped."""
    if schedule.is_paused:
        return None
    owed = state.owed.by_id.get(schedule.schedule)
    missed = None if owed is None else missed_to_list(state, schedule, owed)
    if missed is not None:
        reason = missed.skip_reason
        return Skip(missed.last_time, None if reason is None else SKIPS[reason], is_fault=True)
    instant = schedule.skipped_at
    if instant == NEVER:
        return None
    if NEVER < schedule.next_due <= instant:
        return None  # the clock was reset to before that time, so it will be due again
    if not bounds.includes(schedule.plan, instant):
        return None  # an edit has moved `NotBefore` or `NotAfter` since
    outcome = schedule.latest_outcome
    # An external caller can make its schedule miss times at will, with a short deadline or by filling the queue.
    # So for such a schedule, only an outage is a fault.
    may_be_provoked = schedule.author is Author.EXTERNAL and outcome is not LedgerOutcome.NO_LEADER
    return Skip(instant, outcome, is_fault=schedule.missed_at != NEVER and not may_be_provoked)


def _paused_entry(schedule: Schedule) -> AttentionEntry:
    subject = schedule_id_text(schedule.schedule)
    return AttentionEntry(
        AttentionKind.SCHEDULE_PAUSED,
        AttentionSeverity.NOTICE,
        f"its schedule '{schedule.plan.expression}' has been paused since {utc_offset_seconds(schedule.paused_since)}",
        f"slimjobs schedule resume {schedule.job}/{subject}",
        job=schedule.job,
        subject=subject,
        at=schedule.paused_since,
    )


def _skipped_entry(state: State, schedule: Schedule, skip: Skip, remedies: Remedies) -> AttentionEntry:
    cause = _CAUSES.get(skip.outcome, "")
    remedy = make_up(schedule, skip.instant)
    missed = state.owed.by_id.get(schedule.schedule, Owed()).latest(MISSED)
    if missed is not None and missed.instant == skip.instant:
        remedy = remedies.for_time(schedule, missed)
    elif skip.outcome is LedgerOutcome.NO_LEADER and schedule.missed_at == NEVER:
        # A restore also records the times since the backup as skipped, though not as missed: they may have run.
        cause = f"{cause} or was restored from a backup"
        remedy = f"unless it ran before a restore: {remedy}"
    elif skip.outcome is LedgerOutcome.OVERLAP:
        remedy = f"if you need it, wait for that run, then: {remedy}"
    text = f"its run for {utc_offset_seconds(skip.instant)} was skipped{cause}"
    if missed is not None and missed.cause in (Cause.UNLISTED, Cause.UNKNOWN):
        text = f"no success is recorded for {utc_offset_seconds(skip.instant)}"
    return AttentionEntry(
        AttentionKind.SCHEDULE_SKIPPED,
        AttentionSeverity.FAULT if skip.is_fault else AttentionSeverity.NOTICE,
        text,
        remedy,
        job=schedule.job,
        subject=schedule_id_text(schedule.schedule),
        at=skip.instant,
    )
