"""Dismisses the items that a caller has seen, and leaves the newer ones.

Ada has read three failures, and a fourth joins them before she confirms. The leader refuses to dismiss the whole job.
So the three are dismissed one by one, and the leader checks each of them again.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from msgspec.structs import replace

from slimjobs.core.decide import errors
from slimjobs.core.decide.commands import Dismissed, DismissJob, DismissRun, DismissSchedule, Seen
from slimjobs.core.machine.attention.missing_parts import Selection
from slimjobs.core.node.history.api import HistoryError
from slimjobs.core.node.service import Reply
from slimjobs.eventlog.events.runs import RunId, parse_run_id
from slimjobs.eventlog.events.schedules import ScheduleId
from slimjobs.eventlog.raft.types import Index
from slimjobs.http.context import ApiContext, BadRequest, RequestContext
from slimjobs.http.routes.missing.selection import ListReader
from slimjobs.projections.history.rows import NO_RUN
from slimjobs.projections.history.views import HistoryStatus, RunFilter

MAX_SINGLE_DISMISSALS: Final = 100
"""Each takes a commit, so one request dismisses only so many items one by one."""


class ListDismissal(NamedTuple):
    reply: Reply
    left: int = 0
    """The items that the list still has."""
    has_more: bool = False
    """Some of those were seen, so the request must be repeated."""


async def send_dismissal(api: ApiContext, context: RequestContext, command: DismissRun | DismissSchedule) -> Reply:
    """The history completes the command, and the leader decides it."""
    completed = await api.read_history(context, lambda history: history.complete_dismissal(command))
    return await api.command(completed, context)


async def dismiss_by_id(
    api: ApiContext, context: RequestContext, job: str, item: str, note: str, seen: Seen | None
) -> Reply:
    text, _, instant = item.partition("-")
    run = parse_run_id(text) or NO_RUN  # the id of a schedule has the same form
    rights = context.rights.as_fields()
    of_schedule = DismissSchedule(
        job, ScheduleId(run), note=note, instant=int(instant) if instant else None, condition=seen, **rights
    )
    reply = await send_dismissal(api, context, of_schedule)
    if isinstance(reply.value, errors.UnknownSchedule) and not instant:
        return await _dismiss_run_item(api, context, job, run, note, seen)
    return reply


async def _dismiss_run_item(
    api: ApiContext, context: RequestContext, job: str, run: RunId, note: str, seen: Seen | None
) -> Reply:
    command = DismissRun(job, run, note=note, condition=seen, **context.rights.as_fields())
    row = (await api.read_history(context, lambda history: history.row(run))).value
    if row is not None and row.status is HistoryStatus.FAILED and job in (row.job, row.queue):
        return await send_dismissal(api, context, replace(command, job=row.job))
    return await send_dismissal(api, context, replace(command, only_if_listed=True))


async def dismiss_list(
    api: ApiContext, context: RequestContext, command: DismissJob | DismissSchedule
) -> ListDismissal:
    """Dismisses a job or a schedule. With a condition, it leaves what is newer. Raises BadRequest or `HistoryError`."""
    if isinstance(command, DismissJob):
        where = RunFilter(job=command.job)
        reply = await api.command(command, context)
    else:
        where = RunFilter(job=command.job, schedule=command.schedule)
        reply = await send_dismissal(api, context, command)
    if command.condition is None or not isinstance(reply.value, errors.Changed):
        return ListDismissal(reply)
    items, total = await (await _reader(api, context, where)).seen_items(command.condition, MAX_SINGLE_DISMISSALS)
    one = replace(command.condition, count=1)
    count = 0
    dropped = 0
    # Once an item is dismissed, a refusal would be wrong: it says that nothing was done.
    try:
        for item in items:
            if item.schedule is None:
                reply = await _dismiss_run_item(api, context, item.job, item.run or NO_RUN, command.note, one)
            else:
                reply = await dismiss_by_id(api, context, item.job, item.id, command.note, one)
            if isinstance(reply.value, Dismissed):
                count += reply.value.count
                dropped += reply.value.dropped_times
            elif not isinstance(reply.value, errors.Changed | errors.UnknownSchedule):
                return ListDismissal(Reply(reply.index, errors.OutcomeUnknown()) if count else reply)
        reader = await _reader(api, context, where)
        totals = await reader.totals()
    except BadRequest, HistoryError:
        if not count:
            raise
        return ListDismissal(Reply(reply.index, errors.OutcomeUnknown()))
    result = Reply(Index(reader.read_index), Dismissed(dropped_times=dropped, count=count))
    return ListDismissal(result, totals.total + totals.paused, total > len(items) and count > 0)


async def _reader(api: ApiContext, context: RequestContext, where: RunFilter) -> ListReader:
    return await ListReader.open(api, context, Selection(where), stale=False)
