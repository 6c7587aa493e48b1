"""The body that adds a schedule. It has the fields of a schedule in the configuration, and `Paused`."""

from __future__ import annotations

from typing import Final

import msgspec

from slimjobs.core.configuration.document import schedules
from slimjobs.core.configuration.fields.job_fields import RECURRING_FIELDS
from slimjobs.core.configuration.readers import (
    Field,
    JsonObject,
    known_keys,
    read_boolean,
)
from slimjobs.core.json.strict import BodyDocument
from slimjobs.core.json.tree import JsonLocation, JsonMembers
from slimjobs.eventlog.events.schedules import Plan
from slimjobs.http.routes import bodies
from slimjobs.http.routes.bodies import Body
from slimjobs.http.routes.triggers.trigger_bodies import override_fields

PAUSED: Final = Field("Paused", read_boolean, default=False)
SCHEDULE_BODY: Final = Body(
    "ScheduleAsked",
    "When to trigger the job, and overrides of its definition for these runs. "
    "The other keys of a listed schedule, such as `Id`, are ignored.",
    *schedules.FIELDS,
    PAUSED,
    inherited=override_fields(RECURRING_FIELDS),
    example={"Schedule": "0 0 * * *", "Args": ["42"]},
)

SCHEDULE_KEYS: Final = known_keys(*schedules.KEYS.values(), PAUSED.key)
_LISTED_SCHEDULE_KEYS: Final = known_keys(
    *SCHEDULE_KEYS.values(), "Id", "Name", "Source", "NextExecutionTimestamp", "LastExecutionTimestamp"
)
"""In an item of a list that is posted back, the keys that only the service sets are ignored."""


class ParsedSchedule(msgspec.Struct, frozen=True):
    """A schedule, and whether it starts paused."""

    plan: Plan
    paused: bool


def read_schedule(body: bytes, default_time_zone: str) -> ParsedSchedule:
    """Read a schedule: when it fires, and the overrides of its runs. Raises BadBody."""
    document = BodyDocument()
    root = bodies.root_object(document, body)
    is_listed = any(key.lower() in ("id", "source") for key, _ in root.members())
    fields = JsonObject(root, _LISTED_SCHEDULE_KEYS if is_listed else SCHEDULE_KEYS)
    if is_listed:
        fields.get("Environments", _report_masked_variables)
        fields.get("Parameters", _report_masked_parameters)
    declared, paused = schedules.read_schedule(fields), bool(PAUSED.value_in(fields))
    parsed = [] if declared is None else [ParsedSchedule(declared.plan(default_time_zone), paused)]
    bodies.raise_errors(document, parsed)
    return parsed[0]


def _report_masked_variables(variables: JsonLocation) -> None:
    """Report variables that have only a name, as external callers see them in a listed schedule.

    If such a schedule were posted back, their values would become empty.
    """
    for index, item in enumerate(variables.value if isinstance(variables.value, list) else ()):
        if isinstance(item, JsonMembers) and [key for key, _ in item] == ["name"]:
            message = "its value is hidden from external callers; add 'value' or 'valueFrom'"
            JsonLocation(variables.document, item, variables, index).error(message)


def _report_masked_parameters(parameters: JsonLocation) -> None:
    """Report parameters that are null, as hidden values are listed. Posted back, they would become the default."""
    for _, member in parameters.members() if isinstance(parameters.value, JsonMembers) else ():
        if member.value is None:
            member.error("its value was hidden in the list; give it, or remove the parameter")
