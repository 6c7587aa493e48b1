"""Renders definitions and overrides as JSON, field by field, and redacts them for external callers."""

from __future__ import annotations

from collections.abc import Callable, Container, Mapping, Sequence
from operator import attrgetter
from typing import Any, Final

import msgspec

from slimjobs.core.configuration.fields import job_fields
from slimjobs.eventlog.events import definitions
from slimjobs.eventlog.events.roles import Rights
from slimjobs.projections.runs.parameters import may_see, typed_value


class VariableJson(msgspec.Struct, frozen=True, omit_defaults=True):
    """A variable with the keys of Kubernetes."""

    name: str
    value: str | None = None
    value_from: msgspec.Raw | None = msgspec.field(default=None, name="valueFrom")


class ResourcesJson(msgspec.Struct, frozen=True, rename="pascal"):
    requests: Mapping[str, str]
    limits: Mapping[str, str]


class SubscriptionJson(msgspec.Struct, frozen=True, rename="pascal", omit_defaults=True):
    """The name of a webhook, the outcomes that it is notified of, and how many lines of output it gets."""

    webhook: str
    on: Sequence[definitions.NotifyOutcome]
    output_lines: int = 0


class RequeueJson(msgspec.Struct, frozen=True, rename="pascal"):
    """How often a failed run is enqueued again, the first delay, and the exit codes that make a failure final."""

    times: int
    delay_seconds: int
    except_exit_codes: Sequence[int]


class ParameterJson(msgspec.Struct, frozen=True, rename="pascal", omit_defaults=True):
    """The declaration of a parameter."""

    type: definitions.ParameterType
    required: bool | None = None
    default: str | int | bool | None = None
    enum: Sequence[str | int | bool] | None = None
    minimum: int | None = None
    maximum: int | None = None
    description: str | None = None
    shown: bool | None = None


class HookJson(msgspec.Struct, frozen=True, rename="pascal", omit_defaults=True):
    """How another service's webhook starts the job."""

    signature: definitions.HookSignature | None = None
    secret_file: str | None = None
    secret_variable: str | None = None
    when: Mapping[str, str] | None = None
    parameters: Mapping[str, str] | None = None


def render_hook(hook: definitions.Hook) -> HookJson:
    when = {each.pointer: each.value for each in (*hook.when_headers, *hook.when)}
    return HookJson(hook.signature, hook.secret_file, hook.secret_variable, when or None, hook.parameters or None)


def render_parameters(parameters: Sequence[definitions.Parameter | definitions.ParameterValue]) -> dict[str, object]:
    """Declarations or values by name. A redacted value is null."""
    return {
        each.name: _render_parameter(each) if isinstance(each, definitions.Parameter) else each.value
        for each in parameters
    }


def _render_parameter(parameter: definitions.Parameter) -> ParameterJson:
    def typed(text: str) -> str | int | bool:
        value = typed_value(parameter.type, text)
        # In an archive the text is a digest, which cannot be converted to the parameter's type.
        return text if value is None else value

    return ParameterJson(
        type=parameter.type,
        required=parameter.required or None,
        default=None if parameter.default is None else typed(parameter.default),
        enum=tuple(map(typed, parameter.choices)) or None,
        minimum=parameter.minimum,
        maximum=parameter.maximum,
        description=parameter.description or None,
        shown=parameter.shown or None,
    )


def render_variable(variable: definitions.EnvironmentVariable) -> VariableJson:
    source = msgspec.json.encode({"file": variable.file}) if variable.file else variable.value_from
    reference = None if source is None else msgspec.Raw(source)
    return VariableJson(variable.name, variable.value, reference)


