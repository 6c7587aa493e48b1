"""Serves queries from the state, with a view or a refusal, and checks visibility."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Sequence
from functools import partial

import msgspec

from slimjobs.core.attention import AttentionKind
from slimjobs.core.configuration.names import DEFAULT
from slimjobs.core.decide import access
from slimjobs.core.decide.errors import FieldError, Invalid, Refusal, UnknownRun, UnknownSchedule
from slimjobs.core.decide.runs.deletion import unknown_run
from slimjobs.core.decide.runs.trigger import undefined_name
from slimjobs.core.machine.leader.timetable_cache import TimetableCache
from slimjobs.core.machine.problems.problem import Problem, released_problems
from slimjobs.core.machine.requests import queries, schedule_search
from slimjobs.core.machine.stepping import UNLIMITED, VISITS_PER_JOB, StepBudget, Steps
from slimjobs.eventlog.events.names import is_basic_name
from slimjobs.eventlog.events.roles import Right, Rights
from slimjobs.eventlog.events.runs import parse_run_id
from slimjobs.projections.definitions.chains import Link
from slimjobs.projections.metrics.gauges import Gauges, gauges_of
from slimjobs.projections.queues.pools import status_of_pools
from slimjobs.projections.queues.slots import pool_holders
from slimjobs.projections.runs import listing
from slimjobs.projections.runs.visibility import is_private_run
from slimjobs.projections.schedules.listing import (
    Obstacle,
    filter_error,
    fires_of,
    listed_row,
    no_obstacle,
    owed_times,
    schedules_of,
    shown_parameters,
)
from slimjobs.projections.schedules.tables import Schedule
from slimjobs.projections.state import State
from slimjobs.projections.views import (
    DefinitionStatus,
    EditEffect,
    FireList,
    PoolStatus,
    RunDetail,
    RunPage,
    RunRow,
    ScheduleList,
    SchedulePage,
    Status,
)
lazy from slimjobs.core.decide.schedules import effects


class ReadContext(msgspec.Struct, frozen=True):
    """What a view of the state may depend on."""

    state: State
    observed: Collection[str]
    """The dependencies whose readiness is up to date."""
    problems: Callable[[State], Sequence[Problem]]
    """Describes the known problems. Called only for queries that show them, as it looks at every schedule."""
    now_ms: int
    """Estimates count from this time, or from the log's time if it is 0."""
    max_rows: int | None = None
    """The most queued runs that a status may list with the memory that is free."""
    budget: StepBudget = UNLIMITED
    """Tells a read in steps when to yield."""
    obstacles: Callable[[bool], Obstacle] = lambda _: no_obstacle
    """See `KnownProblems.obstacles`. The argument asks for details."""


def list_runs(query: queries.ListRuns, ctx: ReadContext) -> RunPage | Refusal:
    state, caller = ctx.state, query.rights
    if (refusal := _refuse_list(state, caller, Right.SEE, query.job)) is not None:
        return refusal
    try:
        after = listing.parse_cursor(query.cursor) if query.cursor is not None else listing.first_page(state)
    except listing.BadCursor:
        text = "'continue' must be taken unchanged from the Link header of the previous page."
        return Invalid((FieldError("", text),))
    page = listing.page_of_runs(state, query.job, query.status, query.limit, after, ctx.now_ms, viewer=caller)
    if caller.is_admin:
        return page
    return msgspec.structs.replace(page, rows=tuple(without_hidden_group(state, caller, row) for row in page.rows))


def show_run(query: queries.ShowRun, ctx: ReadContext) -> RunDetail | Refusal:
    state, caller = ctx.state, query.rights
    if (refusal := access.forbid_job(state, caller, Right.SEE, query.job)) is not None:
        return refusal
    if not access.may_use_run(state, caller, Right.SEE, query.run):
        return UnknownRun(query.job, query.run)
    detail = listing.detail_of_run(state, query.run, ctx.observed, ctx.now_ms)
    if detail is None or detail.job != query.job:
        return unknown_run(state, query.job, query.run)
    return detail if caller.is_admin else _detail_without_hidden_ids(state, caller, detail)


