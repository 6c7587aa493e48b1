"""Words the one fault of a job that has missing work, with a command that repairs it and one that gives it up.

last run failed at 02:30                                                       slimjobs show RUN
7 runs are missing since 02:30, for acme, bolt, cirrus and 4 more; ...         slimjobs retry --missing report
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from slimjobs.core.attention import AttentionEntry, AttentionKind, AttentionSeverity
from slimjobs.core.machine.attention.remedies import Remedies, retry_command
from slimjobs.eventlog.events.definitions import Source
from slimjobs.eventlog.events.roles import EXTERNAL, Rights
from slimjobs.eventlog.events.runs import RunId, run_id_text
from slimjobs.eventlog.events.schedules import SkipReason, schedule_id_text
from slimjobs.eventlog.utc import utc_offset_seconds
from slimjobs.projections.state import DEFAULT_DEFINITION, State
from slimjobs.projections.work.missing import Item, ItemCause, ItemState, Summary

SKIP_CAUSES: Final[dict[SkipReason | None, str]] = {
    SkipReason.NO_LEADER: " because the service was down",
    SkipReason.DEADLINE: " because its starting deadline had passed",
    SkipReason.REFUSED: " because its trigger was refused",
    SkipReason.OVERLAP: " because an earlier run was still active",
    SkipReason.PASSED_OVER: " because an edit moved it into the past",
}

_UNNAMED: Final = "too many runs of undefined names have failed to keep all names, and yours may be among them"


def skip_cause(item: Item) -> str:
    """The words that follow "skipped"."""
    if item.was_absent:
        return " because the configuration lacked its schedule"
    return SKIP_CAUSES.get(item.skip_reason, "")


def kind_of(summary: Summary) -> AttentionKind:
    return AttentionKind.RUN_FAILED if summary.has_failure else AttentionKind.SCHEDULE_SKIPPED


def repair_command(job: str) -> str:
    return f"slimjobs retry --missing {job}"


def last_run_text(ended_at: int) -> str:
    """Scripts match this text in the output of `slimjobs status`."""
    return f"last run failed at {utc_offset_seconds(ended_at)}"


def similar_text(run: RunId | None) -> str:
    """Completes "may have run", for work that a caller may have sent again."""
    likeness = "equal input and another idempotency key"
    return f"with {likeness}" if run is None else f"in {run_id_text(run)}, which has {likeness}"


def doubt_text(item: Item | None) -> str:
    """Completes "may have run", for other work. While a schedule was absent, another one may have stood in for it."""
    schedule = None if item is None else item.schedule
    if item is not None and item.is_outdated and schedule is not None and schedule.source is not Source.API:
        return "or be another customer's: its schedule's input was changed without an Alias"
    was_absent = schedule is not None and schedule.kept_window_ms > 0 and schedule.source is not Source.API
    return "under another schedule or before a restore" if was_absent else "before a restore"


def lacks_all_input(summary: Summary, kept_since: int) -> bool:
    """Whether all items are failed runs that the history may have dropped, so that no retry can be advised."""
    return not summary.of_schedules and summary.newest is not None and summary.newest.at < kept_since


def missing_entry(job: str, summary: Summary, remedies: Remedies, *, with_details: bool) -> AttentionEntry:
    """The text of an alert is in the log and goes to webhooks. So it has no details: aliases, or a refusal's words."""
    viewer = remedies.viewer
    if summary.total == summary.unnamed:
        remedy = f"ask an administrator to run 'slimjobs missing {DEFAULT_DEFINITION}'"
        return AttentionEntry(
            kind_of(summary), AttentionSeverity.FAULT, _UNNAMED, remedy, job, at=summary.since, missing=1
        )
    newest = summary.newest
    about = summary.last_failure if summary.has_failure else newest
    text = "; ".join(_sentences(remedies.state, summary, viewer if with_details else EXTERNAL, remedies.kept_since))
    entry = AttentionEntry(
        kind_of(summary),
        AttentionSeverity.FAULT,
        text,
        _remedy(job, summary, remedies),
        job=job,
        subject="" if about is None else _subject(about),
        at=summary.since if about is None else about.at,
        failing_schedules=summary.failing_schedules,
        missing=summary.total,
        under_way=summary.under_way,
        similar_count=0 if summary.has_failure else summary.schedules,
    )
    if not viewer.has_role:
        return entry
    failures = (each for each in (summary.last_failure, *summary.latest) if each and each.cause is ItemCause.FAILED)
    failing = next((each.schedule for each in failures if each.schedule), None)
    is_repairable = summary.repairable > 1 and not lacks_all_input(summary, remedies.kept_since)
    return replace(
        entry,
        alias=about.schedule.alias if about and about.schedule else "",
        newest_failing="" if failing is None else failing.alias or schedule_id_text(failing.schedule),
        failed_runs=tuple(_triggered_failures(summary)),
        absent=summary.absent,
        make_up_command=repair_command(job) if is_repairable else "",
        dismiss_command=f"slimjobs dismiss {_narrowest(job, summary, remedies.kept_since)}",
    )


