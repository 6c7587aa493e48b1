"""The routes that dismiss one schedule, run or item. The history completes the command, and the leader decides it."""

from __future__ import annotations

from functools import partial
from typing import Annotated, Final

import msgspec

from slimjobs.core.configuration.readers import Field, matching_string
from slimjobs.core.decide import errors
from slimjobs.core.decide.commands import Dismissed, DismissRun, DismissSchedule, Seen
from slimjobs.core.node.history.api import HistoryQueries
from slimjobs.core.node.service import Reply
from slimjobs.eventlog.events.aliases import parse_schedule
from slimjobs.eventlog.events.roles import Right
from slimjobs.eventlog.events.runs import RunId, parse_run_id
from slimjobs.eventlog.events.schedules import schedule_id_text
from slimjobs.eventlog.raft.types import Index
from slimjobs.http.context import ApiContext, RequestContext
from slimjobs.http.responses import HttpResponse, json_response, schema_name
from slimjobs.http.routes import examples
from slimjobs.http.routes.bodies import BadBody, Body
from slimjobs.http.routes.common.conditions import IF_SEEN
from slimjobs.http.routes.declaration import WRITE, RouteGroup, json_spec
from slimjobs.http.routes.parameters import JOB, RUN, RouteArguments
from slimjobs.http.routes.queues.queues import DISMISSAL_BODY, NOTICES, REASON
from slimjobs.http.routes.runs.history import invalid_id, no_such_run
from slimjobs.http.routes.schedules.references import SCHEDULE, invalid_reference, schedule_refusal
from slimjobs.http.routes.triggers.trigger_bodies import NAME
from slimjobs.projections.history.views import HistoryStatus
lazy from slimjobs.http.routes.missing.dismissing import ListDismissal, dismiss_by_id, dismiss_list, send_dismissal

_UNKNOWN: Final = "It may or may not have been dismissed. Look at /changes."
_COMMON: Final = "Other failures stay. Queued retries and make-ups of the dismissed work are cancelled."


@schema_name("SingleDismissal")
class SingleDismissalJson(msgspec.Struct, frozen=True, rename="pascal"):
    """The job, and the id of its schedule, run or item. The other keys are as for the dismissal of a job."""

    name: str
    id: str
    dropped_times: int
    count: int | msgspec.UnsetType = msgspec.UNSET
    left: int | msgspec.UnsetType = msgspec.UNSET
    has_more: bool | msgspec.UnsetType = msgspec.UNSET


_DISMISSED: Final = json_spec(200, "It no longer needs attention.", SingleDismissalJson("fibonacci", examples.ID, 0))

_ITEM_ID: Final = "^[a-z2-7]{16}(-[1-9][0-9]{0,14})?$"
ITEM_JOB: Final = msgspec.structs.replace(NAME, key="Job")
ITEM: Final = Field(
    "Id",
    matching_string(_ITEM_ID, "the Id of an item in GET /missing"),
    required=True,
    type=Annotated[str, msgspec.Meta(pattern=_ITEM_ID)],
)
ITEM_BODY: Final = Body(
    "ItemDismissalRequest",
    "An item as `GET /missing` lists it, and a reason for other operators.",
    ITEM_JOB,
    ITEM,
    REASON,
    example={"Job": "fibonacci", "Id": examples.ID},
)

group: Final = RouteGroup(
    "queues", right=Right.OPERATE, external_error="Only internal callers may dismiss a job's faults."
)


@group.add(
    "POST /job-schedules/{name}/{id}/dismiss",
    "dismissSchedule",
    "Dismiss the failures and owed times of one schedule",
    _DISMISSED,
    refusals=(*WRITE, errors.UnknownSchedule, errors.NotPossible, errors.Changed, 503),
    parameters=(JOB, SCHEDULE, IF_SEEN),
    body=DISMISSAL_BODY,
    description=_COMMON,
)
async def dismiss_schedule(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    job = arguments[JOB]
    schedule = parse_schedule(job, arguments[SCHEDULE])
    if schedule is None:
        return await invalid_reference(api, context, job, arguments[SCHEDULE])
    note = _read_note(arguments)
    command = DismissSchedule(job, schedule, note=note, condition=arguments[IF_SEEN], **context.rights.as_fields())
    outcome = await dismiss_list(api, context, command)
    if isinstance(outcome.reply.value, errors.UnknownSchedule):
        return schedule_refusal(api, context, outcome.reply, arguments[SCHEDULE])
    return _response(api, context, arguments[IF_SEEN], outcome, job, schedule_id_text(schedule))


@group.add(
    "POST /runs/{id}/dismiss",
    "dismissRun",
    "Dismiss one failure and its scheduled time",
    _DISMISSED,
    refusals=(*WRITE, errors.UnknownRun, errors.WrongState, errors.NotPossible, errors.Changed, 503),
    parameters=(RUN, IF_SEEN),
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
    seen = arguments[IF_SEEN]
    # A group stands for its items in the list, so only the history knows that an item's failure is gone.
    if seen is not None and not seen.count and await api.read_history(context, partial(_is_dealt_with, run)):
        seen = msgspec.structs.replace(seen, count=1)
    command = DismissRun(row.job, run, note=note, condition=seen, **context.rights.as_fields())
    reply = await send_dismissal(api, context, command)
    return _response(api, context, seen, ListDismissal(reply), row.job, arguments[RUN])


def _is_dealt_with(run: RunId, history: HistoryQueries) -> bool:
    found = history.run(run).value
    if found is None:
        return False
    is_dismissed = found.dismissal and found.dismissed_while_open is not False
    return bool(is_dismissed or found.succeeded_retry or found.made_up_by or found.settled_by)


@group.add(
    "POST /missing/dismiss",
    "dismissItem",
    "Give up one item of a job's missing work",
    _DISMISSED,
    refusals=(*WRITE, errors.UnknownRun, errors.UnknownSchedule, errors.NotPossible, errors.Changed, 503),
    parameters=(IF_SEEN,),
    body=ITEM_BODY,
    description=_COMMON,
)
async def dismiss_item(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    body = ITEM_BODY.read(arguments.request.body)
    job = body[ITEM_JOB] or ""
    item = body[ITEM] or ""
    reply = await dismiss_by_id(api, context, job, item, body[REASON] or "", arguments[IF_SEEN])
    return _response(api, context, arguments[IF_SEEN], ListDismissal(reply), job, item)


def _read_note(arguments: RouteArguments) -> str:
    body = DISMISSAL_BODY.read(arguments.request.body)
    if body[NOTICES]:
        raise BadBody((errors.FieldError("/Notices", "must not be set: only a whole job has notices"),))
    return body[REASON] or ""


def _response(
    api: ApiContext, context: RequestContext, seen: Seen | None, outcome: ListDismissal, job: str, dismissed: str
) -> HttpResponse:
    reply = outcome.reply
    if not isinstance(reply.value, Dismissed):
        return api.failure(reply, context, _UNKNOWN)
    result = SingleDismissalJson(job, dismissed, reply.value.dropped_times)
    if seen is not None:
        result = msgspec.structs.replace(result, count=reply.value.count, left=outcome.left, has_more=outcome.has_more)
    return json_response(200, result, reply.index)
