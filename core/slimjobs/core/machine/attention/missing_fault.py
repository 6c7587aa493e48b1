"""Words the one fault of a job that has missing work, with a command that repairs it and one that gives it up.

last run failed at 02:30                                                       slimjobs show RUN
7 runs are missing since 02:30, for acme, bolt, cirrus and 4 more; ...         slimjobs retry --missing report
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from slimjobs.core.attention import AttentionEntry, AttentionKind, AttentionSeverity
from slimjobs.core.machine.attention.remedies import Remedies, make_up, retry_command
from slimjobs.eventlog.events.roles import Rights
from slimjobs.eventlog.events.runs import run_id_text
from slimjobs.eventlog.events.schedules import SkipReason, schedule_id_text
from slimjobs.eventlog.utc import utc_offset_seconds
from slimjobs.projections.state import State
from slimjobs.projections.work.failed_runs import LIST_LEVEL
from slimjobs.projections.work.missing import Item, ItemCause, Summary

SKIP_CAUSES: Final[dict[SkipReason | None, str]] = {
    SkipReason.NO_LEADER: " because the service was down",
    SkipReason.DEADLINE: " because its starting deadline had passed",
    SkipReason.REFUSED: " because its trigger was refused",
    SkipReason.OVERLAP: " because an earlier run was still active",
}


def kind_of(summary: Summary) -> AttentionKind:
    return AttentionKind.RUN_FAILED if summary.has_failure else AttentionKind.SCHEDULE_SKIPPED


def repair_command(job: str) -> str:
    return f"slimjobs retry --missing {job}"


def last_run_text(ended_at: int) -> str:
    """Scripts match this text in the output of `slimjobs status`."""
    return f"last run failed at {utc_offset_seconds(ended_at)}"


def missing_entry(job: str, summary: Summary, remedies: Remedies, *, with_aliases: bool) -> AttentionEntry:
    """The text of an alert is in the log, so it must have no aliases."""
    state = remedies.state
    viewer = remedies.viewer
    newest = summary.newest
    schedule = None if newest is None else newest.schedule
    lone = newest if summary.total == 1 else None
    if lone is not None:
        lead = _item_text(state, lone, viewer, is_lone=True)
        at = lone.at
    else:
        lead = _many_text(state, summary, viewer, with_aliases=with_aliases and viewer.has_role)
        at = summary.since
    entry = AttentionEntry(
        kind_of(summary),
        AttentionSeverity.FAULT,
        "; ".join((lead, *_remarks(summary))),
        _remedy(state, job, summary, remedies.kept_since),
        job=job,
        subject=_subject(newest),
        at=at,
        failing_schedules=summary.failing_schedules,
        missing=summary.total,
        under_way=summary.under_way,
        similar_count=0 if summary.has_failure else summary.schedules,
    )
    if not viewer.has_role:
        return entry
    failing = next((each.schedule for each in summary.latest if each.cause is ItemCause.FAILED and each.schedule), None)
    return replace(
        entry,
        alias="" if schedule is None else schedule.alias,
        newest_failing="" if failing is None else failing.alias or schedule_id_text(failing.schedule),
        make_up_command=repair_command(job) if summary.repairable > 1 else "",
        dismiss_command=f"slimjobs dismiss {_narrowest(job, summary)}",
    )


def _subject(newest: Item | None) -> str:
    if newest is None or newest.cause is ItemCause.FOLLOW_UP_DROPPED:
        return ""
    if newest.run is not None and newest.cause is ItemCause.FAILED:
        return run_id_text(newest.run)
    return "" if newest.schedule is None else schedule_id_text(newest.schedule.schedule)


def _narrowest(job: str, summary: Summary) -> str:
    """The job may have other work that is still wanted, also in paused schedules."""
    newest = summary.newest
    if newest is not None and summary.total == 1:
        return f"{job}/{_subject(newest) or newest.id}"
    is_of_one_schedule = summary.schedules == 1 and summary.of_schedules == summary.total and not summary.removed
    if newest is not None and newest.schedule is not None and is_of_one_schedule:
        return f"{job}/{schedule_id_text(newest.schedule.schedule)}"
    return job


def _is_last_run(state: State, item: Item) -> bool:
    version = state.definition_for(item.job)
    last = None if version is None else state.work.of(version.name).failure
    return last is not None and last.run == item.run


def _item_text(state: State, item: Item, viewer: Rights, *, is_lone: bool) -> str:
    at = utc_offset_seconds(item.at)
    instant = utc_offset_seconds(item.instant or item.at)
    match item.cause:
        case ItemCause.FAILED if is_lone and _is_last_run(state, item):
            return last_run_text(item.at)
        case ItemCause.FAILED if is_lone and item.schedule is not None:
            return f"its schedule '{item.schedule.plan.expression}' failed at {at}"
        case ItemCause.FAILED:
            return f"{'a run' if is_lone else 'the latest'} failed at {at}"
        case ItemCause.FOLLOW_UP_DROPPED:
            dropped = state.dropped_follow_ups.get(item.job) if viewer.is_admin else None
            detail = f": {dropped.detail.rstrip('.')}" if dropped and dropped.parent == item.parent else ""
            return f"a follow-up run could not be enqueued at {at}{detail}"
        case ItemCause.STOPPED:
            return f"its run for {instant} was stopped"
        case ItemCause.UNKNOWN:
            return f"no success is recorded for {instant}"
    earlier = f", and so were earlier ones since {utc_offset_seconds(item.since)}" if item.since < item.at else ""
    return f"its run for {instant} was skipped{SKIP_CAUSES.get(item.skip_reason, '')}{earlier}"


def _many_text(state: State, summary: Summary, viewer: Rights, *, with_aliases: bool) -> str:
    text = f"{_count(summary.total, 'run is', 'runs are')} missing since {utc_offset_seconds(summary.since)}"
    aliases = [each.schedule.alias for each in summary.latest if each.schedule and each.schedule.alias]
    if aliases and with_aliases:
        more = summary.schedules - len(aliases)
        text += f", for {', '.join(aliases)}{f' and {more} more' if more else ''}"
    elif summary.schedules > 1:
        text += f", in {summary.schedules} schedules"
    return text if summary.newest is None else f"{text}; {_item_text(state, summary.newest, viewer, is_lone=False)}"


def _remarks(summary: Summary) -> Iterator[str]:
    is_lone = summary.total == 1
    if summary.under_way:
        part = "it is" if is_lone else _count(summary.under_way, "is", "are")
        yield f"{'all are' if summary.under_way == summary.total > 1 else part} under way"
    if summary.unknown:
        yield f"{'it' if is_lone else summary.unknown} may have run before a restore"
    if summary.removed:
        yield f"a removed schedule has left {_count(summary.removed, 'missing time', 'missing times')}"
    if summary.counted > summary.removed:
        yield f"{_count(summary.counted - summary.removed, 'is', 'are')} only counted"
    if summary.exceeds_window:
        yield "slimjobs makes up no time that is older than CatchUpSeconds"
    if summary.has_newer_success and summary.repairable:
        yield "a newer run has succeeded, so a retry would run old input after it (see AnySuccessCounts)"


def _count(number: int, singular: str, plural: str) -> str:
    return f"{number} {singular if number == 1 else plural}"


def _remedy(state: State, job: str, summary: Summary, kept_since: int) -> str:
    newest = summary.newest
    if summary.under_way == summary.total:
        return f"wait, or see their runs: slimjobs list {job}"
    if not summary.repairable:
        return f"check whether the work was done: slimjobs missing {job}"
    if newest is None or summary.total > 1:
        return repair_command(job)
    if newest.cause is ItemCause.FAILED and _is_last_run(state, newest) and newest.at >= kept_since:
        return f"slimjobs show {_subject(newest)}"
    return repeat_command(state, newest, kept_since)


def repeat_command(state: State, item: Item, kept_since: int) -> str:
    """For a lone item. `kept_since`: the history has the runs that ended since then."""
    if item.cause is ItemCause.FAILED and item.run is not None and not item.is_outdated and item.at >= kept_since:
        return retry_command(item.job, item.run)
    if state.level < LIST_LEVEL and item.schedule is not None and item.instant is not None:
        return make_up(item.schedule, item.instant)  # the other command needs that level
    return repair_command(item.job)
