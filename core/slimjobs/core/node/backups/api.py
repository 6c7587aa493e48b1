"""What a node offers to the routes of full backups and of snapshots."""

from __future__ import annotations

from collections.abc import AsyncGenerator
from typing import Protocol

import msgspec

from slimjobs.eventlog.raft.types import Index


class BackupUnavailable(Exception):
    """This node cannot send a backup now. The message says why, in sentences for users."""


class SnapshotPage(msgspec.Struct, frozen=True, rename="pascal"):
    """Bytes of the file of the snapshot at `Index`, which has `Size` bytes. `Size` is 0 if there is no snapshot."""

    cluster: str
    event_level: int
    index: int
    size: int
    content: bytes


class BackupService(Protocol):
    """The full backups of a running node."""

    async def open(self, committed: Index) -> AsyncGenerator[bytes]:
        """The bytes of a backup that has at least the log up to `committed`.

        Raises `BackupUnavailable` or `HistoryError`. A later failure is reported in the bytes.
        """

    async def snapshot(self, first: int, offset: int) -> SnapshotPage:
        """A page of the oldest committed snapshot from this index on. Raises `BackupUnavailable`."""


class NoBackups:
    """The backups of a node that was assembled without a directory."""

    async def open(self, committed: Index) -> AsyncGenerator[bytes]:
        """See `BackupService`."""
        raise BackupUnavailable("This node has no data directory.")

    async def snapshot(self, first: int, offset: int) -> SnapshotPage:
        """See `BackupService`."""
        return SnapshotPage("", 0, 0, 0, b"")
