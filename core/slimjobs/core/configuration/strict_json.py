"""Parses request bodies: strict JSON (RFC 8259), with the standard library's C parser. Errors have JSON pointers."""

from __future__ import annotations

import json
import re
from codecs import BOM_UTF8
from typing import Final, NoReturn

from slimjobs.core.configuration.json_tree import (
    JsonDocument,
    JsonLocation,
    JsonMembers,
    JsonNumber,
    JsonValue,
    printable,
)

# A value takes up to 100 bytes when parsed, and only two as text: a megabyte of zeros would become 50.
MAX_VALUES: Final = 150_000

_STRING: Final = re.compile(rb'"[^"]*"')
_TYPE_NAMES: Final[dict[type, str]] = {
    bool: "a boolean",
    JsonNumber: "a number",
    str: "a string",
    list: "an array",
    JsonMembers: "an object",
}


class JsonSyntaxError(ValueError):
    """The text is not strict JSON. The message says where and why."""


class BodyDocument(JsonDocument):
    """The errors of a body, as pairs of JSON pointer and message. Those beyond `limit` are only counted."""

    is_body = True

    def __init__(self, limit: int = 100) -> None:
        self.errors: list[tuple[str, str]] = []
        self.unlisted = 0
        self._limit = limit

    def report(self, location: JsonLocation, message: str, *, at_key: bool = False) -> None:
        if len(self.errors) < self._limit:
            self.errors.append(("".join(f"/{pointer_token(printable(str(step)))}" for step in location.path), message))
        else:
            self.unlisted += 1

    def report_mismatch(self, location: JsonLocation, expected: str) -> None:
        self.report(location, f"must be {expected}, not {type_name(location.value)}")


def parse_body(body: bytes) -> JsonValue:
    """Parse a body. Raises JsonSyntaxError."""
    try:
        text = body.removeprefix(BOM_UTF8).decode()  # editors on Windows write a byte order mark
    except UnicodeDecodeError as error:
        raise JsonSyntaxError(f"not UTF-8 (at byte {error.start})") from None
    if body.count(b",") >= MAX_VALUES and _count_separators(body) >= MAX_VALUES:
        raise JsonSyntaxError(f"it has more than {MAX_VALUES} values")
    try:
        value: JsonValue = _DECODER.decode(text)
    except json.JSONDecodeError as error:
        where = f"line {error.lineno}, column {error.colno}" if error.lineno > 1 else f"column {error.colno}"
        raise JsonSyntaxError(f"not JSON: {error.msg} ({where})") from None
    except RecursionError:
        raise JsonSyntaxError("nested too deeply") from None
    return value


def pointer_token(key: str) -> str:
    """Escape a key for a JSON pointer (RFC 6901)."""
    return key.replace("~", "~0").replace("/", "~1")


def type_name(value: JsonValue) -> str:
    """The type of a value, for messages."""
    return _TYPE_NAMES.get(type(value), "null")


def _count_separators(body: bytes) -> int:
    """Count the commas outside of strings, which is about the number of values."""
    plain = body.replace(rb"\\", b"").replace(rb"\"", b"")
    return plain.count(b",") - sum(plain.count(b",", *string.span()) for string in _STRING.finditer(plain))


def _reject_constant(text: str) -> NoReturn:
    raise JsonSyntaxError(f"not JSON: {text} is not a JSON number")


_DECODER: Final = json.JSONDecoder(
    object_pairs_hook=JsonMembers, parse_int=JsonNumber, parse_float=JsonNumber, parse_constant=_reject_constant
)
