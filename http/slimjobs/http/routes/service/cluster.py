"""The routes of the cluster: show and remove members, transfer leadership, restore a backup, reset the clock.

Names and addresses of nodes concern only operators, so external callers get 403 on all of these.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Annotated, Final

import msgspec
import trio

from slimjobs.core.configuration.readers import Field, checked_string
from slimjobs.core.configuration.settings.setting_types import NAME, NODE_NAME
from slimjobs.core.decide import commands
from slimjobs.core.decide.errors import NotPossible, QueueFull
from slimjobs.core.json.tree import printable
from slimjobs.core.machine.requests.queries import ClusterView, ShowCluster
from slimjobs.core.node.backups.document import BackupHead, UnusableBackup, errors_of, read
from slimjobs.core.node.backups.reading import read_any
from slimjobs.core.node.backups.slimfaas_cron import warnings_of
from slimjobs.eventlog.events.roles import Right
from slimjobs.http.context import ApiContext, RequestContext
from slimjobs.http.rendering import cluster_json
from slimjobs.http.responses import HttpResponse, json_response, schema_name
from slimjobs.http.routes import examples
from slimjobs.http.routes.bodies import Body, problems_of_unexpected_body
from slimjobs.http.routes.declaration import JSON_TYPE, READ, WRITE, BodySpec, RouteGroup, json_spec
from slimjobs.http.routes.parameters import STALE, RouteArguments, bad_request, in_path

_UNKNOWN: Final = "The request may or may not have been carried out."
_SEE_CLUSTER: Final = f"{_UNKNOWN} GET /cluster shows the result once there is a leader again."


def _node_name_error(name: str) -> str | None:
    """Why this text cannot name a node; None if it can."""
    return None if re.fullmatch(NODE_NAME, name) else f"'{printable(name)}' is not {NAME.description}"


NODE: Final = in_path("name", f"^{NODE_NAME}$", "c", "The name of a node.")

TO: Final = Field("To", checked_string(_node_name_error), type=Annotated[str, msgspec.Meta(pattern=f"^{NODE_NAME}$")])
TRANSFER_BODY: Final = Body(
    "TransferAsked",
    "The node that shall lead. By default, the one with the most up-to-date log.",
    TO,
    example={"To": "b"},
)

group: Final = RouteGroup(
    "cluster", right=Right.ADMIN, external_error="Only internal callers may see or change the cluster."
)


@schema_name("TransferTold")
class TransferJson(msgspec.Struct, frozen=True, rename="pascal"):
    """The node that was asked to take over as leader."""

    to: str


@schema_name("MemberRemoved")
class MemberRemovedJson(msgspec.Struct, frozen=True, rename="pascal"):
    """The node that was removed from the cluster."""

    name: str


@schema_name("SchedulesRestored")
class RestoredJson(msgspec.Struct, frozen=True, rename="pascal", omit_defaults=True):
    """How many schedules were restored, and how many already existed.

    For a backup of SlimFaas, `Errors` names invalid entries, and `Warnings` those that now fire at other times.
    """

    restored: int
    known: int
    errors: Sequence[str] | None = None
    warnings: Sequence[str] | None = None


@schema_name("ClockResetResult")
class ClockResetJson(msgspec.Struct, frozen=True, rename={"reset": "Reset", "from_ms": "From", "to_ms": "To"}):
    """Whether the log was ahead and has been reset, and its time before and after (Unix ms)."""

    reset: bool
    from_ms: int
    to_ms: int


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
    body=TRANSFER_BODY,
)
async def transfer(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    to = TRANSFER_BODY.read(arguments.request.body)[TO] or ""
    reply = await api.command(commands.TransferLeadership(to), context)
    if isinstance(reply.value, commands.Transferred):
        return json_response(202, TransferJson(reply.value.to), reply.index)
    return api.failure(reply, context, _SEE_CLUSTER)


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
    if (error := _node_name_error(name)) is not None:
        raise bad_request(error)
    reply = await api.command(commands.RemoveMember(name), context)
    if isinstance(reply.value, commands.Removed):
        return json_response(200, MemberRemovedJson(reply.value.name), reply.index)
    return api.failure(reply, context, _SEE_CLUSTER)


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
        head = await trio.to_thread.run_sync(read_any, arguments.request.body, api.service.wall_ms)
        backup = await trio.to_thread.run_sync(read, head)
    except UnusableBackup as error:
        raise bad_request(f"the body is not a valid backup: {error}") from None
    reply = await api.command(commands.RestoreBackup(backup), context)
    if isinstance(reply.value, commands.Restored):
        warnings = await trio.to_thread.run_sync(warnings_of, head)
        restored = RestoredJson(reply.value.schedules, reply.value.known, errors_of(head) or None, warnings or None)
        return json_response(200, restored, reply.index)
    return api.failure(reply, context, _SEE_CLUSTER)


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
    reply = await api.command(commands.ResetClock(), context)
    if isinstance(result := reply.value, commands.ClockResetResult):
        return json_response(200, ClockResetJson(result.changed, result.from_ms, result.to_ms), reply.index)
    return api.failure(reply, context, f"{_UNKNOWN} It is safe to repeat it.")