def list_schedules(query: queries.ListSchedules, ctx: ReadContext) -> ScheduleList | Refusal:
    state, job = ctx.state, query.job
    if (refusal := _refuse_list(state, query.rights, Right.READ, job)) is not None:
        return refusal
    if query.schedule is not None:
        found = state.schedules.find_in_force(job, query.schedule)
        if found is None:
            return UnknownSchedule(job, query.schedule)
        obstacle = ctx.obstacles(query.rights.is_admin)
        return ScheduleList((listed_row(state, found, shown_parameters(state, job), obstacle),))
    if error := filter_error(state, (job,), query.parameters, query.rights):
        return Invalid((FieldError("", error),))
    return schedules_of(state, job, query.parameters, query.rights, ctx.obstacles(False))


def search_schedules(query: queries.SearchSchedules, ctx: ReadContext) -> Steps[SchedulePage | Refusal]:
    refusal = None if query.job is None else _refuse_list(ctx.state, query.rights, Right.READ, query.job)
    if refusal is not None:
        return refusal
    return (yield from schedule_search.page_of_schedules(ctx.state, query, ctx.now_ms, ctx.budget, ctx.obstacles))


def _readable_schedule(state: State, query: queries.ListFires | queries.PreviewEdit) -> Schedule | Refusal:
    if (refusal := access.forbid_job(state, query.rights, Right.READ, query.job)) is not None:
        return refusal
    return state.schedules.find_in_force(query.job, query.schedule) or UnknownSchedule(query.job, query.schedule)


def list_fires(query: queries.ListFires, ctx: ReadContext) -> FireList | Refusal:
    schedule = _readable_schedule(ctx.state, query)
    if not isinstance(schedule, Schedule):
        return schedule
    fires = fires_of(schedule, query.from_ms, query.to_ms, query.limit)
    if not query.rights.has_role:
        return _fires_without_private_ids(ctx.state, fires)
    return msgspec.structs.replace(fires, owed=owed_times(ctx.state, schedule))


def preview_edit(query: queries.PreviewEdit, ctx: ReadContext) -> EditEffect | Refusal:
    schedule = _readable_schedule(ctx.state, query)
    if not isinstance(schedule, Schedule):
        return schedule
    at = max(ctx.state.at, ctx.now_ms)
    return effects.preview_edit(ctx.state, schedule, query.times, query.catches_up, TimetableCache(), at)


def show_status(query: queries.ShowStatus, ctx: ReadContext) -> Steps[Status]:
    state, caller = ctx.state, query.rights
    is_visible, select = partial(access.may_use_job, state, caller, Right.SEE), partial(_page_of_names, query)
    sees_everything = caller.is_admin and not caller.within
    definitions = listing.status_of_definitions(
        state,
        is_visible,
        ctx.now_ms,
        query.rows,
        viewer=caller,
        select=select,
        max_queued_rows=ctx.max_rows,
        obstacle=ctx.obstacles(False),
    )
    shown = []
    for status in definitions:
        shown.append(status if sees_everything else _status_without_hidden_runs(state, caller, status))
        rows = len(status.queue) + len(status.active) + len(status.schedules)
        yield from ctx.budget.spend(VISITS_PER_JOB * (1 + rows))
    pools = visible_pools(state, caller, with_holders=True)
    if not sees_everything:
        return Status(tuple(shown), (), pools)
    yield from ctx.budget.spend(len(state.queues))
    problems = tuple(released_problems(ctx.problems(state)))
    harmless = tuple(each.text for each in problems if each.kind == AttentionKind.HARMLESS_PROBLEM)
    started_by = () if query.job is None else _started_by(state, query.job)
    texts = tuple(each.text for each in problems)
    return Status(tuple(shown), texts, pools, harmless_problems=harmless, started_by=started_by)


def _started_by(state: State, job: str) -> tuple[tuple[str, tuple[str, ...]], ...]:
    """The definitions that start a job as an item of a group or as a follow-up, by the key that names the job."""
    links = {"GroupOf": Link.GROUP_OF, "OnSuccess": Link.ON_SUCCESS, "OnFailure": Link.ON_FAILURE}
    starters = {key: state.chains().parents(job, link) for key, link in links.items()}
    return tuple((key, tuple(names)) for key, names in starters.items() if names)


