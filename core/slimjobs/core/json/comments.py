"""Replaces the comments and trailing commas of a request body with spaces, so that a strict parser can read it.

Every byte keeps its offset, so errors keep their positions. The time is linear, and the memory a few copies of the
body: `relaxed`, which keeps the position of every value, would need several times as much of both.
"""

from __future__ import annotations

import re
from typing import Final

# Each pattern skips up to 200 tokens, and then captures what is to be replaced if that comes next. It matches at every
# position, so it never backtracks. The bound limits the stack of the regular expression engine.
_STRING: Final = rb'"[^"\n]*+"?'
_COMMENT: Final = rb'(?s)(?:[^"#/]++|%b|/(?![/*])){0,200}(#[^\r\n]*+|//[^\r\n]*+|/\*.*?(?:\*/|\Z))?' % _STRING
_TRAILING_COMMA: Final = rb'(?:[^",\[{]++|%b|[\[{]\s*+,?|,(?!\s*+[\]}])){0,200}(,(?=\s*+[\]}]))?' % _STRING
_TO_SPACES: Final = bytes(byte if byte in b"\r\n" else ord(" ") for byte in range(256))


def without_comments(body: bytes) -> bytes:
    """Replace `#`, `//` and `/* */` comments with spaces. An unterminated one stays, so that the parser reports it."""
    return _blank(body, _COMMENT) if b"#" in body or b"//" in body or b"/*" in body else body


def without_trailing_commas(body: bytes) -> bytes:
    """Replace each comma between a value and a closing bracket with a space. The body must have no comments."""
    return _blank(body, _TRAILING_COMMA)


def _blank(body: bytes, pattern: bytes) -> bytes:
    result = bytearray()  # most bodies that get here only have a URL in a string, and need no copy
    without_escapes = body.replace(rb"\\", b"__").replace(rb"\"", b"__")
    for match in re.finditer(pattern, without_escapes):
        if (found := match[1]) and (not found.startswith(b"/*") or found.endswith(b"*/", 2)):
            result = result or bytearray(body)
            result[match.start(1) : match.end()] = found.translate(_TO_SPACES)
    return bytes(result) or body
