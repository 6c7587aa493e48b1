"""The routes that pause a queue, or limit it to fewer slots than its cap. They are for internal callers only."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

import msgspec

from slimjobs.core.decide.commands import QueueRestricted, RestrictQueue
from slimjobs.core.decide.errors import Invalid, NotPossible, OutcomeUnknown, UnknownQueue
from slimjobs.eventlog.events.queues import QueueEvent, QueueLimitChanged, QueueResumed
from slimjobs.http.context import ApiContext, BadRequest, RequestContext
from slimjobs.http.openapi.examples import AT
from slimjobs.http.openapi.wire import QueueJson, QueueLimitRequest, QueuePauseRequest
from slimjobs.http.problems import PROBLEM_TYPES, problem
from slimjobs.http.responses import HttpResponse, json_response
from slimjobs.http.routes.declaration import JSON_TYPE, WRITE, BodySpec, RouteGroup, json_spec
from slimjobs.http.routes.parameters import JOB, RouteArguments
from slimjobs.http.schemas.requests import BadBody, problems_of_unexpected_body, read_limit, read_pause
from slimjobs.http.schemas.responses import QueueLimitJson, QueuePauseJson, limit_json, pause_json

REFUSALS: Final = (*WRITE, UnknownQueue, NotPossible)
UNRESTRICTED: Final = QueueJson("fibonacci", None, None)

group: Final = RouteGroup("queues", external_error="Only internal callers may pause or limit a queue.")


@group.add(
    "POST /queues/{name}/pause",
    "pauseQueue",
    "Start no more runs of a job",
    json_spec(200, "The queue is paused.", QueueJson("fibonacci", QueuePauseJson(AT, -1, "maintenance"), None)),
    refusals=REFUSALS,
    parameters=(JOB,),
    body=BodySpec({JSON_TYPE: (QueuePauseRequest, {"Reason": "maintenance"})}),
    description="Triggers are still accepted, and active runs go on. Pausing again replaces `Until` and `Reason`.",
)
async def pause_queue(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    return await _restrict(api, context, _read(read_pause, arguments))


@group.add(
    "POST /queues/{name}/resume",
    "resumeQueue",
    "End the pause of a queue",
    json_spec(200, "The queue is not paused. Its limit, if any, stays.", UNRESTRICTED),
    refusals=REFUSALS,
    parameters=(JOB,),
)
async def resume_queue(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    if problems := problems_of_unexpected_body(arguments.request.body):
        raise BadRequest(Invalid(problems))
    return await _restrict(api, context, QueueResumed(arguments[JOB]))


@group.add(
    "PUT /queues/{name}/limit",
    "limitQueue",
    "Run fewer runs of a job at once",
    json_spec(200, "The limit is in force.", QueueJson("fibonacci", None, QueueLimitJson(AT, -1, "", 1))),
    refusals=REFUSALS,
    parameters=(JOB,),
    body=BodySpec({JSON_TYPE: (QueueLimitRequest, {"Limit": 1})}, required=True),
    description="Active runs above the limit go on; no run starts until fewer hold a slot.",
)
async def limit_queue(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    return await _restrict(api, context, _read(read_limit, arguments))


@group.add(
    "DELETE /queues/{name}/limit",
    "removeQueueLimit",
    "Remove the limit of a queue",
    json_spec(200, "The queue has no limit. Its pause, if any, stays.", UNRESTRICTED),
    refusals=REFUSALS,
    parameters=(JOB,),
)
async def remove_limit(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    return await _restrict(api, context, QueueLimitChanged(arguments[JOB]))


def _read(reader: Callable[[str, bytes], QueueEvent], arguments: RouteArguments) -> QueueEvent:
    try:
        return reader(arguments[JOB], arguments.request.body)
    except BadBody as error:
        raise BadRequest(Invalid(error.problems)) from None


async def _restrict(api: ApiContext, context: RequestContext, change: QueueEvent) -> HttpResponse:
    reply = await api.command(RestrictQueue(change), context)
    if isinstance(result := reply.value, QueueRestricted):
        queue = QueueJson(change.job, pause_json(result.pause, internal=True), limit_json(result.limit, internal=True))
        return json_response(200, queue, reply.index)
    if isinstance(result, OutcomeUnknown):
        detail = "The queue may or may not have been changed. Repeat the request, or look at /jobs/status."
        unknown = problem(PROBLEM_TYPES[OutcomeUnknown], detail, context.path, {})
        return msgspec.structs.replace(unknown, index=reply.index)
    return api.refusal(reply, context)