def show_gauges(query: queries.ShowGauges, ctx: ReadContext) -> Steps[Gauges]:
    """All gauges except those of faults. A role's patterns are not applied yet."""
    state, caller = ctx.state, query.rights
    count = sum(each.kind != AttentionKind.HARMLESS_PROBLEM for each in released_problems(ctx.problems(state)))
    gauges = yield from ctx.budget.paced(gauges_of(state, viewer=caller, problems=count), VISITS_PER_JOB)
    yield from ctx.budget.spend(len(state.queues))
    return msgspec.structs.replace(gauges, pools=visible_pools(state, caller, with_holders=False))


def _refuse_list(state: State, caller: Rights, right: Right, job: str) -> Refusal | None:
    if (refusal := access.forbid_job(state, caller, right, job)) is not None:
        return refusal
    if _is_undefined(state, job):
        return Invalid((undefined_name(job, names=access.known_names(state, caller)),))
    return None


def _page_of_names(query: queries.ShowStatus, names: list[str]) -> list[str]:
    if query.job is not None:
        names = [name for name in (query.job, DEFAULT) if name in names][:1]
    return [name for name in names if name > query.after][: query.limit]


def _status_without_hidden_runs(state: State, caller: Rights, status: DefinitionStatus) -> DefinitionStatus:
    """The role `trigger` gets only its own runs, and no schedules."""
    only_own = caller.only_owner is not None

    def shown(rows: Iterable[RunRow]) -> tuple[RunRow, ...]:
        visible = (row for row in rows if not only_own or may_see_run(state, caller, row.id))
        return tuple(without_hidden_group(state, caller, row) for row in visible)

    last_ended = shown([status.last_ended] if status.last_ended else [])
    return msgspec.structs.replace(
        status,
        queue=shown(status.queue),
        active=shown(status.active),
        last_ended=last_ended[0] if last_ended else None,
        schedules=() if only_own else status.schedules,
    )


def visible_pools(state: State, caller: Rights, *, with_holders: bool) -> tuple[PoolStatus, ...]:
    """A role sees the pools of the jobs that it may read, and an external caller none."""
    if not caller.has_role:
        return ()
    may_read = partial(access.may_use_run, state, caller, Right.READ)
    shows_job = partial(access.may_use_job, state, caller, Right.READ)
    pools = status_of_pools(state, shows_job, may_read if with_holders else None)
    shown = tuple(each for each in pools if each.jobs or (caller.is_admin and not caller.within))
    if caller.sees_all_jobs:
        return shown
    # A hold does not record its job, so a role that sees only some jobs gets no holds.
    return tuple(
        msgspec.structs.replace(each, occupied=sum(map(may_read, pool_holders(state, each.name))), holds=None)
        for each in shown
    )


def may_see_run(state: State, caller: Rights, text: str) -> bool:
    """Whether the caller may see the run with this id."""
    return (run := parse_run_id(text)) is not None and access.may_use_run(state, caller, Right.SEE, run)


def without_hidden_group(state: State, caller: Rights, row: RunRow) -> RunRow:
    """The row, without the id of its group if the caller may not see that."""
    if row.group is msgspec.UNSET or caller.sees_all_jobs or may_see_run(state, caller, row.group):
        return row
    return msgspec.structs.replace(row, group=msgspec.UNSET)


def _detail_without_hidden_ids(state: State, caller: Rights, detail: RunDetail) -> RunDetail:
    reasons = (
        msgspec.structs.replace(why, ids=tuple(each for each in why.ids if may_see_run(state, caller, each)))
        for why in detail.why
    )
    return msgspec.structs.replace(detail, row=without_hidden_group(state, caller, detail.row), why=tuple(reasons))


def _fires_without_private_ids(state: State, found: FireList) -> FireList:
    fires = (msgspec.structs.replace(each, id="") if _is_private_id(state, each.id) else each for each in found.fires)
    return FireList(tuple(fires), found.kept_from)


def _is_private_id(state: State, text: str) -> bool:
    return (run := parse_run_id(text)) is not None and is_private_run(state, run)


# The empty name is allowed: `Node.read_index` sends `ListRuns("")` only to get a linearizable read index.
def _is_undefined(state: State, job: str) -> bool:
    """Whether a name may not fall back to Default, and no definition, CronJob, run or schedule has it."""
    tables = (state.current, state.refused, state.jobs, state.schedules.by_job)
    return bool(job) and not is_basic_name(job) and not any(job in table for table in tables)
