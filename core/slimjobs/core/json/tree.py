"""Parsed JSON, and locations in it at which errors are reported.

The tree is lossless. An object keeps duplicate keys and a number keeps its text, so that the `readers` can reject the
former and never pass a quantity through a float.
"""

from __future__ import annotations

import math
from abc import ABC, abstractmethod
from collections.abc import Iterator
from typing import ClassVar, Final

import msgspec

from slimjobs.core.visible_text import visible

MAX_NUMBER_CHARACTERS: Final = 40
MAX_INT64: Final = 2**63 - 1


class JsonNumber(str):
    """A number, as its original text."""

    __slots__ = ()

    @property
    def is_integer(self) -> bool:
        return not any(mark in self for mark in ".eE")

    @property
    def range_error(self) -> str | None:
        """The error if an integer does not fit an int64, or another number a float64; else None.

        Ignore it if the number is used as text.
        """
        if len(self) > MAX_NUMBER_CHARACTERS:
            return f"a number must have at most {MAX_NUMBER_CHARACTERS} characters"
        if self.is_integer:
            return f"the number must not exceed {MAX_INT64}" if abs(int(self)) > MAX_INT64 else None
        return "the number is too large" if math.isinf(float(self)) else None


class JsonMembers(tuple[tuple[str, "JsonValue"], ...]):
    """An object, as its keys and values in their original order."""

    __slots__ = ()


class UnreadableJson:
    """Stands for a text that the parser could not read. It has already reported why."""


JsonValue = None | bool | str | JsonNumber | list["JsonValue"] | JsonMembers | UnreadableJson


class JsonDocument(ABC):
    """Collects the errors of one text. `is_body`: the text is a request body, for which a few rules differ."""

    is_body: ClassVar[bool]
    suggestions_left = 100  # each compares a key with all known ones, and a text can have tens of thousands

    @abstractmethod
    def report(self, location: JsonLocation, message: str, *, at_key: bool = False) -> None:
        """Report an error in this value, or in its key."""

    @abstractmethod
    def report_mismatch(self, location: JsonLocation, expected: str) -> None:
        """Report that this value is not what was expected."""

    def count_value(self) -> None:  # noqa: B027 - a body's memory is reserved in advance
        """Called before the parser or a reader keeps another value, so that a subclass can watch the memory."""

    def typed_value(self, location: JsonLocation) -> JsonValue:
        """The value with the types that kubectl would give it. In YAML, numbers and booleans are strings until then."""
        return location.value


class JsonLocation(msgspec.Struct, frozen=True, gc=False):
    """A value and its index in its parent. Paths and positions are computed only for errors."""

    document: JsonDocument
    value: JsonValue
    parent: JsonLocation | None = None
    index: int = 0

    @property
    def path(self) -> tuple[str | int, ...]:
        """The keys and array indexes that lead from the root to this value."""
        if self.parent is None:
            return ()
        container = self.parent.value
        return *self.parent.path, container[self.index][0] if isinstance(container, JsonMembers) else self.index

    def error(self, message: str, *, at_key: bool = False) -> None:
        self.document.report(self, message, at_key=at_key)

    def expected(self, what: str) -> None:
        self.document.report_mismatch(self, what)

    def typed(self) -> JsonLocation:
        """This location with its `typed_value`."""
        return JsonLocation(self.document, self.document.typed_value(self), self.parent, self.index)

    def members(self) -> Iterator[tuple[str, JsonLocation]]:
        """The members of an object. Any other value is reported, and has none."""
        if not isinstance(self.value, JsonMembers):
            self.expected("an object")
            return
        self.document.count_value()
        for index, (key, value) in enumerate(self.value):
            yield key, JsonLocation(self.document, value, self, index)


def printable(text: str) -> str:
    """A user's text for a message: cut at 200 characters, with invisible characters spelled out."""
    shown = visible(text[:201])
    return shown if len(shown) <= 200 else shown[:200] + "..."


def to_builtins(value: JsonValue) -> object:
    """The value as dicts, lists and scalars. Numbers become int or float, and unreadable or too large ones None."""
    if isinstance(value, JsonMembers):
        return {key: to_builtins(member) for key, member in value}
    if isinstance(value, list):
        return [to_builtins(item) for item in value]
    if isinstance(value, JsonNumber):
        return None if value.range_error else int(value) if value.is_integer else float(value)
    return None if isinstance(value, UnreadableJson) else value
