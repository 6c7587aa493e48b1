"""What a node offers to the route of full backups."""

from __future__ import annotations

from collections.abc import AsyncGenerator
from typing import Protocol

from slimjobs.eventlog.raft.types import Index


class BackupUnavailable(Exception):
    """This node cannot send a backup now. The message says why, in sentences for users."""


class BackupService(Protocol):
    """The full backups of a running node."""

    async def open(self, committed: Index) -> AsyncGenerator[bytes, None]:
        """The bytes of a backup that has at least the log up to `committed`.

        Raises `BackupUnavailable` or `HistoryError`. A later failure is reported in the bytes.
        """


class NoBackups:
    """The backups of a node that was assembled without a directory."""

    async def open(self, committed: Index) -> AsyncGenerator[bytes, None]:
        """See `BackupService`."""
        raise BackupUnavailable("This node has no data directory.")
