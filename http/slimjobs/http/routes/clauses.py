"""Chooses the clause that decides a request, for a caller whose line in the token file has two.

Take `operate billing-* read *`. Its reads are served as for `read *`, and its other requests as for
`operate billing-*`. So handlers, queries and commands each see one role, and so does a leader of any release.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import suppress

from slimjobs.core.decide.access import missing_right
from slimjobs.core.node.history.api import HistoryError
from slimjobs.eventlog.events.roles import Right
from slimjobs.eventlog.events.runs import RunId
from slimjobs.http.context import ApiContext, RequestContext
from slimjobs.http.problems import refusal_response
from slimjobs.http.responses import HttpResponse, StreamingResponse

type Respond = Callable[[RequestContext], Awaitable[HttpResponse | StreamingResponse]]


async def respond_by_clause(
    api: ApiContext, context: RequestContext, right: Right, run: RunId | None, respond: Respond
) -> HttpResponse | StreamingResponse:
    """The response to a request that needs this right. `run` is the one in its path, if any."""
    as_reader = context.with_rights(context.rights.by_other_clause())
    if right in (Right.READ, Right.SEE):
        response = await respond(as_reader)
        status = _status(response)
        if status == 403 or (status == 404 and run and not await _job_of(api, as_reader, run)):
            # The first clause may show more: `trigger` sees its own runs, and `operate` may filter by concurrency keys.
            by_first = await respond(context)
            return response if _status(by_first) == 403 else by_first
        return response
    response = await respond(context)
    grant = context.rights.grant
    if _status(response) == 404 and run and grant:  # it would deny a run that the caller can see
        job = await _job_of(api, as_reader, run)
        if job is not None and not grant.allows(Right.OPERATE, job):
            return refusal_response(missing_right(grant, Right.OPERATE, job), context.path)
    return response


def _status(response: HttpResponse | StreamingResponse) -> int:
    return response.status if isinstance(response, HttpResponse) else 200


async def _job_of(api: ApiContext, context: RequestContext, run: RunId) -> str | None:
    """None if the history does not show the run to this caller."""
    with suppress(HistoryError):
        row = (await api.read_history(context, lambda history: history.row(run))).value
        return None if row is None else row.job
    return None
