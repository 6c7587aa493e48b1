"""The responses of the routes that create one run or schedule."""

from __future__ import annotations

from typing import Final

import msgspec

from slimjobs.core.decide.errors import OutcomeUnknown
from slimjobs.core.node.service import Reply
from slimjobs.eventlog.events.runs import RunId, run_id_text
from slimjobs.http.context import ApiContext, RequestContext
from slimjobs.http.problems import unknown_outcome
from slimjobs.http.responses import JSON, HttpResponse, json_body, schema_name
from slimjobs.http.routes.common.idempotency import replayed
from slimjobs.http.routes.parameters import Id
from slimjobs.projections.history.views import HistoryStatus

REPLAYABLE: Final = ("Location", "Idempotent-Replayed")
"""The headers that `created` sets."""


@schema_name("Made")
class CreatedJson(msgspec.Struct, frozen=True, rename="pascal", omit_defaults=True):
    """The id of the created or affected resource. Only a trigger with `wait` gets its run's `Status` and `Reason`.

    It also gets the `Result` that a job with `KeepResult` returned.

    If the run was requeued, these are of its latest try, which has the id `RequeuedAs`.
    `Warnings` names what was accepted but will not have its effect, such as an unknown query parameter, a key that
    the orchestrator cannot honour, or a `NotBefore` that `ReplaceQueued` has shortened.
    """

    id: Id
    status: HistoryStatus | None = None
    reason: str | None = None
    warnings: tuple[str, ...] | None = None
    result: str | None = None
    result_truncated: bool | None = None
    result_masked: bool | None = None
    requeued_as: Id | None = None


def created(
    status: int, parent_path: str, resource: bytes, is_replayed: bool, index: int, warnings: tuple[str, ...] = ()
) -> HttpResponse:
    """The response with the id and the location of a new run or schedule."""
    text = run_id_text(RunId(resource)).encode()
    headers = ((b"location", b"%b/%b" % (parent_path.encode(), text)), *replayed(is_replayed))
    body = json_body(CreatedJson(text.decode(), warnings=warnings or None))
    return HttpResponse(status, body, JSON, headers, index)


def not_created(api: ApiContext, context: RequestContext, reply: Reply, parent_path: str, new: RunId) -> HttpResponse:
    """The response to a refused creation. If its outcome is unknown, it has the id that the resource would have."""
    if not isinstance(reply.value, OutcomeUnknown):
        return api.refusal(reply, context)
    [resource] = reply.value.runs or (new,)
    unknown = unknown_outcome(reply.value.detail, parent_path, resource, context.path)
    return msgspec.structs.replace(unknown, index=reply.index)
