"""An in-memory disk that serves a machine's requests, with snapshots and torn writes.

Requests are carried out in order. A crash loses those that are pending, except for what `lose_power` lets through. A
wiped disk is another node. This disk replaces the storage; `SimulatedFiles` replaces the file system below a real one.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from hashlib import sha256
from typing import NamedTuple

import msgspec

from slimjobs.core.machine.outputs import SaveSnapshot
from slimjobs.eventlog import raft
from slimjobs.eventlog.raft.core import FOUNDING_TERM
from slimjobs.eventlog.storage import requests
from slimjobs.eventlog.storage.batch import footprint
from slimjobs.projections.snapshot import restore
from slimjobs.projections.state import State

ONLY_NODE = raft.NodeId(1)


class SnapshotFile(msgspec.Struct, frozen=True):
    """A snapshot file."""

    header: requests.SnapshotHeader
    frames: tuple[bytes, ...]

    def digest(self) -> bytes:
        return sha256(_encode(self)).digest()


_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(SnapshotFile).decode


class StartupState(NamedTuple):
    """What a node finds when it starts. `blank`: the disk is empty."""

    start: raft.Start
    state: State
    blank: bool


class SimulatedDisk:
    """`pending`: requests that are not carried out yet. `view`: the log as it will be after them.

    The newest `kept` snapshots stay published. `refused`: the indices of snapshots that could not be written.
    `history`: every entry that ever became durable.
    """

    def __init__(self, node: raft.NodeId = ONLY_NODE, free_bytes: int = 1 << 30, kept: int = 2) -> None:
        self.node = node
        self.writable_bytes = free_bytes
        self.kept = kept
        self.refuses_snapshots = False
        self.pending: deque[requests.DiskRequest] = deque()
        self.view: dict[raft.Index, raft.Entry] = {}
        self.log: dict[raft.Index, raft.Entry] = {}
        self.history: dict[raft.Index, raft.Entry] = {}
        self.hard_state = raft.HardState()
        self.published: dict[raft.Index, SnapshotFile] = {}
        self._written: dict[raft.Index, SnapshotFile] = {}
        self.refused: set[raft.Index] = set()
        self._fetched: tuple[raft.Index, bytearray] | None = None

    # Requests ---------------------------------------------------------------------------------------------------------

    def take(self, request: requests.DiskRequest) -> None:
        self.pending.append(request)
        if isinstance(request, requests.Persist):
            change(self.view, request)

    def write(self, saved: SaveSnapshot) -> SnapshotFile | requests.SnapshotRefused:
        """Write a snapshot beside the log at once. It does not count before it is published."""
        snapshot = SnapshotFile(saved.header, tuple(saved.frames))
        if self.refuses_snapshots:
            self.refused.add(saved.header.index)
            return requests.SnapshotRefused(saved.header.index, "no room")
        self._written[saved.header.index] = snapshot
        return snapshot

    @property
    def is_blank(self) -> bool:
        """Whether there is nothing on the disk, or only the founder's term, as in `Storage.blank`."""
        return (
            not self.log and not self.published and self.hard_state in (raft.HardState(), raft.HardState(FOUNDING_TERM))
        )

    @property
    def is_full(self) -> bool:
        """Whether the next write does not fit, and has to wait for free space."""
        first = self.pending[0] if self.pending else None
        return isinstance(first, requests.Persist) and size_of(first.entries) > self.writable_bytes

    def carry_out(self, limit: int = 1) -> list[requests.DiskResponse]:
        """Carry out up to `limit` pending requests. Consecutive writes share one `Persisted`."""
        responses: list[requests.DiskResponse] = []
        for _ in range(min(limit, len(self.pending))):
            if self.is_full:
                self._write_hard_states()
                break
            response = self._carry_out(self.pending.popleft())
            if isinstance(response, requests.Persisted) and responses and isinstance(responses[-1], requests.Persisted):
                responses.pop()
            responses += [] if response is None else [response]
        return responses

    def _write_hard_states(self) -> None:
        """Write the hard states of pending writes. They have their own place, so a full disk never prevents a vote."""
        for request in self.pending:
            if isinstance(request, requests.Persist):
                self.hard_state = request.hard_state or self.hard_state

    def _carry_out(self, request: requests.DiskRequest) -> requests.DiskResponse | None:
        match request:
            case requests.Persist() as persist:
                self._persist(persist)
                return requests.Persisted(persist.ticket, self.writable_bytes)
            case requests.Load(low, high, max_bytes):
                return requests.Loaded(self._load(low, high, max_bytes))
            case requests.PublishSnapshot(index):
                return self._publish(index)
            case requests.DiscardSnapshot(index):
                self._written.pop(index, None)
                return None
            case requests.LoadState():
                newest = self.newest
                return (
                    requests.StateLoaded(newest.header, iter(newest.frames))
                    if newest
                    else requests.StateLoaded(None, iter(()))
                )
            case requests.LoadChunk(index, offset, max_bytes):
                content = _encode(self.published[index]) if index in self.published else b""
                return requests.ChunkLoaded(index, offset, len(content), content[offset : offset + max_bytes])
            case requests.SaveChunk(index, offset, content):
                return self._save_chunk(index, offset, content)
            case requests.InstallSnapshot(index):
                return self._install(index)

    def _persist(self, persist: requests.Persist) -> None:
        self.hard_state = persist.hard_state or self.hard_state
        if persist.restart_after is not None:
            assert persist.restart_after in self.published, "the log restarts behind a snapshot that is not there"
        change(self.log, persist)
        self.history.update((entry.index, entry) for entry in persist.entries)
        self.writable_bytes -= size_of(persist.entries)

    def read_settled(self, low: raft.Index, high: raft.Index) -> list[raft.Entry]:
        """What a reader of events finds from `low` to `high`; nothing if the log does not reach back that far."""
        return [self.log[raft.Index(index)] for index in range(low, high + 1)] if low in self.log else []

    def _load(self, low: raft.Index, high: raft.Index, max_bytes: int) -> list[raft.Entry]:
        entries: list[raft.Entry] = []
        size = 0
        for index in range(low, high + 1):
            entry = self.log.get(raft.Index(index))
            if entry is None or (entries and size + len(entry.payload) > max_bytes):
                break
            entries.append(entry)
            size += len(entry.payload)
        return entries

    # Snapshots --------------------------------------------------------------------------------------------------------

    @property
    def newest(self) -> SnapshotFile | None:
        """The snapshot from which a node starts."""
        return self.published[max(self.published)] if self.published else None

    def _publish(self, index: raft.Index) -> requests.SnapshotPublished | requests.SnapshotRefused:
        snapshot = self._written.pop(index, None)
        if snapshot is None:
            assert index in self.refused, "an unwritten snapshot is published"
            return requests.SnapshotRefused(index, "no snapshot was written for this index")
        assert max(self.log, default=0) >= index, "a snapshot is published of what is not in the log"
        return requests.SnapshotPublished(index, self._enter(snapshot))

    def _enter(self, snapshot: SnapshotFile) -> raft.Index:
        """Publish a snapshot, and drop what no kept snapshot needs. Returns the first index kept for replication."""
        self.published[snapshot.header.index] = snapshot
        for old in sorted(self.published)[: -self.kept]:
            del self.published[old]
        if len(self.published) == self.kept:
            for index in [index for index in self.log if index <= min(self.published)]:
                del self.log[index]
                self.view.pop(index, None)
            return raft.Index(min(self.published) + 1)
        return min(self.log, default=raft.Index(snapshot.header.index + 1))

    def _save_chunk(self, index: raft.Index, offset: int, content: bytes) -> requests.ChunkSaved:
        if offset == 0:
            self._fetched = index, bytearray()
        if self._fetched is None or self._fetched[0] != index:
            return requests.ChunkSaved(index, 0)
        held = self._fetched[1]
        if offset == len(held):
            held += content
        return requests.ChunkSaved(index, len(held))

    def _install(self, index: raft.Index) -> requests.SnapshotInstalled:
        assert self._fetched is not None, "a snapshot is installed that was not fetched"
        assert self._fetched[0] == index, "another snapshot is installed than was fetched"
        snapshot = _decode(bytes(self._fetched[1]))
        assert snapshot.header.index == index
        self._fetched = None
        self.published[index] = snapshot
        return requests.SnapshotInstalled(snapshot.header)

    # Faults and startup -----------------------------------------------------------------------------------------------

    def grow(self, free_bytes: int) -> requests.FreeSpace:
        """Add free space, or remove it if negative."""
        self.writable_bytes += free_bytes
        return requests.FreeSpace(self.writable_bytes)

    def lose_power(self, done: int = 0, parts: int = 0) -> None:
        """Lose the pending requests, except the first `done` and so many parts of the next write.

        The parts of a write are its hard state, its restart, its truncation, and then each entry.
        """
        self.carry_out(done)
        if self.pending and isinstance(self.pending[0], requests.Persist):
            self._tear(self.pending[0], parts)
        self.pending.clear()
        self._written, self.refused, self._fetched = {}, set(), None
        self.view = dict(self.log)

    def _tear(self, persist: requests.Persist, parts: int) -> None:
        entries = list(persist.entries[: max(0, parts - 3)])
        while size_of(entries) > self.writable_bytes:
            entries.pop()
        torn = msgspec.structs.replace(
            persist,
            hard_state=persist.hard_state if parts > 0 else None,
            restart_after=persist.restart_after if parts > 1 else None,
            truncate_after=persist.truncate_after if parts > 2 else None,
            entries=entries,
        )
        self._persist(torn)

    def copied(self) -> Callable[[], None]:
        """Copy what is durable now. Returns a function that restores the copy while no process runs here."""
        log, hard_state, published = dict(self.log), self.hard_state, dict(self.published)

        def restore_copy() -> None:
            self.log, self.hard_state, self.published = dict(log), hard_state, dict(published)
            self.view = dict(log)

        return restore_copy

    def start(self, seed: int) -> StartupState:
        """What a node finds here when it starts."""
        snapshot = self.newest
        at = snapshot.header.index if snapshot is not None else raft.Index(0)
        entries = [self.log[index] for index in sorted(self.log)]
        start = raft.Start(
            id=self.node,
            seed=seed,
            membership=snapshot.header.membership if snapshot is not None else raft.Membership(),
            hard_state=self.hard_state,
            snapshot_index=at,
            snapshot_term=snapshot.header.term if snapshot is not None else raft.Term(0),
            first_index=entries[0].index if entries else raft.Index(at + 1),
            last_index=entries[-1].index if entries else at,
            terms=_terms(entries),
            configurations=[
                (entry.index, raft.decode_membership(entry.payload))
                for entry in entries
                if entry.kind is raft.EntryKind.CONFIGURATION
            ],
            commit=at,
        )
        return StartupState(start, restore(snapshot.frames) if snapshot is not None else State(), self.is_blank)


def size_of(entries: Sequence[raft.Entry]) -> int:
    """The disk space that these entries take."""
    return sum(footprint(len(entry.payload), 1) for entry in entries)


def _terms(entries: Sequence[raft.Entry]) -> list[tuple[raft.Index, raft.Term]]:
    terms: list[tuple[raft.Index, raft.Term]] = []
    for entry in entries:
        if not terms or terms[-1][1] != entry.term:
            terms.append((entry.index, entry.term))
    return terms


def change(log: dict[raft.Index, raft.Entry], persist: requests.Persist) -> None:
    """Apply a write to a log."""
    if persist.restart_after is not None:
        log.clear()
    if persist.truncate_after is not None:
        for index in [index for index in log if index > persist.truncate_after]:
            del log[index]
    for entry in persist.entries:
        assert not log or entry.index - 1 in log, "a hole in the log"
        log[entry.index] = entry
