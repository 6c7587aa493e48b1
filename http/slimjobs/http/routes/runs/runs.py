"""The routes of existing runs: list, show and delete."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from contextlib import suppress
from itertools import batched
from typing import Final
from urllib.parse import urlencode

import msgspec
import trio

from slimjobs.core.decide.commands import CancelRun, Deleted, DeleteRun
from slimjobs.core.decide.errors import OutcomeUnknown, UnknownRun
from slimjobs.core.json.tree import printable
from slimjobs.core.machine.requests.queries import ListRuns, ShowRun, ShowStatus
from slimjobs.core.node.history.api import HistoryError, HistoryQueries
from slimjobs.core.node.service import Reply
from slimjobs.eventlog.events.names import job_name
from slimjobs.eventlog.events.roles import Right
from slimjobs.eventlog.events.runs import job_object_name, parse_run_id, run_id_text
from slimjobs.http.context import ApiContext, RequestContext
from slimjobs.http.long_json import lazy_array, long_json_response
from slimjobs.http.problems import PROBLEM_TYPES, problem, unknown_outcome
from slimjobs.http.rendering import StatusJson, row_json, run_json, status_json
from slimjobs.http.responses import Header, HttpResponse, StreamingResponse, json_response
from slimjobs.http.routes import examples, parameters
from slimjobs.http.routes.common.creation import CreatedJson
from slimjobs.http.routes.common.job_patterns import JOBS, narrowed
from slimjobs.http.routes.common.run_links import with_logs_url
from slimjobs.http.routes.common.run_results import read_result
from slimjobs.http.routes.declaration import JSON_TYPE, READ, WRITE, ResponseSpec, RouteGroup, json_spec
from slimjobs.projections.history.rows import StoredRun
from slimjobs.projections.runs.listing import MAX_STATUS_ROWS
from slimjobs.projections.runs.visibility import may_touch
from slimjobs.projections.views import DefinitionStatus, RunDetail, RunPage, RunRow, RunStatus, Status

MAX_WAIT_SECONDS: Final = 60.0
MAX_ROWS: Final = 1000
DEFINITIONS_PER_STEP: Final = 500

HISTORY_SECONDS: Final = 1.0
"""How long these routes wait for an addition from the history. They respond without it if it is slow or unavailable."""

_DECIMAL: Final = re.compile(r"[0-9]{1,20}(\.[0-9]{1,20})?([eE][+-]?[0-9]{1,3})?")  # as JSON writes numbers
_KNOWN_STATE: Final = re.compile(rf"({'|'.join(RunStatus)})/([0-9]{{1,9}})")


def _parse_known_state(text: str) -> tuple[RunStatus, int] | None:
    found = _KNOWN_STATE.fullmatch(text)
    return None if found is None else (RunStatus(found[1]), int(found[2]))


STATUS: Final = parameters.one_of("status", list(RunStatus), "Queued", "Only runs with this status.")
LIMIT: Final = parameters.integer(
    "limit", 1, MAX_ROWS, MAX_ROWS, 100, "Maximum number of runs; `Link` has the next page."
)
WAIT: Final[parameters.Parameter[float]] = parameters.Parameter(
    name="wait",
    location="query",
    schema={"type": "number", "minimum": 0, "maximum": MAX_WAIT_SECONDS, "default": 0},
    example=0.05,
    description="Wait up to this many seconds for the next change of status.",
    parse=lambda text: float(text) if _DECIMAL.fullmatch(text) and float(text) <= MAX_WAIT_SECONDS else None,
    default=0.0,
    expected=f"a number of seconds from 0 to {MAX_WAIT_SECONDS:g}",
)
KNOWN_STATE: Final[parameters.Parameter[tuple[RunStatus, int] | None]] = parameters.Parameter(
    name="X-SlimFaas-Known-State",
    location="header",
    schema={"type": "string", "pattern": f"^{_KNOWN_STATE.pattern}$"},
    example="Queued/0",
    description="The `Status` and `Attempts` that you have last read. A `wait` then ends as soon as either differs, "
    "also if that change came before the request.",
    parse=_parse_known_state,
    default=None,
    expected="a status and a number of attempts, such as Queued/0",
)
ROWS: Final = parameters.integer(
    "rows", 0, MAX_STATUS_ROWS, MAX_STATUS_ROWS, 5, "The most runs in each `Queue` and `Active`."
)
STATUS_OF: Final = parameters.job_filter("Only the definition that this job uses.")
DEFINITIONS: Final = parameters.integer(
    "limit", 1, MAX_ROWS, None, 100, "Maximum number of definitions, by default all; `Link` has the next page."
)

NO_SNIFFING: Final[Header] = (b"x-content-type-options", b"nosniff")
"""Output can be anything, so browsers must not interpret it as a page."""

group: Final = RouteGroup("runs", right=Right.SEE)


@group.add(
    "GET /job/{name}",
    "listRuns",
    "List the runs of a job",
    ResponseSpec(
        200,
        "Queued runs in queue order, then all others, newest first.",
        {JSON_TYPE: (Sequence[RunRow], [examples.ROW])},
        ("Link",),
    ),
    refusals=READ,
    parameters=(parameters.JOB, STATUS, parameters.DAY, LIMIT, parameters.CONTINUE, parameters.STALE),
    description="With `day`, a page may be short or empty although `Link` has a further one.",
    shared=True,
)
async def list_runs(api: ApiContext, context: RequestContext, arguments: parameters.RouteArguments) -> HttpResponse:
    job = arguments[parameters.JOB]
    query = ListRuns(
        job,
        status=arguments[STATUS],
        limit=arguments[LIMIT],
        cursor=arguments[parameters.CONTINUE] or None,
        **context.rights.as_fields(),
    )
    reply = await api.view(query, arguments[parameters.STALE], context.read_index)
    if not isinstance(reply.value, RunPage):
        return api.refusal(reply, context)
    day = arguments[parameters.DAY]
    rows = [row_json(row, context.rights) for row in reply.value.rows if day in (None, row.scheduled_date)]
    return json_response(200, rows, reply.index, next_link(f"/job/{job}", arguments, reply.value.next_cursor))


@group.add(
    "GET /job/{name}/{id}",
    "showRun",
    "Show a run",
    json_spec(200, "The run, its events, and why it has not started yet.", examples.DETAIL),
    refusals=(*READ, UnknownRun),
    parameters=(parameters.JOB, parameters.RUN, WAIT, KNOWN_STATE, parameters.STALE),
    description="Only administrators see the values of variables.",
    shared=True,
)
async def show_run(api: ApiContext, context: RequestContext, arguments: parameters.RouteArguments) -> HttpResponse:
    job, run, stale = arguments[parameters.JOB], parse_run_id(arguments[parameters.RUN]), arguments[parameters.STALE]
    if run is None:
        return await invalid_id(api, context, job, arguments[parameters.RUN], stale)
    seconds = context.limit_wait(arguments[WAIT])
    query = ShowRun(job, run, wait_seconds=seconds, known=arguments[KNOWN_STATE], **context.rights.as_fields())
    reply = api.observe(await api.wait_for_change(query, stale, context.read_index))
    if not isinstance(reply.value, RunDetail):
        return await run_refusal(api, reply, context)
    shown = with_logs_url(api, run_json(reply.value, context.rights), context.rights)
    may_have_result = reply.value.definition.keep_result and shown.finish_timestamp >= 0
    may_have_result &= may_touch(context.rights, reply.value.external)
    if may_have_result and (result := await read_result(api, context, run, stale=stale)):
        shown = msgspec.structs.replace(shown, **result)
    return json_response(200, shown, reply.index)


@group.add(
    "DELETE /job/{name}/{id}",
    "deleteRun",
    "Delete a run in any state",
    json_spec(200, "The run is deleted and can never start.", CreatedJson(examples.ID)),
    json_spec(202, "The deletion is recorded, but not confirmed by the orchestrator yet.", CreatedJson(examples.ID)),
    right=Right.OPERATE,
    refusals=(*WRITE, UnknownRun),
    parameters=(parameters.JOB, parameters.RUN),
    description="If the run was requeued, its unfinished try is deleted too, even after the run has expired.",
)
async def delete_run(api: ApiContext, context: RequestContext, arguments: parameters.RouteArguments) -> HttpResponse:
    job, run = arguments[parameters.JOB], parse_run_id(arguments[parameters.RUN])
    if run is None:
        return await invalid_id(api, context, job, arguments[parameters.RUN])
    reply = await stop_run(api, context, DeleteRun(job, run, **context.rights.as_fields()))
    if isinstance(reply.value, Deleted):
        return json_response(200 if reply.value.promised else 202, {"Id": run_id_text(run)}, reply.index)
    if isinstance(reply.value, OutcomeUnknown):
        detail = (
            "The run may or may not have been deleted. Delete it again: if it was, the response is 404 and says so."
        )
        return msgspec.structs.replace(unknown_outcome(detail, f"/job/{job}", run, context.path), index=reply.index)
    return await run_refusal(api, reply, context)


@group.add(
    "GET /jobs/status",
    "showStatus",
    "Show every job's runs and schedules, and the problems of the service",
    ResponseSpec(
        200,
        "The definitions by name, with their queues, runs and schedules. Every page has all problems and pools.",
        {JSON_TYPE: (StatusJson, examples.STATUS_NOW)},
        ("Link",),
    ),
    refusals=READ,
    parameters=(STATUS_OF, JOBS, ROWS, DEFINITIONS, parameters.CONTINUE, parameters.STALE),
    shared=True,
)
async def show_status(
    api: ApiContext, context: RequestContext, arguments: parameters.RouteArguments
) -> HttpResponse | StreamingResponse:
    context = await narrowed(api, context, arguments)
    job = arguments[STATUS_OF]
    if job is not None and (refusal := await api.forbidden(job, context, arguments[parameters.STALE])) is not None:
        return refusal
    caller, limit, after = context.caller, arguments[DEFINITIONS], arguments[parameters.CONTINUE]
    if after and job_name(after) != after:
        raise parameters.bad_request("'continue' must be taken unchanged from the Link header of the previous page.")
    # One more definition shows whether a page follows.
    query = ShowStatus(
        rows=arguments[ROWS],
        job=job,
        after=after,
        limit=limit and limit + 1,
        within=caller.rights.within,
        **caller.rights.as_fields(),
    )
    reply = await api.view(query, arguments[parameters.STALE])
    if not isinstance(reply.value, Status):
        return api.refusal(reply, context)
    page = reply.value.definitions[:limit]
    names = [each.name for each in page]
    # The state forgets a run at the end of its TTL, the history does not.
    last_ended = await from_history(api, context, lambda history: history.last_ended(names).value) or {}
    definitions: list[DefinitionStatus] = []
    for batch in batched(page, DEFINITIONS_PER_STEP, strict=False):
        definitions += (_with_last_ended(each, last_ended.get(each.name)) for each in batch)
        await trio.lowlevel.checkpoint()
    status = msgspec.structs.replace(reply.value, definitions=tuple(definitions))
    link = next_link("/jobs/status", arguments, names[-1] if len(page) < len(reply.value.definitions) else None)
    now_ms = api.service.wall_ms
    return await long_json_response(lambda: status_json(status, caller.rights, now_ms, lazy_array), reply.index, link)


def _with_last_ended(status: DefinitionStatus, run: StoredRun | None) -> DefinitionStatus:
    if run is None or (status.last_ended is not None and status.last_ended.finish_timestamp >= run.ended_at):
        return status
    name, times = job_object_name(run.job, run.id), (run.enqueued_at, run.admitted_at, run.ended_at)
    row = RunRow(run_id_text(run.id), name, RunStatus(run.status), -1, *times, run.reason, run.attempts)
    if run.exit_code is not None:
        row = msgspec.structs.replace(row, exit_code=run.exit_code)
    if run.scheduled_date:
        row = msgspec.structs.replace(row, scheduled_date=run.scheduled_date)
    return msgspec.structs.replace(status, last_ended=row)


def next_link(path: str, arguments: parameters.RouteArguments, cursor: str | None) -> tuple[Header, ...]:
    """The `Link` to the next page (RFC 8288), with the same filters."""
    if cursor is None:
        return ()
    query = urlencode({**arguments.request.query, parameters.CONTINUE.name: [cursor]}, doseq=True)
    return ((b"link", f'<{path}?{query}>; rel="next"'.encode()),)


async def invalid_id(
    api: ApiContext, context: RequestContext, job: str, text: str, stale: bool = False
) -> HttpResponse:
    """The 404 for an invalid id, as for an unknown one; a caller that may not see the job gets its 403."""
    detail = f"No run '{printable(text)}' of job '{job}' exists: an id has 16 characters of a-z and 2-7."
    return await api.forbidden(job, context, stale) or problem(PROBLEM_TYPES[UnknownRun], detail, context.path, {})


async def stop_run(api: ApiContext, context: RequestContext, command: CancelRun | DeleteRun) -> Reply:
    """Cancel or delete a run with its tries.

    The leader derives the ids of a run's tries from the id of the cluster, which a recovery changes. So it cannot find
    the try of an expired run from before a recovery. This looks that try up in the history, and sends the command
    again.
    """
    reply = await api.command(command, context)
    if isinstance(reply.value, UnknownRun):
        last = await from_history(api, context, lambda history: history.last_try(command.run))
        if last is not None and last.id != command.run and last.ended_at < 0:
            of_try = await api.command(msgspec.structs.replace(command, run=last.id), context)
            return reply if isinstance(of_try.value, UnknownRun) else of_try
    return reply


async def run_refusal(api: ApiContext, reply: Reply, context: RequestContext) -> HttpResponse:
    """The response to a refused request about a run. The 404 for an expired run points to its history."""
    if isinstance(unknown := reply.value, UnknownRun):
        past = (
            None
            if unknown.history
            else await from_history(api, context, lambda history: history.row(unknown.run).value)
        )
        if unknown.history or (past is not None and past.job == unknown.job):
            path = f"/runs/{run_id_text(unknown.run)}"
            response = problem(
                PROBLEM_TYPES[UnknownRun],
                f"{unknown.detail} Its history is at {path}.",
                context.path,
                {"History": path},
            )
            return msgspec.structs.replace(response, index=reply.index)
        if not context.rights.has_role or context.rights.only_owner is not None:  # a hidden run gets this text too
            detail = f"The job '{unknown.job}' has no run {run_id_text(unknown.run)} that this caller may see."
            response = problem(PROBLEM_TYPES[UnknownRun], detail, context.path, {})
            return msgspec.structs.replace(response, index=reply.index)
    return api.refusal(reply, context)


async def from_history[T](api: ApiContext, context: RequestContext, query: Callable[[HistoryQueries], T]) -> T | None:
    """The result of a stale history query; None if it fails or times out."""
    with trio.move_on_after(HISTORY_SECONDS), suppress(HistoryError):
        return await api.read_history(context, query, stale=True, wait=False)
    return None
