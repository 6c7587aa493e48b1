"""`GET /log/index`: waits until the log changes, so that a client reads again only when there is something new.

The response is complete, not a stream, so its connection stays open for the next request. It names no job, and every
other response has an index too, so it needs no right.
"""

from __future__ import annotations

from typing import Final

import msgspec
import trio

from slimjobs.core.decide.errors import Invalid, Refusal
from slimjobs.eventlog.events.roles import Right
from slimjobs.http.context import ApiContext, RequestContext
from slimjobs.http.responses import HttpResponse, json_response, schema_name
from slimjobs.http.routes import parameters
from slimjobs.http.routes.declaration import RouteGroup, json_spec
from slimjobs.http.routes.runs import runs

MAX_WAITING: Final = 64
"""How many internal callers may wait at once, and as many external ones. Others get their response at once."""

CHECK_SECONDS: Final = 0.25
"""Waiting requests all check the node's index at the same moments, which are this far apart.

So their cost does not depend on how busy the node is. Their clients also go on to read at the same index, and can
therefore share responses.
"""

ELECTION_SECONDS: Final = 2.0
"""How long a node that is not ready gets to reach a leader. An ordinary election is not worth reporting."""

AFTER: Final = parameters.integer("after", 0, 10**15 - 1, None, 7, "The `Index` that the caller knows.")
WAIT: Final = msgspec.structs.replace(
    runs.WAIT, description="Wait up to this many seconds for an index other than `after`."
)

group: Final = RouteGroup("events", right=Right.NONE)


@schema_name("LogIndex")
class LogIndexJson(msgspec.Struct, frozen=True, rename="pascal"):
    """How far this node has the committed log. Unless it `HasLeader`, only reads with `consistency=stale` succeed."""

    index: int
    has_leader: bool


@group.add(
    "GET /log/index",
    "showLogIndex",
    "Show where the log ends, or wait until that changes",
    json_spec(200, "The index at which this node's log ends.", LogIndexJson(8, True)),
    refusals=(Invalid, 429),
    parameters=(AFTER, WAIT),
    description="A node that is busy, stopping or not ready responds early, so pause between two requests.",
)
async def show_log_index(
    api: ApiContext, context: RequestContext, arguments: parameters.RouteArguments
) -> HttpResponse:
    has_role = context.rights.has_role
    if api.index_waits[has_role] < MAX_WAITING:
        api.index_waits[has_role] += 1
        try:
            await _wait_for_change(api, arguments[AFTER], context.limit_wait(arguments[WAIT]))
        finally:
            api.index_waits[has_role] -= 1
    has_leader = not api.service.not_ready or await _reaches_leader(api)
    index = api.service.settled
    return json_response(200, LogIndexJson(index, has_leader), index)


# A lower index ends the wait too: the caller knows another node, or a log that was replaced by a restore.
async def _wait_for_change(api: ApiContext, known: int | None, seconds: float) -> None:
    with trio.move_on_after(seconds):
        while api.service.settled == known and not (api.service.not_ready or api.is_stopping):  # noqa: ASYNC110
            await trio.sleep_until((trio.current_time() // CHECK_SECONDS + 1) * CHECK_SECONDS)


async def _reaches_leader(api: ApiContext) -> bool:
    """Whether a linearizable read succeeds. It may on a node that is not ready, such as one that is not a voter yet."""
    with trio.move_on_after(ELECTION_SECONDS):
        return not isinstance(await api.service.read_index(), Refusal)
    return False
