"""`GET /whoami`: how the service classifies its caller, and how that caller could sign in."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, Literal

import msgspec

from slimjobs.eventlog.events.roles import Right, Role
from slimjobs.http.context import ApiContext, RequestContext
from slimjobs.http.responses import HttpResponse, json_response, schema_name
from slimjobs.http.routes.declaration import RouteGroup, json_spec
from slimjobs.http.routes.parameters import RouteArguments

group: Final = RouteGroup("node", right=Right.NONE, ignores_query=True)

TokenKind = Literal["Named", "ServiceAccount", "Local"]


@schema_name("WhoAmI")
class WhoAmIJson(msgspec.Struct, frozen=True, rename="pascal"):
    """The caller. `Name` is its token's, user's or service account's, if any; `Reason` says why it is external.

    `SignIn`: the node accepts tokens, of the `TokenKinds`. `TokenRefused`: the request has one that does not count.
    `ServiceAccount` is listed only if the node may review such a token, and would do so for this caller.
    `Local` is the file `local-token`, for a caller on the node's machine that has no role without it.
    `Role` is null for an external caller. `Jobs` are the patterns that it is limited to; empty if it covers all jobs.
    If its role has a second clause, `Reads` has the patterns of all jobs that it may read.
    Callers with a role get the cluster's `EventLevel`.
    """

    internal: bool
    name: str
    address: str
    sign_in: bool
    token_kinds: Sequence[TokenKind]
    token_refused: bool
    reason: str
    role: Role | None = None
    jobs: Sequence[str] = ()
    reads: Sequence[str] | msgspec.UnsetType = msgspec.UNSET
    event_level: int | msgspec.UnsetType = msgspec.UNSET


@group.add(
    "GET /whoami",
    "showCaller",
    "Show whether the caller is internal, with its name and role",
    json_spec(200, "The caller.", WhoAmIJson(True, "alice", "10.42.0.17", True, ["Named"], False, "", Role.READ)),
    refusals=(429,),
)
async def show_caller(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    caller = context.caller
    kinds: list[TokenKind] = []
    if api.settings.access_tokens is not None:
        kinds.append("Named")
    reviews_tokens = api.settings.reviews_tokens
    if caller.may_use_account_token and reviews_tokens is not None and await reviews_tokens():
        kinds.append("ServiceAccount")
    if caller.may_use_local_token:
        kinds.append("Local")
    name = caller.user or (caller.identity.service_account if caller.rights.has_role else "")
    shown = WhoAmIJson(
        internal=caller.rights.has_role,
        name=name,
        address=caller.address,
        sign_in=bool(kinds),
        token_kinds=kinds,
        token_refused=caller.token_refused,
        reason=caller.reason,
        role=caller.rights.role,
        jobs=() if caller.rights.grant is None else caller.rights.grant.jobs,
        reads=msgspec.UNSET if caller.rights.other is None else caller.rights.other.jobs or ("*",),
        event_level=api.service.event_level if caller.rights.has_role else msgspec.UNSET,
    )
    return json_response(200, shown, api.newest_index)
