"""The body that adds or sets a schedule. It has the fields of a schedule in the configuration, and `Paused`."""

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
from slimjobs.core.json.tree import JsonLocation, JsonMembers, JsonValue
from slimjobs.eventlog.events.runs import parse_run_id
from slimjobs.eventlog.events.schedules import Plan, ScheduleId
from slimjobs.http.routes import bodies
from slimjobs.http.routes.bodies import Body
from slimjobs.http.routes.triggers.trigger_bodies import override_fields

PAUSED: Final = Field("Paused", read_boolean)
_DESCRIPTION: Final = (
    "When to trigger the job, and overrides of its definition for these runs. "
    "The other keys of a listed schedule, such as `Id`, are ignored."
)


def _body(name: str, description: str, paused: Field[bool]) -> Body:
    example = {"Schedule": "0 0 * * *", "Args": ["42"]}
    return Body(
        name, description, *schedules.FIELDS, paused, inherited=override_fields(RECURRING_FIELDS), example=example
    )


ADDITION_BODY: Final = _body("ScheduleAsked", _DESCRIPTION, msgspec.structs.replace(PAUSED, default=False))
REPLACEMENT_BODY: Final = _body("ScheduleToSet", f"{_DESCRIPTION} Without `Paused`, a pause is kept.", PAUSED)

SCHEDULE_KEYS: Final = known_keys(*schedules.KEYS.values(), PAUSED.key)
_READ_ONLY_KEYS: Final = ("Id", "Name", "Source", "NextExecutionTimestamp", "LastExecutionTimestamp", "Owner", "Alias")
_LISTED_SCHEDULE_KEYS: Final = known_keys(*SCHEDULE_KEYS.values(), *_READ_ONLY_KEYS, "Warnings", "Shortened")
"""In an item of a list that is posted back, the keys that only the service sets are ignored."""

_ALWAYS_IGNORED: Final = (
    "(?i)(LastOutcome|PassedOver|Ended|OwedSince|EditObstacle|CatchUpOf|UnlistedTimes|UnknownUntil|CannotRun|Version)$"
)
"""An older program may remove `_READ_ONLY_KEYS` before it posts a schedule back. It does not know of these keys."""


class DigestedSchedule(msgspec.Struct, frozen=True):
    """What an idempotency key remembers of a body. Its digest is stored, so the fields must not change."""

    plan: Plan
    paused: bool


class ParsedSchedule(msgspec.Struct, frozen=True):
    """The body of a request."""

    plan: Plan
    paused: bool | None
    """None if the body does not say."""
    has_id: bool
    """The body is a schedule that the caller has read."""
    original: ScheduleId | None
    """The id of that schedule. None unless `Id` has the form of one."""
    original_job: str
    """Its job. Empty if the body has no `Name`."""

    @property
    def digested(self) -> DigestedSchedule:
        return DigestedSchedule(self.plan, bool(self.paused))


def read_schedule(body: bytes, default_time_zone: str) -> ParsedSchedule:
    """Read a schedule: when it fires, and the overrides of its runs. Raises BadBody."""
    document = BodyDocument()
    root = bodies.root_object(document, body)
    keys = {key.lower(): member.value for key, member in root.members()}
    is_listed = "id" in keys or "source" in keys
    fields = JsonObject(root, _LISTED_SCHEDULE_KEYS if is_listed else SCHEDULE_KEYS, ignored=_ALWAYS_IGNORED)
    if is_listed:
        fields.get("Shortened", _report_shortened)
        fields.get("Environments", report_masked_variables)
        fields.get("Parameters", _report_masked_parameters)
    declared, paused = schedules.read_schedule(fields, default_time_zone), PAUSED.value_in(fields)
    parsed = []
    if declared is not None:
        plan = declared.plan(default_time_zone)
        original = parse_run_id(_text(keys.get("id")))
        original_id = None if original is None else ScheduleId(original)
        parsed.append(ParsedSchedule(plan, paused, "id" in keys, original_id, _text(keys.get("name")).lower()))
    bodies.raise_errors(document, parsed)
    return parsed[0]


def _text(ignored: JsonValue) -> str:
    """The value of a key that may hold anything. Empty unless it could be an id or the name of a job."""
    return ignored if isinstance(ignored, str) and ignored.isascii() else ""


def _report_shortened(shortened: JsonLocation) -> None:
    if shortened.value is not False:
        shortened.error("the list has shortened this schedule; read it whole with GET /job-schedules/{name}/{id}")


def report_masked_variables(variables: JsonLocation) -> None:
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
