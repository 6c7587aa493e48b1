"""The route that lists what needs attention."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from slimjobs.core.attention import AttentionEntry
from slimjobs.core.machine.attention.failures import failure_entry
from slimjobs.core.machine.attention.shortening import shortened
from slimjobs.core.machine.requests.queries import AttentionList, ShowAttention
from slimjobs.core.node.attention import attention_query
from slimjobs.eventlog.events.roles import Right
from slimjobs.http.context import ApiContext, RequestContext
from slimjobs.http.rendering import AttentionJson, attention_json
from slimjobs.http.responses import HttpResponse, json_response
from slimjobs.http.routes import examples
from slimjobs.http.routes.common.job_patterns import JOBS, narrowed
from slimjobs.http.routes.declaration import JSON_TYPE, READ, ResponseSpec, RouteGroup
from slimjobs.http.routes.parameters import STALE, RouteArguments, integer, switch

LIMIT: Final = integer(
    "limit",
    1,
    1_000_000,
    None,
    10,
    "At most this many entries of each kind and severity, except for `Problem`. One more entry, without a job, counts "
    "the rest in `SimilarCount`.",
)

OUTAGE: Final = switch("outage", "Also list a notice of the kind `Outage` for each outage of the last 24 hours.")

group: Final = RouteGroup("runs", right=Right.SEE)


@group.add(
    "GET /attention",
    "listAttention",
    "List what needs attention",
    ResponseSpec(
        200,
        "The faults and then the notices that the caller may see. Among each, those without a job come first.",
        {JSON_TYPE: (Sequence[AttentionJson], [attention_json(failure_entry("fibonacci", examples.ID, examples.AT))])},
    ),
    refusals=READ,
    parameters=(JOBS, LIMIT, OUTAGE, STALE),
    description="With `stale`, a follower leaves out what only other nodes know, such as stuck runs. "
    "An external caller always gets the fault `FailuresUnknown`, since it cannot see private jobs.",
    shared=True,
)
async def list_attention(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    context = await narrowed(api, context, arguments)
    query = await attention_query(api.service, context.rights, stale=arguments[STALE], with_outages=arguments[OUTAGE])
    reply = await api.view(query, arguments[STALE]) if isinstance(query, ShowAttention) else query
    if not isinstance(reply.value, AttentionList):
        return api.refusal(reply, context)
    entries: Sequence[AttentionEntry] = reply.value.entries
    if (limit := arguments[LIMIT]) is not None:
        entries = shortened(entries, limit)
    return json_response(200, [attention_json(each) for each in entries], reply.index)
