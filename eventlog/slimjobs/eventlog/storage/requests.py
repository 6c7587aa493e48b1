"""The state machine's requests to the disk, and their responses: plain structs, no I/O.

Requests are executed in order. `Persisted` covers every request up to its ticket, since one fdatasync may cover many.
Nothing that depends on a request may leave the node before its response.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NewType

import msgspec

from slimjobs.eventlog.events.retention import DropReason
from slimjobs.eventlog.raft.types import Entry, HardState, Index, Membership, Term

Ticket = NewType("Ticket", int)
"""The number of a `Persist`, counted by the machine from 1."""


class Persist(msgspec.Struct, frozen=True):
    """Makes these changes durable, in this order; each of them is optional.

    1. `hard_state`
    2. `restart_after`: drop the whole log. The next entry follows this index, whose snapshot is installed.
    3. `truncate_after`: remove the entries after this index.
    4. `entries`
    """

    ticket: Ticket
    entries: Sequence[Entry] = ()
    hard_state: HardState | None = None
    truncate_after: Index | None = None
    restart_after: Index | None = None


class Load(msgspec.Struct, frozen=True):
    """Reads the entries `low..high` (inclusive), as many as fit into `max_bytes` of payload, at least one."""

    low: Index
    high: Index
    max_bytes: int


class PublishSnapshot(msgspec.Struct, frozen=True):
    """Makes the snapshot written for this index the one to start from. Then old segments may be removed."""

    index: Index


class DiscardSnapshot(msgspec.Struct, frozen=True):
    """Discards the snapshot written for this index, because its checkpoint was truncated."""

    index: Index


class LoadState(msgspec.Struct, frozen=True):
    """Reads the newest published snapshot, to rebuild the state from it."""


class LoadChunk(msgspec.Struct, frozen=True):
    """Reads up to `max_bytes` of a published snapshot's file, starting at `offset`, for another node."""

    index: Index
    offset: int
    max_bytes: int


class SaveChunk(msgspec.Struct, frozen=True):
    """Writes a chunk of another node's snapshot file beside the log. Chunks come in order, the first at offset 0."""

    index: Index
    offset: int
    content: bytes


class InstallSnapshot(msgspec.Struct, frozen=True):
    """Verifies and publishes the snapshot whose chunks were all saved. `Persist` restarts the log afterwards."""

    index: Index


class Reserve(msgspec.Struct, frozen=True):
    """Preallocates until `writable_bytes` is at least `size`, if possible. The response is always `VolumeUsage`."""

    size: int


class ApplyRetention(msgspec.Struct, frozen=True):
    """Applies the retention settings to the log. It has a response only if the log changes.

    From now on, the limits of age and size drop nothing after the index `archived`, which an archiver still needs. None
    lifts that restriction.
    """

    archived: int | None = None


def retention_step_seconds(days: float) -> float:
    """Old segments are dropped in steps of this length: one day for a retention of 30 days. At least a second."""
    return max(1.0, days * 86_400 / 30)


DiskRequest = (
    ApplyRetention
    | Persist
    | Load
    | PublishSnapshot
    | DiscardSnapshot
    | LoadState
    | LoadChunk
    | SaveChunk
    | InstallSnapshot
    | Reserve
)


class Persisted(msgspec.Struct, frozen=True):
    """Every `Persist` up to this ticket is durable. `writable_bytes` can certainly still be written."""

    ticket: Ticket
    writable_bytes: int


class FreeSpace(msgspec.Struct, frozen=True):
    """How many bytes can certainly still be written, sent when it changed without a write."""

    writable_bytes: int


class VolumeUsage(msgspec.Struct, frozen=True):
    """The space of the volume in bytes, sent after enough was written or removed to change it.

    - `total`: the size of the volume; `free`: what is free, plus old segments that are removed when space gets low
    - `preallocated`: what the current and the next segment have not used yet
    - `stored`: the snapshot and the log after it; `replaceable`: the part of them that a new snapshot would free
    - `closed_segments`: the last index and the size of each segment in `replaceable`
    - `margin`: two segments of the largest size for this volume
    - `writable_bytes`: as in `FreeSpace`; `headroom`: the part of it that new work must leave for existing runs
    - `reserved`: the size of the `Reserve` that this responds to, if any
    - `allocation_failed`: a write or the next segment found no space, and still waits for it
    """

    total: int
    free: int
    preallocated: int
    stored: int
    replaceable: int
    closed_segments: tuple[tuple[int, int], ...]
    margin: int
    writable_bytes: int
    headroom: int
    reserved: int | None = None
    allocation_failed: bool = False

    def replaceable_at(self, index: Index) -> int:
        """What a snapshot of this index would free. Segments are only removed whole."""
        return self.replaceable - sum(size for last, size in self.closed_segments if last > index)


class Loaded(msgspec.Struct, frozen=True):
    """The response to `Load`: entries from its `low` on."""

    entries: Sequence[Entry]


class SnapshotPublished(msgspec.Struct, frozen=True):
    """The snapshot of this index is durable. The log before `first_index` is no longer kept for replication."""

    index: Index
    first_index: Index


class SnapshotRefused(msgspec.Struct, frozen=True):
    """The snapshot of this index could not be written, and why. The previous one stays in force."""

    index: Index
    reason: str


class SnapshotHeader(msgspec.Struct, frozen=True, array_like=True):
    """A snapshot is the state after the entry at `index`. `chain` is the hash chain up to there."""

    index: Index
    term: Term
    membership: Membership
    chain: bytes


class StateLoaded(msgspec.Struct, frozen=True):
    """The newest published snapshot. `frames` are read and verified one by one. `header` is None if there is none."""

    header: SnapshotHeader | None
    frames: Iterator[bytes]


class ChunkLoaded(msgspec.Struct, frozen=True):
    """A chunk of a snapshot's file. `size` is that of the whole file, or 0 if the snapshot no longer exists."""

    index: Index
    offset: int
    size: int
    content: bytes


class ChunkSaved(msgspec.Struct, frozen=True):
    """The number of bytes that are now saved of the fetched snapshot."""

    index: Index
    received: int


class SnapshotInstalled(msgspec.Struct, frozen=True):
    """The fetched snapshot is durable and published."""

    header: SnapshotHeader


class LogStart(msgspec.Struct, frozen=True):
    """The log up to the index `dropped` is no longer retained, and why its last part was dropped."""

    dropped: Index = Index(0)
    reason: DropReason | None = None


DiskResponse = (
    LogStart
    | Persisted
    | FreeSpace
    | VolumeUsage
    | Loaded
    | SnapshotPublished
    | SnapshotRefused
    | StateLoaded
    | ChunkLoaded
    | ChunkSaved
    | SnapshotInstalled
)
