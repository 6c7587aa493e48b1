"""The body that edits a schedule: a JSON merge patch (RFC 7396) with the keys of the body that sets one.

    {"NotAfter": null, "Parameters": {"REGION": "jp", "FORMAT": null}}

This clears the end, sets one parameter and removes another. All else stays as the leader has it.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from slimjobs.core.configuration.document import schedules
from slimjobs.core.configuration.fields import resources
from slimjobs.core.configuration.fields.job_fields import RECURRING_FIELDS
from slimjobs.core.configuration.readers import UNSAFE_CHARACTER, JsonObject
from slimjobs.core.decide.commands import PlanPatch
from slimjobs.core.json.strict import BodyDocument
from slimjobs.core.json.tree import JsonLocation, JsonMembers, JsonValue
from slimjobs.http.routes import bodies
from slimjobs.http.routes.bodies import Body
from slimjobs.http.routes.schedules.schedule_body import PAUSED, SCHEDULE_KEYS, report_masked_variables
from slimjobs.http.routes.triggers.trigger_bodies import override_fields

PATCH_BODY: Final = Body(
    "SchedulePatch",
    "The keys to change. `null` clears a key, a parameter or a resource, except that `Schedule` cannot be cleared and "
    "a pause is kept. `Parameters` and `Resources` are merged, and an array is replaced.",
    *(replace(field, required=False, default=None) for field in schedules.FIELDS),
    PAUSED,
    inherited=override_fields(RECURRING_FIELDS),
    example={"Schedule": "45 6 * * *"},
)

_UNUSED_EXPRESSION: Final = "@daily"


def read_patch(body: bytes, default_time_zone: str) -> tuple[PlanPatch, bool | None]:
    """The patch, and the value of `Paused`. Raises BadBody."""
    document = BodyDocument()
    fields = JsonObject(bodies.root_object(document, body), SCHEDULE_KEYS)
    dropped = tuple(_dropped_paths(fields))
    expression = fields.members.setdefault("Schedule", JsonLocation(document, _UNUSED_EXPRESSION))
    if expression.value is None:
        expression.error("cannot be cleared; leave it out to keep it")
        bodies.raise_errors(document)
    if "Resources" in fields.members:
        member = fields.members["Resources"]
        fields.members["Resources"] = replace(member, value=_without_null_amounts(member.value))
    fields.get("Environments", report_masked_variables)
    declared = schedules.read_schedule(fields)
    paused = PAUSED.value_in(fields)
    bodies.raise_errors(document)
    assert declared is not None, "an invalid expression is an error"
    return PlanPatch(declared.plan(default_time_zone), dropped), paused


def _dropped_paths(fields: JsonObject) -> Iterator[tuple[str, ...]]:
    for key, member in fields.members.items():
        if key == "Parameters" and member.value is not None:
            yield from ((key, name) for name in _null_keys(member.value))
        elif key == "Resources" and member.value is not None:
            yield from _dropped_resources(member.value)
        elif key != PAUSED.key:
            yield (key,)


def _dropped_resources(value: JsonValue) -> Iterator[tuple[str, ...]]:
    for written, amounts in _members(value):
        kind = resources.KEYS.get(written.lower(), "")
        if amounts is None:
            yield "Resources", kind
        yield from (("Resources", kind, name.lower()) for name in _null_keys(amounts))


def _null_keys(value: JsonValue) -> Iterator[str]:
    """No schedule has a name that cannot be encoded, so such a name is left out."""
    return (key for key, member in _members(value) if member is None and not UNSAFE_CHARACTER.search(key))


def _without_null_amounts(value: JsonValue) -> JsonValue:
    def without_nulls(amounts: JsonValue) -> JsonValue:
        if not isinstance(amounts, JsonMembers):
            return amounts
        return JsonMembers((name, amount) for name, amount in amounts if amount is not None)

    if not isinstance(value, JsonMembers):
        return value
    return JsonMembers((kind, without_nulls(amounts)) for kind, amounts in value)


def _members(value: JsonValue) -> JsonMembers:
    """The readers report a value that is no object."""
    return value if isinstance(value, JsonMembers) else JsonMembers()
