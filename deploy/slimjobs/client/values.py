"""Converts Python values to what a request can carry: text, seconds and JSON.

Each function takes the name of the argument, and raises `InvalidArgument` with it for a value of another type.
"""

from __future__ import annotations

import math
import os
from collections.abc import Mapping
from datetime import timedelta
from typing import Any, SupportsFloat
from uuid import UUID

from .errors import InvalidArgument

Text = str | int | UUID | os.PathLike[str]
"""A string, or a value that has one obvious form as text."""

Seconds = float | timedelta


def wrong_type(name: str, expected: str, value: object) -> InvalidArgument:
    """The error for a value of another type. It does not show the value, which may be a secret."""
    return InvalidArgument(name, f"must be {expected}, not {'None' if value is None else type(value).__name__}")


def to_text(name: str, value: object) -> str:
    """A string, a path, a whole number or a UUID as text."""
    if isinstance(value, str | bytes | os.PathLike):
        return os.fsdecode(value)
    if isinstance(value, int | UUID) and not isinstance(value, bool):
        return str(value)
    raise wrong_type(name, "a string", value)


def to_seconds(name: str, value: object) -> float:
    """A number or a `timedelta` in seconds."""
    if isinstance(value, timedelta):
        return value.total_seconds()
    if not isinstance(value, SupportsFloat):
        raise wrong_type(name, "a number of seconds or a timedelta", value)
    if math.isnan(value):
        raise InvalidArgument(name, "must be a number of seconds, not nan")
    return float(value)


def to_list(name: str, values: Any, expected: str) -> list[Any]:
    """The items of any iterable. A set is sorted: its order differs between processes, and a request must not."""
    try:
        items = iter(values)
    except TypeError:
        raise wrong_type(name, expected, values) from None
    return sorted(items, key=str) if isinstance(values, set | frozenset) else list(items)


def to_json_object(name: str, mapping: Any) -> dict[Any, object]:
    """A mapping as JSON; an empty one for None. A key that has `Seconds` in its name takes a `timedelta`."""
    if hasattr(mapping, "items"):
        return {_key(name, key): _member(name, key, value) for key, value in mapping.items()}
    if mapping:
        raise wrong_type(name, "a mapping", mapping)
    return {}


def to_json(name: str, value: object) -> object:
    """The value with its paths and UUIDs as text."""
    if value is None or isinstance(value, str | int | float):
        return value
    if isinstance(value, os.PathLike | UUID):
        return to_text(name, value)
    if isinstance(value, Mapping):
        return to_json_object(name, value)
    if isinstance(value, list | tuple):
        return [to_json(f"{name}[{index}]", each) for index, each in enumerate(value)]
    raise wrong_type(name, "a string or another JSON value", value)


def _key(name: str, key: object) -> object:
    return key if key is None or isinstance(key, str | int | float) else to_text(f"a key of {name}", key)


def _member(name: str, key: object, value: object) -> object:
    if isinstance(value, timedelta) and "seconds" in str(key).lower():
        seconds = value.total_seconds()
        return int(seconds) if seconds.is_integer() else seconds
    return to_json(f"{name}[{key!r}]", value)
