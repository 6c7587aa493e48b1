"""Counts the values of a JSON text without parsing it, and limits the size of the list of its errors.

Length says little about memory: a value can take two bytes as text, and more than a hundred when it is parsed.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final, NamedTuple

from slimjobs.core.json.comments import without_comments

MAX_ERROR_BYTES: Final = 64 << 10
"""A list of errors ends with the one that reaches this size. A short request could otherwise cause megabytes."""

_NOT_STRUCTURE: Final = bytes(sorted(set(range(256)) - set(b'{}[,:"\r\n')))
_STRING: Final = re.compile(rb'"[^"\r\n]*"')


class Contents(NamedTuple):
    """The numbers of values, objects and commas in a text."""

    values: int
    """About the number of its keys and values, at any depth."""
    objects: int
    commas: int


def count_contents(text: bytes) -> Contents:
    """Count the punctuation outside of strings and comments. The text is UTF-8, and may be NDJSON, or invalid."""
    punctuation = _punctuation(without_comments(text))
    return Contents(len(punctuation) - punctuation.count(b"}"), punctuation.count(b"{"), punctuation.count(b","))


def values_by_step(text: bytes, objects: int) -> Iterator[int]:
    """About the number of keys and values in each step through the text, if a step ends with this many objects.

    The text has no comments.
    """
    steps = re.finditer(rb"(?:[^}]*+\}?){%d}" % objects, _punctuation(text))
    return (step.end() - step.start() for step in steps)


def _punctuation(text: bytes) -> bytearray:
    structure = text.replace(rb"\\", b"").replace(rb"\"", b"").translate(None, _NOT_STRUCTURE).replace(b'""', b"")
    outside, end = bytearray(), 0
    for string in _STRING.finditer(structure):  # `sub` would keep an object for each match
        outside += structure[end : string.start()]
        end = string.end()
    outside += structure[end:]
    return outside.translate(None, b'"\r\n')


def error_bytes(pointer: str, message: str) -> int:
    """About the size of an error in a response."""
    return len((pointer + message).encode(errors="replace")) + len('{"pointer":"","detail":""},')
