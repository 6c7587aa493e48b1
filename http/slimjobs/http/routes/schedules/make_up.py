"""Serves `POST /job-schedules/{name}/{id}/run?for=TIME`, which gives one past time a run.

The state knows only a schedule's latest outcomes, so the node asks its history what has become of that time. If
a move has given its day another time, that one takes its place (see `time_runs`):

    a run has succeeded, or is unfinished      nothing starts, and the response names that run
    the latest run had the present input       it is retried, so that a group repeats only the items that lack a success
    it lacks the failed run of a group         nothing starts, since some of the group's jobs may have succeeded
    otherwise                                  a new run of the schedule; of a failed group, only the failed jobs

If the time gets a run before the leader decides, the node asks again.
"""

from __future__ import annotations

from collections.abc import Iterable
from operator import methodcaller
from typing import Final

from msgspec.structs import replace

from slimjobs.core.decide import errors
from slimjobs.core.decide.commands import RunsAccepted, RunSchedule
from slimjobs.core.decide.runs.retry_check import RetryIntent, check_retry
from slimjobs.core.decide.schedules.days import date_of_time
from slimjobs.core.machine.leader.timetable_cache import TimetableCache
from slimjobs.core.machine.requests.queries import ListFires
from slimjobs.core.machine.stepping import Steps
from slimjobs.core.node.history.api import HistoryQueries, HistoryUnavailable, TimeQuestion, TimeRuns
from slimjobs.core.node.service import Reply
from slimjobs.core.work.days import reach_days
from slimjobs.eventlog.events.roles import Right
from slimjobs.eventlog.events.runs import RunEnqueued, RunId, run_id_text
from slimjobs.eventlog.events.schedules import schedule_id_text
from slimjobs.eventlog.raft.types import Index
from slimjobs.eventlog.utc import DAY_MS, utc_seconds
from slimjobs.http.context import ApiContext, BadRequest, RequestContext
from slimjobs.http.responses import HttpResponse
from slimjobs.http.routes.missing.retrying import against_make_up
from slimjobs.http.routes.runs.retry_by_id import retry_by_id
from slimjobs.http.routes.runs.retry_requests import MAX_SELECTIONS, replay_or_refuse, with_members
from slimjobs.projections.history.views import HistoryStatus, RetrySkips, RunFilter
from slimjobs.projections.schedules.inputs import is_written_alike
from slimjobs.projections.schedules.tables import Schedule
from slimjobs.projections.state import State
from slimjobs.projections.views import FireList
from slimjobs.projections.work.missing import Item, find_item
from slimjobs.projections.work.objections import ObjectionKind
from slimjobs.projections.work.owed_days import day_of_owed

_FOR_THE_TIME: Final = RetryIntent(is_named=True, includes_unknown=True, own_time=True)
"""Whoever names a time wants it even if it was dismissed, or may have run before a restore."""


async def make_up(api: ApiContext, context: RequestContext, command: RunSchedule) -> Reply | HttpResponse:
    """The leader's reply, or the finished response. Raises `BadRequest` or `HistoryError`."""
    if not context.rights.allows(Right.OPERATE, command.job):
        return await api.command(command, context)  # the leader words the refusal
    may_retry = command.instead_of is None
    asked = command
    for _ in range(MAX_SELECTIONS):
        question = await _question(api, context, asked)
        if question is None:
            return await api.command(asked, context)
        try:
            found = await api.read_history(context, methodcaller("runs_of_time", question))
        except HistoryUnavailable:
            if asked.instant not in question.owed:  # the state does not know that it lacks a success
                raise
            return await _without_history(api, context, asked, 0)  # the question has brought the state up to date
        answer = found.value
        runs = answer.runs
        command = replace(asked, instant=answer.instant, recurrence=answer.recurrence, day=answer.day)
        if runs is None:
            return await _without_history(api, context, command, found.index)
        if runs.deciding.status is HistoryStatus.SUCCEEDED or runs.deciding.ended_at < 0 or runs.deciding.holds_slot:
            return await _has_run(api, context, command, runs, found.index)
        if may_retry and await _has_present_input(api, context, command, runs):
            response = await retry_by_id(
                api, context, runs.deciding.id, _FOR_THE_TIME, command.key, leaves_room=command.leaves_room
            )
            if runs.deciding.is_group or response.status not in (403, 404, 409):
                return response
            may_retry = False  # a role may run a schedule whose input it could not send, and no newer input outdates it
            continue
        checked = replace(command, instead_of=command.instead_of or runs.first, selected_at=found.index)
        if runs.deciding.is_group:
            jobs = await _jobs_without_success(api, context, runs.deciding.id)
            if isinstance(jobs, errors.Refusal):
                return await replay_or_refuse(api, context, command.key, jobs)
            checked = replace(checked, jobs=jobs)
        reply = await api.command(checked, context)
        if not errors.is_selection_outdated(reply.value):
            return reply
    return Reply(Index(api.newest_index), errors.SELECTION_OUTDATED)


