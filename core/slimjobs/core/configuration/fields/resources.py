"""Reads requests and limits as canonical quantities."""

from __future__ import annotations

import re
from functools import lru_cache
from typing import Final

from slimjobs.core.configuration.quantities import EXPECTED, QuantityError, parse_quantity
from slimjobs.core.configuration.readers import UNSAFE_CHARACTER, JsonObject, known_keys, report_unknown
from slimjobs.core.json.tree import JsonLocation, printable
from slimjobs.eventlog.events.definitions import Resources

KEYS: Final = known_keys("Requests", "Limits")

# Kubernetes' own resources of containers; others have the domain of their vendor (`nvidia.com/gpu`).
_STANDARD: Final = known_keys("cpu", "memory", "ephemeral-storage")
_OTHERS: Final = re.compile(r"hugepages-[0-9A-Za-z]+|[a-z0-9.-]{1,253}/[A-Za-z0-9]([A-Za-z0-9_.-]{0,61}[A-Za-z0-9])?")


def read_resources(location: JsonLocation) -> Resources | None:
    """Requests and limits. The names and amounts in a body are checked later, against the job's definition."""
    fields = JsonObject(location, KEYS)
    if not fields.is_object:
        return None
    requests, limits = fields.get("Requests", _read_quantities) or {}, fields.get("Limits", _read_quantities) or {}
    if location.document.is_body:
        return Resources(requests, limits)
    if requests:
        for key, member in fields.members["Requests"].members():
            name = _STANDARD.get(key.casefold(), key)
            if name in requests and name in limits and parse_quantity(requests[name]) > parse_quantity(limits[name]):
                member.error(f"the request for {name} ({requests[name]}) is above its limit ({limits[name]})")
    # Sorted, so that reordering the configuration does not change the definition.
    return Resources(dict(sorted(requests.items())), dict(sorted(limits.items())))


def _read_quantities(location: JsonLocation) -> dict[str, str]:
    quantities: dict[str, str] = {}
    for key, member in location.members():
        name = _STANDARD.get(key.casefold(), key)
        if not (location.document.is_body or name in _STANDARD or _OTHERS.fullmatch(name)):
            report_unknown(member, "resource", key, _STANDARD)
        elif not name or UNSAFE_CHARACTER.search(name):
            member.error("a resource's name must not be empty or contain a NUL character or an unpaired surrogate")
        elif name in quantities:
            member.error(f"'{printable(name)}' is given twice", at_key=True)
        elif (quantity := read_quantity(member)) is not None:
            quantities[name] = quantity
    return quantities


def read_quantity(location: JsonLocation) -> str | None:
    """A quantity that is not negative, in canonical form. As in Kubernetes, it may be a string or a number."""
    if not isinstance(location.value, str):  # includes JsonNumber
        location.expected(EXPECTED)
        return None
    try:
        quantity = _canonical(str(location.value))
    except QuantityError as error:
        location.error(f'"{printable(location.value)}" cannot be read: {error}')
        return None
    if quantity.startswith("-"):
        location.error(f'"{location.value}" is negative; a quantity must not be negative')
        return None
    return quantity


@lru_cache(maxsize=1024)  # a service sees few different quantities; errors are not cached
def _canonical(text: str) -> str:
    return str(parse_quantity(text))
