"""The routes of schedules that exist: list, show, remove, pause, resume, run now, and their past instants."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import msgspec

from slimjobs.core.decide import commands
from slimjobs.core.decide.errors import Changed, DeclaredElsewhere, Invalid, NotPossible, UnknownSchedule
from slimjobs.core.decide.validation import validate_plan
from slimjobs.core.machine.requests.queries import ListFires, ListSchedules, ShowBackup
from slimjobs.eventlog.events.aliases import parse_schedule
from slimjobs.eventlog.events.roles import Right
from slimjobs.eventlog.events.runs import RunId, parse_run_id, run_id_text
from slimjobs.eventlog.events.schedules import Plan, schedule_id_text
from slimjobs.eventlog.utc import utc_seconds
from slimjobs.http.context import ApiContext, RequestContext
from slimjobs.http.long_json import json_array_response
from slimjobs.http.problems import refusal_response
from slimjobs.http.rendering import ScheduleJson, schedule_json
from slimjobs.http.responses import HttpResponse, StreamingResponse, json_response, schema_name
from slimjobs.http.routes import examples
from slimjobs.http.routes.bodies import problems_of_unexpected_body
from slimjobs.http.routes.common.conditions import IF_VERSION, condition_of, with_version
from slimjobs.http.routes.common.creation import created, not_created
from slimjobs.http.routes.common.idempotency import idempotency_key, key_problems
from slimjobs.http.routes.common.parameter_filter import PARAM
from slimjobs.http.routes.declaration import ENQUEUE, JSON_TYPE, READ, WRITE, ResponseSpec, RouteGroup, json_spec
from slimjobs.http.routes.parameters import (
    ID,
    JOB,
    KEY,
    LEAVE_ROOM,
    STALE,
    Id,
    Parameter,
    RouteArguments,
    bad_request,
    instant,
    integer,
)
from slimjobs.http.routes.schedules.references import SCHEDULE, invalid_reference, schedule_refusal
from slimjobs.http.routes.triggers.triggers import ENQUEUED
from slimjobs.projections.schedules.backups import BackupView
from slimjobs.projections.schedules.listing import schedules_added_by
from slimjobs.projections.views import Fire, FireList, ScheduleList
lazy from slimjobs.http.routes.schedules.make_up import make_up

MAX_FIRES: Final = 1000
MAX_MS: Final = 999_999_999_999_999

FROM: Final = integer("from", 0, MAX_MS, 0, 0, "Start of the period (Unix ms).")
TO: Final = integer("to", 0, MAX_MS, MAX_MS, MAX_MS, "End of the period (Unix ms).")
LIMIT: Final = integer("limit", 1, MAX_FIRES, MAX_FIRES, 10, "Maximum number, latest first.")
FOR: Final = instant(
    "for",
    "A past time to make up for. It needs `operate`. If a run for that time has succeeded or is unfinished, nothing "
    "starts: the response repeats an earlier make-up, or is a 409 that names the run in `OtherId`. "
    "If its latest run has failed with the present input, that run is retried. After a move, the old and the new time "
    "of a day, week or month count as one.",
)
INSTEAD_OF: Final[Parameter[RunId | None]] = Parameter(
    name="insteadOf",
    location="query",
    schema={"type": "string", "pattern": ID},
    example=examples.ID,
    description="With `for`: the failed run with which that time last fired or was made up. The time then gets one new "
    "run, with the schedule's present input.",
    parse=parse_run_id,
    default=None,
    expected="the id of a run",
)
FORMER_EXPRESSION: Final[Parameter[str | None]] = Parameter(
    name="formerSchedule",
    location="query",
    schema={"type": "string", "format": "cron"},
    example="0 3 * * 1-5",
    description="With `for` and `formerTimeZone`: the expression that has that time. By default, the history finds it.",
    parse=str,
    default=None,
)
FORMER_ZONE: Final[Parameter[str | None]] = Parameter(
    name="formerTimeZone",
    location="query",
    schema={"type": "string", "format": "time-zone"},
    example="Europe/Paris",
    description="The zone of `formerSchedule`. The run gets the date that its time has in this zone.",
    parse=str,
    default=None,
)
OWNER: Final[Parameter[str]] = Parameter(
    "owner", "query", {"type": "string", "minLength": 1}, "ci", "The `Owner` of the schedules.", str, "", required=True
)

_WHO_MAY: Final = "External callers may do this only with a schedule that an external caller has added."
_QUEUED_RUNS: Final = "Runs that are queued still start. `GET /runs?schedule=ID&status=Queued` lists them."

group: Final = RouteGroup("schedules", right=Right.OPERATE)


@schema_name("Paused")
class PausedJson(msgspec.Struct, frozen=True, rename="pascal"):
    """A schedule, and whether it is now paused."""

    id: Id
    paused: bool


@schema_name("Fires")
class FiresJson(msgspec.Struct, frozen=True, rename="pascal", omit_defaults=True):
    """Outcomes, latest first. Those before `KeptFrom` are only in the log; -1 if none are missing.

    Roles also get `Owed`, if times lack a success and no run is working on them. It leaves out those that are only
    counted, and without `CatchUpSeconds` those that were replaced or that `Forbid` has skipped.
    """

    fires: Sequence[Fire]
    kept_from: int
    owed: Sequence[int] = ()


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
    now_ms = api.service.wall_ms
    return json_array_response((schedule_json(row, context.rights, now_ms) for row in rows), reply.index)


@group.add(
    "GET /job-schedules/{name}",
    "listSchedules",
    "List the schedules of a job",
    ResponseSpec(200, "The schedules, oldest first.", {JSON_TYPE: (Sequence[ScheduleJson], [examples.SCHEDULE])}),
    right=Right.READ,
    refusals=READ,
    parameters=(JOB, PARAM, STALE),
    shared=True,
)
async def list_schedules(
    api: ApiContext, context: RequestContext, arguments: RouteArguments
) -> HttpResponse | StreamingResponse:
    query = ListSchedules(arguments[JOB], parameters=arguments[PARAM], **context.rights.as_fields())
    reply = await api.view(query, arguments[STALE])
    if not isinstance(reply.value, ScheduleList):
        return api.refusal(reply, context)
    now_ms = api.service.wall_ms
    return json_array_response((schedule_json(row, context.rights, now_ms) for row in reply.value.rows), reply.index)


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
    if (schedule := parse_schedule(job, text)) is None:
        return await invalid_reference(api, context, job, text)
    reply = await api.view(ListSchedules(job, schedule=schedule, **context.rights.as_fields()), arguments[STALE])
    if not isinstance(reply.value, ScheduleList):
        return schedule_refusal(api, context, reply, text)
    [row] = reply.value.rows
    rendered = schedule_json(row, context.rights, api.service.wall_ms)
    return json_response(200, with_version(api, rendered, row, context.rights), reply.index)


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
    if (schedule := parse_schedule(job, text)) is None:
        return await invalid_reference(api, context, job, text)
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
        return schedule_refusal(api, context, reply, text)
    return json_response(200, FiresJson(reply.value.fires, reply.value.kept_from, reply.value.owed), reply.index)


@group.add(
    "DELETE /job-schedules/{name}/{id}",
    "removeSchedule",
    "Remove a schedule",
    ResponseSpec(204, "The schedule was removed."),
    refusals=(*WRITE, UnknownSchedule, DeclaredElsewhere, NotPossible, Changed),
    parameters=(JOB, SCHEDULE, IF_VERSION),
    description=f"{_QUEUED_RUNS} {_WHO_MAY}",
)
async def remove(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    job, text = arguments[JOB], arguments[SCHEDULE]
    if (schedule := parse_schedule(job, text)) is None:
        return await invalid_reference(api, context, job, text)
    condition = condition_of(context, arguments)
    command = commands.RemoveSchedule(job, schedule, condition=condition, **context.rights.as_fields())
    reply = await api.command(command, context)
    if not isinstance(reply.value, commands.ScheduleUpdated):
        return schedule_refusal(api, context, reply, text)
    return HttpResponse(204, b"", index=reply.index)


@group.add(
    "POST /job-schedules/{name}/{id}/pause",
    "pauseSchedule",
    "Pause a schedule",
    json_spec(200, "The schedule is paused and skips its runs.", PausedJson(examples.ID, True)),
    refusals=(*WRITE, UnknownSchedule, NotPossible, Changed),
    parameters=(JOB, SCHEDULE, IF_VERSION),
    description=f"{_QUEUED_RUNS} {_WHO_MAY}",
)
async def pause(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    return await _set_paused(api, context, arguments, paused=True)


@group.add(
    "POST /job-schedules/{name}/{id}/resume",
    "resumeSchedule",
    "Resume a paused schedule",
    json_spec(200, "The schedule is no longer paused.", PausedJson(examples.ID, False)),
    refusals=(*WRITE, UnknownSchedule, NotPossible, Changed),
    parameters=(JOB, SCHEDULE, IF_VERSION),
    description=_WHO_MAY,
)
async def resume(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    return await _set_paused(api, context, arguments, paused=False)


async def _set_paused(
    api: ApiContext, context: RequestContext, arguments: RouteArguments, *, paused: bool
) -> HttpResponse:
    job, text = arguments[JOB], arguments[SCHEDULE]
    schedule, problems = parse_schedule(job, text), problems_of_unexpected_body(arguments.request.body)
    if schedule is None:
        return await invalid_reference(api, context, job, text)
    if problems:
        return await api.forbidden(job, context) or refusal_response(Invalid(problems), context.path)
    condition = condition_of(context, arguments)
    command = commands.PauseSchedule(job, schedule, paused, condition=condition, **context.rights.as_fields())
    reply = await api.command(command, context)
    if not isinstance(reply.value, commands.ScheduleUpdated):
        return schedule_refusal(api, context, reply, text)
    return json_response(200, PausedJson(schedule_id_text(schedule), paused), reply.index)


@group.add(
    "POST /job-schedules/{name}/{id}/run",
    "runSchedule",
    "Trigger a run of a schedule now, in addition to its regular ones or for a missed one",
    ENQUEUED,
    refusals=(*ENQUEUE, UnknownSchedule),
    parameters=(JOB, SCHEDULE, FOR, INSTEAD_OF, FORMER_EXPRESSION, FORMER_ZONE, LEAVE_ROOM, KEY),
    description=_WHO_MAY,
)
async def run_now(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    job, text, key = arguments[JOB], arguments[SCHEDULE], arguments[KEY]
    problems = (*key_problems(key), *problems_of_unexpected_body(arguments.request.body))
    if (schedule := parse_schedule(job, text)) is None:
        return await invalid_reference(api, context, job, text)
    if problems:
        return await api.forbidden(job, context) or refusal_response(Invalid(problems), context.path)
    [run] = api.service.new_run_ids(1)
    missed = arguments[FOR]
    failed = arguments[INSTEAD_OF]
    if failed is not None and missed is None:
        raise bad_request("'insteadOf' needs 'for', the time of that run.")
    path = f"/job-schedules/{job}/{schedule_id_text(schedule)}/run"
    recurrence = _former_recurrence(arguments)
    given = tuple(each for each in (missed, failed, recurrence) if each is not None)
    command = commands.RunSchedule(
        job,
        schedule,
        run,
        key=idempotency_key(key, path, context, given),
        instant=missed,
        instead_of=failed,
        leaves_room=arguments[LEAVE_ROOM],
        recurrence=recurrence,
        **context.rights.as_fields(),
    )
    reply = await (api.command(command, context) if missed is None else make_up(api, context, command))
    if isinstance(reply, HttpResponse):
        return reply
    if isinstance(reply.value, commands.RunsAccepted):
        warnings = _owed_warnings(job, text, reply.value)
        return created(202, f"/job/{job}", reply.value.runs[0], reply.value.replayed, reply.index, warnings)
    if isinstance(reply.value, UnknownSchedule):
        return schedule_refusal(api, context, reply, text)
    return not_created(api, context, reply, f"/job/{job}", run)


def _former_recurrence(arguments: RouteArguments) -> tuple[str, str] | None:
    """Raises BadRequest."""
    expression, zone = arguments[FORMER_EXPRESSION], arguments[FORMER_ZONE]
    if expression is None and zone is None:
        return None
    if expression is None or zone is None or arguments[FOR] is None:
        raise bad_request("'formerSchedule' and 'formerTimeZone' need each other, and 'for'.")
    if error := validate_plan(Plan(expression, zone)):
        raise bad_request(f"'formerSchedule' and 'formerTimeZone' describe {error}")
    return expression, zone


def _owed_warnings(job: str, schedule: str, accepted: commands.RunsAccepted) -> tuple[str, ...]:
    if accepted.owed_instant is None:
        return ()
    time = utc_seconds(accepted.owed_instant)
    make_up = f"schedule run {job}/{schedule} --for {time}"
    if accepted.owed_run is not None:
        make_up = f"retry {job}/{run_id_text(accepted.owed_run)}"
    if accepted.owed_needs_own_run:
        return (f"{time} stays missing, since an extra run has no scheduled time; for that, use 'slimjobs {make_up}'",)
    return (
        f"the schedule owes a run for {time}. This run settles that if it succeeds, but does not get that time as "
        f"SLIMFAAS_SCHEDULED_AT, and a later make-up would run it again. If the job needs the time, use "
        f"'slimjobs {make_up}' instead",
    )
