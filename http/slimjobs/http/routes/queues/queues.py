"""The routes that pause a queue, limit its slots, or dismiss its job's faults. They are for internal callers only."""

from __future__ import annotations

import re
from typing import Annotated, Final

import msgspec

from slimjobs.core.configuration.readers import (
    MAX_INTEGER,
    Field,
    IntegerReader,
    checked_string,
    read_boolean,
    read_instant,
)
from slimjobs.core.decide.commands import Dismissed, DismissJob, QueueRestricted, RestrictQueue
from slimjobs.core.decide.errors import Changed, FieldError, NotPossible, UnknownQueue
from slimjobs.core.json.tree import JsonLocation
from slimjobs.core.node.service import Reply
from slimjobs.eventlog.events import queues
from slimjobs.eventlog.events.roles import Right
from slimjobs.http.context import ApiContext, RequestContext
from slimjobs.http.rendering import (
    AttentionJson,
    QueueLimitJson,
    QueuePauseJson,
    attention_json,
    limit_json,
    pause_json,
)
from slimjobs.http.responses import HttpResponse, json_response, schema_name
from slimjobs.http.routes.bodies import BadBody, Body, problems_of_unexpected_body
from slimjobs.http.routes.common.conditions import IF_SEEN, IF_VERSION, condition_of
from slimjobs.http.routes.declaration import WRITE, ResponseSpec, RouteGroup, json_spec
from slimjobs.http.routes.examples import AT
from slimjobs.http.routes.parameters import JOB, Parameter, RouteArguments
lazy from slimjobs.http.routes.missing.dismissing import dismiss_list

WITHOUT_CONTROLS: Final = "^[^\\u0000-\\u001f\\u007f-\\u009f]*$"


def _note_error(note: str) -> str | None:
    if len(note) <= queues.MAX_NOTE_CHARACTERS and re.fullmatch(WITHOUT_CONTROLS, note):
        return None
    return f"must be one line of at most {queues.MAX_NOTE_CHARACTERS} characters, without control characters"


def _read_limit(location: JsonLocation) -> int | None:
    """Read the number of slots of a limit.

    Zero is invalid, but is passed on: the decision's error names the range, and explains how to stop a queue.
    """
    return 0 if location.value == "0" else IntegerReader(1)(location)


UNTIL: Final = Field("Until", read_instant)
REASON: Final = Field(
    "Reason",
    checked_string(_note_error),
    type=Annotated[str, msgspec.Meta(pattern=WITHOUT_CONTROLS, max_length=queues.MAX_NOTE_CHARACTERS)],
)
LIMIT: Final = Field("Limit", _read_limit, required=True, type=Annotated[int, msgspec.Meta(ge=1, le=MAX_INTEGER)])
PAUSE_BODY: Final = Body(
    "QueuePauseRequest",
    "When the pause ends by itself, within 366 days, and a reason for other operators.",
    UNTIL,
    REASON,
    example={"Reason": "maintenance"},
)
LIMIT_BODY: Final = Body(
    "QueueLimitRequest",
    "How many runs may hold a slot, below `NumberParallelJob`. The other keys are as for a pause.",
    LIMIT,
    inherited=PAUSE_BODY.fields,
    example={"Limit": 1},
)
NOTICES: Final = Field("Notices", read_boolean)
DISMISSAL_BODY: Final = Body(
    "DismissalRequest",
    "A reason for other operators. `Notices` is only for a whole job: it marks the notices, and gives up no work.",
    REASON,
    NOTICES,
    example={"Reason": "OPS-142"},
)


@schema_name("Queue")
class QueueJson(msgspec.Struct, frozen=True, rename="pascal"):
    """The pause and the limit of a queue; null if it has none."""

    name: str
    pause: QueuePauseJson | None
    limit: QueueLimitJson | None


REFUSALS: Final = (*WRITE, UnknownQueue, NotPossible, Changed)
_EXAMPLE_VERSION: Final = "9f86d081884c7d65"
EXAMPLE_PAUSE: Final = QueuePauseJson(AT, -1, "maintenance", _EXAMPLE_VERSION)
UNRESTRICTED: Final = QueueJson("fibonacci", None, None)

group: Final = RouteGroup(
    "queues", right=Right.OPERATE, external_error="Only internal callers may pause or limit a queue."
)


