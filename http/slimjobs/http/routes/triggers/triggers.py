"""The routes that trigger jobs or check a trigger: read the body, generate run ids, send it, and render its result.

A path after the job's name belongs to the caller, so these routes have their own `match`.
"""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable, Iterable, Sequence
from typing import Final, NamedTuple

import msgspec
import trio

from slimjobs.core.decide.commands import (
    MAX_PATH_CHARACTERS,
    IdempotencyKey,
    ItemRequest,
    RunRequest,
    RunsAccepted,
    Trigger,
)
from slimjobs.core.decide.errors import FieldError, Invalid, OutcomeUnknown, Unavailable, UnavailableKind
from slimjobs.core.machine.requests.queries import CheckTrigger
from slimjobs.core.node.memory.reservations import current_reservation
from slimjobs.core.node.service import Reply
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.roles import Right
from slimjobs.eventlog.events.runs import RunId, run_id_text
from slimjobs.eventlog.raft.types import Index
from slimjobs.http.context import SHORT_OF_MEMORY, ApiContext, RequestContext, acquire_slot
from slimjobs.http.middleware.tracing import with_trace, within_size_limit
from slimjobs.http.problems import refusal_response, unknown_outcomes
from slimjobs.http.rendering import DefinitionJson, definition_json
from slimjobs.http.responses import NDJSON, HttpResponse, json_body, json_response, schema_name
from slimjobs.http.routes import declaration, examples
from slimjobs.http.routes.bodies import BadBody
from slimjobs.http.routes.common.creation import REPLAYABLE, CreatedJson, created, not_created
from slimjobs.http.routes.common.idempotency import idempotency_key, key_problems, replayed
from slimjobs.http.routes.common.query_warnings import misplaced_input, query_warnings
from slimjobs.http.routes.common.run_warnings import early_warning, item_warnings, passed_seconds, run_warnings
from slimjobs.http.routes.parameters import JOB, KEY, Id, Parameter, RouteArguments, in_path
from slimjobs.http.routes.triggers.trigger_bodies import (
    BATCH_ITEM,
    MAX_BATCH,
    TRIGGER_BODY,
    Batch,
    NamedTrigger,
    read_batch,
    read_trigger,
)
from slimjobs.http.routes.triggers.trigger_wait import TRIGGER_WAIT, wait_for_end
from slimjobs.http.server.budgets import PARSE_SLICE_BYTES
from slimjobs.projections.views import DryRun

QUEUE_TIMEOUT_SECONDS: Final = 30.0
"""How long a large batch waits for earlier ones."""

_LONG_GROUP_BYTES: Final = PARSE_SLICE_BYTES // 8  # an item may be as short as `{},`


_UNSAFE_IN_PATH: Final = re.compile("[\0\ufffd]")  # invalid UTF-8 was decoded as U+FFFD
_ACTIONS: Final = {
    "/runs/{id}": ("cancel", "retry", "start", "dismiss"),
    "/job-schedules/{name}/{id}": ("pause", "resume", "run", "dismiss"),
}
"""The verbs of the POST routes below these paths. Their modules import this one, so a test compares the two."""
_ID_AND_WORD: Final = re.compile("(?P<id>[a-z2-7]{16})/(?P<word>[A-Za-z]+)/?")

# The path after the name belongs to the caller. Like Quart, ignore extra slashes at the start.
_TRIGGER_PATH: Final = re.compile(r"/+(?P<root>job|dry-run)/(?P<name>[^/]+|\Z)(?:/(?P<id>[^/].*)?)?", re.S)
URL_RULES: Final = (
    *(f"/{root}/<name>{rest}" for root in ("job", "dry-run") for rest in ("", "/", "/<path:path>")),
    "/jobs",
)
"""The paths that `match` accepts, in Quart's notation."""

group: Final = declaration.RouteGroup("runs", right=Right.TRIGGER, ignores_query=True, short=True)


@schema_name("DryRun")
class DryRunJson(msgspec.Struct, frozen=True, rename="pascal", omit_defaults=True):
    """The run that a trigger would create. `Queue` names the definition that applies: the job's, or `default`.

    `NotBeforePassedSeconds` says how long ago the `NotBefore` was, if that is a minute or more.
    """

    job: str
    queue: str
    path: str
    starts_at_once: bool
    definition: DefinitionJson
    warnings: tuple[str, ...] | None = None
    not_before_passed_seconds: int | None = None