_CONVERSIONS: Final[Mapping[object, tuple[object, Callable[[Any], object]]]] = {
    definitions.Resources: (ResourcesJson, lambda resources: ResourcesJson(resources.requests, resources.limits)),
    tuple[definitions.EnvironmentVariable, ...]: (
        Sequence[VariableJson],
        lambda variables: [*map(render_variable, variables)],
    ),
    tuple[definitions.Subscription, ...]: (
        Sequence[SubscriptionJson],
        lambda notify: [SubscriptionJson(each.webhook, each.on, each.output_lines or 0) for each in notify],
    ),
    definitions.Hook: (HookJson, render_hook),
    definitions.Requeue: (RequeueJson, lambda requeue: RequeueJson(*msgspec.structs.astuple(requeue))),
    tuple[definitions.Parameter, ...]: (Mapping[str, ParameterJson], render_parameters),
    tuple[definitions.ParameterValue, ...]: (Mapping[str, str | None], render_parameters),
    bytes: (msgspec.Raw, msgspec.Raw),
}
"""For each stored type that is not rendered as it is: the rendered type, and the conversion."""

_REDACTIONS: Final = tuple((field, field.redact) for field in job_fields.JOB_FIELDS if field.redact is not None)

# A status renders thousands of definitions.
_DEFINITION_KEYS: Final = tuple(field.key for field in job_fields.DEFINITION_FIELDS)
_definition_values: Final = attrgetter(*(field.name for field in job_fields.DEFINITION_FIELDS))
_CONVERTED_FIELDS: Final = tuple(field for field in job_fields.DEFINITION_FIELDS if field.type in _CONVERSIONS)

_FIRST_KEYS: Final = ("Args", "Image", "DependsOn")
_ORDERED_OVERRIDES: Final = tuple(sorted(job_fields.OVERRIDE_FIELDS, key=lambda field: field.key not in _FIRST_KEYS))
SCHEDULE_OVERRIDE_FIELDS: Final = tuple(field for field in _ORDERED_OVERRIDES if field in job_fields.RECURRING_FIELDS)
"""The overrides in the order in which schedules and backups show them. A backup's checksum depends on it."""


def render_definition(definition: definitions.Definition, viewer: Rights) -> dict[str, Any]:
    """All fields of a definition by key, as this caller may see them."""
    visible = definition if viewer.is_admin else redact(definition)
    rendered = dict(zip(_DEFINITION_KEYS, _definition_values(visible), strict=True))
    for field in _CONVERTED_FIELDS:
        rendered[field.key] = _render(field, rendered[field.key])
    return rendered


def render_overrides(overrides: definitions.Overrides, viewer: Rights, shown: Container[str] = ()) -> dict[str, Any]:
    """The `visible_overrides` by key."""
    visible = visible_overrides(overrides, shown, viewer)
    values = ((field, getattr(visible, field.name)) for field in _ORDERED_OVERRIDES)
    return {field.key: _render(field, value) for field, value in values if value is not None}


def visible_overrides(overrides: definitions.Overrides, shown: Container[str], viewer: Rights) -> definitions.Overrides:
    """The overrides as this caller may see them. `shown` names the parameters whose values every role may see."""
    if viewer.is_admin:
        return overrides
    visible = redact(overrides)
    if not overrides.parameters:
        return visible
    pairs = zip(overrides.parameters, visible.parameters or (), strict=True)
    values = tuple(plain if may_see(viewer, plain.name, shown) else hidden for plain, hidden in pairs)
    return msgspec.structs.replace(visible, parameters=values)


def redact[Job: definitions.Definition | definitions.Overrides](job: Job) -> Job:
    """A definition or overrides without the values that external callers may not see."""
    changes = {
        field.name: hide(value)
        for field, hide in _REDACTIONS
        if type(job) in field.structs and (value := getattr(job, field.name)) is not None
    }
    if "pod_template" in changes:
        changes["args"] = ()  # they may come from the template
    if isinstance(job, definitions.Overrides) and job.work:
        changes["work"] = b""  # it is a digest of the hidden values
    return msgspec.structs.replace(job, **changes) if changes else job


def rendered_type(field: job_fields.JobField) -> Any:
    """The type of a field's rendered values, other than None."""
    return _CONVERSIONS[field.type][0] if field.type in _CONVERSIONS else field.type


def _render(field: job_fields.JobField, value: object) -> object:
    conversion = None if value is None else _CONVERSIONS.get(field.type)
    return value if conversion is None else conversion[1](value)
