"""Reads `Parameters`: their declarations in a job, and their values in a trigger or schedule.

Values are read as text, since a body is read without its job's definition. `value_error` checks them later.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final

import msgspec

from slimjobs.core.configuration import readers
from slimjobs.core.json.credentials import is_hidden_key
from slimjobs.core.json.tree import JsonLocation, printable
from slimjobs.eventlog.events.definitions import Parameter, ParameterType, ParameterValue
from slimjobs.projections.runs.parameters import MAX_PARAMETER_INTEGER, PARAMETER_NAME, canonical_text, typed_value

MAX_PARAMETERS: Final = 100
MAX_PARAMETER_BYTES: Final = 16 << 10
MAX_LISTED_CHOICES: Final = 20

_RESERVED_NAME: Final = "(?i)SLIM(FAAS|JOBS)_.*|TRACEPARENT|TRACESTATE"
_KEYS: Final = readers.known_keys("Type", "Required", "Default", "Enum", "Minimum", "Maximum", "Description", "Shown")

_read_type: Final = readers.one_of(ParameterType)
_read_bound: Final = readers.IntegerReader(-MAX_PARAMETER_INTEGER, MAX_PARAMETER_INTEGER)


def read_parameters(location: JsonLocation) -> tuple[Parameter, ...]:
    """The declarations of a job, in their order."""
    declared: dict[str, Parameter] = {}
    for name, member in location.members():
        if not re.fullmatch(PARAMETER_NAME, name):
            rule = "use at most 128 letters, digits and '_', and start with no digit"
            member.error(f"'{_shown(name, member)}' cannot be the name of a variable: {rule}", at_key=True)
        elif re.fullmatch(_RESERVED_NAME, name):
            member.error(f"the name '{name}' is reserved for the variables that the service sets", at_key=True)
        elif name.upper() in declared:
            member.error(f"'{name}' is given twice (names must differ in more than case)", at_key=True)
        declared[name.upper()] = _read_parameter(name, member)
    if len(declared) > MAX_PARAMETERS:
        location.error(f"a job has at most {MAX_PARAMETERS} parameters")
    elif error := size_error(ParameterValue(each.name, each.default) for each in declared.values()):
        location.error(error)
    return tuple(declared.values())


def _shown(name: str, member: JsonLocation) -> str:
    return "..." if is_hidden_key(member.path, name) else printable(name)


def _read_parameter(name: str, location: JsonLocation) -> Parameter:
    if isinstance(location.value, str | bool):
        location.expected('a declaration, such as {"Type": "string", "Default": "a"}')
        return Parameter(name)
    fields = readers.JsonObject(location, _KEYS)
    parameter = Parameter(
        name,
        type=fields.get_or("Type", _read_type, ParameterType.STRING),
        required=fields.get_or("Required", readers.read_boolean, False),
        minimum=fields.get("Minimum", _read_bound),
        maximum=fields.get("Maximum", _read_bound),
        description=fields.get_or("Description", readers.read_string, ""),
        shown=fields.get_or("Shown", readers.read_boolean, False),
    )
    for key, bound in (("Minimum", parameter.minimum), ("Maximum", parameter.maximum)):
        if bound is not None and parameter.type is not ParameterType.INTEGER:
            fields.members[key].error(f'{key} needs "Type": "integer"')
    if parameter.minimum is not None and parameter.maximum is not None and parameter.minimum > parameter.maximum:
        fields.members["Maximum"].error(f"must be at least the Minimum, {parameter.minimum}")
    if "Enum" in fields.members and fields.members["Enum"].value == []:
        fields.members["Enum"].error("must have at least one value")
    choices = fields.get("Enum", readers.array_of(_value_of(parameter))) or ()
    parameter = msgspec.structs.replace(parameter, choices=tuple(dict.fromkeys(choices)))
    default = fields.get("Default", _value_of(parameter))
    if default is not None and parameter.required:
        fields.members["Default"].error("a required parameter never uses its Default; remove one of the two keys")
    return msgspec.structs.replace(parameter, default=default)


def _value_of(parameter: Parameter) -> readers.Reader[str]:
    """A reader for a valid value of this parameter, in canonical form."""

    def read(location: JsonLocation) -> str | None:
        if (text := _read_scalar(location)) is None:
            return None
        if error := value_error(parameter, text):
            location.error(error)
            return None
        return canonical_text(parameter.type, text)

    return read


def _read_scalar(location: JsonLocation) -> str | None:
    if isinstance(location.value, str | bool):
        return readers.read_text(location)
    location.expected("a string, a whole number, true or false")
    return None


def read_parameter_values(location: JsonLocation) -> tuple[ParameterValue, ...] | None:
    """The values of a trigger or schedule; null counts as absent. One that is unreadable has the value None.

    They are sorted by name, so that their order changes neither an idempotency digest nor the id of a schedule.
    """
    values: dict[str, ParameterValue] = {}
    for position, (name, member) in enumerate(location.members()):
        if position == MAX_PARAMETERS:
            location.error(f"must have at most {MAX_PARAMETERS} parameters")
            break
        if not re.fullmatch(PARAMETER_NAME, name):
            member.error(f"'{_shown(name, member)}' is not the name of a parameter", at_key=True)
        elif name in values:
            member.error(f"'{name}' is given twice", at_key=True)
        elif member.value is not None:
            values[name] = ParameterValue(name, _read_scalar(member))
    return tuple(values[name] for name in sorted(values)) or None


# Errors never quote the value. Those of schedules and follow-ups are stored, and shown to callers who may not see it.
def value_error(parameter: Parameter, text: str) -> str:
    """Why a text is not a value of this parameter; empty if it is."""
    if parameter.choices:
        if canonical_text(parameter.type, text) in parameter.choices:
            return ""
        listed = readers.alternatives([*map(printable, parameter.choices[:MAX_LISTED_CHOICES])])
        more = len(parameter.choices) - MAX_LISTED_CHOICES
        return f"must be {listed}" + (f", or one of {more} more" if more > 0 else "")
    value = typed_value(parameter.type, text)
    if value is None:
        return (
            "must be true or false" if parameter.type is ParameterType.BOOLEAN else "must be a whole number (64 bits)"
        )
    if type(value) is int and parameter.minimum is not None and value < parameter.minimum:
        return f"must be at least {parameter.minimum}"
    if type(value) is int and parameter.maximum is not None and value > parameter.maximum:
        return f"must be at most {parameter.maximum}"
    return "must not be empty" if parameter.required and not text else ""


def size_error(values: Iterable[ParameterValue]) -> str:
    """The error if these values are too large for one run; empty if they are not."""
    size = sum(len(each.name) + len((each.value or "").encode()) for each in values)
    if size <= MAX_PARAMETER_BYTES:
        return ""
    return f"the names and values of the parameters have {size} bytes; the limit is {MAX_PARAMETER_BYTES}"