def _triggered_failures(summary: Summary) -> Iterator[str]:
    """The aliases of schedules are in the fault's text, but only the history knows whose a triggered run was."""
    for item in summary.latest:
        if item.cause is ItemCause.FAILED and item.schedule is None and item.run is not None:
            yield run_id_text(item.run)


def _subject(item: Item) -> str:
    """Its failed run, or else its schedule."""
    if item.run is not None and (item.cause is ItemCause.FAILED or item.schedule is None):
        return run_id_text(item.run)
    return "" if item.schedule is None else schedule_id_text(item.schedule.schedule)


def _narrowest(job: str, summary: Summary, kept_since: int) -> str:
    """The job may have other work that is still wanted, also in paused schedules."""
    newest = summary.newest
    if newest is None:
        return job
    if summary.total == 1 and (newest.schedule is None or newest.at >= kept_since):
        return f"{job}/{_subject(newest)}"
    is_of_one_schedule = summary.schedules == 1 and summary.of_schedules == summary.total
    if newest.schedule is not None and is_of_one_schedule and not (summary.removed or summary.suspected):
        return f"{job}/{schedule_id_text(newest.schedule.schedule)}"
    return job


def _is_last_run(state: State, item: Item) -> bool:
    version = state.definition_for(item.job)
    last = None if version is None else state.work.of(version.name).failure
    return item.cause is ItemCause.FAILED and last is not None and last.run == item.run


# The text -----------------------------------------------------------------------------------------------------------


def _sentences(state: State, summary: Summary, viewer: Rights, kept_since: int) -> Iterator[str]:
    newest = summary.newest
    failure = summary.last_failure
    is_lone = summary.total == 1 and newest is not None
    if not is_lone and summary.total > summary.removed + summary.suspected:
        yield _extent(summary, viewer)
    if newest is not None:
        yield _cause(state, newest, viewer, is_lone=is_lone)
        if failure is not None and newest.cause is not ItemCause.FAILED:
            yield f"a run failed at {utc_offset_seconds(failure.at)}"
    if _awaits_acceptance(summary):
        yield f"{'it waits' if is_lone else 'the latest waits'} until its trigger is accepted"
    elif summary.under_way == summary.total:
        yield "its work is under way" if is_lone else "all are under way"
    elif summary.under_way:
        yield f"{_count(summary.under_way, 'is', 'are')} under way"
    if summary.unknown > summary.similar:
        yield f"{'its work' if is_lone else summary.unknown - summary.similar} may have run {doubt_text(newest)}"
    if summary.similar:
        run = newest.similar_run if newest is not None and is_lone else None
        yield f"{'its work' if is_lone else summary.similar} may have run {similar_text(run)}"
    if summary.oldest_input_at < kept_since:
        yield f"{'it is' if is_lone else 'the oldest is'} older than the retention, which drops a run's input"
    if counted := summary.counted - summary.removed - summary.unnamed - summary.suspected:
        yield f"{_count(counted, 'is', 'are')} only counted"
    if summary.unnamed:
        yield _UNNAMED
    if summary.is_job_absent:
        yield "the job is not in the configuration"
    elif summary.absent:
        whose = "its schedule is" if is_lone else f"the schedule of {summary.absent} is"
        yield f"{whose} no longer in the configuration"
    if summary.removed_period is not None:
        period = " to ".join(map(utc_offset_seconds, dict.fromkeys(summary.removed_period)))
        yield f"a removed schedule has left {_count(summary.removed, 'missing time', 'missing times')}: {period}"
    if summary.unpaired_at is not None:
        edit = f"an edit at {utc_offset_seconds(summary.unpaired_at)} removed a schedule and added another"
        yield f"{edit}, which may have lost or doubled a day or dropped a pause; an Alias prevents that"
    if summary.forgotten_at is not None:
        forgotten = f"an absent schedule was forgotten at {utc_offset_seconds(summary.forgotten_at)} for lack of room"
        yield f"{forgotten}, so its pause and its days since the removal are in no list"
    if summary.exceeds_window:
        yield "slimjobs makes up no time that is older than CatchUpSeconds"
    if summary.has_newer_success and summary.repairable and not lacks_all_input(summary, kept_since):
        yield "a newer run has succeeded, so a retry would run old input after it"


