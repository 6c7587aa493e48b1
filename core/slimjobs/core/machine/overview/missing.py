"""Says what each job's row shows of its missing work. The list of missing work decides; this only adds it up."""

from __future__ import annotations

from slimjobs.core.machine.attention import missing_work
from slimjobs.core.machine.overview.views import MissingItems, MissingWork
from slimjobs.core.machine.stepping import StepBudget, Steps
from slimjobs.eventlog.events.roles import Rights
from slimjobs.eventlog.events.runs import run_id_text
from slimjobs.eventlog.events.schedules import schedule_id_text
from slimjobs.projections.definitions.removal_folds import is_absent_job
from slimjobs.projections.state import DEFAULT_DEFINITION, State
from slimjobs.projections.work.missing import NOTHING, Item, ItemCause, ItemState, Summary


def missing_by_job(state: State, viewer: Rights) -> Steps[dict[str, tuple[MissingItems, MissingWork | None]]]:
    """Of the definitions and absent jobs that have any. Other names belong to Default."""
    work = missing_work.MissingWork(state, viewer, StepBudget())
    found = {}
    of_default = NOTHING
    time_of_default = None
    for step in work.summaries():
        if step is None:
            yield
            continue
        job, summary = step
        time = yield from _latest_time(work, job, summary)
        if job == DEFAULT_DEFINITION or not (job in state.current or has_row_while_absent(state, viewer, job)):
            job = DEFAULT_DEFINITION
            summary = of_default = of_default.plus(summary)
            time = time_of_default = _later(time, time_of_default)
        if summary.total:
            found[job] = _items(job, summary), _times(summary, time, viewer)
    return found


def has_row_while_absent(state: State, viewer: Rights, job: str) -> bool:
    """An external caller must not learn the name of a removed job, which may have been private."""
    return viewer.has_role and is_absent_job(state, job)


def _latest_time(work: missing_work.MissingWork, job: str, summary: Summary) -> Steps[Item | None]:
    """The summary names only a few items. The list is read only if none of those is a schedule's."""
    latest = next((each for each in summary.latest if each.schedule), None)
    for item in work.items(job) if latest is None and summary.schedules else ():
        if item is None:
            yield
        elif item.schedule is not None and item.state is not ItemState.PAUSED:
            latest = _later(item, latest)
    return latest


def _later(*items: Item | None) -> Item | None:
    return max(filter(None, items), key=lambda each: each.instant or 0, default=None)


def _items(job: str, summary: Summary) -> MissingItems:
    newest = summary.newest
    return MissingItems(
        total=summary.total,
        under_way=summary.under_way,
        job=job if newest is None else newest.job,
        timestamp=summary.since if newest is None else newest.at,
        run=run_id_text(newest.run) if newest and newest.run and newest.cause is ItemCause.FAILED else None,
    )


def _times(summary: Summary, latest: Item | None, viewer: Rights) -> MissingWork | None:
    if latest is None or latest.schedule is None or latest.instant is None:
        return None
    is_single_time = summary.of_schedules == 1 and latest.since == latest.instant
    return MissingWork(
        job=latest.job,
        schedule=schedule_id_text(latest.schedule.schedule),
        scheduled_timestamp=latest.instant,
        skipped=latest.cause in (ItemCause.SKIPPED, ItemCause.UNKNOWN),
        schedules=summary.schedules,
        times=summary.of_schedules if viewer.has_role and (latest.has_own_time or is_single_time) else None,
        in_progress=summary.next_chance == 0,
    )
