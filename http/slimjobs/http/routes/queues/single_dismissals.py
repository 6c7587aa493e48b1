"""The routes that dismiss one schedule or one run. The history completes the command, and the leader decides it."""

from __future__ import annotations

from typing import Final

import msgspec

from slimjobs.core.decide import errors
from slimjobs.core.decide.commands import Dismissed, DismissRun, DismissSchedule
from slimjobs.core.node.service import Reply
from slimjobs.eventlog.events.aliases import parse_schedule
from slimjobs.eventlog.events.roles import Right
from slimjobs.eventlog.events.runs import parse_run_id
from slimjobs.eventlog.events.schedules import schedule_id_text
from slimjobs.eventlog.raft.types import Index
from slimjobs.http.context import ApiContext, RequestContext
from slimjobs.http.responses import HttpResponse, json_response, schema_name
from slimjobs.http.routes import examples
from slimjobs.http.routes.bodies import BadBody
from slimjobs.http.routes.declaration import WRITE, RouteGroup, json_spec
from slimjobs.http.routes.parameters import JOB, RUN, RouteArguments
from slimjobs.http.routes.queues.queues import DISMISSAL_BODY, NOTICES, REASON
from slimjobs.http.routes.runs.history import invalid_id, no_such_run
from slimjobs.http.routes.schedules.references import SCHEDULE, invalid_reference, schedule_refusal
from slimjobs.projections.history.views import HistoryStatus

_UNKNOWN: Final = "It may or may not have been dismissed. Look at /changes."
_COMMON: Final = "Other failures stay. With `CatchUpSeconds`, queued runs of the dismissed times are cancelled."


@schema_name("SingleDismissal")
class SingleDismissalJson(msgspec.Struct, frozen=True, rename="pascal"):
    """The job, and the id of its schedule or run. `DroppedTimes` is as for the dismissal of a job."""

    name: str
    id: str
    dropped_times: int


_DISMISSED: Final = json_spec(200, "It no longer needs attention.", SingleDismissalJson("fibonacci", examples.ID, 0))

group: Final = RouteGroup(
    "queues", right=Right.OPERATE, external_error="Only internal callers may dismiss a job's faults."
)


@group.add(
    "POST /job-schedules/{name}/{id}/dismiss",
    "dismissSchedule",
    "Dismiss the failures and owed times of one schedule",
    _DISMISSED,
    refusals=(*WRITE, errors.UnknownSchedule, errors.NotPossible, 503),
    parameters=(JOB, SCHEDULE),
    body=DISMISSAL_BODY,
    description=_COMMON,
)
async def dismiss_schedule(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    job = arguments[JOB]
    schedule = parse_schedule(job, arguments[SCHEDULE])
    if schedule is None:
        return await invalid_reference(api, context, job, arguments[SCHEDULE])
    note = _read_note(arguments)
    reply = await _send(api, context, DismissSchedule(job, schedule, note=note, **context.rights.as_fields()))
    if isinstance(reply.value, errors.UnknownSchedule):
        return schedule_refusal(api, context, reply, arguments[SCHEDULE])
    return _response(api, context, reply, job, schedule_id_text(schedule))


@group.add(
    "POST /runs/{id}/dismiss",
    "dismissRun",
    "Dismiss one failure and its scheduled time",
    _DISMISSED,
    refusals=(*WRITE, errors.UnknownRun, errors.WrongState, errors.NotPossible, 503),
    parameters=(RUN,),
    body=DISMISSAL_BODY,
    description=f"It covers the failures so far of the run's tries, retries and make-ups. {_COMMON}",
)
async def dismiss_run(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    run = parse_run_id(arguments[RUN])
    if run is None:
        return invalid_id(arguments[RUN], context)
    note = _read_note(arguments)
    found = await api.read_history(context, lambda history: history.row(run))
    row = found.value
    if row is None:
        return no_such_run(run, found.start, found.index, context)
    if row.status not in (HistoryStatus.FAILED, HistoryStatus.DELETED):
        refusal = errors.WrongState(run, row.status, row.reason, "only a run that has failed can be dismissed")
        return api.refusal(Reply(Index(found.index), refusal), context)
    reply = await _send(api, context, DismissRun(row.job, run, note=note, **context.rights.as_fields()))
    return _response(api, context, reply, row.job, arguments[RUN])


def _read_note(arguments: RouteArguments) -> str:
    body = DISMISSAL_BODY.read(arguments.request.body)
    if body[NOTICES]:
        raise BadBody((errors.FieldError("/Notices", "must not be set: only a whole job has notices"),))
    return body[REASON] or ""


async def _send(api: ApiContext, context: RequestContext, command: DismissRun | DismissSchedule) -> Reply:
    completed = await api.read_history(context, lambda history: history.complete_dismissal(command))
    return await api.command(completed, context)


def _response(api: ApiContext, context: RequestContext, reply: Reply, job: str, dismissed: str) -> HttpResponse:
    if isinstance(reply.value, Dismissed):
        return json_response(200, SingleDismissalJson(job, dismissed, reply.value.dropped_times), reply.index)
    return api.failure(reply, context, _UNKNOWN)
