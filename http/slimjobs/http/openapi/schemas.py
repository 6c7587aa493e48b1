"""Structs as JSON Schema: msgspec's schemas, adapted to what clients need."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from typing import Any, Final, get_args

import msgspec
from msgspec import UNSET

from slimjobs.http.openapi.request_types import struct_of
from slimjobs.http.openapi.schema_names import SCHEMA_NAMES
from slimjobs.http.responses import SCHEMA_NAME
from slimjobs.http.routes.bodies import Body
from slimjobs.http.routes.parameters import Schema

REF_TEMPLATE: Final = "#/components/schemas/"


def schemas_of(types: Iterable[Any]) -> tuple[list[Schema], dict[str, Schema]]:
    """The schema of each type or `Body`, and the components by their public names.

    A dict is taken as a finished schema. Raises `LookupError` if a struct or enum has no name, or that of another.
    """
    given = list(types)
    classes = {**SCHEMA_NAMES, **_declared_names(given)}
    if repeated := [name for name, count in Counter(classes.values()).items() if count > 1]:
        raise LookupError(f"several schemas are named {', '.join(repeated)}")
    typed, components = msgspec.json.schema_components(
        [*classes, *(each for each in given if not isinstance(each, dict | Body))], ref_template="{name}"
    )
    # msgspec names a component after its class. The schema of the class itself is a reference that reveals this name.
    found = iter(typed)
    names = {next(found)["$ref"]: name for name in classes.values()}
    if unnamed := sorted(components.keys() - names.keys()):
        raise LookupError(f"use @schema_name, or add {', '.join(unnamed)} to SCHEMA_NAMES in openapi/schema_names.py")
    schemas = [_public(each if isinstance(each, dict | Body) else next(found), names) for each in given]
    named = {
        name: _public(_complete(components[generated], cls), names)
        for cls, (generated, name) in zip(classes, names.items(), strict=True)
    }
    return schemas, dict(sorted(named.items()))


def _declared_names(types: Iterable[Any]) -> dict[type, str]:
    """The classes with a `@schema_name` that occur in these types, at any depth."""
    pending, seen = list(types), set[type | Body]()
    while pending:
        each = pending.pop()
        if not isinstance(each, type | Body):
            pending += each.values() if isinstance(each, dict) else get_args(each)
        elif each not in seen:
            seen.add(each)
            if isinstance(each, Body):
                pending.append(struct_of(each))
            elif issubclass(each, msgspec.Struct):
                pending += (field.type for field in msgspec.structs.fields(each))
    return {each: vars(each)[SCHEMA_NAME] for each in seen if isinstance(each, type) and SCHEMA_NAME in vars(each)}


def _public(node: Any, names: Mapping[str, str]) -> Any:
    """The same schema, with every reference to a component by its public name.

    An object with arbitrary keys says so. That is the default, but generators would give it a type without any keys.
    """
    if node == {"type": "object"}:
        return {"type": "object", "additionalProperties": True}
    if isinstance(node, Body):
        return {"$ref": REF_TEMPLATE + node.name}
    if isinstance(node, Mapping):
        return {
            key: REF_TEMPLATE + names[value] if key == "$ref" else _public(value, names) for key, value in node.items()
        }
    return [_public(each, names) for each in node] if isinstance(node, list) else node


def _complete(schema: Schema, cls: type) -> Schema:
    """A component as clients see it: without title, and with only the first paragraph of its description."""
    component = {key: value for key, value in schema.items() if key != "title"}
    if "description" in component:
        component["description"] = " ".join(component["description"].split("\n\n")[0].split())
    if issubclass(cls, msgspec.Struct):
        _describe_presence(component, cls)
    return component


def _describe_presence(component: Schema, struct: type[msgspec.Struct]) -> None:
    """Say which keys may be absent, and which may be null.

    msgspec describes what it can decode, so every field with a default is optional. That is right for requests, whose
    structs forbid unknown fields. A response has every key, unless its value is UNSET or its struct omits defaults.
    """
    config, properties = struct.__struct_config__, component["properties"]
    component["required"] = []
    for field in msgspec.structs.fields(struct):
        key = field.encode_name
        if field.required or not (config.forbid_unknown_fields or config.omit_defaults or field.default is UNSET):
            component["required"].append(key)
            continue
        properties[key] = _with_default_in_words(properties[key])
        if config.omit_defaults and field.default is None:
            properties[key] = _without_null(properties[key])


def _with_default_in_words(schema: Schema) -> Schema:
    """Move the default of an optional key into its description: openapi-typescript requires a key that has one."""
    result = dict(schema)
    if (default := result.pop("default", None)) is not None:
        sentence = f"Default: `{msgspec.json.encode(default).decode()}`."
        result["description"] = f"{result.get('description', '')} {sentence}".lstrip()
    return result


def _without_null(schema: Schema) -> Schema:
    result = dict(schema)
    others = [each for each in result.pop("anyOf", [{}]) if each != {"type": "null"}]
    return {**others[0], **result} if len(others) == 1 else {"anyOf": others, **result}
