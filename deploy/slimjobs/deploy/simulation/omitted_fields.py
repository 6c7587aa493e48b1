"""Lets a released struct gain fields without breaking the comparisons in users' tests.

A test such as `simulation.attempts == [Attempt(...)]` names the fields that existed when it was written. A later field
therefore has a marker as its default, and `==` skips a field that has the marker on either side. The marker is the
stored value, because `msgspec.structs.replace`, `copy` and `pickle` keep nothing else.
"""

from __future__ import annotations

import enum
from typing import TYPE_CHECKING, Any, Final

import msgspec
from msgspec.structs import astuple


class _Omitted(enum.Enum):
    """Stands for None where msgspec reads a field directly: in `repr`, `asdict` and encoders."""

    NONE = None

    def __repr__(self) -> str:
        return "None"

    def __bool__(self) -> bool:
        return False

    def __eq__(self, other: object) -> bool:
        return other is self or other is None

    def __hash__(self) -> int:
        return hash(None)


OMITTED_NONE: Final[Any] = _Omitted.NONE
"""The default of a later field that reads as None."""


class OmittedDict(dict[str, str]):
    """The default factory of a later field that reads as an empty dictionary."""


class ComparesGivenFields(msgspec.Struct, frozen=True):
    """A struct whose `==` skips omitted fields. A subclass defines `__hash__` from fields that cannot be omitted."""

    def __eq__(self, other: object) -> bool:
        if type(other) is not type(self):
            return NotImplemented
        pairs = zip(astuple(self), astuple(other), strict=True)
        return all(_is_omitted(mine) or _is_omitted(theirs) or mine == theirs for mine, theirs in pairs)

    __ne__ = object.__ne__  # negates `__eq__`, whereas that of a struct compares all fields

    if not TYPE_CHECKING:  # a type checker would otherwise accept every misspelled attribute

        def __getattribute__(self, name: str) -> object:
            value = object.__getattribute__(self, name)
            return None if value is OMITTED_NONE else value


def _is_omitted(value: object) -> bool:
    return value is OMITTED_NONE or (isinstance(value, OmittedDict) and not value)
