"""Limits how deeply JSON from outside may nest, before a parser sees it.

The parsers of `json` and msgspec call themselves for each level, also in values that they only skip, and stop only at
the end of the C stack. So 60 KB of `[` would fill 8 MiB of stack, which stays resident until the process ends.

MessagePack needs no such check. It comes from our own programs, and the hello of an unknown peer has at most 2 KiB.
"""

from __future__ import annotations

from bisect import bisect_left
from itertools import accumulate
from typing import Final

import msgspec

MAX_NESTING: Final = 256
"""Far more than any real document has. A parser needs less than 100 KiB of stack for it."""

_CHUNK_BYTES: Final = 4 << 10
_DEPTH_CHANGES: Final = bytes.maketrans(b"[{]}", b"\x01\x01\xff\xff")  # 1 and -1 as signed bytes
_NOT_STRUCTURE: Final = bytes(set(range(256)) - set(b'[{]}"'))

Text = bytes | bytearray


class NestedTooDeeply(msgspec.DecodeError):
    """The text nests deeper than `MAX_NESTING`. Whoever handles invalid JSON from msgspec also handles this."""


def decode_json[T](text: Text, kind: type[T]) -> T:
    """Decode JSON from outside with msgspec. Raises `msgspec.DecodeError`."""
    check_nesting(text)
    return msgspec.json.decode(text, type=kind)


def check_nesting(text: Text) -> None:
    """Raise `NestedTooDeeply` unless a parser may get this UTF-8. It may be invalid JSON."""
    if _is_too_deep(text):
        raise NestedTooDeeply("nested too deeply")


def cut_where_too_deep(text: bytes) -> bytes:
    """The text up to the first bracket that is too deep, or all of it. A parser then finds any earlier error first."""
    if not _is_too_deep(text):
        return text
    return text[: bisect_left(range(len(text)), True, key=lambda end: _is_too_deep(text[:end]))]


def _is_too_deep(text: Text) -> bool:
    if text.count(b"[") + text.count(b"{") <= MAX_NESTING:
        return False
    depth = 0
    unfinished = b""  # the quote of a string that goes on in the next chunk, and the backslash of an escape that does
    for start in range(0, len(text), _CHUNK_BYTES):
        chunk = (unfinished + text[start : start + _CHUNK_BYTES]).replace(rb"\\", b"").replace(rb"\"", b"")
        pieces = chunk.translate(_DEPTH_CHANGES, _NOT_STRUCTURE).replace(b'""', b"").split(b'"')
        outside_strings = b"".join(pieces[::2])
        depths = list(accumulate(memoryview(outside_strings).cast("b"), initial=depth))
        if max(depths) > MAX_NESTING:
            return True
        depth = depths[-1]
        unfinished = b"" if len(pieces) % 2 else b'"'
        if chunk.endswith(b"\\"):
            unfinished += b"\\"
    return False
