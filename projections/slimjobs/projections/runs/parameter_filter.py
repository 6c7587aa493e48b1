"""The exact filter by parameters, `NAME=VALUE`, for runs and schedules.

It never compares a value that is hidden from the caller, and its error depends only on declarations. So no count and
no error tells anything about a hidden value.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final

from slimjobs.eventlog.events.definitions import Definition, Overrides, Parameter
from slimjobs.eventlog.events.roles import Rights
from slimjobs.projections.runs.parameters import PARAMETER_NAME, canonical_text, may_see, parameter_values, shown_names
from slimjobs.projections.state import DEFAULT_DEFINITION

ParameterFilter = tuple[tuple[str, str], ...]
"""Names with the values that they must all have, sorted by name. An empty filter matches everything."""

MAX_PAIRS: Final = 20
PAIR_PATTERN: Final = f"^{PARAMETER_NAME}=[^\\u0000]*$"
PAIR_FORM: Final = "NAME=VALUE with the name of a parameter, such as CUSTOMER=17"

_PAIR: Final = re.compile(f"({PARAMETER_NAME})=([^\0\ud800-\udfff]*)")
_NO_OVERRIDES: Final = Overrides()


def parse_pair(text: str) -> tuple[str, str] | None:
    """The name and the value in `NAME=VALUE`; None for any other text. The value may be empty."""
    found = _PAIR.fullmatch(text)
    return None if found is None else (found[1], found[2])


def filter_of(pairs: Iterable[tuple[str, str]]) -> ParameterFilter:
    """The filter with these results of `parse_pair`. Raises `ValueError` with a message for users."""
    values: dict[str, str] = {}
    for name, value in pairs:
        if name in values:
            raise ValueError(f"'{name}' is given twice, but all pairs must match")
        values[name] = value
    if len(values) > MAX_PAIRS:
        raise ValueError(f"at most {MAX_PAIRS} pairs may be given")
    return tuple(sorted(values.items()))


def matches_parameters(
    wanted: ParameterFilter, definition: Definition, present: Definition | None, overrides: Overrides, viewer: Rights
) -> bool:
    """Whether the viewer sees all these values in a run or schedule. A default counts, and `+017` is the integer 17.

    `present` is the job's present definition, as for `shown_names`. For a schedule, it is the same as `definition`.
    """
    values, shown = parameter_values(definition, overrides), shown_names(definition, present, overrides)
    types = {each.name: each.type for each in definition.parameters}
    return all(
        name in values and may_see(viewer, name, shown) and values[name] == canonical_text(types[name], text)
        for name, text in wanted
    )


def visible_parameter(
    name: str, definition: Definition, present: Definition | None, viewer: Rights
) -> Parameter | None:
    """The declaration of a parameter, if the viewer may see its values in runs of this definition."""
    if not may_see(viewer, name, shown_names(definition, present, _NO_OVERRIDES)):
        return None
    return next((each for each in definition.parameters if each.name == name), None)


def is_selected(definition_name: str, job: str | None, viewer: Rights, *, is_job_defined: bool) -> bool:
    """Whether a definition is that of `job`, or without one, of any job that the viewer's role covers."""
    if job is None:
        return definition_name == DEFAULT_DEFINITION or viewer.covers(definition_name)
    return definition_name == job or (definition_name == DEFAULT_DEFINITION and not is_job_defined)


def visibility_error(
    wanted: ParameterFilter, definitions: Iterable[tuple[Definition, Definition | None]], viewer: Rights
) -> str:
    """The error if the viewer may see one of these parameters in none of the selected jobs; empty otherwise.

    `definitions` are those of the selected jobs, each with its job's present definition. An empty result would look
    like a customer without runs.
    """
    unseen = [name for name, _ in wanted]
    for definition, present in definitions:
        unseen = [name for name in unseen if visible_parameter(name, definition, present, viewer) is None]
        if not unseen:
            break
    if not unseen:
        return ""
    if viewer.is_admin:
        return f"none of the selected jobs has the parameter '{unseen[0]}' (letter case matters)"
    return (
        f"this caller may see the parameter '{unseen[0]}' in none of the selected jobs: the filter needs a parameter "
        "with 'Shown: true' and a caller with a role, or an administrator"
    )
