"""Spare files that hold blocks and inodes, so that the runner can record the end of a job that has filled its disk.

A spare is overwritten in place and renamed. That allocates nothing, so a job that still writes cannot take the space.
All methods block, and may be called from any thread.
"""

from __future__ import annotations

import os
import threading
from contextlib import suppress
from pathlib import Path
from typing import Final

from slimjobs.eventlog.storage.files import OUT_OF_SPACE, PRIVATE_DIRECTORY_MODE, PRIVATE_FILE_MODE

SPARE_FILES: Final = 32
SPARE_BYTES: Final = 8 * 1024

MIN_FREE_BYTES: Final = 2 * SPARE_FILES * SPARE_BYTES
MIN_FREE_INODES: Final = 2 * SPARE_FILES
"""With fewer free bytes or inodes, the disk counts as full.

These minimums are larger than the reserve, so the disk still counts as full when the spares have been used up.
"""


class Reserve:
    """The spares in a folder. It has none before the first `refill`."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._lock = threading.Lock()

    def refill(self) -> str:
        """Replace the used spares if there is space. Returns the `disk_fault` of a full disk, and raises nothing."""
        try:
            system = os.statvfs(self._folder.parent)
            # A total of 0 means that the file system has no such limit.
            if system.f_blocks and system.f_bavail * system.f_frsize < MIN_FREE_BYTES:
                return "is full"
            if system.f_files and system.f_favail < MIN_FREE_INODES:
                return "has run out of inodes"
            with self._lock:
                for name in set(map(str, range(SPARE_FILES))).difference(self._names()):
                    self._create(self._folder / name)
        except OSError as error:
            if error.errno in OUT_OF_SPACE:  # a quota, which statvfs may not show
                return "is full"
        return ""

    def write(self, path: str, content: bytes) -> bool:
        """Write `content` into a spare, and rename that to `path`. False if that fails. The caller syncs the directory.

        A spare may be too small, or on a file system that copies on write. Removing it then makes room for the next.
        """
        needed = len(content) // SPARE_BYTES + 1
        with self._lock:
            names = self._names()
            for name in names[: needed + 1] if needed <= len(names) else ():
                try:
                    _overwrite(self._folder / name, content)
                    (self._folder / name).rename(path)
                    return True
                except OSError:
                    with suppress(OSError):
                        (self._folder / name).unlink()
        return False

    def _names(self) -> list[str]:
        try:
            return os.listdir(self._folder)
        except OSError:
            return []

    def _create(self, spare: Path) -> None:
        self._folder.mkdir(PRIVATE_DIRECTORY_MODE, exist_ok=True)
        fd = os.open(spare, os.O_WRONLY | os.O_CREAT, PRIVATE_FILE_MODE)
        try:
            os.posix_fallocate(fd, 0, SPARE_BYTES)
        except OSError:
            spare.unlink()
            raise
        finally:
            os.close(fd)


def _overwrite(spare: Path, content: bytes) -> None:
    with spare.open("r+b") as file:
        file.write(content)
        file.truncate()
        os.fdatasync(file.fileno())
