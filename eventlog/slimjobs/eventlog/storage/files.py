"""The interface between storage and the operating system: one directory of flat files.

Callers use `sync` to make a file's contents durable, and `sync_names` for creations, renames and removals. A simulated
implementation may lose or tear whatever was not synced. `DirectoryOnDisk` is the real one.
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import os
import sys
import time
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Final, NamedTuple, Protocol

from slimjobs.eventlog import paths
from slimjobs.eventlog.storage.descriptors import OUT_OF_DESCRIPTORS, with_descriptor
from slimjobs.eventlog.storage.errors import DirectoryLocked

OUT_OF_SPACE: Final = frozenset({errno.ENOSPC, errno.EDQUOT, errno.EFBIG})
"""A full disk, an exhausted quota, or a limit on file sizes. These are transient; the disk has not failed."""

TRANSIENT_ERRORS: Final = OUT_OF_SPACE | OUT_OF_DESCRIPTORS

TEMPORARY_SUFFIX: Final = ".new"
"""The suffix of a file that `write_atomically` has not renamed yet."""

PRIVATE_DIRECTORY_MODE: Final = 0o700

PRIVATE_FILE_MODE: Final = 0o600
"""The mode of files that may contain environment variables, and so secrets."""

LOCK: Final = "lock"

Buffer = bytes | bytearray | memoryview


class Volume(NamedTuple):
    """The size of the volume that holds a directory, and how much of it this process may still write, in bytes.

    Both include the `allowance`: space beyond the limit, which a directory that is too large gets for its compaction.
    """

    total: int
    free: int
    allowance: int = 0
    scanned_at: float | None = None
    """If `free` is based on an earlier scan of folders, when that scan began (`time.monotonic`).

    Writes since then may not be counted.
    """


class Files(Protocol):
    """One directory. Errors are the operating system's `OSError`; names are plain, without folders."""

    @property
    def location(self) -> str:
        """The path of the directory, for messages."""

    def prepare(self) -> None:
        """Creates the directory if it is missing, durably."""

    def lock(self) -> int:
        """Locks the directory while the descriptor, or a child's copy of it, is open. Raises `DirectoryLocked`."""

    def unlock(self, descriptor: int) -> None: ...

    def names(self) -> list[str]:
        """The names of all files, sorted."""

    def open(self, name: str) -> int:
        """Opens an existing file for reading. Raises `FileNotFoundError`."""

    def open_writable(self, name: str) -> int:
        """Opens a file for reading and writing, and creates it if it is missing."""

    def close(self, file: int) -> None: ...

    def size(self, file: int) -> int: ...

    def size_of(self, name: str) -> int: ...

    def volume(self) -> Volume:
        """The space at this moment. A write may fail earlier, because of a quota or another writer."""

    def read(self, file: int, length: int, offset: int) -> bytes:
        """Returns `length` bytes from `offset`, or fewer if the file ends before."""

    def write(self, file: int, content: Buffer, offset: int) -> None:
        """Writes all of `content` at `offset`."""

    def allocate(self, file: int, size: int) -> None:
        """Reserves space up to `size`, filled with zeros, so that later writes within it find space."""

    def truncate(self, file: int, size: int) -> None: ...

    def sync(self, file: int) -> None:
        """Returns when the file's contents and size are durable. After an error, their state is unknown."""

    def sync_names(self) -> None:
        """Returns when creations, renames and removals are durable."""

    def folders(self) -> list[str]:
        """The names of all folders in the directory, sorted. Their contents are ignored."""

    def move_into(self, folder: str, name: str) -> None:
        """Moves a file into a folder of the directory, durably, and creates the folder if it is missing."""

    def rename(self, name: str, to: str) -> None: ...

    def remove(self, name: str) -> None: ...

    def age_seconds(self, name: str) -> float:
        """The time since the file was last written."""


@contextlib.contextmanager
def open_file(files: Files, name: str, *, writable: bool = False) -> Iterator[int]:
    """Opens a file for the duration of the block. A writable one is created if it is missing."""
    file = files.open_writable(name) if writable else files.open(name)
    try:
        yield file
    finally:
        files.close(file)


