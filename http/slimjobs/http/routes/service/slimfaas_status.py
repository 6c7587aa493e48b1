"""`GET /status-jobs`: the status of all jobs with the keys of SlimFaas, for clients that were written for it."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import msgspec

from slimjobs.core.configuration.fields.rendering import ResourcesJson, redact
from slimjobs.core.configuration.names import DEFAULT
from slimjobs.core.machine.requests.queries import ShowStatus
from slimjobs.eventlog.events.definitions import Resources, Visibility
from slimjobs.eventlog.events.roles import Right, Rights
from slimjobs.http.context import ApiContext, RequestContext
from slimjobs.http.long_json import lazy_array, long_json_response
from slimjobs.http.responses import HttpResponse, StreamingResponse, schema_name
from slimjobs.http.routes.declaration import JSON_TYPE, READ, ResponseSpec, RouteGroup
from slimjobs.http.routes.parameters import STALE, RouteArguments
from slimjobs.projections.views import DefinitionStatus, RunStatus, ScheduleRow, Status

group: Final = RouteGroup("runs", right=Right.READ)


@schema_name("SlimFaasRun")
class SlimFaasRunJson(msgspec.Struct, frozen=True, rename="pascal"):
    """A run that holds a slot. `ElementId` is its id."""

    name: str
    status: RunStatus
    element_id: str
    in_queue_timestamp: int
    start_timestamp: int


@schema_name("SlimFaasSchedule")
class SlimFaasScheduleJson(msgspec.Struct, frozen=True, rename="pascal"):
    """A schedule and its overrides. `NextExecutionTimestamp` is null if it is paused, has ended or is never due."""

    id: str
    schedule: str
    image: str
    next_execution_timestamp: int | None
    resources: ResourcesJson | None
    depends_on: Sequence[str] | None
    time_zone: str


@schema_name("SlimFaasJob")
class SlimFaasJobJson(msgspec.Struct, frozen=True, rename="pascal"):
    """A definition with its schedules, its first 100 active runs, and the number of queued ones."""

    name: str
    visibility: Visibility
    image: str
    images_whitelist: Sequence[str]
    number_parallel_job: int
    resources: ResourcesJson | None
    depends_on: Sequence[str]
    schedules: Sequence[SlimFaasScheduleJson]
    running_jobs: Sequence[SlimFaasRunJson]
    queue_length: int


_EXAMPLE: Final = SlimFaasJobJson(
    name="fibonacci",
    visibility=Visibility.PUBLIC,
    image="fibonacci:1",
    images_whitelist=(),
    number_parallel_job=2,
    resources=None,
    depends_on=(),
    schedules=(),
    running_jobs=(),
    queue_length=0,
)


@group.add(
    "GET /status-jobs",
    "showSlimFaasStatus",
    "Show all jobs that the caller may see, with the keys of SlimFaas",
    ResponseSpec(200, "The definitions.", {JSON_TYPE: (Sequence[SlimFaasJobJson], [_EXAMPLE])}),
    refusals=READ,
    parameters=(STALE,),
    shared=True,
)
async def show_status(
    api: ApiContext, context: RequestContext, arguments: RouteArguments
) -> HttpResponse | StreamingResponse:
    reply = await api.view(ShowStatus(**context.rights.as_fields()), arguments[STALE])
    if not isinstance(reply.value, Status):
        return api.refusal(reply, context)
    definitions = reply.value.definitions
    return await long_json_response(lambda: (_job(each, context.rights) for each in definitions), reply.index)


def _job(status: DefinitionStatus, viewer: Rights) -> SlimFaasJobJson:
    definition = status.definition if viewer.is_admin else redact(status.definition)
    return SlimFaasJobJson(
        name="Default" if status.name == DEFAULT else status.name,
        visibility=definition.visibility,
        image=definition.image,
        images_whitelist=definition.images_whitelist,
        number_parallel_job=definition.number_parallel_job,
        resources=_resources(definition.resources),
        depends_on=definition.depends_on,
        schedules=lazy_array(_schedule(row, viewer) for row in status.schedules),
        running_jobs=[
            SlimFaasRunJson(row.name, row.status, row.id, row.in_queue_timestamp, row.start_timestamp)
            for row in status.active
        ],
        queue_length=status.queued,
    )


def _schedule(row: ScheduleRow, viewer: Rights) -> SlimFaasScheduleJson:
    overrides = row.plan.overrides if viewer.is_admin else redact(row.plan.overrides)
    return SlimFaasScheduleJson(
        id=row.id,
        schedule=row.plan.expression,
        image=overrides.image or "",
        next_execution_timestamp=None if row.paused or row.next_due < 0 else row.next_due,
        resources=_resources(overrides.resources),
        depends_on=overrides.depends_on,
        time_zone=row.plan.time_zone,
    )


def _resources(resources: Resources | None) -> ResourcesJson | None:
    return (
        None if resources is None or resources == Resources() else ResourcesJson(resources.requests, resources.limits)
    )
