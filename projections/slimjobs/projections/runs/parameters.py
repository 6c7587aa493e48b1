"""The values of a run's parameters.

The log has only the values that were given, as they were written. Defaults and types come from the run's definition.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final

import msgspec

from slimjobs.eventlog.events.definitions import Definition, EnvironmentVariable, Overrides, ParameterType
from slimjobs.eventlog.events.roles import Rights

MAX_PARAMETER_INTEGER: Final = 2**63 - 1


def typed_value(kind: ParameterType, text: str) -> str | int | bool | None:
    """The value of this type that a text stands for; None if there is none."""
    if kind is ParameterType.BOOLEAN:
        return {"true": True, "false": False}.get(text.strip().lower())
    if kind is ParameterType.INTEGER:
        # `1.0` is an integer in JSON, but "1.000" is a thousand in many countries.
        match = re.fullmatch(r"([+-]?[0-9]{1,19})(\.0)?", text.strip())
        return int(match[1]) if match and abs(int(match[1])) <= MAX_PARAMETER_INTEGER else None
    return text


def canonical_text(kind: ParameterType, text: str) -> str:
    """The text that a job gets: `7` for the integer `+07`, `true` for the boolean `True`."""
    value = typed_value(kind, text)
    return str(value).lower() if isinstance(value, int) else text


def parameter_values(definition: Definition, overrides: Overrides) -> dict[str, str]:
    """The given value or else the default of each parameter that has one, in the order of their declaration."""
    given = {each.name: each.value for each in overrides.parameters or ()}
    return {
        each.name: canonical_text(each.type, text)
        for each in definition.parameters
        if (text := given.get(each.name, each.default)) is not None
    }


def parameter_variables(definition: Definition, overrides: Overrides) -> tuple[EnvironmentVariable, ...]:
    """The variables by which a run gets its parameters."""
    return tuple(EnvironmentVariable(*each) for each in parameter_values(definition, overrides).items())


def shown_names(definition: Definition, present: Definition | None) -> set[str]:
    """The parameters that have `Shown` both in a run's definition and in the present one, which a removed job lacks.

    Adding the key therefore reveals no older value, and removing it hides all values again.
    """
    if present is None:
        return set()
    own = {each.name for each in definition.parameters if each.shown}
    return {each.name for each in present.parameters if each.shown and each.name in own}


def shown_values(definition: Definition, present: Definition | None, overrides: Overrides) -> dict[str, str]:
    """Those of a run's `parameter_values` that are no secret. See `shown_names`."""
    names = shown_names(definition, present)
    return {name: value for name, value in parameter_values(definition, overrides).items() if name in names}


def visible_values(values: Iterable[tuple[str, str]], viewer: Rights) -> dict[str, str | None] | msgspec.UnsetType:
    """The `Parameters` of a run in a response. Only administrators see the values."""
    return {name: value if viewer.is_admin else None for name, value in values} or msgspec.UNSET
