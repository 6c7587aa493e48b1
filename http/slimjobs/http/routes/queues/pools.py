"""The routes that list and pause pools. A pool spans jobs, so only administrators may pause one."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import msgspec

from slimjobs.core.configuration.names import pool_name_error
from slimjobs.core.decide.commands import PausePool, QueueRestricted
from slimjobs.core.decide.errors import Changed, NotPossible, UnknownPool
from slimjobs.core.machine.requests.queries import ShowStatus
from slimjobs.eventlog.events.names import lower_case
from slimjobs.eventlog.events.queues import PoolPaused, PoolResumed
from slimjobs.eventlog.events.roles import Right
from slimjobs.http.context import ApiContext, RequestContext
from slimjobs.http.rendering import PoolJson, pause_json, pool_json
from slimjobs.http.responses import HttpResponse, json_response
from slimjobs.http.routes.bodies import BadBody, problems_of_unexpected_body
from slimjobs.http.routes.common.conditions import IF_VERSION, condition_of
from slimjobs.http.routes.common.job_patterns import JOBS, narrowed
from slimjobs.http.routes.declaration import JSON_TYPE, READ, WRITE, ResponseSpec, RouteGroup, json_spec
from slimjobs.http.routes.examples import ID
from slimjobs.http.routes.parameters import JOB_NAME, STALE, RouteArguments, bad_request, in_path
from slimjobs.http.routes.queues.queues import EXAMPLE_PAUSE, PAUSE_BODY, REASON, UNTIL, QueueJson
from slimjobs.projections.views import Status


def _parse_pool_name(text: str) -> str:
    if error := pool_name_error(name := lower_case(text)):
        raise bad_request(error)
    return name


POOL: Final = msgspec.structs.replace(
    in_path("pool", JOB_NAME, "all", "A pool of the configuration, or `all`."), parse=_parse_pool_name
)
REFUSALS: Final = (*WRITE, UnknownPool, NotPossible, Changed)
_EXAMPLE: Final = PoolJson("all", slots=20, occupied=1, queued=0, pause=None, jobs=["fibonacci"], holders=[ID])

group: Final = RouteGroup("queues", external_error="Only internal callers may see or pause pools.")


@group.add(
    "GET /pools",
    "listPools",
    "List the pools",
    ResponseSpec(200, "The pool `all`, then the others by name.", {JSON_TYPE: (Sequence[PoolJson], [_EXAMPLE])}),
    right=Right.READ,
    refusals=READ,
    parameters=(JOBS, STALE),
    shared=True,
)
async def list_pools(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    caller = (await narrowed(api, context, arguments)).caller
    reply = await api.view(
        ShowStatus(limit=0, within=caller.rights.within, **caller.rights.as_fields()), arguments[STALE]
    )
    if not isinstance(reply.value, Status):
        return api.refusal(reply, context)
    return json_response(200, [pool_json(each, caller.rights) for each in reply.value.pools], reply.index)


@group.add(
    "POST /pools/{pool}/pause",
    "pausePool",
    "Start no more runs of a pool's jobs",
    json_spec(200, "The pool is paused.", QueueJson("all", EXAMPLE_PAUSE, None)),
    refusals=REFUSALS,
    parameters=(POOL, IF_VERSION),
    body=PAUSE_BODY,
    description="Triggers are still accepted, and active runs go on, so pausing `all` drains the service.",
)
async def pause_pool(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    body = PAUSE_BODY.read(arguments.request.body)
    return await _change(api, context, arguments, PoolPaused(arguments[POOL], body[UNTIL], body[REASON] or ""))


@group.add(
    "POST /pools/{pool}/resume",
    "resumePool",
    "End the pause of a pool",
    json_spec(200, "The pool is not paused. Pauses of its queues stay.", QueueJson("all", None, None)),
    refusals=REFUSALS,
    parameters=(POOL, IF_VERSION),
)
async def resume_pool(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    if problems := problems_of_unexpected_body(arguments.request.body):
        raise BadBody(problems)
    return await _change(api, context, arguments, PoolResumed(arguments[POOL]))


async def _change(
    api: ApiContext, context: RequestContext, arguments: RouteArguments, change: PoolPaused | PoolResumed
) -> HttpResponse:
    reply = await api.command(PausePool(change, condition=condition_of(context, arguments)), context)
    if isinstance(result := reply.value, QueueRestricted):
        return json_response(200, QueueJson(change.pool, pause_json(result.pause, context.rights), None), reply.index)
    return api.failure(reply, context, "The pool may or may not have been changed. Repeat the request, or see /pools.")
