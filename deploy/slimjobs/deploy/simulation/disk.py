"""The data directory of a simulated node: real files that are never synced, and that age in virtual time."""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path
from typing import Final, TypeVar

from slimjobs.core.node.history.api import HistoryQueries
from slimjobs.core.node.history.conditions import ALL_ROWS
from slimjobs.core.node.history.limits import BoundedWriter, NodeState
from slimjobs.core.node.history.live import LiveHistory
from slimjobs.core.node.history.reader import HistoryReader
from slimjobs.deploy.simulation.timeline import SECOND, Timeline
from slimjobs.eventlog.storage.errors import DiskFailed
from slimjobs.eventlog.storage.files import Buffer, DirectoryOnDisk, Volume

VOLUME: Final = Volume(1 << 40, 1 << 40)

_T = TypeVar("_T")


class VirtualDirectory(DirectoryOnDisk):
    """A directory on a volume that always seems empty."""

    def __init__(self, directory: Path, timeline: Timeline) -> None:
        super().__init__(directory)
        self._timeline = timeline
        self._written_ns: dict[int, int] = {}  # by inode, which a rename keeps

    def volume(self) -> Volume:
        return VOLUME

    def write(self, file: int, content: Buffer, offset: int) -> None:
        super().write(file, content, offset)
        self._written_ns[os.fstat(file).st_ino] = self._timeline.now_ns

    def allocate(self, file: int, size: int) -> None:
        try:
            super().allocate(file, size)
        except OSError as error:  # the node would go on and refuse work, which would falsify the result
            raise DiskFailed(f"{self.location}: {error.strerror}") from error

    def age_seconds(self, name: str) -> float:
        now_ns = self._timeline.now_ns
        return (now_ns - self._written_ns.get(os.stat(self._directory / name).st_ino, now_ns)) / SECOND

    def sync(self, file: int) -> None:
        """Nothing has to outlast the process."""

    def sync_names(self) -> None:
        """See `sync`."""


class OnDemandHistory(LiveHistory):
    """A history without a task of its own. It is written before each query, so it is never seen to lag."""

    def catch_up(self) -> None:
        """Store all committed records, and apply the limits."""
        node = self._node_state()
        has_more = node.through > 0
        while has_more:
            self._index, has_more = self._step(node)
            self._is_starting = self._is_rebuilding = False
        self._report()

    def read_now(self, query: Callable[[HistoryQueries], _T]) -> _T:
        """Query all committed records as an administrator, without letting another task move the time."""
        self.catch_up()
        with self._connections.borrow() as connection:
            return query(HistoryReader(connection, ALL_ROWS))

    def close(self) -> None:
        self._close()

    async def _reach(self, index: int) -> None:
        if self._writer is not None:  # after an outage, the file belongs to the next node
            self.catch_up()

    def _open(self, node: NodeState) -> BoundedWriter:
        writer = super()._open(node)
        writer.tables.connection.execute("PRAGMA synchronous = OFF")
        return writer
