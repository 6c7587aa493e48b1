"""Reads the subset of MemoryPack that SlimFaas' schedules use (github.com/Cysharp/MemoryPack, "Binary wire format").

    integer      4 bytes, signed, little-endian
    object       one byte with the number of members (255: null), then the members in the order of their declaration
    collection   an integer with the number of items (-1: null), then the items; a dictionary's are a key and a value
    string       an integer n. -1: null. From 0: n UTF-16 code units follow.
                 Below -1: an integer with the length in UTF-16 (-1: unknown) follows, then ~n bytes of UTF-8

The bytes do not name their types, so the caller supplies them. No length is trusted beyond the bytes that are left.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from itertools import islice
from typing import Final

NULL_OBJECT: Final = 255


class MemoryPackError(Exception):
    """The bytes are not a value of the expected type."""


class MemoryPackReader:
    """A position in the bytes of one value."""

    def __init__(self, content: bytes) -> None:
        self._content, self._at = content, 0

    def take(self, count: int) -> bytes:
        """The next bytes."""
        if count > len(self._content) - self._at:
            raise self.error(f"{count} bytes are expected, but only {len(self._content) - self._at} are left")
        self._at += count
        return self._content[self._at - count : self._at]

    def integer(self) -> int:
        return int.from_bytes(self.take(4), "little", signed=True)

    def string(self) -> str | None:
        header = self.integer()
        if header == -1:
            return None
        try:
            if header >= 0:
                return self.take(2 * header).decode("utf-16-le")
            units, text = self.integer(), self.take(~header).decode()
        except UnicodeDecodeError as error:
            raise self.error(f"a string is not valid {error.encoding}") from None
        if units not in (-1, len(text.encode("utf-16-le")) // 2):
            raise self.error("a string does not have its declared length")
        return text

    def length(self) -> int | None:
        """The header of a collection; None for null. Every item takes at least one byte."""
        count = self.integer()
        if not -1 <= count <= len(self._content) - self._at:
            raise self.error(f"a collection cannot have {count} items")
        return None if count == -1 else count

    def end(self) -> None:
        """Check that nothing is left."""
        if self._at < len(self._content):
            raise self.error(f"{len(self._content) - self._at} bytes follow the value")

    def error(self, text: str) -> MemoryPackError:
        return MemoryPackError(f"at byte {self._at}, {text}")


PackedType = Callable[[MemoryPackReader], object]

INTEGER: Final[PackedType] = MemoryPackReader.integer
STRING: Final[PackedType] = MemoryPackReader.string


def list_of(item: PackedType) -> PackedType:
    """The type of a list of such items."""
    return lambda reader: None if (count := reader.length()) is None else [item(reader) for _ in range(count)]


def string_dictionary(reader: MemoryPackReader) -> Mapping[str, str | None] | None:
    """The type of a dictionary of strings."""
    if (count := reader.length()) is None:
        return None
    items = {key: value for key, value in ((reader.string(), reader.string()) for _ in range(count)) if key is not None}
    if len(items) < count:
        raise reader.error("a dictionary has a null or repeated key")
    return items


def object_of(**members: PackedType) -> PackedType:
    """The type of an object, which is read as a dict. An older version of the type lacks the last members."""

    def read(reader: MemoryPackReader) -> dict[str, object] | None:
        [count] = reader.take(1)
        if count == NULL_OBJECT:
            return None
        if count > len(members):
            raise reader.error(f"an object has {count} members, but only {len(members)} are known")
        return {name: member(reader) for name, member in islice(members.items(), count)}

    return read
