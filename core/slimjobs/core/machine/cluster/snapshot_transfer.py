"""Snapshots on their way between nodes, piece by piece (Raft §7).

none --- offered ---> wanted --- a piece arrives ---> writing --- written, more to come ---> wanted
writing --- written, that was all ---> installing --- installed, or refused ---> none

Consensus repeats its offer until it has what it needs. If nothing has arrived since the last offer, the next one makes
this node ask again, from the end of its file on. So it does not matter which message was lost, or who leads by then.
Nodes that agree have identical files, so one node may begin a file and another complete it.
"""

from __future__ import annotations

import msgspec

from slimjobs.core.machine.cluster.messages import ChunkRequest, SnapshotChunk
from slimjobs.core.machine.outbox import Outbox
from slimjobs.eventlog.raft import Index, NodeId
from slimjobs.eventlog.raft.messages import SnapshotOffer
from slimjobs.eventlog.storage.requests import ChunkLoaded, ChunkSaved, InstallSnapshot, LoadChunk, SaveChunk

CHUNK_BYTES = 256 << 10


class _Download(msgspec.Struct):
    """A download in progress. `progressed`: a chunk arrived since the last offer. `busy`: the disk works."""

    index: Index
    sender: NodeId
    received: int = 0
    size: int = 0
    progressed: bool = True
    busy: bool = False


class SnapshotTransfer:
    """The snapshot that this node fetches, and those that others fetch from it."""

    def __init__(self, outbox: Outbox) -> None:
        self._outbox = outbox
        self._fetch: _Download | None = None
        self._asked: dict[tuple[Index, int], set[NodeId]] = {}

    # Fetching -------------------------------------------------------------------------------------------------------

    def on_offer(self, offer: SnapshotOffer) -> None:
        """The leader offers a snapshot that this node needs."""
        fetch = self._fetch
        if fetch is None:
            self._fetch = _Download(offer.index, offer.sender)
            self._want(self._fetch)
        elif fetch.busy:
            return
        elif not fetch.progressed:
            fetch.sender = offer.sender
            self._want(fetch)
        else:
            fetch.progressed = False

    def _want(self, fetch: _Download) -> None:
        self._outbox.messages.append(ChunkRequest(self._outbox.node, fetch.sender, fetch.index, fetch.received))

    def on_chunk(self, piece: SnapshotChunk) -> None:
        """A piece has arrived. Without a size, the sender has no such file any more, and the next offer is newer."""
        fetch = self._fetch
        if fetch is None or piece.index != fetch.index or fetch.busy:
            return
        if not piece.size:
            self._fetch = None
        elif piece.offset == fetch.received:
            fetch.size, fetch.busy, fetch.progressed = piece.size, True, True
            self._outbox.outputs.append(SaveChunk(piece.index, piece.offset, piece.content))

    def on_chunk_saved(self, saved: ChunkSaved) -> None:
        """A piece is written."""
        fetch = self._fetch
        if fetch is None or saved.index != fetch.index:
            return
        fetch.received, fetch.progressed = saved.received, True
        if fetch.received >= fetch.size:
            self._outbox.outputs.append(InstallSnapshot(fetch.index))
        else:
            fetch.busy = False
            self._want(fetch)

    def is_fetching(self, index: Index) -> bool:
        """Whether this snapshot is being fetched."""
        return self._fetch is not None and self._fetch.index == index

    def on_finished(self) -> None:
        """The snapshot is installed, or refused by the disk. After a refusal, the next offer starts again."""
        self._fetch = None

    # Sending --------------------------------------------------------------------------------------------------------

    def on_chunk_request(self, asked: ChunkRequest) -> None:
        """Another node requests a piece."""
        askers = self._asked.setdefault((asked.index, asked.offset), set())
        if not askers:
            self._outbox.outputs.append(LoadChunk(asked.index, asked.offset, CHUNK_BYTES))
        askers.add(asked.sender)

    def on_chunk_loaded(self, piece: ChunkLoaded) -> None:
        """A piece has been read, and is sent to all nodes that asked for it."""
        for asker in sorted(self._asked.pop((piece.index, piece.offset), ())):
            message = SnapshotChunk(self._outbox.node, asker, piece.index, piece.offset, piece.size, piece.content)
            self._outbox.messages.append(message)
