"""The routes of existing runs: list, show, delete, output."""

from __future__ import annotations

import math
import re
from collections.abc import AsyncGenerator, AsyncIterator, Sequence
from typing import Final
from urllib.parse import urlencode

import msgspec
import trio

from slimjobs.core.configuration.json_tree import printable
from slimjobs.core.decide.commands import Deleted, DeleteRun
from slimjobs.core.decide.refusals import OutcomeUnknown, UnknownRun
from slimjobs.core.event_feed.redaction import redacted
from slimjobs.core.machine.queries import ListRuns, ShowRun, ShowStatus
from slimjobs.core.orchestrators.ports import OutputMissing, OutputUnavailable
from slimjobs.eventlog.events.runs import parse_run_id, run_id_text
from slimjobs.http.answers import Answer, Header, StreamedAnswer, json_answer
from slimjobs.http.openapi import examples
from slimjobs.http.openapi.wire import Made
from slimjobs.http.problems import KINDS, plain_problem, problem, unknown_outcome
from slimjobs.http.routes.declaration import (
    JSON_TYPE,
    READ,
    TEXT,
    WRITE,
    RouteGroup,
    Shown,
    json_response,
)
from slimjobs.http.routes.parameters import (
    CONTINUE,
    JOB,
    RUN,
    STALE,
    Parameter,
    RouteArguments,
    one_of,
    switch,
    whole,
)
from slimjobs.http.schemas.responses import run_json, status_json
from slimjobs.http.surface import Asked, Surface
from slimjobs.projections.views import RunDetail, RunPage, RunRow, RunStatus, Status

MAX_WAIT_SECONDS: Final = 60.0
MAX_ROWS: Final = 1000

SILENT_SECONDS: Final = 1.0
"""How long a followed job may write nothing before its answer begins anyway: proxies give up without a head."""

_DECIMAL: Final = re.compile(r"[0-9]{1,20}(\.[0-9]{1,20})?([eE][+-]?[0-9]{1,3})?")  # as JSON writes numbers

STATUS: Final = one_of("status", list(RunStatus), "Queued", "Only runs with this status.")
LIMIT: Final = whole("limit", 1, MAX_ROWS, MAX_ROWS, 100, "Maximum number of runs; `Link` has the next page.")
WAIT: Final[Parameter[float]] = Parameter(
    "wait",
    "query",
    {"type": "number", "minimum": 0, "maximum": MAX_WAIT_SECONDS, "default": 0},
    0.05,
    "Wait up to this many seconds for the next change of status.",
    lambda text: float(text) if _DECIMAL.fullmatch(text) and float(text) <= MAX_WAIT_SECONDS else None,
    0.0,
    f"a number of seconds from 0 to {MAX_WAIT_SECONDS:g}",
)
FOLLOW: Final = switch("follow", "Stream new output until the attempt ends.")
TAIL: Final = whole("tail", 0, 1_000_000, None, 100, "Only this many of the last lines.")
ATTEMPT: Final = whole("attempt", 1, 1_000_000, None, 1, "Number of the attempt; the latest by default.")

group: Final = RouteGroup("runs")


@group.add(
    "GET /job/{name}",
    "listRuns",
    "List the runs of a job",
    Shown(
        200,
        "Queued runs in queue order, then all others, newest first.",
        {JSON_TYPE: (Sequence[RunRow], [examples.ROW])},
        ("Link",),
    ),
    refusals=READ,
    parameters=(JOB, STATUS, LIMIT, CONTINUE, STALE),
)
async def list_runs(surface: Surface, asked: Asked, arguments: RouteArguments) -> Answer:
    job = arguments[JOB]
    query = ListRuns(job, asked.caller.internal, arguments[STATUS], arguments[LIMIT], arguments[CONTINUE] or None)
    reply = await surface.view(query, arguments[STALE])
    if not isinstance(reply.value, RunPage):
        return surface.refusal(reply, asked)
    return json_answer(200, reply.value.rows, reply.index, next_link(f"/job/{job}", arguments, reply.value.next_cursor))


@group.add(
    "GET /job/{name}/{id}",
    "showRun",
    "Show a run",
    json_response(200, "The run, its events, and why it has not started yet.", examples.DETAIL),
    refusals=(*READ, UnknownRun),
    parameters=(JOB, RUN, WAIT, STALE),
    description="External callers see only the names of variables.",
)
async def show_run(surface: Surface, asked: Asked, arguments: RouteArguments) -> Answer:
    job, run, stale = arguments[JOB], parse_run_id(arguments[RUN]), arguments[STALE]
    if run is None:
        return await _no_id(surface, asked, job, arguments[RUN], stale)
    reply = surface.seen(await surface.waited(ShowRun(job, run, asked.caller.internal, arguments[WAIT]), stale))
    if not isinstance(reply.value, RunDetail):
        return surface.refusal(reply, asked)
    return json_answer(200, run_json(reply.value, asked.caller.internal), reply.index)


