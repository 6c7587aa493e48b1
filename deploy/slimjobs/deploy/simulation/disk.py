"""The data directory of a simulated node: real files that are never synced, and that age in virtual time."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Final

from slimjobs.core.node.history.live import LiveHistory
from slimjobs.deploy.simulation.timeline import SECOND, Timeline
from slimjobs.eventlog.storage.errors import DiskFailed
from slimjobs.eventlog.storage.files import Buffer, DirectoryOnDisk, Volume

VOLUME: Final = Volume(1 << 40, 1 << 40)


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
        return (now_ns - self._written_ns.get(self._stat(name).st_ino, now_ns)) / SECOND

    def sync(self, file: int) -> None:
        """Do nothing, since no file has to outlast the process."""

    def sync_names(self) -> None:
        """See `sync`."""


class OnDemandHistory(LiveHistory):
    """A history without a task of its own. It is written before each query, so it is never seen to lag."""

    async def reach(self, index: int) -> None:
        if self.is_open:  # after an outage, the file belongs to the next node
            self.catch_up()
