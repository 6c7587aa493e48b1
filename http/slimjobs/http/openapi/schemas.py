"""Structs as JSON Schema: msgspec's schemas, adapted to what clients need."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, Final

import msgspec

from slimjobs.http.openapi.schema_names import SCHEMA_NAMES
from slimjobs.http.routes.parameters import Schema

REF_TEMPLATE: Final = "#/components/schemas/"


def schemas_of(types: Iterable[Any]) -> tuple[list[Schema], dict[str, Schema]]:
    """The schema of each type, and the components by their names in `SCHEMA_NAMES`.

    A dict is taken as a finished schema. Raises `LookupError` if a type refers to a struct or enum without a name.
    """
    given = list(types)
    typed, components = msgspec.json.schema_components(
        [*SCHEMA_NAMES, *(each for each in given if not isinstance(each, dict))], ref_template="{name}"
    )
    # msgspec names a component after its class. The schema of the class itself is a reference that reveals this name.
    found = iter(typed)
    names = {next(found)["$ref"]: name for name in SCHEMA_NAMES.values()}
    if unnamed := sorted(components.keys() - names.keys()):
        raise LookupError(f"add {', '.join(unnamed)} to SCHEMA_NAMES in openapi/schema_names.py")
    schemas = [each if isinstance(each, dict) else _renamed(next(found), names) for each in given]
    named = {names[generated]: _renamed(_complete(schema), names) for generated, schema in components.items()}
    return schemas, dict(sorted(named.items()))


def _renamed(node: Any, names: Mapping[str, str]) -> Any:
    """The same schema, with every reference to a component by its public name."""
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
