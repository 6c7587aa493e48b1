"""`GET /whoami`: how the service classifies its caller, and how that caller could sign in."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, Literal

import msgspec

from slimjobs.http.context import ApiContext, RequestContext
from slimjobs.http.responses import HttpResponse, json_response, schema_name
from slimjobs.http.routes.declaration import RouteGroup, json_spec
from slimjobs.http.routes.parameters import RouteArguments

group: Final = RouteGroup("node", ignores_query=True)

TokenKind = Literal["Named", "ServiceAccount"]


@schema_name("WhoAmI")
class WhoAmIJson(msgspec.Struct, frozen=True, rename="pascal"):
    """The caller. `Name` is its token's, user's or service account's, if any; `Reason` says why it is external.

    `SignIn`: the node accepts tokens, of the `TokenKinds`. `TokenRefused`: the request has one that does not count.
    """

    internal: bool
    name: str
    address: str
    sign_in: bool
    token_kinds: Sequence[TokenKind]
    token_refused: bool
    reason: str


@group.add(
    "GET /whoami",
    "showCaller",
    "Show whether the caller is internal, and under which name",
    json_spec(200, "The caller.", WhoAmIJson(True, "alice", "10.42.0.17", True, ["Named"], False, "")),
    refusals=(429,),
)
async def show_caller(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    caller = context.caller
    kinds: list[TokenKind] = []
    if api.settings.access_tokens is not None:
        kinds.append("Named")
    if api.settings.service_account_tokens:
        kinds.append("ServiceAccount")
    name = caller.user or (caller.identity.service_account if caller.internal else "")
    shown = WhoAmIJson(caller.internal, name, caller.address, bool(kinds), kinds, caller.token_refused, caller.reason)
    return json_response(200, shown, api.newest_index, ((b"cache-control", b"no-store"),))
