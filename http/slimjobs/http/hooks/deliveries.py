"""Authenticates a delivery, and makes its trigger."""

from __future__ import annotations

from hashlib import sha256
from typing import Final

import msgspec
import trio

from slimjobs.core.decide.commands import IdempotencyKey, RunRequest, Trigger
from slimjobs.core.decide.errors import FieldError, Forbidden
from slimjobs.core.node.notifications.endpoints import WebhookError
from slimjobs.core.node.notifications.hook_secrets import given_keys, load_keys
from slimjobs.eventlog.events.definitions import Definition, Hook, HookSignature, Overrides
from slimjobs.eventlog.events.roles import HOOK_OWNER, Grant, Rights, Role
from slimjobs.http.context import ApiContext, BadRequest, RequestContext
from slimjobs.http.hooks import payloads, signatures
from slimjobs.http.middleware.caller import Caller
from slimjobs.http.middleware.tracing import with_trace
from slimjobs.http.routes.bodies import BadBody
from slimjobs.http.routes.common.idempotency import idempotency_key, key_problems
from slimjobs.http.routes.parameters import JOB, KEY, RouteArguments

_STRIPE_EVENT_ID: Final = "/id"
_GITHUB_PING: Final = frozenset({"/zen", "/hook_id"})


async def authenticate(
    api: ApiContext, context: RequestContext, arguments: RouteArguments, hook: Hook, definition: Definition
) -> RequestContext | str:
    """Check a delivery's signature, and return a context that may trigger this job, whatever rights the caller had.

    A request that is not correctly signed raises BadRequest. If its caller must not learn that the hook exists, the
    cause is returned as a string instead.
    """
    if hook.signature is None:  # the caller keeps its own rights
        return context
    job, request = arguments[JOB], arguments.request
    try:
        signatures.verify(hook.signature, await _keys(api, hook), request.headers, request.body, api.service.wall_ms)
    except (WebhookError, signatures.InvalidSignature, signatures.ExpiredSignature) as error:
        if context.rights.covers(job) or isinstance(error, signatures.ExpiredSignature):
            raise BadRequest(Forbidden(f"The hook of job '{job}' refuses this request: {error}.")) from None
        return str(error)
    rights = Rights(is_admin=False, grant=Grant(Role.TRIGGER, HOOK_OWNER, (job, *definition.group_of)))
    caller = Caller(context.caller.address, rights, context.caller.identity, user=HOOK_OWNER)
    return msgspec.structs.replace(context, caller=caller)


async def _keys(api: ApiContext, hook: Hook) -> tuple[bytes, ...]:
    if api.settings.simulation is not None:
        return given_keys(hook, api.settings.simulation.secrets)
    return await trio.to_thread.run_sync(load_keys, hook, limiter=api.secret_reads)


async def read_delivery(
    api: ApiContext, context: RequestContext, arguments: RouteArguments, hook: Hook, definition: Definition
) -> Trigger | str:
    """The trigger of an authorised request, or the reason why it starts nothing. Raises BadBody."""
    pointers = {_STRIPE_EVENT_ID, *_GITHUB_PING, *hook.parameters.values(), *(each.pointer for each in hook.when)}
    values = await payloads.read_values(arguments.request.body, pointers)
    # The header is not signed, so it could be removed from a copy of the request.
    is_signed_ping = hook.signature is HookSignature.GITHUB and values.keys() >= _GITHUB_PING
    if is_signed_ping or arguments.request.headers.get(b"x-github-event") == b"ping":
        return "GitHub's ping starts no run."
    if reason := payloads.exclusion(hook, arguments.request.headers, values):
        return reason
    overrides = payloads.read_parameters(hook, definition.parameters, values)
    key = _key(context, arguments, hook, values, overrides)
    [run] = api.service.new_run_ids(1)
    requested = RunRequest(run, arguments[JOB], with_trace(overrides, context.trace.variables), "")
    return Trigger((requested,), key=key, **context.rights.as_fields())


def _key(
    context: RequestContext, arguments: RouteArguments, hook: Hook, values: payloads.Values, overrides: Overrides
) -> IdempotencyKey | None:
    """The idempotency key of a delivery. That of a signed delivery is derived only from signed data.

    Such a key is scoped to `HOOK_OWNER`, which no caller can be, so no caller's key can collide with it.
    """
    path, request = f"/hooks/{arguments[JOB]}", arguments.request
    delivery: bytes | memoryview
    match hook.signature:
        case None:
            if problems := key_problems(arguments[KEY]):
                raise BadBody(tuple(problems))
            return idempotency_key(arguments[KEY], path, context, overrides)
        case HookSignature.GITHUB:
            delivery = request.body
        case HookSignature.STANDARD:
            delivery = signatures.standard_header(request.headers, "id")
        case HookSignature.STRIPE:
            delivery = memoryview(values.get(_STRIPE_EVENT_ID, b""))
            if bytes(delivery[:1]) != b'"':
                raise BadBody((FieldError(_STRIPE_EVENT_ID, "an event of Stripe must have a string as its 'id'"),))
    # The content is left out: a repetition is no error even if its body, or the hook's Parameters, have changed.
    return idempotency_key(sha256(delivery).digest(), path, context, None)