class _Sent(NamedTuple):
    """What the response to a single trigger needs."""

    reply: Reply
    run: RunId
    warnings: tuple[str, ...] = ()
    not_before: int | None = None


@schema_name("MadeOfBatch")
class BatchItemJson(msgspec.Struct, frozen=True, rename="pascal", omit_defaults=True):
    """The run created by one trigger of a batch. The first one also has the `Warnings` about the whole batch."""

    id: Id
    name: str
    warnings: tuple[str, ...] | None = None


ENQUEUED: Final = declaration.ResponseSpec(
    202,
    "The run was enqueued. After `wait`, with its status unless that could not be read.",
    {declaration.JSON_TYPE: (CreatedJson, CreatedJson(examples.ID))},
    REPLAYABLE,
    ("showRun", "showOutput", "deleteRun"),
)
CHECKED: Final = declaration.json_spec(
    200, "The trigger would be accepted.", DryRunJson("fibonacci", "fibonacci", "", True, examples.DEFINITION)
)
DRY_RUN_REFUSALS: Final = tuple(each for each in declaration.ENQUEUE if each is not OutcomeUnknown)


def _rest_of_path(max_length: int) -> Parameter[str]:
    description = "Passed to the run as `SLIMFAAS_JOB_PATH`. May have further segments, which OpenAPI cannot express."
    return in_path("id", "^[^\\u0000/]+$", "reports", description, maxLength=max_length)


REST_OF_PATH: Final = _rest_of_path(MAX_PATH_CHARACTERS)


def match(path: str) -> tuple[declaration.Route, dict[str, str]] | None:
    """The route of a POST to this path, and the values in the path; None if it is not a trigger."""
    if (found := _TRIGGER_PATH.fullmatch(path)) is not None:
        return _ROUTE_OF[f"/{found['root']}/{{name}}/{{id}}"], found.groupdict("")
    return (_ROUTE_OF["/jobs"], {}) if path.lstrip("/") in ("jobs", "jobs/") else None


