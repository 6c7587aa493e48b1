"""The effective definition of a run: its definition, merged with the overrides of its trigger.

Whether the overrides are allowed was decided when the run was accepted. `Overrides` does not even have the fields that
no trigger may change (command, pod template, visibility, limits).
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, Final

import msgspec

from slimjobs.eventlog.events.definitions import Definition, EnvironmentVariable, Overrides, Resources


def effective(definition: Definition, overrides: Overrides) -> Definition:
    """Merges the overrides into the definition. Returns the definition itself if they change nothing.

    Resources merge by kind and key, environment variables by name; everything else is replaced. An empty image
    overrides nothing, but an empty `depends_on` removes all dependencies. `parameters` stay the declarations;
    `parameters.parameter_values` has their values.
    """
    changes: dict[str, object] = {}
    for name in _OVERRIDABLE:
        value = getattr(overrides, name)
        if value is not None and value != "":
            changes[name] = _MERGES[name](getattr(definition, name), value) if name in _MERGES else value
    return msgspec.structs.replace(definition, **changes) if changes else definition


def merged_resources(defined: Resources, requested: Resources) -> Resources:
    """Merges resources by kind and key. The trigger's amounts win."""
    return Resources({**defined.requests, **requested.requests}, {**defined.limits, **requested.limits})


def _merged_environments(
    defined: tuple[EnvironmentVariable, ...], requested: tuple[EnvironmentVariable, ...]
) -> tuple[EnvironmentVariable, ...]:
    """Merges variables by name. A trigger's variable replaces the definition's, at the same position.

    The order matters: Kubernetes expands `$(NAME)` in a value only from variables before it.
    """
    return tuple({variable.name: variable for variable in (*defined, *requested)}.values())


_OVERRIDABLE: Final = tuple(
    name for name in Overrides.__struct_fields__ if name in Definition.__struct_fields__ and name != "parameters"
)
_MERGES: Final[Mapping[str, Callable[[Any, Any], object]]] = {
    "resources": merged_resources,
    "environments": _merged_environments,
}
