"""The route for the webhooks of other services."""

from __future__ import annotations

import re
from typing import Final

import msgspec

from slimjobs.core.decide.commands import RunsAccepted
from slimjobs.core.decide.errors import NOT_CONFIGURED, Forbidden
from slimjobs.core.node.service import Reply
from slimjobs.eventlog.events.names import job_name
from slimjobs.eventlog.events.roles import Right
from slimjobs.eventlog.raft.types import Index
from slimjobs.http.context import ApiContext, RequestContext
from slimjobs.http.problems import plain_problem, refusal_response
from slimjobs.http.responses import HttpResponse, json_response, schema_name
from slimjobs.http.routes import declaration, examples
from slimjobs.http.routes.bodies import BadBody
from slimjobs.http.routes.common.creation import REPLAYABLE, CreatedJson, created, not_created
from slimjobs.http.routes.parameters import JOB, KEY, RouteArguments
from slimjobs.http.server.budgets import scanning_bytes
lazy from slimjobs.http.hooks import deliveries

_PATH: Final = re.compile("/+hooks/(?P<name>[^/]+)/?")

HOOK_REFUSED: Final = Forbidden(
    "The job has no hook that this request may use. A hook with a Signature needs a valid one, and any other needs the "
    "right to trigger the job."
)
"""The refusal of a delivery.

It is the same for every cause, so that an external caller cannot tell which private jobs exist.
"""

group: Final = declaration.RouteGroup("runs", right=Right.TRIGGER, ignores_query=True, short=True)


@schema_name("IgnoredDelivery")
class IgnoredJson(msgspec.Struct, frozen=True, rename="pascal"):
    """Why a request to a hook started no run."""

    reason: str


@group.add(
    "POST /hooks/{name}",
    "deliverHook",
    "Trigger a job with the webhook of another service",
    declaration.ResponseSpec(
        202,
        "The run was enqueued, by this delivery or by the one that it repeats.",
        {declaration.JSON_TYPE: (CreatedJson, CreatedJson(examples.ID))},
        REPLAYABLE,
    ),
    declaration.json_spec(
        200, "No run was started.", IgnoredJson("The value at /ref does not match the hook's 'When'.")
    ),
    refusals=declaration.ENQUEUE,
    parameters=(JOB, KEY),
    body=declaration.BodySpec(
        {declaration.JSON_TYPE: ({"description": "Any JSON."}, {"ref": "refs/heads/main"})},
        is_batch=True,
        memory_needed=scanning_bytes,
    ),
    description="The job needs a `Hook`. If that has a `Signature`, a request needs a valid one instead of a role, and "
    "`Idempotency-Key` is ignored. The body may also be a form whose only field, `payload`, has the JSON.",
)
async def deliver(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    # This node decides who gets in, so it must not use a definition that the cluster has replaced.
    job, index = arguments[JOB], await api.service.read_index()
    if not isinstance(index, int):
        return api.refusal(Reply(Index(api.newest_index), index), context)
    if (version := api.service.definition_for(job)) is None:
        return api.refusal(Reply(Index(index), NOT_CONFIGURED), context)
    hook = version.definition.hook
    is_public = version.name == job and not version.is_private
    if (hook is None or hook.signature is None) and not (is_public or context.rights.covers(job)):
        return _refusal(context, "the hook has no Signature, and the sender may not trigger the job")
    if hook is None:
        return plain_problem(404, f"No job '{job}' with a Hook is defined.", context.path)

    sender = await deliveries.authenticate(api, context, arguments, hook, version.definition)
    if isinstance(sender, str):
        return _refusal(context, sender)
    try:
        trigger = await deliveries.read_delivery(api, sender, arguments, hook, version.definition)
    except BadBody as error:  # `Route` would hide it from an external caller, even one with a valid signature
        return refusal_response(error.refusal, context.path)
    if isinstance(trigger, str):
        return json_response(200, IgnoredJson(trigger), index)
    reply = await api.trigger(trigger, sender)
    if not isinstance(reply.value, RunsAccepted):
        return not_created(api, sender, reply, f"/job/{job}", trigger.runs[0].run)
    return created(202, f"/job/{job}", reply.value.runs[0], reply.value.replayed, reply.index)


def _refusal(context: RequestContext, cause: str) -> HttpResponse:
    return msgspec.structs.replace(refusal_response(HOOK_REFUSED, context.path), hidden_cause=cause)


def report_refusal(api: ApiContext, path: str, response: HttpResponse) -> None:
    """Tell operators if this error refuses a delivery to a hook that exists. Its sender may never try again."""
    if (found := _PATH.fullmatch(path)) is None or (job := job_name(found["name"])) is None:
        return
    if (version := api.service.definition_for(job)) is not None and version.definition.hook is not None:
        cause = response.hidden_cause or msgspec.json.decode(response.body)["detail"]
        api.service.report_refused_delivery(version.name, cause)
