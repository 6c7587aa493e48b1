"""A data directory with a size limit that its file system does not show (`SlimData__MaxBytes`).

It behaves like a volume of that size: `volume` reports what is left, and a write beyond the limit fails with EDQUOT.
Everything below the directory counts, also the folders that others write, such as the runner's.
"""

from __future__ import annotations

import contextlib
import errno
import os
import time
from pathlib import Path
from typing import Final

from slimjobs.eventlog.storage.files import Buffer, DirectoryOnDisk, Volume

SCAN_PAUSE_FACTOR: Final = 20
"""A scan of the folders is reused for this multiple of its own duration, because they may hold thousands of files."""

_BLOCK_BYTES: Final = 512


class LimitedDirectory(DirectoryOnDisk):
    """An existing directory that may take `max_bytes`.

    Compaction writes a snapshot before it removes anything. So a directory that is already above the limit may grow by
    half the limit, and that allowance is withdrawn as the directory shrinks.
    """

    def __init__(self, directory: Path, max_bytes: int) -> None:
        super().__init__(directory)
        self._max_bytes = max_bytes
        self._scan = 0, 0.0  # the bytes in folders, and when they were counted
        self._next_scan = 0.0
        used, _ = self._measure()
        self._limit = max_bytes if used <= max_bytes else used + max_bytes // 2

    def volume(self) -> Volume:
        used, scanned_at = self._measure()
        self._limit = max(self._max_bytes, min(self._limit, used + self._max_bytes // 2))
        real = super().volume()
        total = min(real.total, self._limit)
        return Volume(total, min(real.free, max(0, self._limit - used)), max(0, total - self._max_bytes), scanned_at)

    def write(self, file: int, content: Buffer, offset: int) -> None:
        self._check_growth(file, offset + len(content))
        super().write(file, content, offset)

    def allocate(self, file: int, size: int) -> None:
        self._check_growth(file, size)
        super().allocate(file, size)

    # Snapshots are written in the event loop, so this does not scan the folders.
    def _check_growth(self, file: int, size: int) -> None:
        growth = size - self.size(file)
        if growth > 0 and self._file_bytes() + self._scan[0] + growth > self._limit:
            raise OSError(errno.EDQUOT, "SlimData__MaxBytes is reached")

    def _measure(self) -> tuple[int, float]:
        """The used bytes, and when the scan of the folders began. Several threads call this."""
        folder_bytes, scanned_at = self._scan
        if (began := time.monotonic()) >= self._next_scan:
            folder_bytes, scanned_at = sum(_tree_bytes(self._directory / folder) for folder in self.folders()), began
            ended = time.monotonic()
            self._scan, self._next_scan = (folder_bytes, began), ended + SCAN_PAUSE_FACTOR * (ended - began)
        return self._file_bytes() + folder_bytes, scanned_at

    def _file_bytes(self) -> int:
        return sum(_allocated_bytes(self._directory / name) for name in self.names())


def _tree_bytes(folder: Path) -> int:
    """The space of all readable files below a folder."""
    return sum(_allocated_bytes(f"{parent}/{name}") for parent, _, names in os.walk(folder) for name in names)


# A file system that compresses, or allocates late, reports fewer blocks than the file may come to need.
def _allocated_bytes(path: Path | str) -> int:
    with contextlib.suppress(FileNotFoundError, PermissionError):
        status = os.lstat(path)
        return max(status.st_size, status.st_blocks * _BLOCK_BYTES)
    return 0
