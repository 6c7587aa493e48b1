"""Turns a declared `Body` into a struct, from which msgspec generates the schema. No request is decoded with it.

The types describe the canonical form of what each shared reader accepts. The readers also take "42" for 42.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from types import GenericAlias
from typing import Annotated, Any, Final, get_origin

import msgspec
from msgspec import Meta

from slimjobs.core.configuration import readers
from slimjobs.core.configuration.fields import parameters
from slimjobs.core.configuration.fields.environments import REFERENCES, read_environments
from slimjobs.core.configuration.fields.job_fields import (
    MAX_IMAGE_CHARACTERS,
    read_concurrency_key,
    read_dependencies,
    read_image,
)
from slimjobs.core.configuration.fields.resources import read_resources
from slimjobs.core.configuration.names import DEPENDENCY_NAME
from slimjobs.core.configuration.readers import Field
from slimjobs.core.decide.runs.group_items import MAX_ITEMS
from slimjobs.eventlog.events.definitions import MAX_CONCURRENCY_KEY_BYTES
from slimjobs.http.responses import schema_name
from slimjobs.http.routes.bodies import Body
from slimjobs.http.routes.triggers.trigger_bodies import GROUP_ITEM
from slimjobs.projections.runs.parameters import PARAMETER_NAME

WITHOUT_NUL: Final = "^[^\\u0000]*$"

Text = Annotated[str, Meta(pattern=WITHOUT_NUL, max_length=readers.MAX_TEXT_BYTES)]
Image = Annotated[str, Meta(pattern="^[^\\s\\u0000-\\u001f\\u007f]*$", max_length=MAX_IMAGE_CHARACTERS)]
Dependency = Annotated[str, Meta(pattern=f"^{DEPENDENCY_NAME}$")]
VariableName = Annotated[str, Meta(pattern="^[^=\\u0000]+$", max_length=readers.MAX_TEXT_BYTES)]
Texts = Annotated[Sequence[Text], Meta(max_length=readers.MAX_BODY_ITEMS)]

# These have more rules than a pattern can express. The name of the format says which.
Quantity = Annotated[
    str, Meta(description="A Kubernetes quantity, such as `400m`.", extra_json_schema={"format": "quantity"})
]
ResourceName = Annotated[str, Meta(extra_json_schema={"format": "resource-name"})]
ConcurrencyKey = Annotated[
    str,
    Meta(
        description=f"What the run works on, such as a customer. At most {MAX_CONCURRENCY_KEY_BYTES} bytes of UTF-8.",
        pattern=WITHOUT_NUL,
        min_length=1,
        max_length=MAX_CONCURRENCY_KEY_BYTES,
        extra_json_schema={"format": "concurrency-key"},
    ),
]
Instant = (
    Annotated[int, Meta(description="Unix milliseconds.", ge=readers.MIN_INSTANT_MS, le=readers.MAX_INSTANT_MS)]
    | Annotated[str, Meta(description="ISO 8601 with an offset.", extra_json_schema={"format": "date-time"})]
)


def _object_of(properties: Mapping[str, object], required: Sequence[str]) -> Mapping[str, object]:
    return {"type": "object", "properties": properties, "required": required, "additionalProperties": False}


_TEXT: Final = {"type": ["string", "null"], "pattern": WITHOUT_NUL}
_OTHER_THAN_TEXT: Final = {
    "optional": {"type": ["boolean", "null"]},
    "divisor": {"type": ["string", "null"], "format": "quantity"},
}
REFERENCE: Final = {
    "description": "The source of the value, in Kubernetes' format.",
    "oneOf": [
        _object_of(
            {
                kind: _object_of(
                    {key: {**_TEXT, "type": "string"} for key in required}
                    | {key: _OTHER_THAN_TEXT.get(key, _TEXT) for key in optional},
                    required,
                )
            },
            [kind],
        )
        for kind, (required, optional) in REFERENCES.items()
    ],
}
NOT_BOTH: Final = {
    "not": {
        "properties": {"value": {"type": "string"}, "valueFrom": {"type": "object"}},
        "required": ["value", "valueFrom"],
    }
}


@schema_name("VariableAsked")
class VariableRequest(msgspec.Struct, frozen=True, rename="camel", forbid_unknown_fields=True):
    """A variable with either a value (empty by default) or a reference.
    SlimFaas' `SecretRef`, `ConfigMapRef`, `FieldRef` and `ResourceFieldRef` are accepted instead of `valueFrom`.
    """

    name: VariableName
    value: Text | None = None
    value_from: Annotated[msgspec.Raw, Meta(extra_json_schema=REFERENCE)] | None = None


Variable = Annotated[VariableRequest, Meta(extra_json_schema=NOT_BOTH)]
Variables = Annotated[
    Sequence[Variable],
    Meta(
        description="Each name may be set only once.",
        max_length=readers.MAX_BODY_ITEMS,
        extra_json_schema={"uniqueItems": True},
    ),
]


@schema_name("ResourcesAsked")
class ResourcesRequest(msgspec.Struct, frozen=True, rename="pascal", forbid_unknown_fields=True):
    """Quantities by resource name. None may exceed the job's definition."""

    requests: Mapping[ResourceName, Quantity] | None = None
    limits: Mapping[ResourceName, Quantity] | None = None


ParameterValues = Annotated[
    Mapping[Annotated[str, Meta(pattern=f"^{PARAMETER_NAME}$")], Text | float | bool | None],
    Meta(
        description="Values of the parameters that the job declares, at most 16 KiB in all.",
        max_length=parameters.MAX_PARAMETERS,
    ),
]

_READER_TYPES: Final[Mapping[object, object]] = {
    readers.read_boolean: bool,
    readers.read_string: Text,
    readers.read_arguments: Texts,
    read_image: Image,
    read_concurrency_key: ConcurrencyKey,
    readers.read_instant: Instant,
    read_resources: ResourcesRequest,
    read_environments: Variables,
    parameters.read_parameter_values: ParameterValues,
    read_dependencies: Annotated[Sequence[Dependency], Meta(max_length=readers.MAX_BODY_ITEMS)],
}


def struct_of(body: Body) -> type[msgspec.Struct]:
    """The struct with the keys of a body. An optional key may be null, which means the same as its absence."""
    fields = [
        (field.key, _type_of(field)) if field.required else (field.key, _type_of(field) | None, field.default)
        for field in body.schema_fields
    ]
    struct = msgspec.defstruct(
        body.name, fields, namespace={"__doc__": body.description}, kw_only=True, forbid_unknown_fields=True
    )
    return schema_name(body.name)(struct)


def _type_of(field: Field[object]) -> Any:
    if get_origin(field.type) is Annotated:
        return field.type
    if field.type is GROUP_ITEM:
        return Annotated[GenericAlias(list, struct_of(GROUP_ITEM)), Meta(min_length=1, max_length=MAX_ITEMS)]
    if isinstance(field.read, readers.IntegerReader):
        return Annotated[int, Meta(ge=field.read.minimum, le=field.read.maximum)]
    if (accepted := _READER_TYPES.get(field.read, field.type)) is None:
        raise LookupError(f"the field '{field.key}' needs a type, since the schema of its reader is unknown")
    return accepted
