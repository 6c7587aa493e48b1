"""Reserves memory for a forwarded request before it is decoded.

Each follower accepts what fits its own memory, but the leader gets the requests of all of them. A request cannot wait
here, since consensus uses the same connection.
"""

from __future__ import annotations

from typing import Final

import msgspec

from slimjobs.core.decide.commands import Configure, EndRuns
from slimjobs.core.json.memory_cost import SMALL_COST, SMALL_SIZE, cost, shape_of_msgpack
from slimjobs.core.machine.cluster.messages import UndecodedRequest
from slimjobs.core.node.memory.budget import MemoryBudget

_NEVER_REFUSED: Final = {kind.__struct_config__.tag for kind in (EndRuns, Configure)}
"""The commands that operators need to end a shortage of memory. They pass even if their reservation does not fit."""

_TAG: Final = UndecodedRequest.__struct_config__.tag
_decode_envelope: Final = msgspec.msgpack.Decoder(UndecodedRequest).decode


def refused_request(body: bytes, memory: MemoryBudget) -> UndecodedRequest | None:
    """The envelope of this message if it is a request that does not fit into memory; otherwise None."""
    if memory.limit is None or len(body) <= SMALL_SIZE or body[1] != _TAG:  # the tag follows the array's header
        return None
    request = _decode_envelope(body)
    if (size := cost(shape_of_msgpack(body))) <= SMALL_COST or memory.forwarded.extend(size):
        return None
    if request.payload.tag in _NEVER_REFUSED:
        return None
    if memory.forwarded.could_fit(size):
        memory.record_refusal()
    return request
