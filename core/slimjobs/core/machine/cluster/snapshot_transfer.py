"""Transfers snapshots between nodes in chunks (Raft §7).

none --- offered ---> requested --- a chunk arrives ---> writing --- written, more to come ---> requested
writing --- last chunk written ---> installing --- installed, or refused ---> none

The leader repeats its offer until the follower has the snapshot. If no chunk has arrived since the last offer, the
follower requests the rest of its file again. So lost messages and leader changes do not matter. Nodes with the same
state have identical files, so one node may begin a transfer and another complete it.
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
    """A download in progress. `progressed`: a chunk arrived since the last offer. `busy`: a disk request is
    outstanding.
    """

    index: Index
    sender: NodeId
    received: int = 0
    size: int = 0
    progressed: bool = True
    busy: bool = False


class SnapshotTransfer:
    """This node's download, and the chunks that other nodes have requested from it."""

    def __init__(self, outbox: Outbox) -> None:
        self._outbox = outbox
        self._download: _Download | None = None
        self._requesters: dict[tuple[Index, int], set[NodeId]] = {}

    # Downloading ----------------------------------------------------------------------------------------------------

    def on_offer(self, offer: SnapshotOffer) -> None:
        """The leader offers a snapshot that this node needs."""
        download = self._download
        if download is None:
            self._download = _Download(offer.index, offer.sender)
            self._request_chunk(self._download)
        elif download.busy:
            return
        elif not download.progressed:
            download.sender = offer.sender
            self._request_chunk(download)
        else:
            download.progressed = False

    def _request_chunk(self, download: _Download) -> None:
        self._outbox.messages.append(
            ChunkRequest(self._outbox.node, download.sender, download.index, download.received)
        )

    def on_chunk(self, chunk: SnapshotChunk) -> None:
        """Save a chunk. Size 0 means that the sender no longer has the file, and the next offer is newer."""
        download = self._download
        if download is None or chunk.index != download.index or download.busy:
            return
        if not chunk.size:
            self._download = None
        elif chunk.offset == download.received:
            download.size, download.busy, download.progressed = chunk.size, True, True
            self._outbox.outputs.append(SaveChunk(chunk.index, chunk.offset, chunk.content))

    def on_chunk_saved(self, saved: ChunkSaved) -> None:
        """Request the next chunk, or install the complete snapshot."""
        download = self._download
        if download is None or saved.index != download.index:
            return
        download.received, download.progressed = saved.received, True
        if download.received >= download.size:
            self._outbox.outputs.append(InstallSnapshot(download.index))
        else:
            download.busy = False
            self._request_chunk(download)

    @property
    def download_bytes(self) -> int:
        """The size of the snapshot that is being downloaded; 0 if none is, or its size is still unknown."""
        return 0 if self._download is None else self._download.size

    def is_downloading(self, index: Index) -> bool:
        """Whether this snapshot is being downloaded."""
        return self._download is not None and self._download.index == index

    def on_finished(self) -> None:
        """The snapshot is installed, or refused by the disk. After a refusal, the next offer starts again."""
        self._download = None

    # Sending --------------------------------------------------------------------------------------------------------

    def on_chunk_request(self, request: ChunkRequest) -> None:
        """Load a chunk for another node."""
        requesters = self._requesters.setdefault((request.index, request.offset), set())
        if not requesters:
            self._outbox.outputs.append(LoadChunk(request.index, request.offset, CHUNK_BYTES))
        requesters.add(request.sender)

    def on_chunk_loaded(self, chunk: ChunkLoaded) -> None:
        """Send a loaded chunk to all nodes that requested it."""
        for requester in sorted(self._requesters.pop((chunk.index, chunk.offset), ())):
            message = SnapshotChunk(self._outbox.node, requester, chunk.index, chunk.offset, chunk.size, chunk.content)
            self._outbox.messages.append(message)
