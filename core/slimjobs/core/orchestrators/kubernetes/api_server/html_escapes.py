"""The API server writes `&`, `<` and `>` in JSON with six bytes each.

A Job can therefore be six times as large as its run's arguments, which is more than a node sets aside for them.
"""

from __future__ import annotations

import re
from typing import Final

# An escape after a backslash stays, because it may be the text that follows an escaped backslash.
_ESCAPES: Final = {bytes([code]): re.compile(rb"\\u%04x(?<=[^\\].{6})" % code) for code in b"&<>"}


def without_html_escapes(chunk: bytes) -> bytes:
    """Shorten any chunk of JSON without changing its meaning. Escapes at the edges of the chunk stay."""
    for character, escape in _ESCAPES.items():
        chunk = escape.sub(character, chunk)
    return chunk
