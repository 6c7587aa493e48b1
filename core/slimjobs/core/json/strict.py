"""Parses request bodies with the standard library's strict C parser. Errors have JSON pointers.

A body that is not strict JSON (RFC 8259) is parsed a second time, without its comments and trailing commas.
"""

from __future__ import annotations

import json
from contextlib import suppress
from typing import Final, NoReturn

from slimjobs.core.json import tree
from slimjobs.core.json.comments import without_comments, without_trailing_commas
from slimjobs.core.json.nesting import NestedTooDeeply, check_nesting
from slimjobs.core.json.sizes import MAX_ERROR_BYTES, count_contents, error_bytes
from slimjobs.core.json.syntax_errors import explain
from slimjobs.core.text_encoding import EncodingError, to_utf8

# A value takes up to 100 bytes when parsed, and only two as text: a megabyte of zeros would become 50.
MAX_VALUES: Final = 150_000

JOINED_LINES: Final = "a comment hides the rest of the line; curl -d joins the lines of a file, --data-binary does not"

_TYPE_NAMES: Final[dict[type, str]] = {
    bool: "a boolean",
    tree.JsonNumber: "a number",
    str: "a string",
    list: "an array",
    tree.JsonMembers: "an object",
}


class JsonSyntaxError(ValueError):
    """The text is not JSON. The message says where and why."""


class BodyDocument(tree.JsonDocument):
    """The errors of a body, as pairs of JSON pointer and message.

    Those beyond `limit` or `MAX_ERROR_BYTES` are only counted.
    """

    is_body = True

    def __init__(self, limit: int = 100) -> None:
        self.errors: list[tuple[str, str]] = []
        self.unlisted = 0
        self._limit = limit
        self._size = 0

    def report(self, location: tree.JsonLocation, message: str, *, at_key: bool = False) -> None:
        if len(self.errors) < self._limit and self._size < MAX_ERROR_BYTES:
            self.errors.append(("".join(f"/{pointer_token(_encodable(str(step)))}" for step in location.path), message))
            self._size += error_bytes(*self.errors[-1])
        else:
            self.unlisted += 1

    def report_mismatch(self, location: tree.JsonLocation, expected: str) -> None:
        self.report(location, f"must be {expected}, not {type_name(location.value)}")


def parse_body(body: bytes) -> tree.JsonValue:
    """Parse a body. Raises JsonSyntaxError."""
    body = utf8_body(body)
    with suppress(json.JSONDecodeError, NestedTooDeeply):  # the brackets may be in a comment
        return _parse_strictly(body)
    try:
        return _parse_strictly(without_trailing_commas(without_comments(body)))
    except json.JSONDecodeError as error:
        raise JsonSyntaxError(_describe(error.msg, body.decode(), error.pos)) from None
    except NestedTooDeeply as error:
        raise JsonSyntaxError(str(error)) from None


def utf8_body(body: bytes) -> bytes:
    """The body as UTF-8 without a byte order mark. Raises JsonSyntaxError."""
    try:
        return to_utf8(body)
    except EncodingError as error:
        raise JsonSyntaxError(str(error)) from None


def _parse_strictly(body: bytes) -> tree.JsonValue:
    try:
        text = body.decode()
    except UnicodeDecodeError as error:
        raise JsonSyntaxError(f"not UTF-8 (at byte {error.start})") from None
    if body.count(b",") >= MAX_VALUES and count_contents(body).commas >= MAX_VALUES:
        raise JsonSyntaxError(f"it has more than {MAX_VALUES} values")
    check_nesting(body)
    value: tree.JsonValue = _DECODER.decode(text)
    return value


def _describe(message: str, text: str, at: int) -> str:
    """The parser's message with its position, and with the cause if that is a common one."""
    line, column = text.count("\n", 0, at) + 1, at - text.rfind("\n", 0, at)
    message, hint = explain(message, text, at)
    if at == len(text) and "\n" not in text and not without_comments(text.encode()).endswith(text[-1:].encode()):
        hint = f"; {JOINED_LINES}"
    where = f"line {line}, column {column}" if line > 1 else f"column {column}"
    return f"not JSON: {message} ({where}){hint}"


def _encodable(key: str) -> str:
    """A key for a pointer: cut at 200 characters, with unpaired surrogates escaped."""
    return (key if len(key) <= 200 else key[:200] + "...").encode("utf-8", "backslashreplace").decode()


def pointer_token(key: str) -> str:
    """Escape a key for a JSON pointer (RFC 6901)."""
    return key.replace("~", "~0").replace("/", "~1")


def type_name(value: tree.JsonValue) -> str:
    """The type of a value, for messages."""
    return _TYPE_NAMES.get(type(value), "null")


def _reject_constant(text: str) -> NoReturn:
    raise JsonSyntaxError(f"not JSON: {text} is not a JSON number")


_DECODER: Final = json.JSONDecoder(
    object_pairs_hook=tree.JsonMembers,
    parse_int=tree.JsonNumber,
    parse_float=tree.JsonNumber,
    parse_constant=_reject_constant,
)
