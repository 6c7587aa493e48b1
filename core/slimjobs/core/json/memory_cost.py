"""What it costs to handle encoded data, computed before it is decoded.

Length alone says little. A value can take two bytes when encoded and over a hundred as an object. Python also stores
all characters of a string with the width of the widest (PEP 393), so one emoji makes a string four times as large.
"""

from __future__ import annotations

import re
from contextlib import suppress
from typing import Final, NamedTuple

from slimjobs.core.json.comments import CONTINUATION_BYTES
from slimjobs.core.json.sizes import count_contents
from slimjobs.core.text_encoding import EncodingError, to_utf8

VALUE_BYTES: Final = 65
OBJECT_BYTES: Final = 200
DECODED_COPIES: Final = 2
"""The decoded copies that can exist at once.

Data is parsed and then read into structs. The machine and the history may also decode a record at the same time.
"""

ENCODED_COPIES: Final = 6
"""The encoded copies: a record, an entry, a batch for the disk, a part of the state, and a message for each peer."""

PEER_COPIES: Final = 2
"""How many of the `ENCODED_COPIES` are messages to peers. A single node does not make these."""

JSON_COPIES: Final = 4
"""The copies of data that is written as JSON: it fills a growing buffer, and becomes part of a row or a request."""

SMALL_COST: Final = 64 * 1024
"""The memory that a connection, request or effect may take without a reservation, since their number is limited."""

SMALL_SIZE: Final = 500
"""Data of this size is not worth inspecting: whatever it contains, it costs about `SMALL_COST` at most."""


class Shape(NamedTuple):
    """What the cost of encoded data depends on."""

    size: int
    """Its length in bytes."""
    widening: int = 0
    """The bytes that wide characters add to its decoded strings."""
    values: int = 0
    """The number of its keys, values and containers."""
    objects: int = 0
    """The number of its JSON objects. Each may become a run or a definition."""
    escaping: int = 0
    """The bytes that control characters add when its strings are written as JSON."""

    @property
    def decoded(self) -> int:
        """The bytes of one decoded copy."""
        return self.size + self.widening + VALUE_BYTES * self.values + OBJECT_BYTES * self.objects


def cost(shape: Shape) -> int:
    """The most memory that decoding such data, acting on it and encoding the result take together, in bytes."""
    of_text = DECODED_COPIES * (shape.size + shape.widening) + ENCODED_COPIES * shape.size
    # Data with many values is mostly punctuation and keys, which are not copied into a record.
    return max(of_text, DECODED_COPIES * (shape.decoded + shape.size)) + JSON_COPIES * shape.escaping


def shape_of_json(text: bytes) -> Shape:
    """The shape of JSON or NDJSON, which may be invalid. The parser holds all of it as one string."""
    with suppress(EncodingError):
        text = to_utf8(text)
    contents = count_contents(text)
    return Shape(len(text), widening(text), contents.values, contents.objects)


_WIDTHS: Final = (
    (4, re.compile(rb"[\xf0-\xff]"), re.compile(rb"\\(?:u[dD][89abAB]|U)")),
    (2, re.compile(rb"[\xc4-\xef]"), re.compile(rb"\\u(?!00)")),
)
"""The bytes per character, and how a character of that width begins in UTF-8 and as an escape of JSON or YAML."""


def widening(text: bytes) -> int:
    """The bytes that UTF-8 text gains as a Python string, where all characters have the width of the widest."""
    is_ascii = text.isascii()
    for width, first_byte, escape in _WIDTHS:
        if (not is_ascii and first_byte.search(text)) or escape.search(text):
            return max(width * len(text.translate(None, CONTINUATION_BYTES)) - len(text), 0)
    return 0


# MessagePack, by the first byte of a value (github.com/msgpack/msgpack/blob/master/spec.md). The pattern skips what
# takes next to no memory: nil, booleans, numbers, and empty strings and arrays. Its bound limits the engine's stack.
_SCALARS: Final = re.compile(
    rb"(?s)(?:[\x00-\x7f\xe0-\xff\x90\xa0\xc0-\xc3]+|[\xcc\xd0].|[\xcd\xd1]..|[\xca\xce\xd2].{4}|[\xcb\xcf\xd3].{8})"
    rb"{0,100}"
)
_LENGTH_BYTES: Final = {0xC4: 1, 0xC5: 2, 0xC6: 4, 0xD9: 1, 0xDA: 2, 0xDB: 4}  # of binaries and strings
_COUNT_BYTES: Final = {0xDC: 2, 0xDD: 4, 0xDE: 2, 0xDF: 4}  # of arrays and maps
_NOT_PLAIN: Final = re.compile(rb"[^ -~]")
_LONG_ESCAPES: Final = bytes(set(range(0x20)) - set(b"\b\t\n\f\r"))


def shape_of_msgpack(data: bytes) -> Shape:
    """The shape of MessagePack without extension types. It may be invalid."""
    at = values = widened = escaping = 0
    while at < len(data):
        first, length = data[at], 0
        if 0xA0 < first < 0xC0:
            length = first - 0xA0
        elif first in _LENGTH_BYTES:
            length = int.from_bytes(data[at + 1 : at + 1 + _LENGTH_BYTES[first]])
            at += _LENGTH_BYTES[first]
        elif first in _COUNT_BYTES:
            at += _COUNT_BYTES[first]
        elif (skipped := _SCALARS.match(data, at)) and skipped.end() > at:
            at = skipped.end()
            continue
        values += 1
        at += 1 + length
        if length and not 0xC4 <= first <= 0xC6 and _NOT_PLAIN.search(data, at - length, at):
            text = data[at - length : at]
            widened += widening(text)
            escaping += len("u0001") * (len(text) - len(text.translate(None, _LONG_ESCAPES)))
    return Shape(len(data), widened, values, escaping=escaping)
