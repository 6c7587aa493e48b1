"""Converts text files to UTF-8, and names the characters that often cause a syntax error."""

from __future__ import annotations

import json
import re
from codecs import BOM_UTF8
from typing import Final

from slimjobs.core.visible_text import visible

_CLOSING_QUOTE: Final = "([\u201c\u201d\u00bb])\\s*+(?:[,:\\]}]|$)"

TYPOGRAPHIC_QUOTES: Final = "\u00ab\u00bb\u2018\u2019\u201a\u201c\u201d\u201e"


class EncodingError(ValueError):
    """The bytes begin like UTF-16 or UTF-32, but are not valid in that encoding."""


def to_utf8(content: bytes) -> bytes:
    """Remove a byte order mark, and convert UTF-16 (which Windows PowerShell writes) and UTF-32 to UTF-8.

    Anything else is returned as it is, whether it is valid UTF-8 or not. Raises EncodingError.
    """
    encoding = json.detect_encoding(content)
    is_guess = encoding.endswith(("-le", "-be"))  # there is no mark, but NUL bytes at the start
    if encoding.startswith("utf-8") or (is_guess and not content[:4].isascii()):
        return content.removeprefix(BOM_UTF8)
    try:
        return content.decode(encoding).encode()
    except UnicodeDecodeError as error:
        name = encoding[:6].upper()
        raise EncodingError(f"the text begins as {name}, but is not valid {name} at byte {error.start}") from None


def syntax_hint(text: str, at: int) -> str:
    """For a syntax error at this offset: a note if typographic quotes or a Markdown fence are its likely cause."""
    before, after = text[max(at - 200, 0) : at].rpartition("\n")[2], text[at : at + 200].partition("\n")[0]
    if after.startswith("```"):
        return "; remove the fences of the Markdown code block"
    if after and after[0] in TYPOGRAPHIC_QUOTES:
        return '; replace typographic quotes with straight ones (")'
    if (closing := re.search(_CLOSING_QUOTE, before + after)) is not None:
        return f'; {visible(closing[1])} in this line does not end a string, only a straight quote (") does'
    return ""
