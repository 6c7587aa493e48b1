"""Reads the overrides of many runs within the memory that the query can get."""

from __future__ import annotations

import math
from collections.abc import Callable, Collection
from typing import Final

import msgspec

from slimjobs.core.json.memory_cost import DECODED_COPIES, OBJECT_BYTES, cost, shape_of_msgpack
from slimjobs.core.node.history.api import HistoryUnavailable
from slimjobs.core.node.history.store.tables import Tables
from slimjobs.projections.history.rows import NO_TRIGGER, StoredTrigger


class _Key(msgspec.Struct, array_like=True, gc=False):
    """The first field of a `StoredTrigger`. The decoder skips the others."""

    seq: int


_decode: Final = msgspec.msgpack.Decoder(StoredTrigger).decode
_decode_key: Final = msgspec.msgpack.Decoder(_Key).decode


class TriggerReader:
    """Reads triggers while `take_memory` grants their memory, up to `max_bytes`. The first one is always read."""

    def __init__(self, tables: Tables, take_memory: Callable[[int], bool], max_bytes: float = math.inf) -> None:
        self._tables, self._take_memory, self._max_bytes = tables, take_memory, max_bytes
        self._taken = 0

    def read_leading(self, seqs: Collection[int]) -> dict[int, StoredTrigger]:
        """Read the triggers of these runs in order, until memory is refused. Returns them by `seq`."""
        stored = {_decode_key(raw).seq: raw for raw in self._tables.at(msgspec.Raw, "triggers", seqs)}
        triggers = {}
        for seq in seqs:
            encoded = bytes(stored.get(seq, b""))
            # Decoding takes half of the cost at once, and the next measurement of the process includes that. So only
            # the other half is reserved.
            size = max(cost(shape_of_msgpack(encoded)) // 2, DECODED_COPIES * OBJECT_BYTES)
            fits = self._taken + size <= self._max_bytes and self._take_memory(size)
            if self._taken and not fits:
                break
            self._taken += size
            triggers[seq] = _decode(encoded) if encoded else NO_TRIGGER
        return triggers

    def read(self, seqs: Collection[int]) -> dict[int, StoredTrigger]:
        """The triggers of all these runs, by `seq`. Raises `HistoryUnavailable`."""
        if len(triggers := self.read_leading(seqs)) < len(seqs):
            raise HistoryUnavailable(
                "This node is short of memory for so many runs with their overrides; nothing was done. "
                "Select fewer runs, or try again later."
            )
        return triggers