async def _question(api: ApiContext, context: RequestContext, command: RunSchedule) -> TimeQuestion | None:
    """None if there is no such schedule."""
    query = ListFires(command.job, command.schedule, from_ms=0, to_ms=0, limit=1, **context.rights.as_fields())
    reply = await api.view(query, stale=False)
    fires = reply.value
    if isinstance(fires, errors.UnknownSchedule):
        return None
    if isinstance(fires, errors.Refusal):
        raise BadRequest(fires)
    assert isinstance(fires, FireList)

    def read(state: State) -> Steps[TimeQuestion | None]:
        yield from ()
        schedule = state.schedules.find_in_force(command.job, command.schedule)
        return None if schedule is None else time_question(state, schedule, command, fires.owed)

    question = await api.service.read_in_steps(read, reply.index)
    if isinstance(question, errors.Refusal):
        raise BadRequest(question)
    return question


def time_question(state: State, schedule: Schedule, command: RunSchedule, owed: Iterable[int]) -> TimeQuestion:
    instant = command.instant
    assert instant is not None
    plan = schedule.plan
    calendar = TimetableCache()
    reach_ms = reach_days(calendar(plan).expression) * DAY_MS
    days = {each: day_of_owed(state, schedule.schedule, each) for each in owed if abs(each - instant) <= reach_ms}
    if schedule.former_plans:  # below event level 12, they stand in for the stored days
        days = {each: date_of_time(state, schedule, calendar, each) for each in days}
    bounds = plan.not_before, plan.not_after
    return TimeQuestion(command.job, command.schedule, instant, command.recurrence, plan.recurrence, bounds, days)


async def _without_history(
    api: ApiContext, context: RequestContext, command: RunSchedule, index: int
) -> Reply | HttpResponse:
    """The history has no run for the time. The list of missing work knows whether it has had one."""
    item_id = f"{schedule_id_text(command.schedule)}-{command.instant}"

    def find(state: State) -> Steps[Item | None]:
        yield from ()
        return find_item(state, command.job, item_id)

    item = await api.service.read_in_steps(find, index)
    if isinstance(item, errors.Refusal):
        raise BadRequest(item)
    if item is None or item.run is None or item.next_run is not None or not against_make_up(api, item):
        return await api.command(command, context)
    refusal = errors.NotPossible(
        f"The history lacks the run for {utc_seconds(item.instant or 0)}, so some of the group's jobs may have "
        f"succeeded. To run them all: slimjobs retry --missing --include-unknown {command.job}"
    )
    reply = await replay_or_refuse(api, context, command.key, refusal)
    if reply.value is not refusal:
        return reply
    return with_members(api.refusal(reply, context), {"Objection": ObjectionKind.MAY_HAVE_RUN.value})


async def _has_run(
    api: ApiContext, context: RequestContext, command: RunSchedule, runs: TimeRuns, index: int
) -> Reply | HttpResponse:
    """A request that has been served before gets that run again, so that it is safe to repeat."""
    run = runs.deciding
    if command.instead_of not in (None, run.id) or not runs.has_fired:
        return Reply(Index(index), RunsAccepted((run.id,), replayed=True))
    name = f"{command.job}/{run_id_text(run.id)}"
    if run.status is HistoryStatus.SUCCEEDED:
        kind, detail = ObjectionKind.DONE, f"its run {name} has succeeded. To repeat that run, retry it"
    else:
        kind, detail = ObjectionKind.UNDER_WAY, f"its run {name} is unfinished"
    refusal = errors.NotPossible(f"{utc_seconds(run.instant)} was not missed: {detail}.")
    reply = await replay_or_refuse(api, context, command.key, refusal)
    if reply.value is not refusal:
        return reply
    return with_members(api.refusal(reply, context), {"Objection": kind.value, "OtherId": run_id_text(run.id)})


async def _jobs_without_success(
    api: ApiContext, context: RequestContext, group: RunId
) -> tuple[str, ...] | errors.Refusal | None:
    """The jobs that a retry of this failed group would repeat. None if the history lacks its items."""
    skips = RetrySkips(retried=True, done_items=True)

    def read(history: HistoryQueries) -> tuple[str, ...] | errors.Refusal | None:
        objection = check_retry(history.objections_to_items([group]).get(group, ()), _FOR_THE_TIME)
        if objection is not None:
            return errors.NotPossible(f"An item of the group {run_id_text(group)} is under way in another run.")
        items = history.items_to_retry([group], skips, api.settings.max_batch_bytes)[group]
        return tuple(each.job for each in items.requests) if items.requests or items.repaired else None

    return await api.read_history(context, read)


async def _has_present_input(api: ApiContext, context: RequestContext, command: RunSchedule, runs: TimeRuns) -> bool:
    where = RunFilter(ids=(runs.deciding.id,))
    found = await api.read_history(context, lambda history: history.retry_sources(where, RetrySkips(), 1, 0))

    def compare(state: State) -> Steps[bool]:
        yield from ()
        schedule = state.schedules.find_in_force(command.job, command.schedule)
        version = state.definition_for(command.job)
        if schedule is None or version is None or not found.value.sources:
            return False
        (source,) = found.value.sources
        run = RunEnqueued(source.id, source.job, version.number, source.overrides, source.path)
        return is_written_alike(schedule.plan.overrides, run, version.definition)

    is_alike = await api.service.read_in_steps(compare, found.index)
    if isinstance(is_alike, errors.Refusal):
        raise BadRequest(is_alike)
    return is_alike
