"""Reads JSON incrementally, so that a long list is never in memory as a whole."""

from __future__ import annotations

import codecs
import json
import re
from collections.abc import Iterable, Iterator
from typing import Any, Final

_DECODER: Final = json.JSONDecoder()
_NOT_SPACE: Final = re.compile(r"[^ \t\r\n]")
_AFTER_VALUE: Final = re.compile(r"[ \t\r\n,:\]}]")


class MalformedJson(ValueError):
    """The input is not JSON of the expected shape, or it ends too early."""


class JsonReader:
    """A pull parser for UTF-8 blocks. It walks through arrays and objects, and leaves their values to `json`.

    Every method raises `MalformedJson`.
    """

    def __init__(self, blocks: Iterable[bytes]) -> None:
        self._texts = codecs.iterdecode(blocks, "utf-8", errors="replace")
        self._text = ""
        self._position = 0

    def value(self) -> Any:
        """Read the next value as a whole."""
        self._peek()
        while True:
            try:
                value, end = _DECODER.raw_decode(self._text, self._position)
            except json.JSONDecodeError as error:
                if not self._read_more():
                    raise MalformedJson(f"invalid or incomplete JSON: {error.msg}") from None
                continue
            # A number may continue in the next block.
            if _AFTER_VALUE.match(self._text, end) or not self._read_more():
                self._position = end
                return value

    def short_object(self) -> dict[str, Any] | None:
        """Read the next object as a whole if it ends in the current block. Otherwise read nothing, and return None.

        That is many times faster than a walk through its `members`.
        """
        if self._peek() != "{":
            return None
        try:
            value, self._position = _DECODER.raw_decode(self._text, self._position)
        except json.JSONDecodeError:
            return None
        return dict(value)

    def elements(self) -> Iterator[None]:
        """Stop before each element of the next array. The caller must read the element."""
        return self._items("[", "]")

    def members(self) -> Iterator[str]:
        """The keys of the next object. The caller must read the value of each."""
        for _ in self._items("{", "}"):
            key = self.value()
            self._take(":")
            yield key

    def member(self, name: str) -> Iterator[None]:
        """Stop before the value of the key `name` in the next object, and skip all other members.

        The caller must read that value.
        """
        for key in self.members():
            if key == name:
                yield
            else:
                self.skip()

    def values(self) -> Iterator[Any]:
        """The elements of the next array."""
        return (self.value() for _ in self.elements())

    def skip(self) -> None:
        """Skip the next value. An array is read one element at a time, so it is never in memory as a whole."""
        for _ in self.chunks(1):
            pass

    def chunks(self, depth: int) -> Iterator[str]:
        """The next value as `json.dumps` writes it. Only values nested `depth` levels deep are read as a whole."""
        if depth and self._peek() == "[":
            yield "["
            for number, _ in enumerate(self.elements()):
                yield ", " if number else ""
                yield from self.chunks(depth - 1)
            yield "]"
        elif depth and self._peek() == "{":
            yield "{"
            for number, key in enumerate(self.members()):
                yield f"{', ' if number else ''}{json.dumps(key)}: "
                yield from self.chunks(depth - 1)
            yield "}"
        else:
            yield json.dumps(self.value())

    def _items(self, opening: str, closing: str) -> Iterator[None]:
        self._take(opening)
        if self._peek() == closing:
            self._take(closing)
            return
        yield
        while self._take("," + closing) == ",":
            yield

    def _take(self, expected: str) -> str:
        if (found := self._peek()) not in expected:
            raise MalformedJson(f"invalid JSON: expected {' or '.join(map(repr, expected))}, not {found!r}")
        self._position += 1
        return found

    def _peek(self) -> str:
        while (found := _NOT_SPACE.search(self._text, self._position)) is None:
            if not self._read_more():
                raise MalformedJson("the JSON is incomplete")
        self._position = found.start()
        return found.group()

    def _read_more(self) -> bool:
        more = next(self._texts, "")
        if more:
            self._text, self._position = self._text[self._position :] + more, 0
        return bool(more)
