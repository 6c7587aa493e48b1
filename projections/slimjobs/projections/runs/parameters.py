"""The values of a run's parameters.

The log has only the values that were given, as they were written. Defaults and types come from the run's definition.
"""

from __future__ import annotations

import re
from collections.abc import Container, Iterable
from typing import Final

import msgspec

from slimjobs.eventlog.events.definitions import Definition, EnvironmentVariable, Overrides, ParameterType
from slimjobs.eventlog.events.roles import Rights

MAX_PARAMETER_INTEGER: Final = 2**63 - 1
PARAMETER_NAME: Final = "[A-Za-z_][A-Za-z0-9_]{0,127}"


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


def withheld_names(overrides: Overrides) -> set[str]:
    """The parameters whose values a run has taken from another run that hid them."""
    if overrides.showable is None:
        return set()
    return {each.name for each in overrides.parameters or ()}.difference(overrides.showable)


def showable_names(definition: Definition, overrides: Overrides) -> set[str]:
    """The parameters whose values were no secret when a run was accepted."""
    return {each.name for each in definition.parameters if each.shown} - withheld_names(overrides)


def shown_names(definition: Definition, present: Definition | None, overrides: Overrides) -> set[str]:
    """The `showable_names` that also have `Shown` in the job's present definition. A removed job has none.

    Adding the key therefore reveals no older value, and removing it hides all values again.
    """
    if present is None:
        return set()
    return showable_names(definition, overrides) & {each.name for each in present.parameters if each.shown}


def shown_values(definition: Definition, present: Definition | None, overrides: Overrides) -> dict[str, str]:
    """The `parameter_values` of a run's `shown_names`."""
    names = shown_names(definition, present, overrides)
    return {name: value for name, value in parameter_values(definition, overrides).items() if name in names}


def visible_values(
    values: Iterable[tuple[str, str]], shown: Container[str], viewer: Rights
) -> dict[str, str | None] | msgspec.UnsetType:
    """The `Parameters` of a run in a response. A hidden value is null."""
    return {name: value if may_see(viewer, name, shown) else None for name, value in values} or msgspec.UNSET


def may_see(viewer: Rights, name: str, shown: Container[str]) -> bool:
    """Administrators see all values of a run, other roles those of its `shown_names`, and external callers none."""
    return viewer.is_admin or (viewer.has_role and name in shown)
