"""Replaces comments and trailing commas with spaces, so that a strict parser can read the JSON.

Every character of the UTF-8 keeps its offset, so errors keep their positions. The time is linear, and the memory a few
copies of the text.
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

CONTINUATION_BYTES: Final = bytes(range(0x80, 0xC0))
"""The bytes of UTF-8 that begin no character."""


def without_comments(body: bytes) -> bytes:
    """Replace `#`, `//` and `/* */` comments with spaces. An unterminated one stays, so that the parser reports it."""
    return _blank(body, _COMMENT) if b"#" in body or b"//" in body or b"/*" in body else body


def without_trailing_commas(body: bytes) -> bytes:
    """Replace each comma between a value and a closing bracket with a space. The body must have no comments."""
    return _blank(body, _TRAILING_COMMA)


def _blank(body: bytes, pattern: bytes) -> bytes:
    result, copied = bytearray(), 0
    without_escapes = body.replace(rb"\\", b"__").replace(rb"\"", b"__")
    for match in re.finditer(pattern, without_escapes):
        if (found := match[1]) and (not found.startswith(b"/*") or found.endswith(b"*/", 2)):
            result += body[copied : match.start(1)] + found.translate(_TO_SPACES, CONTINUATION_BYTES)
            copied = match.end()
    return b"".join((result, body[copied:])) if copied else body
