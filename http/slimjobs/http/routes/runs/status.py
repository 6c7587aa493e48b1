"""The status of work: a run together with its automatic tries, by the id that its trigger returned.

Every status is read from the history. A request that waits reads it once before the wait and once after each try.
Only `progress=true` also asks the leader, which alone knows all reasons why a run waits.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Final

from msgspec.structs import replace

from slimjobs.core.decide.errors import Forbidden, NotPossible, UnknownRun
from slimjobs.core.machine.requests.queries import ShowRun
from slimjobs.core.node.history.api import HistoryTimeout
from slimjobs.core.node.history.work_status import FoundWork, WorkStatusJson
from slimjobs.core.node.memory.reservations import current_reservation
from slimjobs.core.ports.output import OutputQuery
from slimjobs.eventlog.events.roles import Right, Rights
from slimjobs.eventlog.events.runs import RunId, parse_run_id, run_id_text
from slimjobs.http.context import ApiContext, BadRequest, RequestContext
from slimjobs.http.progress.reader import running_output
from slimjobs.http.progress.reports import NO_REPORT, group_report
from slimjobs.http.rendering import run_json
from slimjobs.http.responses import HttpResponse, json_response
from slimjobs.http.routes import examples, parameters
from slimjobs.http.routes.declaration import JSON_TYPE, ResponseSpec, RouteGroup
from slimjobs.http.routes.runs import history, runs
from slimjobs.http.routes.runs.history_lists import start_headers
from slimjobs.projections.history.views import HistoryResult, HistoryStatus
from slimjobs.projections.runs.visibility import may_touch
from slimjobs.projections.runs.why import runs_ahead
from slimjobs.projections.views import RunDetail, RunStatus

WAIT: Final = replace(runs.WAIT, description="Wait up to this many seconds for the end of the work.")
WAIT_FOR_ONE: Final = replace(
    runs.WAIT, description="Wait up to this many seconds until one of the runs has ended or is left out."
)
IDS: Final = replace(history.IDS, description=f"The ids, with commas; at most {history.MAX_IDS}.", required=True)
PROGRESS: Final = parameters.switch("progress", "Fill in `Percent`, `ProgressText`, `Why` and `RunsAhead`.")

EXAMPLE: Final = WorkStatusJson(
    id=examples.ID,
    current_id=examples.ID,
    job="fibonacci",
    status=HistoryStatus.SUCCEEDED,
    has_ended=True,
    tries=1,
    position_in_queue=None,
    parameters={"NUMBER": "10"},
    reason=None,
    exit_code=0,
    result="55",
    result_truncated=False,
    result_masked=False,
    replaced_by=None,
    retried_as=None,
    percent=None,
    progress_text=None,
    why=None,
    runs_ahead=None,
    attempt_reason="Completed",
)

_REFUSALS: Final = (*history.REFUSALS, NotPossible)  # a simulation refuses to wait beyond its horizon

group: Final = RouteGroup("runs", right=Right.SEE, short=True)


@group.add(
    "GET /runs/{id}/status",
    "showWorkStatus",
    "Show how a run and its automatic tries stand, or wait for their end",
    ResponseSpec(200, "The status of the work.", {JSON_TYPE: (WorkStatusJson, EXAMPLE)}, history.START_HEADERS),
    refusals=(*_REFUSALS, UnknownRun),
    parameters=(parameters.RUN, WAIT, PROGRESS, parameters.STALE),
    description="It answers for as long as the history has the run. A wait may end early, so check `HasEnded`.",
)
async def show_work_status(
    api: ApiContext, context: RequestContext, arguments: parameters.RouteArguments
) -> HttpResponse:
    if (run := parse_run_id(arguments[parameters.RUN])) is None:
        return history.invalid_id(arguments[parameters.RUN], context)
    found = await _read_after_wait(api, context, (run,), arguments[WAIT], stale=arguments[parameters.STALE])
    report = NO_REPORT
    if arguments[PROGRESS] and (output := _running_output(found.value, context.rights)):
        del found  # the orchestrator may take long, so the status is read again afterwards
        current_reservation().release()
        printed = await api.progress.read(output, context.caller, context.path, context.trace.request)
        found = await _read_after_wait(api, context, (run,), 0, stale=True)
        report = printed if _running_output(found.value, context.rights) == output else NO_REPORT
    if not found.value:
        return history.no_such_run(run, found.start, found.index, context)
    [work] = found.value
    status = _with_position(api, work)
    if arguments[PROGRESS]:
        if work.items is not None:
            report = group_report(work.items)
        status = replace(status, percent=report.percent, progress_text=report.text, why=())
    if arguments[PROGRESS] and not status.has_ended:
        query = ShowRun(status.job, work.current.id, **context.rights.as_fields())
        reply = await api.view(query, arguments[parameters.STALE])
        if isinstance(reply.value, RunDetail):
            status = _with_reasons(status, reply.value, context.rights)
        elif not isinstance(reply.value, UnknownRun | Forbidden):  # it has just left the lists, or become private
            return api.refusal(reply, context)
    return json_response(200, status, found.index, start_headers(found.start))


@group.add(
    "GET /runs/status",
    "listWorkStatuses",
    "Show the status of several runs, or wait until one has ended",
    ResponseSpec(
        200,
        "The statuses, in the order of the ids. An id that the history does not have for this caller is left out.",
        {JSON_TYPE: (Sequence[WorkStatusJson], [EXAMPLE])},
        history.START_HEADERS,
    ),
    refusals=_REFUSALS,
    parameters=(IDS, WAIT_FOR_ONE, parameters.STALE),
    description="To wait for the next end, leave out the ids that have ended.",
)
async def list_work_statuses(
    api: ApiContext, context: RequestContext, arguments: parameters.RouteArguments
) -> HttpResponse:
    if not arguments[IDS]:
        raise parameters.bad_request(f"the parameter 'id' is required: {IDS.expected}")
    stale = arguments[parameters.STALE]
    found = await _read_after_wait(api, context, arguments[IDS], arguments[WAIT_FOR_ONE], stale=stale, both=True)
    statuses = [_with_position(api, work) for work in found.value]
    return json_response(200, statuses, found.index, start_headers(found.start))


async def _read_work(
    api: ApiContext, context: RequestContext, ids: Sequence[RunId], *, stale: bool, both: bool
) -> HistoryResult[list[FoundWork]]:
    """The work of these ids. `both` asks both clauses of a role such as `trigger deploy read report`."""
    found = await api.read_history(context, lambda queries: queries.work_statuses(ids), stale=stale)
    if both and context.rights.other is not None and len(found.value) < len(ids):
        other = context.with_rights(context.rights.by_other_clause())
        more = await api.read_history(other, lambda queries: queries.work_statuses(ids), stale=stale)
        by_id = {work.status.id: work for work in (*more.value, *found.value)}
        found.value[:] = [by_id[text] for text in map(run_id_text, ids) if text in by_id]
    return found


async def _read_after_wait(
    api: ApiContext, context: RequestContext, ids: Sequence[RunId], seconds: float, *, stale: bool, both: bool = False
) -> HistoryResult[list[FoundWork]]:
    """The work of these ids, once one has ended or is missing, the time is up, or the node stops."""
    while True:
        try:
            found = await _read_work(api, context, ids, stale=stale, both=both)
        except HistoryTimeout:  # its own text advises filters that these routes do not have
            raise HistoryTimeout("The history of this node is busy. Try again, or ask another node.") from None
        unfinished = [work.current.id for work in found.value if not work.status.has_ended]
        seconds = context.limit_wait(seconds)
        if len(unfinished) < len(ids) or seconds <= 0:
            return found
        wait = partial(api.service.wait_for_end, unfinished, found.index, seconds)
        del found  # a request that waits holds only its ids
        current_reservation().release()
        if isinstance(left := await api.unless_stopped(wait), NotPossible):
            raise BadRequest(left)
        seconds = left or 0


def _running_output(found: Sequence[FoundWork], viewer: Rights) -> OutputQuery | None:
    return running_output(found[0].current) if found and may_touch(viewer, found[0].current.external) else None


def _with_position(api: ApiContext, work: FoundWork) -> WorkStatusJson:
    position = api.service.queue_position(work.current.id) if work.status.status is HistoryStatus.QUEUED else 0
    return replace(work.status, position_in_queue=position) if position > 0 else work.status


def _with_reasons(status: WorkStatusJson, detail: RunDetail, viewer: Rights) -> WorkStatusJson:
    ahead = runs_ahead(detail.why) if detail.row.status is RunStatus.QUEUED else None
    return replace(status, why=run_json(detail, viewer).why, runs_ahead=ahead)
