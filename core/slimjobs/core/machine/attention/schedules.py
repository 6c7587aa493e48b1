"""The notices of schedules that do not run: paused ones, and those that have skipped a time that is not missing.

A time is skipped without being missing under the policy `Forbid`, by a restore, or in an external caller's schedule.

There is also a notice for the opposite mistake: an edit has replaced a paused schedule by ones that do run. From
event level 12 on, that is a fault (see `removed_times`).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import partial
from typing import Final

from slimjobs.core.attention import AttentionEntry, AttentionKind, AttentionSeverity
from slimjobs.core.configuration.cron import bounds
from slimjobs.core.machine.attention.item import AttentionItem
from slimjobs.core.machine.attention.missing_fault import SKIP_CAUSES
from slimjobs.core.machine.attention.pace import DAY_MS
from slimjobs.core.machine.attention.remedies import make_up
from slimjobs.core.machine.stepping import StepBudget
from slimjobs.core.versions import schedule_version
from slimjobs.eventlog.events.definitions import Source
from slimjobs.eventlog.events.roles import EXTERNAL, Rights
from slimjobs.eventlog.events.schedules import SkipReason, schedule_id_text
from slimjobs.eventlog.utc import utc_offset_seconds
from slimjobs.projections.schedules.ledger import SKIPS
from slimjobs.projections.schedules.listing import shown_parameters
from slimjobs.projections.schedules.tables import NEVER, Schedule
from slimjobs.projections.state import State
from slimjobs.projections.work.unmet import MISSED

LOST_PAUSE_LISTED_MS: Final = DAY_MS
"""Long enough for a daily look. The new schedules may be meant to run, so the notice must end by itself."""

_REASONS: Final = {outcome: reason for reason, outcome in SKIPS.items()}


def schedule_items(
    state: State, schedules: Iterable[Schedule], now_ms: int, budget: StepBudget, viewer: Rights = EXTERNAL
) -> Iterator[AttentionItem | None]:
    """At most one item for each of these schedules.

    Two kinds of pause are not listed. An application that has added a schedule by its alias pauses it on purpose.
    And after a schedule's `NotAfter`, a pause stops nothing.
    """
    for schedule in schedules:
        if schedule.is_absent:
            continue
        is_of_application = schedule.alias and schedule.source is Source.API
        if schedule.is_paused and not is_of_application and not bounds.is_after_end(schedule.plan, now_ms):
            kind = AttentionKind.SCHEDULE_PAUSED
            describe = partial(_paused_entry, state, schedule, viewer)
            yield AttentionItem(kind, False, schedule.job, schedule.paused_since, describe, schedule.schedule)
        elif _has_skip_notice(state, schedule):
            kind = AttentionKind.SCHEDULE_SKIPPED
            describe = partial(_skipped_entry, schedule)
            yield AttentionItem(kind, False, schedule.job, schedule.skipped_at, describe, schedule.schedule)
        yield from budget.spend()


def lost_pauses(state: State, jobs: Iterable[str], now_ms: int) -> Iterator[AttentionEntry]:
    """A notice for each job whose paused schedule was replaced by new ones, none of which took over the pause."""
    for job in jobs:
        version = state.definition_for(job)
        at = None if version is None else state.work.of(version.name).pause_lost_at
        if at is None or now_ms - at >= LOST_PAUSE_LISTED_MS:
            continue
        added = [
            each for each in state.schedules.in_force(job) if each.added_at == at and each.source is not Source.API
        ]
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


def _has_skip_notice(state: State, schedule: Schedule) -> bool:
    """Whether its latest time was skipped, and no fault covers that."""
    instant = schedule.skipped_at
    if schedule.is_paused or instant == NEVER:
        return False
    if NEVER < schedule.next_due <= instant:
        return False  # the clock was reset to before that time, so it will be due again
    owed = state.owed.by_id.get(schedule.schedule)
    is_missing = owed is not None and owed.has(*MISSED)
    return not is_missing and bounds.includes(schedule.plan, instant)  # an edit may have moved its bounds since


def _paused_entry(state: State, schedule: Schedule, viewer: Rights) -> AttentionEntry:
    version = schedule_version(schedule.plan, shown_parameters(state, schedule.job), viewer, is_paused=True)
    subject = schedule_id_text(schedule.schedule)
    return AttentionEntry(
        AttentionKind.SCHEDULE_PAUSED,
        AttentionSeverity.NOTICE,
        f"its schedule '{schedule.plan.expression}' has been paused since {utc_offset_seconds(schedule.paused_since)}",
        f"slimjobs schedule resume {schedule.job}/{subject}",
        job=schedule.job,
        subject=subject,
        at=schedule.paused_since,
        version=version if viewer.has_role else "",
    )


def _skipped_entry(schedule: Schedule) -> AttentionEntry:
    instant = schedule.skipped_at
    reason = None if schedule.latest_outcome is None else _REASONS.get(schedule.latest_outcome)
    cause = SKIP_CAUSES.get(reason, "")
    remedy = make_up(schedule, instant)
    if reason is SkipReason.NO_LEADER and schedule.missed_at == NEVER:
        # A restore also records the times since the backup as skipped, though not as missed: they may have run.
        cause = f"{cause} or was restored from a backup"
        remedy = f"unless it ran before a restore: {remedy}"
    elif reason is SkipReason.OVERLAP:
        remedy = f"if you need it, wait for that run, then: {remedy}"
    return AttentionEntry(
        AttentionKind.SCHEDULE_SKIPPED,
        AttentionSeverity.NOTICE,
        f"its run for {utc_offset_seconds(instant)} was skipped{cause}",
        remedy,
        job=schedule.job,
        subject=schedule_id_text(schedule.schedule),
        at=instant,
    )
