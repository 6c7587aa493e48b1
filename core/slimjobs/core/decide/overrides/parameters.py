"""Checks the parameters of a run against their declarations, for every caller."""

from __future__ import annotations

from collections.abc import Iterator

from slimjobs.core.configuration.fields.parameters import size_error, value_error
from slimjobs.core.configuration.nearest import did_you_mean
from slimjobs.core.decide.errors import FieldError
from slimjobs.core.decide.overrides.unsafe_variables import normalized
from slimjobs.core.decide.overrides.violations import MAX_LISTED
from slimjobs.core.json.tree import printable
from slimjobs.eventlog.events.definitions import Definition, Overrides


def parameter_errors(definition: Definition, overrides: Overrides, pointer: str) -> Iterator[FieldError]:
    """Each missing, invalid or unknown parameter, and each variable that would set one without these checks."""
    given = {each.name: each.value for each in overrides.parameters or ()}
    for each in definition.parameters:
        if each.name not in given:
            error = "is required" if each.required else ""
        else:
            text = given.pop(each.name)
            error = "" if text is None else value_error(each, text)  # the reader has reported one without a value
        if error:
            yield FieldError(f"{pointer}/Parameters/{each.name}", f"the parameter '{each.name}' {error}")
    names = tuple(each.name for each in definition.parameters)
    for name in given:
        # Finding a suggestion compares the name with all known ones. A batch can have ten thousand names, so only
        # single triggers get one.
        hint = ("" if pointer else did_you_mean(name, names)) or _known(names)
        yield FieldError(f"{pointer}/Parameters/{name}", f"the job has no parameter '{printable(name)}'{hint}")
    if error := size_error(overrides.parameters or ()):
        yield FieldError(f"{pointer}/Parameters", error)
    if overrides.environments:
        by_variable = {name.upper(): name for name in names}
        for position, variable in enumerate(overrides.environments):
            if parameter := by_variable.get(normalized(variable.name)):
                detail = f"'{parameter}' is a parameter of the job; give it in Parameters"
                yield FieldError(f"{pointer}/Environments/{position}", detail)


def _known(names: tuple[str, ...]) -> str:
    return f"; it declares {', '.join(names[:MAX_LISTED]) or 'none'}{' and more' if len(names) > MAX_LISTED else ''}"
