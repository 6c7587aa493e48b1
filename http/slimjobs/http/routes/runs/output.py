"""The routes of output. It is *live* until the run expires, and then *stored*. Its end is *kept* in the log."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Final

import msgspec

from slimjobs.core.configuration.settings.settings import OrchestratorKind
from slimjobs.core.decide.errors import Forbidden, UnknownRun, WrongState
from slimjobs.core.machine.requests.queries import ShowRun
from slimjobs.core.node.history.rendering import MAY_HAVE_STARTED, why_no_output
from slimjobs.core.ports import OutputMissing, OutputUnavailable
from slimjobs.core.ports.runner_storage import RunnerStorage, StoredObject
from slimjobs.core.redaction import redacted
from slimjobs.eventlog.events.record import TYPE_NAMES
from slimjobs.eventlog.events.roles import Right, Rights
from slimjobs.eventlog.events.runs import (
    CANCELLED,
    RECOVERED,
    RunBound,
    RunDeleted,
    RunFailed,
    RunId,
    job_object_name,
    parse_run_id,
    run_id_text,
)
from slimjobs.http.context import LATE, ApiContext, RequestContext
from slimjobs.http.middleware.read_log import LoggedRead
from slimjobs.http.problems import plain_problem, refusal_response
from slimjobs.http.responses import HttpResponse, StreamingResponse, json_response
from slimjobs.http.routes import examples, parameters
from slimjobs.http.routes.common.creation import CreatedJson
from slimjobs.http.routes.declaration import ResponseSpec, RouteGroup, json_spec
from slimjobs.http.routes.runs import history, runs
from slimjobs.http.routes.runs.history_lists import start_headers
from slimjobs.http.routes.runs.output_responses import (
    ATTEMPT,
    HEADERS,
    MEDIA,
    PARAMETERS,
    kept_response,
    output_response,
)
from slimjobs.projections.history.rows import StoredRun
from slimjobs.projections.history.views import HistoryStatus
from slimjobs.projections.runs.visibility import may_touch
from slimjobs.projections.views import RunDetail, RunRow

_KEEP_FAILED: Final = "KeepFailedOutputBytes"
_KEEP_SUCCEEDED: Final = "KeepSucceededOutputBytes"
_RETRY_SOON: Final = ((b"retry-after", b"1"),)
_OF_THE_OPERATOR: Final = Forbidden("External callers may read only the output of runs that were triggered externally.")


group: Final = RouteGroup("runs", right=Right.SEE)
history_group: Final = RouteGroup("history", right=Right.SEE)


@group.add(
    "GET /job/{name}/{id}/logs",
    "showOutput",
    "Show the output of a run",
    ResponseSpec(200, "The raw output, with `follow` until the attempt ends.", MEDIA, HEADERS),
    refusals=(*history.REFUSALS, UnknownRun),
    parameters=(parameters.JOB, parameters.RUN, *PARAMETERS),
    logged_as=LoggedRead.OUTPUT,
    description="If a followed output breaks off without its last chunk, it is incomplete: the node stopped, or the "
    "source of the output is unavailable.",
)
async def show_live_output(
    api: ApiContext, context: RequestContext, arguments: parameters.RouteArguments
) -> HttpResponse | StreamingResponse:
    job, run, stale = arguments[parameters.JOB], parse_run_id(arguments[parameters.RUN]), arguments[parameters.STALE]
    if run is None:
        return await runs.invalid_id(api, context, job, arguments[parameters.RUN], stale)
    reply = await api.view(ShowRun(job, run, **context.rights.as_fields()), stale)
    if not isinstance(reply.value, RunDetail):
        return await runs.run_refusal(api, reply, context)
    row, uid, index = reply.value.row, reply.value.uid, reply.index
    response: HttpResponse | StreamingResponse
    if not may_touch(context.rights, reply.value.external):
        response = refusal_response(_OF_THE_OPERATOR, context.path)
    elif row.progress:
        response = _no_output_of_group(row.id, context)
    elif not uid and not any(each.type == TYPE_NAMES[RunBound] for each in reply.value.events):
        response = plain_problem(404, _why_not_started(reply.value, context.rights), context.path)
    else:
        del reply  # it has the run's decoded overrides, and the output may take long
        response = await _live_output(api, context, arguments, run, row, uid)
    return msgspec.structs.replace(response, index=index)


async def _live_output(
    api: ApiContext, context: RequestContext, arguments: parameters.RouteArguments, run: RunId, row: RunRow, uid: str
) -> HttpResponse | StreamingResponse:
    attempt = arguments[ATTEMPT]
    try:
        if not uid:  # a recovery has given up the run's object
            raise OutputMissing("The run's live output stayed with the cluster from before the recovery")
        return await output_response(api, arguments, row.name, uid)
    except OutputMissing as missing:
        kept = await runs.from_history(api, context, lambda past: past.output(run, attempt).value)
        if kept is None or kept.error:
            return _problem(missing, context)
        # Kubernetes cannot stop a pod without deleting it.
        if row.reason == CANCELLED and kept.attempt == (attempt or row.attempts):
            return kept_response(arguments, kept, _KEEP_FAILED)
        return _problem(missing, context, f" The end of attempt {kept.attempt} is kept at /runs/{row.id}/logs.")


@history_group.add(
    "GET /runs/{id}/logs",
    "showKeptOutput",
    "Show the output of a live or expired run",
    ResponseSpec(
        200,
        "The live output while it exists, then the stored one, and otherwise the kept end of the output of an attempt.",
        MEDIA,
        (*history.START_HEADERS, *HEADERS),
    ),
    refusals=(*history.REFUSALS, UnknownRun),
    parameters=(parameters.RUN, *PARAMETERS),
    logged_as=LoggedRead.OUTPUT,
    description="External callers get no stored output. Only administrators get it after the history has dropped "
    "the run.",
)
async def show_output(
    api: ApiContext, context: RequestContext, arguments: parameters.RouteArguments
) -> HttpResponse | StreamingResponse:
    found = await history.find_run(api, context, arguments, lambda past, run: past.row(run))
    if isinstance(found, HttpResponse):
        return await _beyond_history(api, context, arguments, found, partial(_stored_output, api, arguments))
    response = await _any_output(api, context, arguments, found.value)
    headers = (*response.headers, *start_headers(found.start))
    return msgspec.structs.replace(response, headers=headers, index=found.index)


async def _any_output(
    api: ApiContext, context: RequestContext, arguments: parameters.RouteArguments, run: StoredRun
) -> HttpResponse | StreamingResponse:
    if not may_touch(context.rights, run.external):
        return refusal_response(_OF_THE_OPERATOR, context.path)
    if run.is_group:
        return _no_output_of_group(run_id_text(run.id), context)
    name, attempt, missing = job_object_name(run.job, run.id), arguments[ATTEMPT], None
    if run.listed and run.uid:
        try:
            return await output_response(api, arguments, name, run.uid)
        except OutputMissing as error:
            missing = error
    if may_have_stored(run, attempt, context.rights) and not isinstance(missing, OutputUnavailable):
        try:
            return await output_response(api, arguments, name, run.uid, attempt or run.attempts)
        except OutputMissing as error:
            missing = error if isinstance(error, OutputUnavailable) else missing
    kept = (await api.read_history(context, lambda past: past.output(run.id, attempt), stale=True)).value
    # If the wanted output may exist but cannot be reached, the kept end of an earlier attempt must not stand in for it.
    is_wanted = kept is not None and kept.attempt == (attempt or run.attempts)
    if kept is not None and not kept.error and (is_wanted or not isinstance(missing, OutputUnavailable)):
        has_succeeded = run.status is HistoryStatus.SUCCEEDED and kept.attempt == run.attempts
        key = _KEEP_SUCCEEDED if has_succeeded else _KEEP_FAILED
        return kept_response(arguments, kept, "unreachable" if isinstance(missing, OutputUnavailable) else key)
    if missing is not None:
        return _problem(missing, context)
    on_kubernetes = api.settings.orchestrator is OrchestratorKind.KUBERNETES
    detail = why_no_output(run, attempt, kept, context.rights, on_kubernetes=on_kubernetes)
    return plain_problem(404, detail, context.path)


def may_have_stored(run: StoredRun, attempt: int | None, viewer: Rights) -> bool:
    """Whether the runner may have stored output of this attempt that the viewer may read.

    It is not asked about a deleted run, since it may not have heard of the deletion yet.
    """
    has_attempt_ended = 0 < (attempt or run.attempts) <= run.attempts - (run.ended_at < 0)
    is_deleted = any(isinstance(each.event, RunDeleted) for each in run.events)
    return viewer.covers(run.job) and bool(run.uid) and has_attempt_ended and not is_deleted


@history_group.add(
    "DELETE /runs/{id}/logs",
    "deleteOutput",
    "Delete the stored output of an expired run",
    json_spec(200, "The runner has no output of the run any more.", CreatedJson(examples.ID)),
    right=Right.OPERATE,
    external_error="Only internal callers may delete stored output.",
    refusals=(*history.REFUSALS, UnknownRun, WrongState),
    parameters=(parameters.RUN, parameters.STALE),
    logged_as=LoggedRead.OUTPUT_DELETION,
    description="The kept ends of its attempts stay in the log. If the runner cannot be reached, the response is 503.",
)
async def delete_output(api: ApiContext, context: RequestContext, arguments: parameters.RouteArguments) -> HttpResponse:
    found = await history.find_run(api, context, arguments, lambda past, run: past.row(run))
    if isinstance(found, HttpResponse):
        return await _beyond_history(api, context, arguments, found, partial(_delete_objects, api, context))
    run = found.value
    if not context.rights.covers(run.job):
        return history.no_such_run(run.id, found.start, found.index, context)
    if run.is_group:
        return _no_output_of_group(run_id_text(run.id), context)
    if run.listed:
        rule = "until it expires, its output is removed by deleting the run"
        return refusal_response(WrongState(run.id, run.status, run.reason, rule), context.path)
    objects = [StoredObject(run.uid, run.attempts)] if run.uid else []
    return msgspec.structs.replace(await _delete_objects(api, context, run.id, objects), index=found.index)


async def _delete_objects(
    api: ApiContext, context: RequestContext, run: RunId, objects: Sequence[StoredObject]
) -> HttpResponse:
    if await context.is_late():
        return refusal_response(LATE, context.path)
    try:
        for each in objects:
            await api.service.job_output.delete_output(each.uid)
    except OutputUnavailable as error:
        detail = f"The output cannot be deleted now: {redacted(str(error), context.rights)}."
        return plain_problem(503, detail, context.path, _RETRY_SOON)
    return json_response(200, CreatedJson(run_id_text(run)), 0)


async def _stored_output(
    api: ApiContext, arguments: parameters.RouteArguments, _: RunId, objects: Sequence[StoredObject]
) -> StreamingResponse:
    return await output_response(api, arguments, "", objects[-1].uid, arguments[ATTEMPT] or objects[-1].last_attempt)


async def _beyond_history[Response: (HttpResponse, StreamingResponse)](
    api: ApiContext,
    context: RequestContext,
    arguments: parameters.RouteArguments,
    not_found: HttpResponse,
    respond: Callable[[RunId, Sequence[StoredObject]], Awaitable[Response]],
) -> HttpResponse | Response:
    """Respond for a run that the history no longer has, but whose output the runner still stores.

    Only administrators get it, since a role cannot be checked without the run.
    """
    run, storage = parse_run_id(arguments[parameters.RUN]), api.service.job_output
    if run is None or not (context.rights.is_admin and isinstance(storage, RunnerStorage)):
        return not_found
    try:
        if not (objects := await storage.find_stored(run)):
            return not_found
        response = await respond(run, objects)
    except OutputMissing as missing:
        return _problem(missing, context)
    return msgspec.structs.replace(response, index=not_found.index)


def _no_output_of_group(run: str, context: RequestContext) -> HttpResponse:
    return plain_problem(404, f"A group has no output, but its items do: see GET /runs?group={run}.", context.path)


def _problem(missing: OutputMissing, context: RequestContext, advice: str = "") -> HttpResponse:
    """The 404 for an output that does not exist, or the 503 for one that cannot be reached."""
    cause = redacted(str(missing), context.rights)
    if isinstance(missing, OutputUnavailable):
        return plain_problem(503, f"The output cannot be read now: {cause}.{advice}", context.path, _RETRY_SOON)
    return plain_problem(404, f"{cause.removesuffix('.')}.{advice}" if advice else cause, context.path)


def _why_not_started(detail: RunDetail, viewer: Rights) -> str:
    if detail.row.finish_timestamp < 0:
        return f"The run is {detail.row.status} and has not written anything yet."
    if detail.row.reason == RECOVERED:
        return MAY_HAVE_STARTED
    cause = next((each.detail for each in reversed(detail.events) if each.type == TYPE_NAMES[RunFailed]), "")
    return f"The run never started, so it has written nothing: {redacted(cause, viewer)}"
