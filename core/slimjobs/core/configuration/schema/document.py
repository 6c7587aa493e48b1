"""Generates the schema. A field's type, bounds and default follow from its row, unless its value has keys itself."""

from __future__ import annotations

from collections.abc import Iterable
from enum import StrEnum
from typing import Any, Final

import msgspec

from slimjobs.core.configuration.document import schedules
from slimjobs.core.configuration.document.jobs import IGNORED_KEYS, MAX_HOLD_SECONDS
from slimjobs.core.configuration.document.services import Service
from slimjobs.core.configuration.fields import environments, job_fields
from slimjobs.core.configuration.fields.webhooks import MAX_OUTPUT_LINES, WebhookFormat
from slimjobs.core.configuration.readers import MAX_INTEGER, IntegerReader
from slimjobs.core.configuration.schema.descriptions import JOB_KEYS, SCHEDULE_KEYS
from slimjobs.eventlog.events.definitions import JOB_OUTCOMES, Definition, HookSignature, ParameterType

_Schema = dict[str, Any]

_STRING: Final = {"type": "string"}
_BOOLEAN: Final = {"type": "boolean"}
_INTEGER: Final = {"type": "integer"}
_TEXT: Final = {"type": ["string", "number", "boolean"]}  # an editor takes an unquoted 10 for a number


def configuration_schema() -> _Schema:
    """The schema of one file, in draft 7, which editors support best."""
    job_schedules = _array(_schedule()) | {"type": ["array", "null"]}
    sections = _object(
        Configurations=_key(_by_name(_job()), "The jobs by name. Default applies to names that are not declared."),
        Schedules=_key(_by_name(job_schedules), "The schedules, by the name of their job."),
        Dependencies=_key(_by_name(_service()), "Services that are started as processes when a run needs them."),
        Webhooks=_key(_by_name(_webhook()), "The receivers of notifications, by name."),
        Pools=_key(_by_name(_pool()), "Limits that jobs share, by name."),
    )
    return {
        "$schema": "http://json-schema.org/draft-07/schema#",
        "title": "slimjobs configuration",
        **sections,
        "patternProperties": {IGNORED_KEYS: {"description": "Ignored by the service."}},
    }


def _job() -> _Schema:
    shapes = _shapes() | {"Parameters": _by_name(_parameter())}
    keys = {}
    for field in job_fields.DEFINITION_FIELDS:
        default = getattr(Definition(), field.name)
        shape = shapes.get(field.key) or _simple(field.read, field.type)
        keys[field.key] = _key(shape, JOB_KEYS[field.key], default if isinstance(default, int | StrEnum) else None)
    return _object(**keys)


def _schedule() -> _Schema:
    shapes = _shapes() | {"Parameters": _by_name(_TEXT)}
    keys = {
        field.key: _key(_simple(field.read, field.type), SCHEDULE_KEYS[field.key], field.default)
        for field in (*schedules.FIELDS, schedules.ALIAS)
    }
    for each in job_fields.RECURRING_FIELDS:
        keys[each.key] = _key(shapes.get(each.key) or _simple(each.read, each.type), SCHEDULE_KEYS[each.key])
    return _object("Schedule", **keys)


def _simple(read: object, kind: object) -> _Schema:
    """The schema of a scalar, or of an array of strings."""
    if isinstance(read, IntegerReader):
        return _integer(read.minimum, read.maximum)
    if isinstance(kind, type) and issubclass(kind, StrEnum):
        return _enum(kind)
    return {"type": "object"} if kind is bytes else _without_format(msgspec.json.schema(kind))


def _without_format(schema: _Schema) -> _Schema:
    """Strict validators refuse formats that they do not know."""
    if any("format" in each for each in schema.get("anyOf", ())):
        schema = {key: value for key, value in schema.items() if key != "anyOf"}
    return {key: value for key, value in schema.items() if key != "format"}


def _shapes() -> dict[str, _Schema]:
    """The fields whose form does not follow from their stored type."""
    entry_keys = {"enum": list(environments.KEYS.values())}
    quantity = {"type": ["string", "number"]}
    quantities = _object(**dict.fromkeys(("cpu", "memory", "ephemeral-storage"), quantity))
    quantities["patternProperties"] = {"^hugepages-|/": quantity}
    return {
        "Command": _array(_TEXT),
        "Args": _array(_TEXT),
        "ConcurrencyKey": _TEXT,
        "Description": {**_STRING, "maxLength": job_fields.MAX_DESCRIPTION_CHARACTERS},
        "Environments": {"anyOf": [_array(_variable()), _by_name(_TEXT) | {"propertyNames": {"not": entry_keys}}]},
        "Hook": _hook(),
        "Notify": _array({"anyOf": [_STRING, _subscription()]}),
        "Requeue": _requeue(),
        "Resources": _object(
            Requests=_key(quantities, "What is reserved for the container."),
            Limits=_key(quantities, "What the container may use at most."),
        ),
        "JobMetadata": _object(labels=_by_name(_TEXT), annotations=_by_name(_TEXT)),
        "Container": _object(
            Mounts=_key(_array(_STRING), "Volumes or folders, such as data:/data or /srv/in:/in:ro."),
            User=_key(_TEXT, "A user, such as nobody or 1000:1000."),
            Network=_key(_STRING, "The name of a network, none or host."),
        ),
    }


