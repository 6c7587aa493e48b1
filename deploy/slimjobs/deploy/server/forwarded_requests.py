"""Charges a forwarded request to this node's memory before it is decoded.

Each follower accepts what fits its own memory, but the leader gets the requests of all of them.
"""

from __future__ import annotations

from typing import Final

import msgspec

from slimjobs.core.decide.commands import Configure, EndRuns
from slimjobs.core.machine.cluster.messages import UndecodedRequest
from slimjobs.core.node.memory_budget import MemoryBudget
from slimjobs.http.server.budgets import BODY_COPIES, MINIMUM_HANDLING_BYTES, REQUEST_BYTES, VALUE_BYTES

_NEVER_REFUSED: Final = {kind.__struct_config__.tag for kind in (EndRuns, Configure)}
"""Operators need these to end a shortage."""

_TAG: Final = UndecodedRequest.__struct_config__.tag
_SHORT_VALUE_HEADERS: Final = bytes(range(0x80, 0xC0))  # MessagePack's fixmap, fixarray and fixstr
_SLICE_BYTES: Final = 32 * 1024
_decode_envelope: Final = msgspec.msgpack.Decoder(UndecodedRequest).decode


def refused_request(body: bytes, memory: MemoryBudget) -> UndecodedRequest | None:
    """The envelope of this message if it is a request that does not fit into memory; otherwise None."""
    if len(body) * VALUE_BYTES <= REQUEST_BYTES or body[1] != _TAG:  # the tag follows the array's header
        return None
    size = BODY_COPIES // 2 * len(body) + VALUE_BYTES * _count_short_values(body)
    if size <= REQUEST_BYTES:
        return None
    request = _decode_envelope(body)
    if request.payload.tag in _NEVER_REFUSED or memory.allows(memory.promised + size - MINIMUM_HANDLING_BYTES):
        return None
    return request


def _count_short_values(body: bytes) -> int:
    """An estimate from the bytes that begin such a value. UTF-8 has the same bytes within its characters."""
    slices = (body[start : start + _SLICE_BYTES] for start in range(0, len(body), _SLICE_BYTES))
    return sum(_count_headers(each) - _count_headers(each.decode(errors="ignore").encode()) for each in slices)


def _count_headers(content: bytes) -> int:
    return len(content) - len(content.translate(None, _SHORT_VALUE_HEADERS))
