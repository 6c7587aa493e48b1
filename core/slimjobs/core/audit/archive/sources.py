"""Where an archiver gets committed records and snapshots, and the source that reads them from a data directory."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import suppress
from itertools import islice
from pathlib import Path
from typing import Final, Protocol

from slimjobs.core.audit.archive.errors import ArchiveMismatch, ArchiveUnavailable
from slimjobs.core.node.backups.api import SnapshotPage
from slimjobs.core.node.event_feed.records import RecordPage, StoredRecord
from slimjobs.eventlog.events.archives import ArchiveAdvanced
from slimjobs.eventlog.events.cluster import ClusterFounded, LevelRaised
from slimjobs.eventlog.events.levels import EVENT_LEVEL
from slimjobs.eventlog.events.record import decode_record
from slimjobs.eventlog.raft import Entry, EntryKind, Index, decode_membership
from slimjobs.eventlog.storage.files import DirectoryOnDisk
from slimjobs.eventlog.storage.identity import node_id, read_identity
from slimjobs.eventlog.storage.log_reader import read_log
from slimjobs.eventlog.storage.pages import BatchPosition, Compacted, PageReader
from slimjobs.eventlog.storage.segments import segment_names
from slimjobs.eventlog.storage.snapshots import SnapshotFile, SnapshotReader, load_oldest_chunk, snapshot_indices
from slimjobs.projections.snapshot import restore

PAGE_BYTES: Final = 256 * 1024


class RecordSource(Protocol):
    """A cluster's log. `is_current`: a page's commit index includes all that was committed before the request."""

    location: str
    is_current: bool

    def page(self, first: int, *, accept_gap: bool) -> RecordPage:
        """Committed records from an index on; none if there are none yet.

        If that index was dropped, the page begins later. Unless the gap is accepted, that is an error as long as
        another node may still have the records.
        """

    def report(self, progress: ArchiveAdvanced) -> int:
        """Tell the cluster how far the archive is. Returns the highest index that was ever reported for it, or 0."""

    def snapshot(self, first: int, offset: int) -> SnapshotPage:
        """A page of the oldest retained snapshot from this index on."""


def fetch_snapshot(source: RecordSource, first: int, cluster: str) -> Iterator[bytes]:
    """The frames of the oldest snapshot from this index on. They have secrets, so they are kept in memory.

    Raises `ArchiveError`, and `Damage` while they are read.
    """
    oldest = source.snapshot(first, 0)
    if not oldest.size:
        raise ArchiveUnavailable(f"{source.location} has no snapshot from index {first} on yet")
    if oldest.cluster != cluster or oldest.event_level > EVENT_LEVEL:
        raise ArchiveMismatch(f"the snapshot of {source.location} is of another cluster, or of a newer version")
    file = bytearray(oldest.content)
    while len(file) < oldest.size:
        page = source.snapshot(oldest.index, len(file))
        if page.index != oldest.index or not page.content:
            raise ArchiveUnavailable(f"{source.location} has dropped its snapshot while it was read")
        file += page.content
    location = f"the snapshot at index {oldest.index} of {source.location}"
    return islice(SnapshotFile(location, len(file), lambda size, at: bytes(file[at : at + size])).frames(), 1, None)


class DirectorySource:
    """A data directory, whose node may be running. Raises the errors of `read_log`.

    A directory does not record its commit index. Everything up to its newest snapshot is committed. So is all that the
    only voter of a cluster has on its disk. `unconfirmed` counts the entries beyond that.
    """

    is_current = False

    def __init__(self, directory: Path) -> None:
        self.location = str(directory)
        self._directory, self._log, self._files = directory, read_log(directory), DirectoryOnDisk(directory)
        self._identity = read_identity(self._files)
        self._pages = PageReader(self._files, self._identity.key, Index(1))
        self._near: tuple[int, BatchPosition] | None = None
        self.cluster, self.committed, self.unconfirmed, self._level = "", 0, 0, 1

    def page(self, first: int, *, accept_gap: bool) -> RecordPage:
        near = self._near[1] if self._near is not None and self._near[0] == first else None
        if near is None or first > self.committed:
            self.refresh()
        begin = first
        while begin <= self.committed:
            found = self._pages.read(Index(begin), near, Index(self.committed), PAGE_BYTES)
            if not isinstance(found, Compacted):
                records = [
                    StoredRecord(each.index, each.payload) for each in found.entries if each.kind is EntryKind.RECORD
                ]
                self._near = found.entries[-1].index + 1, found.near
                return RecordPage(self.cluster, self._level, self.committed, begin, self._near[0], records)
            if not accept_gap:
                raise ArchiveUnavailable(
                    f"the log in {self.location} no longer has the entries {first} to {found.oldest - 1}; archive them "
                    "from another node, or record the gap with --accept-gap"
                )
            begin, near = found.oldest, None
        return RecordPage(self.cluster, self._level, self.committed, begin, begin, [])

    def report(self, progress: ArchiveAdvanced) -> int:
        return 0

    def snapshot(self, first: int, offset: int) -> SnapshotPage:
        chunk = load_oldest_chunk(self._files, range(first, self.committed + 1), offset)
        return SnapshotPage(self.cluster, self._level, chunk.index, chunk.size, chunk.content)

    def refresh(self) -> None:
        """Find the cluster and the commit index, from the newest snapshot and the entries after it."""
        last, base = self._log.last_index(), Index(max(snapshot_indices(self._files), default=0))
        voters: tuple[int, ...] = ()
        if base:
            try:
                snapshot = SnapshotReader(self._files, base)
                state = restore(snapshot.frames(), with_runs=False)
            except FileNotFoundError:
                raise ArchiveUnavailable(f"the node of {self.location} has replaced its snapshot; try again") from None
            self.cluster, self._level, voters = state.cluster, state.level, snapshot.header.membership.voters
        for entry in self._entries(base + 1, last):
            if entry.kind is EntryKind.CONFIGURATION:
                voters = decode_membership(entry.payload).voters
            for event in decode_record(entry.payload).events if entry.kind is EntryKind.RECORD else ():
                if isinstance(event, ClusterFounded):
                    self.cluster = event.cluster
                elif isinstance(event, LevelRaised):
                    self._level = event.level
        self.committed = base
        if voters == (node_id(self._identity.incarnation),):
            self._sync_segments()
            self.committed = max(base, last)
        self.unconfirmed = max(0, last - self.committed)

    def _entries(self, first: int, last: Index) -> Iterator[Entry]:
        near = None
        while first <= last:
            page = self._pages.read(Index(first), near, last, PAGE_BYTES)
            if isinstance(page, Compacted):
                raise ArchiveUnavailable(f"the node of {self.location} has compacted its log meanwhile; try again")
            yield from page.entries
            first, near = page.entries[-1].index + 1, page.near

    # The node may not have synced what was just read. After a power loss it would write other records there.
    def _sync_segments(self) -> None:
        for name in segment_names(self._files):
            with suppress(FileNotFoundError), (self._directory / name).open("rb") as file:
                if not os.fstatvfs(file.fileno()).f_flag & os.ST_RDONLY:
                    os.fdatasync(file.fileno())