def _variable() -> _Schema:
    references = {
        kind: _object(*required, **{key: _BOOLEAN if key == "optional" else _TEXT for key in (*required, *optional)})
        for kind, (required, optional) in environments.REFERENCES.items()
    }
    sources = _object(**references, file=_key(_STRING, "The absolute path of a secret. Not on Kubernetes."))
    return _object(
        "name",
        name=_key(_STRING, "The name of the variable."),
        value=_key(_TEXT, "A literal value."),
        valueFrom=_key(sources, "Where the value comes from."),
        **{
            key: _key({"type": "object"}, f"SlimFaas' form of valueFrom.{kind}.")
            for key, kind in environments.SLIMFAAS_REFERENCES.items()
        },
    )


def _subscription() -> _Schema:
    on = _key(_array(_enum(JOB_OUTCOMES)), "By default Failed, and with ExpectSuccessSeconds also Overdue.")
    entry = _object(
        "Webhook",
        Webhook=_key(_STRING, "A name from Webhooks."),
        On=on,
        OutputLines=_key(_integer(0, MAX_OUTPUT_LINES), "How many of the last lines of output to send.", 0),
    )
    # Helm writes `On` as `true`. Editors accept a pattern without suggesting it.
    return entry | {"patternProperties": {"^true$": on}}


def _hook() -> _Schema:
    return _object(
        Signature=_key(_enum(HookSignature), "How requests are signed. Without it, they need the right to trigger."),
        SecretFile=_key(_STRING, "The absolute path of a file with the signing secret."),
        SecretVariable=_key(_STRING, "A variable of the node with the signing secret."),
        When=_key(_by_name(_TEXT), "Exact values, by JSON Pointer or by an event header such as X-GitHub-Event."),
        Parameters=_key(_by_name(_STRING), "The JSON Pointer to each parameter's value in the body."),
    )


def _requeue() -> _Schema:
    delay = _integer(1, job_fields.MAX_DELAY_SECONDS)
    return _object(
        "Times",
        Times=_key(_integer(1, job_fields.MAX_REQUEUES), "How often a failed run is queued again."),
        DelaySeconds=_key(delay, "The first delay.", job_fields.DEFAULT_REQUEUE_DELAY_SECONDS),
        ExceptExitCodes=_key(_array(_integer(1, 255)), "Exit codes that make a failure final."),
    )


def _parameter() -> _Schema:
    return _object(
        Type=_key(_enum(ParameterType), "The type of the value.", ParameterType.STRING),
        Required=_key(_BOOLEAN, "Whether a trigger must give it.", False),
        Default=_key(_TEXT, "The value if a trigger gives none."),
        Enum=_key(_array(_TEXT), "The allowed values."),
        Minimum=_key(_INTEGER, "The lowest allowed integer."),
        Maximum=_key(_INTEGER, "The highest allowed integer."),
        Description=_key(_STRING, "Shown to whoever triggers the job."),
        Shown=_key(_BOOLEAN, "Whether notifications, and every role that sees a run, get its value.", False),
    )


def _pool() -> _Schema:
    hold = "A run keeps its slot for this long after its start, so at most Slots runs start in that time."
    return _object(
        "Slots",
        Slots=_key(_integer(1), "How many runs of its jobs may be active at once."),
        MinHoldSeconds=_key(_integer(0, MAX_HOLD_SECONDS), hold, 0),
    )


def _service() -> _Schema:
    defaults = Service((), 0)
    return _object(
        "Command",
        "ReadyPort",
        Command=_key(_array(_TEXT), "The program and its arguments."),
        ReadyPort=_key(_integer(1, 65535), "The local port on which it listens when it is ready."),
        ReplicasAtStart=_key(_integer(1, 100), "How many processes to start.", defaults.replicas_at_start),
        TimeoutSecondBeforeSetReplicasMin=_key(
            _integer(0), "The idle seconds after which it is stopped.", defaults.sleep_after_seconds
        ),
    )


def _webhook() -> _Schema:
    faults = {"anyOf": [_BOOLEAN, _array(_STRING) | {"minItems": 1}]}
    keys = {
        "Format": _key(_enum(WebhookFormat), "The body of a request.", WebhookFormat.STANDARD),
        "Faults": _key(faults, "Send faults when they begin and end: all, or those of jobs such as billing-*.", False),
        "OutputLines": _key(_integer(0, MAX_OUTPUT_LINES), "With Faults: how many last lines of output to send.", 0),
    }
    for key, noun in (("Url", "receiver's URL"), ("Secret", "secret that signs requests")):
        keys[key] = _key(_STRING, f"The {noun}.")
        keys[f"{key}File"] = _key(_STRING, f"A file with the {noun}.")
        keys[f"{key}Variable"] = _key(_STRING, f"A variable of the node with the {noun}.")
    return _object(**keys, Job=_key(_STRING, "A private job to run for each notification, instead of a request."))


def _key(schema: _Schema, description: str, default: object = None) -> _Schema:
    return schema | {"description": description} | ({} if default is None else {"default": default})


def _object(*required: str, **properties: _Schema) -> _Schema:
    schema = {"type": "object", "properties": properties, "additionalProperties": False}
    return {**schema, "required": list(required)} if required else schema


def _by_name(values: _Schema) -> _Schema:
    return {"type": "object", "additionalProperties": values}


def _array(items: _Schema) -> _Schema:
    return {"type": "array", "items": items}


def _integer(minimum: int, maximum: int = MAX_INTEGER) -> _Schema:
    return {**_INTEGER, "minimum": minimum, "maximum": maximum}


def _enum(members: Iterable[StrEnum]) -> _Schema:
    return {"enum": [member.value for member in members]}