# One handler, but three operations: OpenAPI needs one for each path template that a trigger's path can match.
@group.add(
    "POST /job/{name}/{id}/logs",
    "triggerRunWithPathOfTwo",
    "Trigger a run of a job with a path that ends in logs",
    ENQUEUED,
    refusals=declaration.ENQUEUE,
    parameters=(JOB, _rest_of_path(MAX_PATH_CHARACTERS - len("/logs")), KEY, TRIGGER_WAIT),
    body=TRIGGER_BODY,
    description="A path may have any number of segments, and may equal the path of another route.",
)
@group.add(
    "POST /job/{name}/{id}",
    "triggerRunWithPath",
    "Trigger a run of a job with a path",
    ENQUEUED,
    refusals=declaration.ENQUEUE,
    parameters=(JOB, REST_OF_PATH, KEY, TRIGGER_WAIT),
    body=TRIGGER_BODY,
    description="The same, with the path after the job's name passed to the run as `SLIMFAAS_JOB_PATH`. An id "
    "followed by an action, such as `/cancel`, `/delete` or `/pause`, is refused, since actions have their own routes.",
)
@group.add(
    "POST /job/{name}",
    "triggerRun",
    "Trigger a run of a job",
    ENQUEUED,
    refusals=declaration.ENQUEUE,
    parameters=(JOB, KEY, TRIGGER_WAIT),
    body=TRIGGER_BODY,
    description="Names without a definition use the definition `Default`. The response is sent once a majority of the "
    "nodes has the run on disk.",
)
async def trigger(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    job, sent = arguments[JOB], await _send_single(api, context, arguments, lambda each: api.trigger(each, context))
    if isinstance(sent, HttpResponse):
        return sent
    reply, run, warnings, _ = sent
    if not isinstance(reply.value, RunsAccepted):
        return not_created(api, context, reply, f"/job/{job}", run)
    warnings = _query_warnings(arguments) + warnings
    response = created(202, f"/job/{job}", reply.value.runs[0], reply.value.replayed, reply.index, warnings)
    if not arguments[TRIGGER_WAIT]:
        return response
    current_reservation().release()
    [run], body_bytes = reply.value.runs, len(arguments.request.body)
    outcome = await wait_for_end(api, context, job, run, arguments[TRIGGER_WAIT], body_bytes)
    body = json_body(msgspec.structs.replace(outcome, warnings=warnings + (outcome.warnings or ()) or None))
    return msgspec.structs.replace(response, body=body, index=api.newest_index)


def _query_warnings(arguments: RouteArguments) -> tuple[str, ...]:
    query = arguments.request.query
    if not query:
        return ()
    warnings = query_warnings(query, (TRIGGER_WAIT.name,))
    if TRIGGER_WAIT.name in query and not arguments[TRIGGER_WAIT] and query[TRIGGER_WAIT.name][0] != "0":
        return "the query parameter 'wait' was ignored; it must be a positive number of seconds", *warnings
    return warnings


# A dry run has its own path. Release 0.1.0 would ignore a query parameter on the trigger, and run the job.
@group.add(
    "POST /dry-run/{name}/{id}",
    "dryRunWithPath",
    "Check a trigger with a path without running it",
    CHECKED,
    refusals=DRY_RUN_REFUSALS,
    parameters=(JOB, REST_OF_PATH, KEY),
    body=TRIGGER_BODY,
)
@group.add(
    "POST /dry-run/{name}",
    "dryRun",
    "Check a trigger without running it",
    CHECKED,
    refusals=DRY_RUN_REFUSALS,
    parameters=(JOB, KEY),
    body=TRIGGER_BODY,
    description="It is refused exactly as the trigger would be now. Nothing is written, and the key stays unused.",
)
async def dry_run(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    sent = await _send_single(
        api, context, arguments, lambda each: api.view(CheckTrigger(context.as_decided(each)), stale=False)
    )
    if isinstance(sent, HttpResponse):
        return sent
    job, (reply, _, warnings, not_before) = arguments[JOB], sent
    if not isinstance(result := reply.value, DryRun):
        return api.refusal(reply, context)
    definition = definition_json(result.definition, context.rights)
    warnings = query_warnings(arguments.request.query) + warnings
    passed = passed_seconds(api, not_before)
    checked = DryRunJson(
        job, result.queue, arguments[REST_OF_PATH], result.starts_at_once, definition, warnings or None, passed or None
    )
    return json_response(200, checked, reply.index)


def takes_items(api: ApiContext, context: RequestContext, job: str) -> bool:
    """Whether a job is a group that this caller may know of. Its body may then be as large as that of a batch."""
    version, caller = api.service.definition_for(job.lower()), context.caller
    if version is None or not version.definition.group_of:
        return False
    return caller.rights.covers(version.name) if caller.rights.has_role else not version.is_private


async def _send_single(
    api: ApiContext, context: RequestContext, arguments: RouteArguments, send: Callable[[Trigger], Awaitable[Reply]]
) -> _Sent | HttpResponse:
    """Read and send one trigger. Returns the reply, the new id and the warnings.

    The items are not returned, so that they take no memory while the caller waits for the run. A large group is handled
    like a large batch.
    """
    job = arguments[JOB]

    async def submit(command: Trigger | Invalid, has_null_items: bool) -> _Sent | HttpResponse:
        if isinstance(command, Invalid):
            return await api.forbidden(job, context) or refusal_response(command, context.path)
        [requested], reply = command.runs, await send(command)
        if not isinstance(reply.value, (RunsAccepted, DryRun)):
            return _Sent(reply, requested.run)
        warnings = tuple(early_warning(due_at) for _, due_at in reply.value.due_early)
        warnings += run_warnings(api, context, [(job, requested.overrides)])
        if requested.items:
            warnings += item_warnings(api, context, job, requested.items)
        if has_null_items and takes_items(api, context, job):  # Go and SQL write an empty list like that
            warnings += (f"{job}: Items is null, which is not an empty list: each job of the group runs once",)
        return _Sent(reply, requested.run, warnings, requested.overrides.not_before)

    if len(arguments.request.body) <= _LONG_GROUP_BYTES or not takes_items(api, context, job):
        return await submit(*_read_single(api, context, arguments))

    async def submit_large() -> _Sent | HttpResponse:
        return await submit(*await trio.to_thread.run_sync(_read_single, api, context, arguments))

    return await one_at_a_time(api, context, submit_large)


def _read_single(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> tuple[Trigger | Invalid, bool]:
    """The command for one run, carrying any errors found so far, and whether its `Items` are null.

    The command is `Invalid` if the body is not even a JSON object.
    """
    job, path, key, body = arguments[JOB], arguments[REST_OF_PATH], arguments[KEY], arguments.request.body
    problems = [*_path_problems(job, path), *key_problems(key)]
    problems += misplaced_input(api, arguments.request.query, TRIGGER_BODY.keys, [job], (TRIGGER_WAIT.name,))
    overrides: object
    try:
        overrides, items = read_trigger(body)
    except BadBody as error:
        overrides, *readable = error.partial or [None]
        items = tuple(each for each in readable if isinstance(each, ItemRequest))
        problems += error.problems
    if not isinstance(overrides, Overrides):
        return Invalid(tuple(problems)), False
    has_null_items, items = items is None, items or ()
    [run] = api.service.new_run_ids(1)
    content = [NamedTrigger(job, overrides), *items]
    digests = None if problems else idempotency_key(key, f"/job/{job}/{path}", context, content)
    if items and (variables := within_size_limit(context.trace.variables, len(items))):
        items = tuple(ItemRequest(each.job, with_trace(each.overrides, variables)) for each in items)
    requested = RunRequest(run, job, with_trace(overrides, context.trace.variables), path, items=items)
    return Trigger((requested,), key=digests, problems=tuple(problems), **context.rights.as_fields()), has_null_items


# A batch of ten thousand runs costs each node some 100 ms, and the one that reads it twice that. A dozen of them at
# once would take 80 MiB, and so long that their callers get 504.
@group.add(
    "POST /jobs",
    "triggerRuns",
    "Trigger many runs, all or none",
    declaration.ResponseSpec(
        202,
        "All runs were enqueued. One result per run, in order, in the format of the request.",
        {
            declaration.JSON_TYPE: (list[BatchItemJson], [BatchItemJson(examples.ID, "fibonacci")]),
            declaration.NDJSON_TYPE: ({"type": "string"}, f'{{"Id":"{examples.ID}","Name":"fibonacci"}}\n'),
        },
        ("Idempotent-Replayed",),
    ),
    refusals=declaration.ENQUEUE,
    parameters=(KEY,),
    body=declaration.BodySpec(
        {
            declaration.JSON_TYPE: (
                {"type": "array", "items": BATCH_ITEM, "maxItems": MAX_BATCH, "minItems": 1},
                [BATCH_ITEM.example],
            ),
            declaration.NDJSON_TYPE: (
                {"type": "string", "format": "ndjson"},
                '{"Name":"fibonacci"}\n{"Name":"fibonacci"}\n',
            ),
        },
        required=True,
        is_batch=True,
    ),
)
async def trigger_batch(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    if len(arguments.request.body) <= PARSE_SLICE_BYTES:
        return await _trigger_batch(api, context, arguments)
    return await one_at_a_time(api, context, lambda: _trigger_batch(api, context, arguments))


async def one_at_a_time[T](
    api: ApiContext, context: RequestContext, handle: Callable[[], Awaitable[T]]
) -> T | HttpResponse:
    """Handle a large batch or group after the earlier ones."""
    # Without a leader each batch waits for its full timeout, so batches must not also queue behind each other.
    if _can_decide(api):
        reservation = current_reservation()
        size = reservation.size
        reservation.release()  # nothing is parsed yet, and the batch ahead may need the memory
        async with acquire_slot(api.long_batches[context.rights.has_role], QUEUE_TIMEOUT_SECONDS) as acquired:
            if not acquired:
                busy = Unavailable("other large batches are ahead of it", kind=UnavailableKind.BUSY)
                return api.refusal(Reply(Index(api.newest_index), busy), context)
            if not await reservation.reserve(size):
                return api.refusal(Reply(Index(api.newest_index), SHORT_OF_MEMORY), context)
            if _can_decide(api):
                return await handle()
    return await handle()


_ROUTE_OF: Final = {route.path: route for route in group.routes}


def _can_decide(api: ApiContext) -> bool:
    """Whether a command can expect a decision. A follower forwards it even while it catches up."""
    raft = api.service.raft_status
    return not api.service.not_ready if raft.is_leader else raft.knows_leader


async def _trigger_batch(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    key, body = arguments[KEY], arguments.request.body
    problems = key_problems(key)
    try:
        # In a thread, since a leader must send its heartbeats meanwhile.
        batch = await trio.to_thread.run_sync(read_batch, body) if len(body) > PARSE_SLICE_BYTES else read_batch(body)
    except BadBody as error:
        problems += error.problems
        readable = [(at, line) for at, line in enumerate(error.partial) if isinstance(line, NamedTrigger)]
        reply = await _submit(api, _run_requests(api, readable, context), context, None, problems)
        return api.refusal(reply, context, error.lines)
    problems += misplaced_input(api, arguments.request.query, BATCH_ITEM.keys, (line.job for line in batch.triggers))
    requested = _run_requests(api, enumerate(batch.triggers), context)
    digests = None if problems else idempotency_key(key, "/jobs", context, batch.triggers)
    reply = await _submit(api, requested, context, digests, problems)
    if isinstance(reply.value, RunsAccepted):
        warnings = query_warnings(arguments.request.query)
        warnings += run_warnings(api, context, ((line.job, line.overrides) for line in batch.triggers))
        return _accepted_batch(batch, reply.value, reply.index, warnings)
    if isinstance(reply.value, OutcomeUnknown):
        possible_ids = reply.value.runs or [each.run for each in requested]
        named = [(line.job, possible) for line, possible in zip(batch.triggers, possible_ids, strict=True)]
        unknown = unknown_outcomes(reply.value.detail, named, context.path)
        return msgspec.structs.replace(unknown, index=reply.index)
    return api.refusal(reply, context, batch.lines)


def _run_requests(
    api: ApiContext, lines: Iterable[tuple[int, NamedTrigger]], context: RequestContext
) -> tuple[RunRequest, ...]:
    """The runs that the lines of a batch ask for, each with its position."""
    numbered = list(lines)
    runs, variables = api.service.new_run_ids(len(numbered)), within_size_limit(context.trace.variables, len(numbered))
    return tuple(
        RunRequest(run, line.job, with_trace(line.overrides, variables), "", f"/{at}")
        for run, (at, line) in zip(runs, numbered, strict=True)
    )


# The service reports all problems of a request together: only it knows whether the caller may see the job at all, and
# what the job's definition rejects.
async def _submit(
    api: ApiContext,
    requested: tuple[RunRequest, ...],
    context: RequestContext,
    key: IdempotencyKey | None,
    problems: Sequence[FieldError],
) -> Reply:
    command = Trigger(requested, key=key, problems=tuple(problems), **context.rights.as_fields())
    return await api.trigger(command, context)


def _accepted_batch(batch: Batch, accepted: RunsAccepted, index: int, warnings: tuple[str, ...]) -> HttpResponse:
    """One result per trigger, in order, as a JSON array or NDJSON like the request."""
    own_warnings = {run: (early_warning(due_at),) for run, due_at in accepted.due_early}
    results = [
        BatchItemJson(run_id_text(run), line.job, own_warnings.get(run))
        for line, run in zip(batch.triggers, accepted.runs, strict=True)
    ]
    results[0] = msgspec.structs.replace(results[0], warnings=warnings + (results[0].warnings or ()) or None)
    if batch.lines is None:
        return json_response(202, results, index, replayed(accepted.replayed))
    return HttpResponse(202, msgspec.json.Encoder().encode_lines(results), NDJSON, replayed(accepted.replayed), index)


def _routes_of_action(action: str, job: str, target: str) -> list[str]:
    """The requests that do this to a run or a schedule with the id `target`; none if the word is no such action."""
    if action == "delete":
        return [f"DELETE /job/{job}/{target}", f"DELETE /job-schedules/{job}/{target}"]
    paths = (path.format(name=job, id=target) for path, verbs in _ACTIONS.items() if action in verbs)
    return [f"POST {path}/{action}" for path in paths]


def _path_problems(job: str, path: str) -> list[FieldError]:
    """Problems of the path after the job's name, which becomes an environment variable of the container."""
    found = _ID_AND_WORD.fullmatch(path)
    routes = [] if found is None else _routes_of_action(found["word"].lower(), job, found["id"])
    if routes:  # nothing reveals whether that id exists
        return [FieldError("", f"this path would trigger a new run, so nothing was done; use {' or '.join(routes)}")]
    if not _UNSAFE_IN_PATH.search(path) and len(path) <= MAX_PATH_CHARACTERS:
        return []
    return [
        FieldError(
            "", f"the path after the job's name must be UTF-8 without NUL, at most {MAX_PATH_CHARACTERS} characters"
        )
    ]
