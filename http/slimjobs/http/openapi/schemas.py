"""Structs as JSON Schema: msgspec's schemas, adapted to what clients need."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from typing import Any, Final, get_args

import msgspec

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
    schemas = [_renamed(each if isinstance(each, dict | Body) else next(found), names) for each in given]
    named = {names[generated]: _renamed(_complete(schema), names) for generated, schema in components.items()}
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


def _renamed(node: Any, names: Mapping[str, str]) -> Any:
    """The same schema, with every reference to a component by its public name."""
    if isinstance(node, Body):
        return {"$ref": REF_TEMPLATE + node.name}
    if isinstance(node, Mapping):
        return {
            key: REF_TEMPLATE + names[value] if key == "$ref" else _renamed(value, names) for key, value in node.items()
        }
    return [_renamed(each, names) for each in node] if isinstance(node, list) else node


def _complete(schema: Schema) -> Schema:
    """A component as clients see it: without title, and with only the first paragraph of its description.

    msgspec treats a field with a default as optional. That is true only in requests, and for fields that are left out
    if they have their default (None or UNSET, so `null` is never sent). All other fields are marked as required.
    """
    component = {key: value for key, value in schema.items() if key != "title"}
    if "description" in component:
        component["description"] = " ".join(component["description"].split("\n\n")[0].split())
    if component.get("type") == "object" and component.get("additionalProperties") is not False:
        component["required"] = [
            key
            for key, each in component["properties"].items()
            if key in component.get("required", ()) or each.get("default") is not None
        ]
    return component
