"""The query parameter `param`, which filters runs and schedules by the values of their parameters."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from slimjobs.http.routes.parameters import Parameter, Repeated, bad_request
from slimjobs.projections.runs.parameter_filter import (
    MAX_PAIRS,
    PAIR_FORM,
    PAIR_PATTERN,
    ParameterFilter,
    filter_of,
    parse_pair,
)


def _parse(texts: Sequence[str]) -> ParameterFilter | None:
    """None if a text is no pair. Raises BadRequest if the pairs do not fit together."""
    pairs = list(filter(None, map(parse_pair, texts)))
    if len(pairs) < len(texts):
        return None
    try:
        return filter_of(pairs)
    except ValueError as error:
        raise bad_request(f"in the parameter 'param', {error}") from None


PARAM: Final[Parameter[ParameterFilter]] = Parameter(
    name="param",
    location="query",
    schema={"type": "array", "items": {"type": "string", "pattern": PAIR_PATTERN}, "maxItems": MAX_PAIRS},
    example=["CUSTOMER=17"],
    description="`NAME=VALUE`: only if this parameter has exactly this value, given or by default. Repeat it for other "
    "names; all must match. Callers other than administrators need a role, and a parameter with `Shown`.",
    parse=Repeated(_parse),
    default=(),
    expected=PAIR_FORM,
)
