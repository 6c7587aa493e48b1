"""The routes of schedules: create, list, show, remove, pause, resume, run now, and the outcomes of their instants."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import msgspec

from slimjobs.core.configuration.advice.job_warnings import step_warnings
from slimjobs.core.configuration.cron import parse_cron
from slimjobs.core.decide import commands
from slimjobs.core.decide.errors import DeclaredElsewhere, Invalid, KeyReused, QueueFull, TooManyKeys, UnknownSchedule
from slimjobs.core.json.tree import printable
from slimjobs.core.machine.requests.queries import ListFires, ListSchedules, ShowBackup
from slimjobs.core.node.service import Reply
from slimjobs.eventlog.events.roles import Right
from slimjobs.eventlog.events.runs import parse_run_id, run_id_text
from slimjobs.eventlog.events.schedules import ScheduleId
from slimjobs.eventlog.utc import utc_seconds
from slimjobs.http.context import ApiContext, RequestContext
from slimjobs.http.long_json import json_array_response
from slimjobs.http.problems import PROBLEM_TYPES, problem, refusal_response
from slimjobs.http.rendering import ScheduleJson, schedule_json
from slimjobs.http.responses import HttpResponse, StreamingResponse, json_response, schema_name
from slimjobs.http.routes import examples
from slimjobs.http.routes.bodies import BadBody, problems_of_unexpected_body
from slimjobs.http.routes.common.creation import REPLAYABLE, CreatedJson, created, not_created
from slimjobs.http.routes.common.idempotency import idempotency_key, key_problems
from slimjobs.http.routes.common.query_warnings import query_warnings
from slimjobs.http.routes.common.run_warnings import run_warnings
from slimjobs.http.routes.declaration import ENQUEUE, JSON_TYPE, READ, WRITE, ResponseSpec, RouteGroup, json_spec
from slimjobs.http.routes.parameters import (
    ID,
    JOB,
    KEY,
    STALE,
    Id,
    Parameter,
    RouteArguments,
    bad_request,
    in_path,
    instant,
    integer,
)
from slimjobs.http.routes.schedules.schedule_body import SCHEDULE_BODY, SCHEDULE_KEYS, ParsedSchedule, read_schedule
from slimjobs.http.routes.triggers.triggers import ENQUEUED
from slimjobs.projections.schedules.backups import BackupView
from slimjobs.projections.schedules.listing import schedules_added_by
from slimjobs.projections.views import Fire, FireList, ScheduleList

MAX_FIRES: Final = 1000
MAX_MS: Final = 999_999_999_999_999

SCHEDULE: Final = in_path("id", ID, examples.ID, "The id of a schedule.")
FROM: Final = integer("from", 0, MAX_MS, 0, 0, "Start of the period (Unix ms).")
TO: Final = integer("to", 0, MAX_MS, MAX_MS, MAX_MS, "End of the period (Unix ms).")
LIMIT: Final = integer("limit", 1, MAX_FIRES, MAX_FIRES, 10, "Maximum number, latest first.")
FOR: Final = instant("for", "A past time at which the schedule skipped a run, to make up for. It needs `operate`.")
OWNER: Final[Parameter[str]] = Parameter(
    "owner", "query", {"type": "string", "minLength": 1}, "ci", "The `Owner` of the schedules.", str, "", required=True
)

_WHO_MAY: Final = (
    "External callers may not change a declared schedule. If the job has `AllowedOverrides`, they may change only "
    "schedules that were added externally."
)

group: Final = RouteGroup("schedules", right=Right.OPERATE)


@schema_name("Paused")
class PausedJson(msgspec.Struct, frozen=True, rename="pascal"):
    """A schedule, and whether it is now paused."""

    id: Id
    paused: bool


@schema_name("Fires")
class FiresJson(msgspec.Struct, frozen=True, rename="pascal"):
    """Outcomes, latest first. Those before `KeptFrom` are only in the log; -1 if none are missing."""

    fires: Sequence[Fire]
    kept_from: int


@group.add(
    "POST /job-schedules/{name}",
    "addSchedule",
    "Add a schedule to a job",
    ResponseSpec(
        201,
        "The schedule was added.",
        {JSON_TYPE: (CreatedJson, CreatedJson(examples.ID))},
        REPLAYABLE,
        ("showSchedule", "listFires", "pauseSchedule", "resumeSchedule", "runSchedule", "removeSchedule"),
    ),
    refusals=(*WRITE, KeyReused, QueueFull, TooManyKeys),
    parameters=(JOB, KEY),
    body=SCHEDULE_BODY,
    ignores_query=True,
)
async def add(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    job, key, body = arguments[JOB], arguments[KEY], arguments.request.body
    problems = key_problems(key)
    parsed: ParsedSchedule | None
    try:
        parsed = read_schedule(body, api.settings.default_time_zone)
    except BadBody as error:
        problems += error.problems
        parsed = next((each for each in error.partial if isinstance(each, ParsedSchedule)), None)
    if parsed is None:
        return await api.forbidden(job, context) or refusal_response(Invalid(tuple(problems)), context.path)
    [new_id] = api.service.new_run_ids(1)
    digests = None if problems else idempotency_key(key, f"/job-schedules/{job}", context, parsed)
    credential = context.caller.credential
    command = commands.AddSchedule(
        ScheduleId(new_id),
        job,
        parsed.plan,
        key=digests,
        problems=tuple(problems),
        paused=parsed.paused,
        administrator=credential.owner if credential is not None and context.rights.is_admin else "",
        **context.rights.as_fields(),
    )
    reply = await api.command(command, context)
    if isinstance(reply.value, commands.ScheduleCreated):
        warnings = (
            *query_warnings(arguments.request.query, SCHEDULE_KEYS),
            *(each.text for each in step_warnings(job, parse_cron(parsed.plan.expression))),
            *run_warnings(api, context, [(job, parsed.plan.overrides)]),
        )
        return created(201, f"/job-schedules/{job}", reply.value.schedule, reply.value.replayed, reply.index, warnings)
    return not_created(api, context, reply, f"/job-schedules/{job}", new_id)


@group.add(
    "GET /job-schedules",
    "listSchedulesOfOwner",
    "List the schedules that one caller has added, to any job",
    ResponseSpec(200, "The schedules, oldest first.", {JSON_TYPE: (Sequence[ScheduleJson], [examples.SCHEDULE])}),
    right=Right.ADMIN,
    refusals=READ,
    parameters=(OWNER, STALE),
)
async def list_of_owner(
    api: ApiContext, context: RequestContext, arguments: RouteArguments
) -> HttpResponse | StreamingResponse:
    if not arguments[OWNER]:
        raise bad_request("the parameter 'owner' must not be empty")
    reply = await api.view(ShowBackup(), arguments[STALE])
    if not isinstance(reply.value, BackupView):
        return api.refusal(reply, context)
    rows = schedules_added_by(reply.value.backup, arguments[OWNER])
    return json_array_response((schedule_json(row, context.rights) for row in rows), reply.index)


@group.add(
    "GET /job-schedules/{name}",
    "listSchedules",
    "List the schedules of a job",
    ResponseSpec(200, "The schedules, oldest first.", {JSON_TYPE: (Sequence[ScheduleJson], [examples.SCHEDULE])}),
    right=Right.READ,
    refusals=READ,
    parameters=(JOB, STALE),
    shared=True,
)
async def list_schedules(
    api: ApiContext, context: RequestContext, arguments: RouteArguments
) -> HttpResponse | StreamingResponse:
    reply = await api.view(ListSchedules(arguments[JOB], **context.rights.as_fields()), arguments[STALE])
    if not isinstance(reply.value, ScheduleList):
        return api.refusal(reply, context)
    return json_array_response((schedule_json(row, context.rights) for row in reply.value.rows), reply.index)


@group.add(
    "GET /job-schedules/{name}/{id}",
    "showSchedule",
    "Show a schedule",
    json_spec(200, "The schedule, as in the list.", examples.SCHEDULE),
    right=Right.READ,
    refusals=(*READ, UnknownSchedule),
    parameters=(JOB, SCHEDULE, STALE),
)
async def show(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    job, text = arguments[JOB], arguments[SCHEDULE]
    if (schedule := _schedule_id(text)) is None:
        return await _invalid_id(api, context, job, text)
    reply = await api.view(ListSchedules(job, **context.rights.as_fields()), arguments[STALE])
    if not isinstance(reply.value, ScheduleList):
        return api.refusal(reply, context)
    row = next((row for row in reply.value.rows if row.id == text), None)
    if row is None:
        return api.refusal(Reply(reply.index, UnknownSchedule(job, schedule)), context)
    return json_response(200, schedule_json(row, context.rights), reply.index)


@group.add(
    "GET /job-schedules/{name}/{id}/fires",
    "listFires",
    "List the past scheduled times of a schedule and their outcomes",
    json_spec(200, "The outcomes, latest first.", FiresJson([examples.FIRE], -1)),
    right=Right.READ,
    refusals=(*READ, UnknownSchedule),
    parameters=(JOB, SCHEDULE, FROM, TO, LIMIT, STALE),
)
async def list_fires(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    job, text = arguments[JOB], arguments[SCHEDULE]
    if (schedule := _schedule_id(text)) is None:
        return await _invalid_id(api, context, job, text)
    query = ListFires(
        job,
        schedule,
        from_ms=arguments[FROM],
        to_ms=arguments[TO],
        limit=arguments[LIMIT],
        **context.rights.as_fields(),
    )
    reply = await api.view(query, arguments[STALE])
    if not isinstance(reply.value, FireList):
        return api.refusal(reply, context)
    return json_response(200, FiresJson(reply.value.fires, reply.value.kept_from), reply.index)


@group.add(
    "DELETE /job-schedules/{name}/{id}",
    "removeSchedule",
    "Remove a schedule",
    ResponseSpec(204, "The schedule was removed."),
    refusals=(*WRITE, UnknownSchedule, DeclaredElsewhere),
    parameters=(JOB, SCHEDULE),
    description=_WHO_MAY,
)
async def remove(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    job, text = arguments[JOB], arguments[SCHEDULE]
    if (schedule := _schedule_id(text)) is None:
        return await _invalid_id(api, context, job, text)
    reply = await api.command(commands.RemoveSchedule(job, schedule, **context.rights.as_fields()), context)
    if not isinstance(reply.value, commands.ScheduleUpdated):
        return api.refusal(reply, context)
    return HttpResponse(204, b"", index=reply.index)


@group.add(
    "POST /job-schedules/{name}/{id}/pause",
    "pauseSchedule",
    "Pause a schedule",
    json_spec(200, "The schedule is paused and skips its runs.", PausedJson(examples.ID, True)),
    refusals=(*WRITE, UnknownSchedule),
    parameters=(JOB, SCHEDULE),
    description=_WHO_MAY,
)
async def pause(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    return await _set_paused(api, context, arguments, paused=True)


@group.add(
    "POST /job-schedules/{name}/{id}/resume",
    "resumeSchedule",
    "Resume a paused schedule",
    json_spec(200, "The schedule fires again.", PausedJson(examples.ID, False)),
    refusals=(*WRITE, UnknownSchedule),
    parameters=(JOB, SCHEDULE),
    description=_WHO_MAY,
)
async def resume(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    return await _set_paused(api, context, arguments, paused=False)


async def _set_paused(
    api: ApiContext, context: RequestContext, arguments: RouteArguments, *, paused: bool
) -> HttpResponse:
    job, text = arguments[JOB], arguments[SCHEDULE]
    schedule, problems = _schedule_id(text), problems_of_unexpected_body(arguments.request.body)
    if schedule is None:
        return await _invalid_id(api, context, job, text)
    if problems:
        return await api.forbidden(job, context) or refusal_response(Invalid(problems), context.path)
    reply = await api.command(commands.PauseSchedule(job, schedule, paused, **context.rights.as_fields()), context)
    if not isinstance(reply.value, commands.ScheduleUpdated):
        return api.refusal(reply, context)
    return json_response(200, PausedJson(text, paused), reply.index)


@group.add(
    "POST /job-schedules/{name}/{id}/run",
    "runSchedule",
    "Trigger a run of a schedule now, in addition to its regular ones or for a missed one",
    ENQUEUED,
    refusals=(*ENQUEUE, UnknownSchedule),
    parameters=(JOB, SCHEDULE, FOR, KEY),
)
async def run_now(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    job, text, key = arguments[JOB], arguments[SCHEDULE], arguments[KEY]
    schedule, problems = _schedule_id(text), (*key_problems(key), *problems_of_unexpected_body(arguments.request.body))
    if schedule is None:
        return await _invalid_id(api, context, job, text)
    if problems:
        return await api.forbidden(job, context) or refusal_response(Invalid(problems), context.path)
    [run] = api.service.new_run_ids(1)
    missed = arguments[FOR]
    digests = idempotency_key(key, f"/job-schedules/{job}/{text}/run", context, () if missed is None else (missed,))
    reply = await api.command(
        commands.RunSchedule(job, schedule, run, key=digests, instant=missed, **context.rights.as_fields()),
        context,
    )
    if isinstance(reply.value, commands.RunsAccepted):
        warnings = _owed_warnings(job, text, reply.value)
        return created(202, f"/job/{job}", reply.value.runs[0], reply.value.replayed, reply.index, warnings)
    return not_created(api, context, reply, f"/job/{job}", run)


def _owed_warnings(job: str, schedule: str, accepted: commands.RunsAccepted) -> tuple[str, ...]:
    if accepted.owed_instant is None:
        return ()
    time = utc_seconds(accepted.owed_instant)
    make_up = f"schedule run {job}/{schedule} --for {time}"
    if accepted.owed_run is not None:
        make_up = f"retry {job}/{run_id_text(accepted.owed_run)}"
    return (
        f"the schedule owes a run for {time}. This run settles that if it succeeds, but does not get that time as "
        f"SLIMFAAS_SCHEDULED_AT, and a later make-up would run it again. If the job needs the time, use "
        f"'slimjobs {make_up}' instead",
    )


def _schedule_id(text: str) -> ScheduleId | None:
    return None if (run := parse_run_id(text)) is None else ScheduleId(run)


async def _invalid_id(api: ApiContext, context: RequestContext, job: str, text: str) -> HttpResponse:
    detail = f"No schedule '{printable(text)}' of job '{job}' exists: an id has 16 characters of a-z and 2-7."
    return await api.forbidden(job, context) or problem(PROBLEM_TYPES[UnknownSchedule], detail, context.path, {})