class DirectoryOnDisk:
    """A directory of a local file system."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory

    @property
    def location(self) -> str:
        return str(self._directory)

    def prepare(self) -> None:
        make_directory(self._directory)

    def lock(self) -> int:
        descriptor = os.open(self._directory / LOCK, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o644)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            holder = os.pread(descriptor, 20, 0).strip()
            os.close(descriptor)
            raise DirectoryLocked(self.location, int(holder) if holder.isdigit() else None) from None
        os.ftruncate(descriptor, 0)
        os.pwrite(descriptor, b"%d\n" % os.getpid(), 0)
        return descriptor

    def unlock(self, descriptor: int) -> None:
        # Closes without LOCK_UN, so that a child that inherited the descriptor keeps holding the directory.
        os.close(descriptor)

    def names(self) -> list[str]:
        return sorted(entry.name for entry in self._entries() if entry.is_file(follow_symlinks=False))

    def open(self, name: str) -> int:
        return with_descriptor(lambda: os.open(self._directory / name, os.O_RDONLY | os.O_CLOEXEC))

    def open_writable(self, name: str) -> int:
        return with_descriptor(
            lambda: os.open(self._directory / name, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, PRIVATE_FILE_MODE)
        )

    def close(self, file: int) -> None:
        os.close(file)

    def size(self, file: int) -> int:
        return os.fstat(file).st_size

    def size_of(self, name: str) -> int:
        return self._stat(name).st_size

    def volume(self) -> Volume:
        system = os.statvfs(self._directory)
        if not system.f_blocks:  # ramfs, a tmpfs without a size, and some FUSE file systems
            return Volume(sys.maxsize, sys.maxsize)
        return Volume(system.f_blocks * system.f_frsize, system.f_bavail * system.f_frsize)

    def read(self, file: int, length: int, offset: int) -> bytes:
        content = os.pread(file, length, offset)
        while len(content) < length and (more := os.pread(file, length - len(content), offset + len(content))):
            content += more
        return content

    def write(self, file: int, content: Buffer, offset: int) -> None:
        written = os.pwrite(file, content, offset)
        while written < len(content):
            written += os.pwrite(file, memoryview(content)[written:], offset + written)

    def allocate(self, file: int, size: int) -> None:
        os.posix_fallocate(file, 0, size)

    def truncate(self, file: int, size: int) -> None:
        os.ftruncate(file, size)

    def sync(self, file: int) -> None:
        os.fdatasync(file)

    def sync_names(self) -> None:
        sync_directory(self._directory)

    def folders(self) -> list[str]:
        return sorted(entry.name for entry in self._entries() if entry.is_dir(follow_symlinks=False))

    def move_into(self, folder: str, name: str) -> None:
        (self._directory / folder).mkdir(exist_ok=True)
        os.rename(self._directory / name, self._directory / folder / name)
        sync_directory(self._directory / folder)
        sync_directory(self._directory)

    def rename(self, name: str, to: str) -> None:
        os.rename(self._directory / name, self._directory / to)

    def remove(self, name: str) -> None:
        os.unlink(self._directory / name)

    def age_seconds(self, name: str) -> float:
        return max(0.0, time.time() - self._stat(name).st_mtime)

    def _stat(self, name: str) -> os.stat_result:
        return os.stat(f"{self._directory}/{name}")  # joining a `Path` takes longer than the system call

    def _entries(self) -> Iterator[os.DirEntry[str]]:
        return with_descriptor(lambda: os.scandir(self._directory))


def make_directory(directory: Path, mode: int = 0o777) -> None:
    """Creates a directory and its missing parents, durably; `mode` applies only to itself. Raises OSError."""
    missing = [folder for folder in (directory, *directory.parents) if not paths.exists(folder)]
    directory.mkdir(mode, parents=True, exist_ok=True)
    for folder in reversed(missing):
        sync_directory(folder.parent)


def sync_directory(directory: Path) -> None:
    """Makes creations, renames and removals in a directory durable."""
    descriptor = with_descriptor(lambda: os.open(directory, os.O_RDONLY | os.O_DIRECTORY))
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def write_atomically(path: Path, content: bytes | Iterable[bytes]) -> None:
    """Replaces the content of a file atomically and durably, readable by its owner only. Creates missing folders.

    Raises OSError. A crash leaves the old or the new file, and perhaps a temporary one whose name ends in
    `TEMPORARY_SUFFIX`; the next write replaces it.
    """
    make_directory(path.parent, PRIVATE_DIRECTORY_MODE)
    new = path.with_name(f".{path.name}{TEMPORARY_SUFFIX}")
    descriptor = os.open(new, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, PRIVATE_FILE_MODE)
    with open(descriptor, "wb") as file:
        file.writelines([content] if isinstance(content, bytes) else content)
        file.flush()
        os.fdatasync(descriptor)
    new.rename(path)
    sync_directory(path.parent)
