"""A snapshot that is fetched from another node: written chunk by chunk beside the log, verified, then published.

Progress is the number of bytes saved. A chunk at any other offset is ignored, and the response says where to
continue. The file is temporary until it is published, so a restart loses it.
"""

from __future__ import annotations

from typing import Final

from slimjobs.eventlog.raft.types import Index
from slimjobs.eventlog.storage.errors import Damage
from slimjobs.eventlog.storage.files import TRANSIENT_ERRORS, Files, open_file
from slimjobs.eventlog.storage.identity import TEMPORARY
from slimjobs.eventlog.storage.requests import ChunkSaved, SnapshotInstalled, SnapshotRefused
from slimjobs.eventlog.storage.snapshots import SnapshotReader, publish_file, snapshot_name

_FETCHED: Final = ".fetched" + TEMPORARY


class SnapshotDownload:
    """The chunks of one snapshot; there is at most one such file at a time."""

    def __init__(self, files: Files) -> None:
        self._files = files
        self._index: Index | None = None
        self._received = 0

    def save(self, index: Index, offset: int, content: bytes) -> ChunkSaved | SnapshotRefused:
        """Writes a chunk at its offset, the first one into a new file. Returns a refusal if there is no space."""
        if offset == 0:
            self._discard()
        elif offset != self._received_for(index):
            return ChunkSaved(index, self._received_for(index))
        try:
            with open_file(self._files, _name(index), writable=True) as file:
                self._files.write(file, content, offset)
        except OSError as error:
            if error.errno not in TRANSIENT_ERRORS:
                raise
            self._index = index
            self._discard()
            return SnapshotRefused(index, f"a chunk of the snapshot could not be written: {error.strerror}")
        self._index, self._received = index, offset + len(content)
        return ChunkSaved(index, self._received)

    def install(self, index: Index) -> SnapshotInstalled | SnapshotRefused:
        """Publishes the fetched snapshot if it is valid, otherwise removes it and says why. Idempotent."""
        if snapshot_name(index) in self._files.names():
            self._discard()
            return SnapshotInstalled(SnapshotReader(self._files, index).header)
        if self._index != index:
            return SnapshotRefused(index, "no snapshot was fetched for this index")
        try:
            fetched = SnapshotReader(self._files, index, _name(index))
            fetched.verify()
        except Damage as damage:
            self._discard()
            return SnapshotRefused(index, f"the fetched snapshot is invalid: {damage.finding}")
        refused = publish_file(self._files, _name(index), index)
        self._index = None
        return refused or SnapshotInstalled(fetched.header)

    def drop_up_to(self, index: Index) -> None:
        """Removes an unfinished transfer that the snapshot of this index has made useless."""
        if self._index is not None and self._index <= index:
            self._discard()

    def _received_for(self, index: Index) -> int:
        return self._received if self._index == index else 0

    def _discard(self) -> None:
        if self._index is not None and _name(self._index) in self._files.names():
            self._files.remove(_name(self._index))
        self._index, self._received = None, 0


def _name(index: Index) -> str:
    return snapshot_name(index) + _FETCHED