@group.add(
    "DELETE /job/{name}/{id}",
    "deleteRun",
    "Delete a run in any state",
    json_response(200, "The run is deleted and can never start.", Made(examples.ID)),
    json_response(202, "The deletion is recorded, but not confirmed by the orchestrator yet.", Made(examples.ID)),
    refusals=(*WRITE, UnknownRun),
    parameters=(JOB, RUN),
)
async def delete_run(surface: Surface, asked: Asked, arguments: RouteArguments) -> Answer:
    job, run = arguments[JOB], parse_run_id(arguments[RUN])
    if run is None:
        return await _no_id(surface, asked, job, arguments[RUN])
    reply = await surface.command(DeleteRun(job, run, asked.caller.internal), asked)
    if isinstance(reply.value, Deleted):
        return json_answer(200 if reply.value.promised else 202, {"Id": run_id_text(run)}, reply.index)
    if isinstance(reply.value, OutcomeUnknown):
        detail = "The run may or may not have been deleted. Delete it again: if it was, the answer is 404 and says so."
        return msgspec.structs.replace(unknown_outcome(detail, job, run, asked.path), index=reply.index)
    return surface.refusal(reply, asked)


@group.add(
    "GET /job/{name}/{id}/logs",
    "showOutput",
    "Show the output of a run",
    Shown(
        200,
        "The raw output, with `follow` until the attempt ends.",
        {TEXT: ({"type": "string", "description": "The output of the run, byte for byte."}, "one\n")},
    ),
    refusals=(*READ, UnknownRun, 503),
    parameters=(JOB, RUN, FOLLOW, TAIL, ATTEMPT, STALE),
    description="If a followed output breaks off without its last chunk, it is incomplete: the node stopped, or the "
    "source of the output is unavailable.",
)
async def run_output(surface: Surface, asked: Asked, arguments: RouteArguments) -> Answer | StreamedAnswer:
    job, run, stale = arguments[JOB], parse_run_id(arguments[RUN]), arguments[STALE]
    if run is None:
        return await _no_id(surface, asked, job, arguments[RUN], stale)
    reply = await surface.view(ShowRun(job, run, asked.caller.internal), stale)
    if not isinstance(reply.value, RunDetail):
        return surface.refusal(reply, asked)
    if not reply.value.uid:
        return _no_output(asked, _why_nothing_was_written(reply.value, asked.caller.internal), reply.index)
    first, follow = b"", arguments[FOLLOW] and arguments.request.method != "HEAD"
    try:
        pieces = surface.service.output(
            reply.value.row.name, reply.value.uid, arguments[ATTEMPT], arguments[TAIL], follow
        )
        with trio.move_on_after(SILENT_SECONDS if follow else math.inf):
            first = await anext(pieces, b"")
    except OutputUnavailable as away:
        cause = redacted(str(away), asked.caller.internal)
        return plain_problem(503, f"The output cannot be read now: {cause}.", asked.path, ((b"retry-after", b"1"),))
    except OutputMissing as missing:
        return _no_output(asked, redacted(str(missing), asked.caller.internal), reply.index)
    # Output can be anything, so browsers must not interpret it as a page.
    headers = ((b"x-content-type-options", b"nosniff"),)
    return StreamedAnswer(_chain(first, pieces), b"text/plain; charset=utf-8", headers, reply.index)


async def _chain(first: bytes, rest: AsyncIterator[bytes]) -> AsyncGenerator[bytes, None]:
    """All pieces of an output. However this ends, its source is closed."""
    try:
        yield first
        async for piece in rest:
            yield piece
    finally:
        if isinstance(rest, AsyncGenerator):
            await rest.aclose()


def _why_nothing_was_written(detail: RunDetail, internal: bool) -> str:
    if detail.row.finish_timestamp < 0:
        return f"The run is {detail.row.status} and has not written anything yet."
    return f"The run never started, so it has written nothing: {redacted(detail.events[-1].detail, internal)}"


@group.add(
    "GET /jobs/status",
    "showStatus",
    "Show all definitions that the caller may see",
    json_response(200, "Every definition with its queue, its runs and its schedules.", examples.STATUS_NOW),
    refusals=READ,
    parameters=(STALE,),
)
async def show_status(surface: Surface, asked: Asked, arguments: RouteArguments) -> Answer:
    reply = await surface.view(ShowStatus(asked.caller.internal), arguments[STALE])
    if not isinstance(reply.value, Status):
        return surface.refusal(reply, asked)
    return json_answer(200, status_json(reply.value, asked.caller.internal), reply.index)


def next_link(path: str, arguments: RouteArguments, cursor: str | None) -> tuple[Header, ...]:
    """The `Link` to the next page (RFC 8288), with the same filters."""
    if cursor is None:
        return ()
    query = urlencode({**arguments.request.query, CONTINUE.name: [cursor]}, doseq=True)
    return ((b"link", f'<{path}?{query}>; rel="next"'.encode()),)


async def _no_id(surface: Surface, asked: Asked, job: str, text: str, stale: bool = False) -> Answer:
    """The 404 for an invalid id, as for an unknown one; a caller that may not see the job gets its 403."""
    detail = f"No run '{printable(text)}' of job '{job}' exists: an id has 16 characters of a-z and 2-7."
    return await surface.forbidden(job, asked, stale) or problem(KINDS[UnknownRun], detail, asked.path, {})


def _no_output(asked: Asked, detail: str, index: int) -> Answer:
    return msgspec.structs.replace(plain_problem(404, detail, asked.path), index=index)
