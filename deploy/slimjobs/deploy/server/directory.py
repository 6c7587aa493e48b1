"""The data directory of a process: creates it if it is missing, and explains in one line why it cannot be used."""

from __future__ import annotations

import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

from slimjobs.core.node.lock import acquire_with_retry
from slimjobs.eventlog.storage.files import LOCK, DirectoryOnDisk
from slimjobs.eventlog.storage.limited import LimitedDirectory


class DirectoryUnusable(Exception):
    """The directory cannot be created or written. The message is for the operator who configured it."""

    def __init__(self, directory: Path, reason: str) -> None:
        super().__init__(f"SlimData__Directory: {directory} cannot be used: {reason}")
        self.directory = directory


def prepare_directory(directory: Path, max_bytes: int | None = None) -> DirectoryOnDisk:
    """Create the directory if it is missing. It may take up to `max_bytes`. Raises `DirectoryUnusable`."""
    files = DirectoryOnDisk(directory)
    try:
        files.prepare()
    except OSError as error:
        raise DirectoryUnusable(directory, error.strerror or str(error)) from error
    if not os.access(directory, os.R_OK | os.W_OK | os.X_OK):
        raise DirectoryUnusable(directory, "this user has no write permission")
    lock = directory / LOCK
    if lock.exists() and not os.access(lock, os.R_OK | os.W_OK):
        raise DirectoryUnusable(directory, "it contains files of another user, which this user cannot write")
    return files if max_bytes is None else LimitedDirectory(directory, max_bytes)


@asynccontextmanager
async def lock_directory(directory: Path) -> AsyncIterator[int]:
    """Lock the directory during the block. Yields the descriptor. Raises `DirectoryUnusable`, `DirectoryLocked`."""
    files = prepare_directory(directory)
    descriptor = await acquire_with_retry(files.lock)
    try:
        yield descriptor
    finally:
        files.unlock(descriptor)
