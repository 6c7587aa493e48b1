"""The routes of the cluster: show and remove members, transfer leadership, restore a backup, reset the clock.

Names and addresses of nodes concern only operators, so external callers get 403 on all of these.
"""

from __future__ import annotations

import time
from typing import Final

import msgspec
import trio

from slimjobs.core.configuration.setting_types import NODE_NAME
from slimjobs.core.decide.commands import (
    ClockResetResult,
    Removed,
    RemoveMember,
    ResetClock,
    RestoreBackup,
    Restored,
    TransferLeadership,
    Transferred,
)
from slimjobs.core.decide.errors import Invalid, NotPossible, OutcomeUnknown, QueueFull
from slimjobs.core.machine.requests.queries import ClusterView, ShowCluster
from slimjobs.core.node.backups.document import BackupHead, UnusableBackup, errors_of, read
from slimjobs.core.node.backups.reading import read_any
from slimjobs.core.node.backups.slimfaas_cron import warnings_of
from slimjobs.core.node.service import Reply
from slimjobs.http.context import ApiContext, BadRequest, RequestContext
from slimjobs.http.openapi import examples
from slimjobs.http.openapi.wire import ClockResetJson, MemberRemovedJson, RestoredJson, TransferJson, TransferRequest
from slimjobs.http.problems import PROBLEM_TYPES, problem
from slimjobs.http.responses import HttpResponse, json_response
from slimjobs.http.routes.declaration import JSON_TYPE, READ, WRITE, BodySpec, RouteGroup, json_spec
from slimjobs.http.routes.parameters import STALE, RouteArguments, bad_request, in_path
from slimjobs.http.schemas.requests import BadBody, node_name_error, problems_of_unexpected_body, read_transfer
from slimjobs.http.schemas.responses import cluster_json

NODE: Final = in_path("name", f"^{NODE_NAME}$", "c", "The name of a node.")

group: Final = RouteGroup("cluster", external_error="Only internal callers may see or change the cluster.")


@group.add(
    "GET /cluster",
    "showCluster",
    "Show the members of the cluster and its leader",
    json_spec(200, "The cluster, as the leader sees it.", examples.CLUSTER),
    refusals=READ,
    parameters=(STALE,),
)
async def show_cluster(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    reply = api.observe(await api.service.query(ShowCluster(), arguments[STALE]))
    if not isinstance(reply.value, ClusterView):
        return api.refusal(reply, context)
    return json_response(200, cluster_json(reply.value), reply.index)


@group.add(
    "POST /cluster/transfer",
    "transferLeadership",
    "Transfer leadership to another node",
    json_spec(202, "The node was asked to take over.", TransferJson("b")),
    refusals=(*WRITE, NotPossible),
    body=BodySpec({JSON_TYPE: (TransferRequest, {"To": "b"})}),
)
async def transfer(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    try:
        to = read_transfer(arguments.request.body)
    except BadBody as error:
        raise BadRequest(Invalid(error.problems)) from None
    reply = await api.command(TransferLeadership(to), context)
    if isinstance(reply.value, Transferred):
        return json_response(202, TransferJson(reply.value.to), reply.index)
    return _failure(api, reply, context)


@group.add(
    "DELETE /cluster/members/{name}",
    "removeMember",
    "Remove a node from the cluster",
    json_spec(200, "The node was removed.", MemberRemovedJson("c")),
    refusals=(*WRITE, NotPossible),
    parameters=(NODE,),
)
async def remove(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    name = arguments[NODE]
    if (error := node_name_error(name)) is not None:
        raise bad_request(error)
    reply = await api.command(RemoveMember(name), context)
    if isinstance(reply.value, Removed):
        return json_response(200, MemberRemovedJson(reply.value.name), reply.index)
    return _failure(api, reply, context)


@group.add(
    "POST /cluster/restore",
    "restoreSchedules",
    "Restore missing schedules from a backup",
    json_spec(200, "The schedules are restored.", RestoredJson(3, 1)),
    refusals=(*WRITE, QueueFull),
    body=BodySpec({JSON_TYPE: (BackupHead, examples.BACKUP)}, required=True, is_batch=True),
    description="The body is a backup as written by `slimjobs backup`, or the `schedule-jobs-backup.json` of SlimFaas.",
)
async def restore(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    """Adds the missing schedules in one record. Repeating the request adds nothing more."""
    try:
        head = await trio.to_thread.run_sync(read_any, arguments.request.body, time.time_ns() // 1_000_000)
        backup = await trio.to_thread.run_sync(read, head)
    except UnusableBackup as error:
        raise bad_request(f"the body is not a valid backup: {error}") from None
    reply = await api.command(RestoreBackup(backup), context)
    if isinstance(reply.value, Restored):
        warnings = await trio.to_thread.run_sync(warnings_of, head)
        restored = RestoredJson(reply.value.schedules, reply.value.known, errors_of(head) or None, warnings or None)
        return json_response(200, restored, reply.index)
    return _failure(api, reply, context)


@group.add(
    "POST /cluster/reset-clock",
    "resetClock",
    "Set the log's time back to the leader's clock",
    json_spec(200, "The log is not ahead now.", ClockResetJson(True, examples.AT + 86_400_000, examples.AT)),
    refusals=(*WRITE, NotPossible),
    description="For a log that a wrong clock has put more than a minute ahead. Otherwise nothing changes.",
)
async def reset_clock(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    if problems_of_unexpected_body(arguments.request.body):
        raise bad_request("the body must be empty or {}: the log's time is always set to the leader's clock")
    reply = await api.command(ResetClock(), context)
    if isinstance(result := reply.value, ClockResetResult):
        return json_response(200, ClockResetJson(result.changed, result.from_ms, result.to_ms), reply.index)
    return _failure(api, reply, context, "It is safe to repeat it.")


def _failure(
    api: ApiContext,
    reply: Reply,
    context: RequestContext,
    advice: str = "GET /cluster shows the result once there is a leader again.",
) -> HttpResponse:
    """The response to a command that was refused, or whose outcome is unknown."""
    if not isinstance(reply.value, OutcomeUnknown):
        return api.refusal(reply, context)
    detail = f"The request may or may not have been carried out. {advice}"
    return msgspec.structs.replace(problem(PROBLEM_TYPES[OutcomeUnknown], detail, context.path, {}), index=reply.index)