def _awaits_acceptance(summary: Summary) -> bool:
    """Whether all items count as under way, but the newest has no run because its trigger was refused."""
    newest = summary.newest
    is_refused = newest is not None and newest.skip_reason is SkipReason.REFUSED and newest.next_run is None
    return is_refused and summary.under_way == summary.total


def _extent(summary: Summary, viewer: Rights) -> str:
    text = f"{_count(summary.total, 'run is', 'runs are')} missing since {utc_offset_seconds(summary.since)}"
    aliases = [each.schedule.alias for each in summary.latest if each.schedule and each.schedule.alias]
    if aliases and viewer.has_role:
        more = summary.schedules - len(aliases)
        return f"{text}, for {', '.join(aliases)}{f' and {more} more' if more else ''}"
    return f"{text}, in {summary.schedules} schedules" if summary.schedules > 1 else text


def _cause(state: State, item: Item, viewer: Rights, *, is_lone: bool) -> str:
    at = utc_offset_seconds(item.at)
    instant = item.instant or item.at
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
            return f"its run for {utc_offset_seconds(instant)} was stopped"
        case ItemCause.UNKNOWN:
            return f"no success is recorded for {utc_offset_seconds(instant)}"
    text = f"its run for {utc_offset_seconds(instant)} was skipped{skip_cause(item)}"
    if is_lone and item.since < instant:
        return f"{text}; its work has been missing since {utc_offset_seconds(item.since)}"
    return text


def _count(number: int, singular: str, plural: str) -> str:
    return f"{number} {singular if number == 1 else plural}"


# The remedy ---------------------------------------------------------------------------------------------------------


def _remedy(job: str, summary: Summary, remedies: Remedies) -> str:
    state, viewer, kept_since = remedies
    newest = summary.newest
    lone = newest if summary.total == 1 else None
    if _awaits_acceptance(summary):
        return f"see whether the schedule can run: slimjobs schedule list {job}"
    if summary.under_way == summary.total:
        return f"wait, or see {'the run' if lone else 'their runs'}: slimjobs list {job}"
    if lone is not None and summary.repairable and _is_last_run(state, lone) and lone.at >= kept_since:
        return f"slimjobs show {_subject(lone)}"
    if not viewer.has_role:
        return f"ask an operator to run 'slimjobs missing {job}'"
    if summary.absent and not summary.repairable:
        return f"declare the {'job' if summary.is_job_absent else 'schedule'} again, then: {repair_command(job)}"
    if newest is None or not summary.repairable:
        return _manual_repair(job, summary)
    if lacks_all_input(summary, kept_since):
        return f"trigger the work again with its input, and dismiss what then stays listed: slimjobs missing {job}"
    if lone is None:
        return repair_command(job)
    needs_run = newest.state is ItemState.MISSING and not newest.may_have_run
    return repeat_command(state, newest, kept_since) if needs_run else f"slimjobs missing {job}"


def _manual_repair(job: str, summary: Summary) -> str:
    """For the items that `retry --missing` leaves out."""
    if summary.unknown:
        return f"check whether the work was done: slimjobs missing {job}"
    if summary.counted == summary.suspected:
        return f"check its days and pauses with 'slimjobs schedule list {job}'; then: slimjobs dismiss {job}"
    if summary.counted == summary.removed + summary.suspected:
        return f"check their work; if needed, run a present schedule with --for; then: slimjobs dismiss {job}"
    if summary.of_schedules > summary.removed + summary.suspected:
        return f"repeat them with 'slimjobs schedule run {job} --from DAY --to DAY', then dismiss them"
    return f"repeat them with 'slimjobs retry --job {job} --failed --since TIME', then dismiss them"


def repeat_command(state: State, item: Item, kept_since: int) -> str:
    """For one item. `kept_since`: the history has the runs that ended since then."""
    has_run = item.cause is not ItemCause.FOLLOW_UP_DROPPED and item.at >= kept_since
    version = state.definition_for(item.job)
    if version and version.definition.replace_queued and version.definition.requeue:
        has_run = False  # if a newer run has replaced its next try, a retry by its id is refused
    if item.run is not None and has_run and not item.is_outdated:
        return retry_command(item.job, item.run)
    return repair_command(item.job)
