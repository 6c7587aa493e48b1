"""Decides when a large folder must be read again. Reading 1,000 files every second takes 6 % of a processor.

Only the content decides whether the configuration has changed. The files' metadata tells when to look at it: an edit
changes a file's ctime, also with `cp -p`, and a swapped link leads to another inode. The times are never compared with
a clock, which may be set back or differ from a file server's.

Metadata can miss an edit, so two rules read the folder anyway:

- Two edits within one tick of the file system's clock leave the same times. So reading goes on until a tick has passed.
- A network file system caches metadata, and a write through `mmap` may change none. So all is read again now and then.
"""

from __future__ import annotations

import math
import os
from operator import attrgetter
from pathlib import Path
from typing import Final

from slimjobs.core.configuration.document.texts import is_read_in_folder

READS_PER_POLL: Final = 10
CHECKS_PER_POLL: Final = 500
"""The average number of files whose metadata one poll checks. `READS_PER_POLL` is the number that it reads."""

EQUAL_READS: Final = 3
"""Polls are a second apart, so this many span the longest tick of a file system, the two seconds of FAT."""

_METADATA: Final = attrgetter("st_dev", "st_ino", "st_mode", "st_size", "st_mtime_ns", "st_ctime_ns")


class FolderWatch:
    """Call `needs_read` at each poll, and `note_read` after each read. A few files are read at every poll."""

    def __init__(self, folder: Path | None) -> None:
        self._folder = folder
        self._files = 0
        self._metadata: int | None = None
        self._equal_reads = 0
        self._polls_since_read = 0

    def needs_read(self) -> bool:
        """Whether the content may differ from the last read. Blocks on the disk."""
        if self._folder is None or self._files <= READS_PER_POLL:
            return True
        self._polls_since_read += 1
        is_due = self._equal_reads < EQUAL_READS or self._polls_since_read * READS_PER_POLL >= self._files
        if not is_due and self._polls_since_read % math.ceil(self._files / CHECKS_PER_POLL):
            return False
        metadata = _hash_metadata(self._folder)
        if metadata is None or metadata != self._metadata:
            self._metadata = metadata
            self._equal_reads = 0
            return True
        return is_due

    def note_read(self, files: int, *, is_repeated: bool) -> None:
        """Record how many files were read, and whether they equal the read before. A failed read has none."""
        self._files = files
        self._equal_reads = self._equal_reads + 1 if is_repeated else 1
        self._polls_since_read = 0


def _hash_metadata(folder: Path) -> int | None:
    """One number for the names and metadata of the folder's configuration files, or None after an error."""
    try:
        descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)  # saves resolving the folder's path for each file
        try:
            with os.scandir(descriptor) as entries:
                return sum(
                    hash((entry.name, _METADATA(entry.stat()))) for entry in entries if is_read_in_folder(entry.name)
                )
        finally:
            os.close(descriptor)
    except OSError:
        return None