@group.add(
    "POST /queues/{name}/pause",
    "pauseQueue",
    "Start no more runs of a job",
    json_spec(200, "The queue is paused.", QueueJson("fibonacci", EXAMPLE_PAUSE, None)),
    refusals=REFUSALS,
    parameters=(JOB, IF_VERSION),
    body=PAUSE_BODY,
    description="Triggers are still accepted, and active runs go on. Pausing again replaces `Until` and `Reason`.",
)
async def pause_queue(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    body = PAUSE_BODY.read(arguments.request.body)
    return await _restrict(api, context, arguments, queues.QueuePaused(arguments[JOB], body[UNTIL], body[REASON] or ""))


@group.add(
    "POST /queues/{name}/resume",
    "resumeQueue",
    "End the pause of a queue",
    json_spec(200, "The queue is not paused. Its limit, if any, stays.", UNRESTRICTED),
    refusals=REFUSALS,
    parameters=(JOB, IF_VERSION),
)
async def resume_queue(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    if problems := problems_of_unexpected_body(arguments.request.body):
        raise BadBody(problems)
    return await _restrict(api, context, arguments, queues.QueueResumed(arguments[JOB]))


@group.add(
    "PUT /queues/{name}/limit",
    "limitQueue",
    "Run fewer runs of a job at once",
    json_spec(
        200, "The limit is in force.", QueueJson("fibonacci", None, QueueLimitJson(AT, -1, "", _EXAMPLE_VERSION, 1))
    ),
    refusals=REFUSALS,
    parameters=(JOB, IF_VERSION),
    body=LIMIT_BODY,
    description="Active runs above the limit go on; no run starts until fewer hold a slot.",
)
async def limit_queue(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    body = LIMIT_BODY.read(arguments.request.body)
    change = queues.QueueLimitChanged(arguments[JOB], body[LIMIT], body[UNTIL], body[REASON] or "")
    return await _restrict(api, context, arguments, change)


@group.add(
    "DELETE /queues/{name}/limit",
    "removeQueueLimit",
    "Remove the limit of a queue",
    json_spec(200, "The queue has no limit. Its pause, if any, stays.", UNRESTRICTED),
    refusals=REFUSALS,
    parameters=(JOB, IF_VERSION),
)
async def remove_limit(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    return await _restrict(api, context, arguments, queues.QueueLimitChanged(arguments[JOB]))


@schema_name("Dismissal")
class DismissalJson(msgspec.Struct, frozen=True, rename="pascal"):
    """`Intended` has the day-old notices of the job that alerts no longer send.

    `DroppedTimes` counts the times that were still to be made up. Their queued runs are cancelled.

    With `ifVersion`, `Count` items were given up, and a list has `Left` others. After `HasMore`, repeat the request.
    """

    name: str
    intended: list[AttentionJson]
    dropped_times: int | msgspec.UnsetType = msgspec.UNSET
    count: int | msgspec.UnsetType = msgspec.UNSET
    left: int | msgspec.UnsetType = msgspec.UNSET
    has_more: bool | msgspec.UnsetType = msgspec.UNSET


def _prefers_body(header: str) -> bool:
    preferences = (re.sub(r'[\s"]', "", each.partition(";")[0]) for each in header.lower().split(","))
    return "return=representation" in preferences


# Without this header (RFC 7240), the response is 204.
PREFERS_BODY: Final[Parameter[bool]] = Parameter(
    name="Prefer",
    location="header",
    schema={"type": "string"},
    example="return=representation",
    description="With `return=representation`, the response lists the notices that were marked as intended.",
    parse=_prefers_body,
    default=False,
)

dismissal_group: Final = RouteGroup(
    "queues", right=Right.OPERATE, external_error="Only internal callers may dismiss a job's faults."
)


@dismissal_group.add(
    "POST /queues/{name}/dismiss",
    "dismissJob",
    "Dismiss a job's failures, owed times and day-old notices",
    ResponseSpec(204, "The failures and owed times no longer need attention."),
    json_spec(200, "The same, with `Prefer: return=representation` or `ifVersion`.", DismissalJson("fibonacci", [])),
    refusals=(*REFUSALS, 503),
    parameters=(JOB, PREFERS_BODY, IF_SEEN),
    body=DISMISSAL_BODY,
    description="No running run is stopped. A run that hangs, and `JobOverdue`, stay in `GET /attention`. "
    "So do the notices, but alerts no longer send them.",
)
async def dismiss_job(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    body = DISMISSAL_BODY.read(arguments.request.body)
    job = arguments[JOB]
    seen = arguments[IF_SEEN]
    only_notices = bool(body[NOTICES])
    if only_notices and seen is not None:
        raise BadBody((FieldError("/Notices", "must not be set with 'ifVersion', which is about missing work"),))
    rights = context.rights.as_fields()
    command = DismissJob(job, note=body[REASON] or "", only_notices=only_notices, condition=seen, **rights)
    reply, left, has_more = await dismiss_list(api, context, command)
    if not isinstance(reply.value, Dismissed):
        return api.failure(reply, context, "The job's faults may or may not have been dismissed. Look at /attention.")
    if seen is None and not arguments[PREFERS_BODY]:
        return HttpResponse(204, b"", index=reply.index)
    # The leader takes a pod for an administrator, so it does not know which version the caller may see.
    intended = [attention_json(msgspec.structs.replace(each, version="")) for each in reply.value.intended]
    result = DismissalJson(job, intended, reply.value.dropped_times or msgspec.UNSET)
    if seen is not None:
        result = msgspec.structs.replace(result, count=reply.value.count, left=left, has_more=has_more)
    return json_response(200, result, reply.index)


async def _restrict(
    api: ApiContext, context: RequestContext, arguments: RouteArguments, change: queues.RestrictionEvent
) -> HttpResponse:
    reply = await api.command(RestrictQueue(change, condition=condition_of(context, arguments)), context)
    if isinstance(result := reply.value, QueueRestricted):
        queue = QueueJson(
            change.job, pause_json(result.pause, context.rights), limit_json(result.limit, context.rights)
        )
        return json_response(200, queue, reply.index)
    if isinstance(result, UnknownQueue) and not context.rights.is_admin:  # its hint may name any job
        reply = Reply(reply.index, UnknownQueue(result.job))
    if_unknown = "The queue may or may not have been changed. Repeat the request, or look at /jobs/status."
    return api.failure(reply, context, if_unknown)
