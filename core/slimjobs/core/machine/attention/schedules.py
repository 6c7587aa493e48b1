"""The entries of schedules that are paused, have lost their pause, or have a skipped time."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import partial
from typing import Final, NamedTuple

from slimjobs.core.attention import AttentionEntry, AttentionKind, AttentionSeverity
from slimjobs.core.configuration.cron import bounds
from slimjobs.core.machine.attention.item import AttentionItem
from slimjobs.core.machine.attention.late_times import skip_is_under_way
from slimjobs.core.machine.attention.remedies import Remedies, make_up
from slimjobs.eventlog.events.definitions import Source
from slimjobs.eventlog.events.schedules import Author, ScheduleId, schedule_id_text
from slimjobs.eventlog.utc import utc_offset_seconds
from slimjobs.projections.schedules.ledger import LedgerOutcome
from slimjobs.projections.schedules.tables import NEVER, Schedule
from slimjobs.projections.state import State
from slimjobs.projections.work.owed import MISSED

LOST_PAUSE_LISTED_MS: Final = 86_400_000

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
    is_fault: bool


def possibly_missed(state: State) -> Iterator[Schedule]:
    """The schedules that may have a fault. This is fast, while finding the notices decodes every schedule's ledger."""
    owed = state.owed.by_id
    return (each for each in state.schedules.by_id.values() if each.missed_at != NEVER or each.schedule in owed)


def count_missed(state: State) -> int:
    """The number of schedules whose skip is a fault."""
    return sum(skip.is_fault for each in possibly_missed(state) if (skip := _skip(state, each)) is not None)


def skips_under_way(state: State) -> Iterator[Schedule]:
    """The schedules whose missed time is not listed, because a run that may settle it has not ended."""
    for schedule_id, owed in state.owed.by_id.items():
        missed = owed.latest(MISSED)
        if missed is not None and skip_is_under_way(state, owed, missed):
            yield state.schedules.by_id[schedule_id]


def first_missed_at(state: State, schedule: ScheduleId) -> int | None:
    """The first time that the schedule has missed and still owes."""
    owed = state.owed.by_id.get(schedule)
    unmet = () if owed is None else owed.unmet()
    return next((each.instant for each in unmet if each.cause in MISSED), None)


def schedule_items(
    state: State, schedules: Iterable[Schedule], remedies: Remedies, now_ms: int
) -> Iterator[AttentionItem]:
    """At most one item for each of these schedules.

    The pause of one with an alias is its application's business. After a schedule's end, its pause stops nothing.
    """
    for each in schedules:
        if each.is_paused and not each.alias and not bounds.is_after_end(each.plan, now_ms):
            kind, describe = AttentionKind.SCHEDULE_PAUSED, partial(_paused, each)
            yield AttentionItem(kind, False, each.job, each.paused_since, describe, each.schedule)
        elif (skip := _skip(state, each)) is not None:
            kind, describe = AttentionKind.SCHEDULE_SKIPPED, partial(_skipped, state, each, skip, remedies)
            yield AttentionItem(kind, skip.is_fault, each.job, skip.instant, describe, each.schedule)


def lost_pauses(state: State, jobs: Iterable[str], now_ms: int) -> Iterator[AttentionEntry]:
    """A notice for each job whose paused schedule was replaced by new ones, none of which took over the pause."""
    for job in jobs:
        version = state.definition_for(job)
        at = None if version is None else state.work.of(version.name).pause_lost_at
        if at is not None and now_ms - at < LOST_PAUSE_LISTED_MS:
            new = [each for each in state.schedules.of(job) if each.added_at == at and each.source is not Source.API]
            if new and not any(each.paused_since > at for each in new):
                yield AttentionEntry(
                    AttentionKind.PAUSE_LOST,
                    AttentionSeverity.NOTICE,
                    f"a paused schedule was removed at {utc_offset_seconds(at)}, and no new one took its pause",
                    f"if one replaces it, pause that one: slimjobs schedule list {job}",
                    job=job,
                    at=at,
                )


def _skip(state: State, schedule: Schedule) -> Skip | None:
    """The skip to list: a missed time that is owed, or else the schedule's latest time."""
    if schedule.is_paused:
        return None
    owed = state.owed.by_id.get(schedule.schedule)
    if owed is not None and (missed := owed.latest(MISSED)) is not None and not skip_is_under_way(state, owed, missed):
        return Skip(missed.instant, LedgerOutcome[missed.cause.name], is_fault=True)
    instant = schedule.skipped_at
    if instant == NEVER or NEVER < schedule.next_due <= instant:  # after a clock reset, it can be in the future again
        return None
    if not bounds.includes(schedule.plan, instant):  # an edit has moved the bounds since
        return None
    # An external caller could cause the other skips at will, with a short deadline or by filling the queue.
    outcome = schedule.latest_outcome
    counts = schedule.author is not Author.EXTERNAL or outcome is LedgerOutcome.NO_LEADER
    return Skip(instant, outcome, is_fault=schedule.missed_at != NEVER and counts)


def _paused(schedule: Schedule) -> AttentionEntry:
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


def _skipped(state: State, schedule: Schedule, skip: Skip, remedies: Remedies) -> AttentionEntry:
    subject, cause = schedule_id_text(schedule.schedule), _CAUSES.get(skip.outcome, "")
    remedy = make_up(schedule, skip.instant)
    if skip.is_fault and (latest := state.owed.latest_unmet(schedule.schedule)) is not None:
        remedy = remedies.for_time(schedule, latest)
    elif skip.outcome is LedgerOutcome.NO_LEADER and schedule.missed_at == NEVER:
        cause, remedy = f"{cause} or was restored from a backup", f"unless it ran before a restore: {remedy}"
    elif skip.outcome is LedgerOutcome.OVERLAP:
        remedy = f"if you need it, wait for that run, then: {remedy}"
    return AttentionEntry(
        AttentionKind.SCHEDULE_SKIPPED,
        AttentionSeverity.FAULT if skip.is_fault else AttentionSeverity.NOTICE,
        f"its run for {utc_offset_seconds(skip.instant)} was skipped{cause}",
        remedy,
        job=schedule.job,
        subject=subject,
        at=skip.instant,
    )
