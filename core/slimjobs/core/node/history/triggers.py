"""Reads the overrides of many runs within a bound on memory, which their stored size does not give."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

import msgspec

from slimjobs.core.node.history.api import HistoryUnavailable
from slimjobs.core.node.history.tables import Tables
from slimjobs.projections.history.rows import StoredTrigger

_decode: Final = msgspec.msgpack.Decoder(StoredTrigger).decode


class TooManyValues(HistoryUnavailable):
    """The overrides of the runs do not fit."""


class TriggerReader:
    """Reads triggers until their `decoded_bytes` together exceed `memory_bytes`. The first one is always read."""

    def __init__(self, tables: Tables, memory_bytes: float) -> None:
        self._tables = tables
        self._bytes_left = memory_bytes

    def read(self, seqs: Iterable[int]) -> dict[int, StoredTrigger]:
        """The triggers of those of these runs that have one, by `seq`. Raises `TooManyValues`."""
        triggers = {}
        for raw in self._tables.at(msgspec.Raw, "triggers", seqs):
            if self._bytes_left < 0:
                raise TooManyValues(
                    "This node is short of memory for the overrides of so many runs; nothing was done. "
                    "Select fewer runs, or try again later."
                )
            trigger = _decode(raw)
            triggers[trigger.seq] = trigger
            self._bytes_left -= trigger.overrides.decoded_bytes
        return triggers
