"""Decides the encoding of files and request bodies: UTF-8, unless a byte order mark names another one.

Nothing is guessed. Without a mark, the UTF-16 of `ab` looks the same as the output of `find -print0`.
"""

from __future__ import annotations

import json
from codecs import BOM_UTF8, BOM_UTF16_BE, BOM_UTF16_LE, BOM_UTF32_BE, BOM_UTF32_LE
from typing import Final

_WIDE_MARKS: Final = (BOM_UTF16_LE, BOM_UTF16_BE, BOM_UTF32_LE, BOM_UTF32_BE)


class EncodingError(ValueError):
    """The bytes are not valid in the encoding that their mark names. The message quotes none of them."""


def to_utf8(content: bytes) -> bytes:
    """The content in UTF-8, without a mark. Unmarked bytes stay, even invalid ones. Raises EncodingError."""
    if not content.startswith(_WIDE_MARKS):
        return content.removeprefix(BOM_UTF8)
    try:
        return content.decode(json.detect_encoding(content)).encode()
    except UnicodeDecodeError as error:
        name = error.encoding[:6].upper()
        raise EncodingError(f"the text begins as {name}, but is not valid {name} at byte {error.start}") from None
