"""The data directory of a process: creates it if it is missing, and explains in one line why it cannot be used.

The default, `./data`, may be a project's own folder. Its files stay as they are: if one of them has a name that a new
node or runner needs, that process does not start.
"""

from __future__ import annotations

import os
import shlex
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Final

from slimjobs.core.node.lock import acquire_with_retry
from slimjobs.eventlog import paths
from slimjobs.eventlog.storage.directory import UNFINISHED_RECOVERY
from slimjobs.eventlog.storage.files import LOCK, DirectoryOnDisk
from slimjobs.eventlog.storage.limited import LimitedDirectory
from slimjobs.eventlog.storage.own_files import foreign_files, is_foreign, is_founded

RUNNER_FOLDER: Final = "runner"
"""The folder of a node's own runner, inside the node's directory."""

_RUNNER_NAMES: Final = ("boot-id", "id", "objects", "outputs", "reserve", "results", "services", "stored-output.db")


class DirectoryUnusable(Exception):
    """The directory cannot be created or written. The message is for the operator who configured it."""

    def __init__(self, directory: Path, reason: str) -> None:
        super().__init__(f"SlimData__Directory: {directory} cannot be used: {reason}")
        self.directory = directory


def prepare_directory(directory: Path, max_bytes: int | None = None) -> DirectoryOnDisk:
    """Create a node's directory if it is missing. It may take up to `max_bytes`. Raises `DirectoryUnusable`."""
    files = _create(directory)
    _refuse_foreign_files(directory, _in_the_way_of_a_node)
    return files if max_bytes is None else LimitedDirectory(directory, max_bytes)


def prepare_runner_directory(directory: Path) -> None:
    """Create a shared runner's directory if it is missing. Raises `DirectoryUnusable`."""
    _create(directory)
    _refuse_foreign_files(directory, _in_the_way_of_a_runner)


def _refuse_foreign_files(directory: Path, find: Callable[[Path], list[str]]) -> None:
    try:
        names = find(directory)
    except OSError as error:
        raise DirectoryUnusable(directory, f"{error.filename}: {error.strerror}") from error
    if names:
        raise DirectoryUnusable(
            directory,
            f"slimjobs needs the names of files that it did not create ({', '.join(names)}); nothing was changed. "
            f"Choose another directory, as with --directory {shlex.quote(str(directory / 'slimjobs'))}",
        )


def _in_the_way_of_a_node(directory: Path) -> list[str]:
    if is_founded(directory) or paths.is_dir(directory / UNFINISHED_RECOVERY):
        return []
    runner = directory / RUNNER_FOLDER
    if os.path.lexists(runner) and not paths.is_dir(runner):
        return [*foreign_files(directory), RUNNER_FOLDER]
    return [*foreign_files(directory), *(f"{RUNNER_FOLDER}/{name}" for name in _in_the_way_of_a_runner(runner))]


def _in_the_way_of_a_runner(directory: Path) -> list[str]:
    lock = directory / LOCK
    if is_foreign(lock):
        return [LOCK]
    if any(directory.glob("objects/*-slimfaas-job-*.json")):
        return []  # a runner has runs here
    # A runner creates these three first. Two are enough, since an operator may have deleted one.
    if sum((paths.exists(lock), paths.is_dir(directory / "objects"), paths.is_dir(directory / "reserve"))) >= 2:
        return []
    return [name for name in _RUNNER_NAMES if _has_content(directory / name)]


def _has_content(path: Path) -> bool:
    """Whether this is a file, or a folder that is not empty."""
    return bool(os.listdir(path)) if paths.is_dir(path) else os.path.lexists(path)


def _create(directory: Path) -> DirectoryOnDisk:
    files = DirectoryOnDisk(directory)
    try:
        files.prepare()
    except OSError as error:
        raise DirectoryUnusable(directory, error.strerror or str(error)) from error
    if not os.access(directory, os.R_OK | os.W_OK | os.X_OK):
        raise DirectoryUnusable(directory, "this user has no write permission")
    lock = directory / LOCK
    if paths.exists(lock) and not os.access(lock, os.R_OK | os.W_OK):
        raise DirectoryUnusable(directory, "it contains files of another user, which this user cannot write")
    return files


@asynccontextmanager
async def lock_directory(directory: Path) -> AsyncIterator[int]:
    """Lock the directory during the block. Yields the descriptor. Raises `DirectoryUnusable`, `DirectoryLocked`."""
    files = _create(directory)
    descriptor = await acquire_with_retry(files.lock)
    try:
        yield descriptor
    finally:
        files.unlock(descriptor)
