"""The routes that add a schedule (POST), that add or replace one (PUT), and that edit one (PATCH)."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from slimjobs.core.configuration.advice.bound_warnings import bound_warnings
from slimjobs.core.configuration.advice.catch_up_advice import catch_up_warnings
from slimjobs.core.configuration.advice.job_warnings import expression_warnings
from slimjobs.core.configuration.cron import parse_cron
from slimjobs.core.configuration.fields.rendering import visible_overrides
from slimjobs.core.decide import commands, errors
from slimjobs.core.decide.schedules.addition import HIDDEN_VALUES
from slimjobs.core.json.tree import printable
from slimjobs.core.machine.requests.queries import ListSchedules
from slimjobs.eventlog.events.aliases import ALIAS_RULE, is_alias, parse_schedule
from slimjobs.eventlog.events.roles import Right
from slimjobs.eventlog.events.schedules import Plan, ScheduleId, schedule_id_text
from slimjobs.http.context import ApiContext, RequestContext
from slimjobs.http.problems import refusal_response
from slimjobs.http.rendering import ScheduleJson, schedule_json
from slimjobs.http.responses import JSON, HttpResponse, json_body
from slimjobs.http.routes import examples
from slimjobs.http.routes.bodies import BadBody
from slimjobs.http.routes.common.conditions import IF_VERSION, condition_of, with_version
from slimjobs.http.routes.common.creation import REPLAYABLE, CreatedJson, created, not_created
from slimjobs.http.routes.common.idempotency import idempotency_key, key_problems
from slimjobs.http.routes.common.query_warnings import misplaced_input, query_warnings
from slimjobs.http.routes.common.run_warnings import run_warnings
from slimjobs.http.routes.declaration import JSON_TYPE, WRITE, BodySpec, ResponseSpec, RouteGroup, json_spec
from slimjobs.http.routes.parameters import JOB, KEY, RouteArguments, bad_request
from slimjobs.http.routes.schedules.lost_key import lost_key_warnings
from slimjobs.http.routes.schedules.patch_body import PATCH_BODY, read_patch
from slimjobs.http.routes.schedules.references import SCHEDULE, invalid_reference, not_found, schedule_refusal
from slimjobs.http.routes.schedules.schedule_body import (
    ADDITION_BODY,
    REPLACEMENT_BODY,
    SCHEDULE_KEYS,
    ParsedSchedule,
    read_schedule,
)
from slimjobs.projections.views import EditEffect, ScheduleList, ScheduleRow
lazy from slimjobs.http.routes.schedules.edit_warnings import edit_warnings

_LINKS: Final = ("showSchedule", "listFires", "pauseSchedule", "resumeSchedule", "runSchedule", "removeSchedule")

group: Final = RouteGroup("schedules", right=Right.OPERATE)


@group.add(
    "POST /job-schedules/{name}",
    "addSchedule",
    "Add a schedule to a job",
    ResponseSpec(
        201, "The schedule was added.", {JSON_TYPE: (CreatedJson, CreatedJson(examples.ID))}, REPLAYABLE, _LINKS
    ),
    refusals=(*WRITE, errors.KeyReused, errors.QueueFull, errors.TooManyKeys, errors.NotPossible),
    parameters=(JOB, KEY),
    body=ADDITION_BODY,
    ignores_query=True,
)
async def add(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    job, key = arguments[JOB], arguments[KEY]
    parsed, body_problems = _parse(api, arguments)
    query_problems = misplaced_input(api, arguments.request.query, SCHEDULE_KEYS, [job])
    problems = (*key_problems(key), *query_problems, *body_problems)
    if parsed is None:
        return await api.forbidden(job, context) or refusal_response(errors.Invalid(problems), context.path)
    [new_id] = api.service.new_run_ids(1)
    digests = None if problems else idempotency_key(key, f"/job-schedules/{job}", context, parsed.digested)
    command = commands.AddSchedule(
        ScheduleId(new_id),
        job,
        parsed.plan,
        key=digests,
        problems=problems,
        paused=bool(parsed.paused),
        administrator=_administrator(context),
        **context.rights.as_fields(),
    )
    reply = await api.command(command, context)
    if not isinstance(reply.value, commands.ScheduleCreated):
        return not_created(api, context, reply, f"/job-schedules/{job}", new_id)
    warnings = (
        *query_warnings(arguments.request.query),
        *_plan_warnings(api, context, job, parsed.plan),
        *_double_warnings(context, job, parsed, reply.value),
        *await lost_key_warnings(api, context, job, parsed, reply.value.schedule),
    )
    return created(201, f"/job-schedules/{job}", reply.value.schedule, reply.value.replayed, reply.index, warnings)


def _double_warnings(
    context: RequestContext, job: str, parsed: ParsedSchedule, result: commands.ScheduleCreated
) -> Iterator[str]:
    if parsed.has_id:
        yield (
            "'Id' was ignored, and this is a further schedule. To change a schedule, use "
            f"PUT /job-schedules/{job}/ID or 'slimjobs schedule set'"
        )
    # The leader takes a pod for an administrator, so the warning would confirm a guess of that one's hidden values.
    if result.double_of is not None and not context.caller.commands_as_admin:
        yield (
            f"you have already added the schedule {schedule_id_text(result.double_of)} with the same times and input, "
            f"and both will run. To send a schedule repeatedly, use PUT /job-schedules/{job}/ALIAS or "
            "'slimjobs schedule set'"
        )


@group.add(
    "PUT /job-schedules/{name}/{id}",
    "setSchedule",
    "Add or replace the schedule with an alias, or replace one by its id",
    json_spec(200, "The schedule was replaced, or was like this already.", examples.SCHEDULE),
    ResponseSpec(201, "The schedule was added.", {JSON_TYPE: (ScheduleJson, examples.SCHEDULE)}, ("Location",), _LINKS),
    refusals=(
        *WRITE,
        errors.UnknownSchedule,
        errors.DeclaredElsewhere,
        errors.QueueFull,
        errors.NotPossible,
        errors.Changed,
    ),
    parameters=(JOB, SCHEDULE, IF_VERSION),
    body=REPLACEMENT_BODY,
    external_error="Only internal callers may set a schedule.",
    description="A replaced schedule keeps its id and its past times, and the caller becomes its owner. A body with "
    "`Id` is refused if the schedule has values that are hidden from the caller. A copy that lacks the hidden "
    "`ConcurrencyKey` of the schedule with that `Id` gets a warning.",
)
async def set_schedule(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    job, text = arguments[JOB], arguments[SCHEDULE]
    if (schedule := parse_schedule(job, text)) is None:
        raise bad_request(f"'{printable(text)}' is neither the id of a schedule nor an alias: {ALIAS_RULE}")
    parsed, problems = _parse(api, arguments)
    if parsed is None:
        return refusal_response(errors.Invalid(problems), context.path)
    is_read_by_pod = parsed.has_id and context.caller.commands_as_admin
    if is_read_by_pod and (refusal := await _refuse_hidden_values(api, context, job, schedule)) is not None:
        return refusal
    command = commands.SetSchedule(
        schedule,
        job,
        parsed.plan,
        alias=text if is_alias(text) else "",
        paused=parsed.paused,
        was_read=parsed.has_id,
        condition=condition_of(context, arguments),
        problems=problems,
        administrator=_administrator(context),
        **context.rights.as_fields(),
    )
    reply = await api.command(command, context)
    if isinstance(reply.value, errors.UnknownSchedule):
        advice = f"This text has the form of an id. If it is meant as an alias, give it a prefix, as in 'id-{text}'."
        return replace(not_found(context, f"{reply.value.detail} {advice}"), index=reply.index)
    if not isinstance(reply.value, commands.ScheduleInForce):
        return api.failure(reply, context, "The schedule may or may not have been set. It is safe to send it again.")
    row = reply.value.row
    warnings = (*_plan_warnings(api, context, job, parsed.plan), *_edit_warnings(job, text, reply.value))
    if reply.value.is_new or parsed.original != schedule:  # an edit that would lose a key is refused
        warnings += await lost_key_warnings(api, context, job, parsed, schedule)
    body = json_body(_rendered(api, context, row, warnings))
    if reply.value.is_new:
        return HttpResponse(201, body, JSON, ((b"location", f"/job-schedules/{job}/{row.id}".encode()),), reply.index)
    return HttpResponse(200, body, JSON, index=reply.index)


@group.add(
    "PATCH /job-schedules/{name}/{id}",
    "editSchedule",
    "Change some keys of a schedule, and keep the others",
    json_spec(200, "The schedule was changed, or was like this already.", examples.SCHEDULE),
    refusals=(
        *WRITE,
        errors.UnknownSchedule,
        errors.DeclaredElsewhere,
        errors.QueueFull,
        errors.NotPossible,
        errors.Changed,
    ),
    parameters=(JOB, SCHEDULE, IF_VERSION),
    body=BodySpec(dict.fromkeys((JSON_TYPE, "application/merge-patch+json"), (PATCH_BODY, PATCH_BODY.example))),
    external_error="Only internal callers may edit a schedule.",
    description="The body is a JSON merge patch (RFC 7396). A change of only `Schedule`, `TimeZone`, `NotBefore`, "
    "`NotAfter` or `Paused` keeps the schedule's owner, and needs no right to its input. Any other change makes the "
    "caller the owner, and the whole schedule is checked. That is refused if it would keep values that another caller "
    "has given and that are hidden from this one.",
)
async def edit_schedule(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    job, text = arguments[JOB], arguments[SCHEDULE]
    if (schedule := parse_schedule(job, text)) is None:
        return await invalid_reference(api, context, job, text)
    patch, paused = read_patch(arguments.request.body, api.settings.default_time_zone)
    command = commands.EditSchedule(
        schedule,
        job,
        patch,
        paused=paused,
        condition=condition_of(context, arguments),
        administrator=_administrator(context),
        reads_as=context.rights.grant if context.caller.commands_as_admin else None,
        **context.rights.as_fields(),
    )
    reply = await api.command(command, context)
    if isinstance(reply.value, errors.UnknownSchedule):
        return schedule_refusal(api, context, reply, text)
    if not isinstance(reply.value, commands.ScheduleInForce):
        return api.failure(reply, context, "The schedule may or may not have changed. It is safe to send it again.")
    row = reply.value.row
    warnings = (*_time_warnings(api, job, row.plan), *_edit_warnings(job, text, reply.value))
    grant = context.rights.grant
    if grant is None or grant.owner == row.added_by:  # warnings about another caller's input may quote hidden values
        warnings += _input_warnings(api, context, job, row.plan)
    body = _rendered(api, context, row, warnings)
    return HttpResponse(200, json_body(body), JSON, index=reply.index)


def _rendered(api: ApiContext, context: RequestContext, row: ScheduleRow, warnings: tuple[str, ...]) -> ScheduleJson:
    rendered = replace(schedule_json(row, context.rights, api.service.wall_ms), warnings=warnings or None)
    return with_version(api, rendered, row, context.rights)


async def _refuse_hidden_values(
    api: ApiContext, context: RequestContext, job: str, schedule: ScheduleId
) -> HttpResponse | None:
    """For a pod, which reads as a role. The leader takes it for an administrator, from whom nothing is hidden."""
    reply = await api.view(ListSchedules(job, schedule=schedule, **context.rights.as_fields()), stale=False)
    if isinstance(reply.value, errors.UnknownSchedule):
        return None
    if not isinstance(reply.value, ScheduleList):
        return api.refusal(reply, context)
    [row] = reply.value.rows
    if visible_overrides(row.plan.overrides, row.shown, context.rights) == row.plan.overrides:
        return None
    return refusal_response(errors.Invalid((HIDDEN_VALUES,)), context.path)


def _parse(api: ApiContext, arguments: RouteArguments) -> tuple[ParsedSchedule | None, tuple[errors.FieldError, ...]]:
    """The body as far as it can be read, and its errors. The leader adds those that depend on the definition."""
    try:
        return read_schedule(arguments.request.body, api.settings.default_time_zone), ()
    except BadBody as error:
        return next((each for each in error.partial if isinstance(each, ParsedSchedule)), None), tuple(error.problems)


def _administrator(context: RequestContext) -> str:
    credential = context.caller.credential
    return credential.owner if credential is not None and context.caller.command_rights.is_admin else ""


def _plan_warnings(api: ApiContext, context: RequestContext, job: str, plan: Plan) -> tuple[str, ...]:
    return *_time_warnings(api, job, plan), *_input_warnings(api, context, job, plan)


def _time_warnings(api: ApiContext, job: str, plan: Plan) -> tuple[str, ...]:
    of_expression = (each.text for each in expression_warnings(job, parse_cron(plan.expression)))
    of_bounds = (each.text for each in bound_warnings(job, plan, api.service.wall_ms))
    return *of_expression, *of_bounds


def _input_warnings(api: ApiContext, context: RequestContext, job: str, plan: Plan) -> tuple[str, ...]:
    version = api.service.definition_for(job)
    of_catch_up = () if version is None else catch_up_warnings(job, version.definition, plan)
    of_runs = run_warnings(api, context, [(job, plan.overrides)])
    return (*(each.text for each in of_catch_up), *of_runs)


def _edit_warnings(job: str, schedule: str, result: commands.ScheduleInForce) -> Iterator[str]:
    effect = result.effect or EditEffect(passed_over=result.row.passed_over)  # unchanged, or below event level 12
    return edit_warnings(effect, f"{job}/{schedule}")
