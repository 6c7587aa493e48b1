"""`slimjobs cluster recover --from`: makes a data directory from a full backup (see `backups.blocks`).

The directory is built in a folder inside it, since it may be a mount point. Then the files are moved up, and the folder
is removed. No node starts while that folder exists, and another recovery starts over.
"""

from __future__ import annotations

import shutil
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from itertools import groupby
from pathlib import Path
from typing import Final

from slimjobs.core.node.backups.blocks import Block, BlockKind, BlockReader, BrokenBackup, NewerBackup
from slimjobs.core.node.backups.recovery import Recovered, opened_storage, recover_directory
from slimjobs.core.node.history.offline import restore_history
from slimjobs.eventlog import paths
from slimjobs.eventlog.events.levels import EVENT_LEVEL
from slimjobs.eventlog.raft import Entry, HardState, Index
from slimjobs.eventlog.storage.directory import UNFINISHED_RECOVERY
from slimjobs.eventlog.storage.errors import OutOfSpace
from slimjobs.eventlog.storage.files import LOCK, DirectoryOnDisk, open_file
from slimjobs.eventlog.storage.identity import IDENTITY
from slimjobs.eventlog.storage.own_files import is_foreign, is_own_name
from slimjobs.eventlog.storage.requests import SnapshotRefused
from slimjobs.eventlog.storage.store import DEFAULTS, Storage, StorageOptions

_IGNORED: Final = frozenset({LOCK, "lost+found"})
"""What a directory may have and still count as empty."""


class DirectoryNotEmpty(Exception):
    """The directory has data that a recovery would destroy. The message names some."""


def restore_directory(
    backup: BlockReader,
    directory: Path,
    name: str,
    options: StorageOptions = DEFAULTS,
    *,
    pauses: bool = False,
    holds_level: bool = False,
) -> Recovered:
    """Restore a backup into an empty or missing directory, for the node `name` as the only member of a new cluster.

    `pauses` and `holds_level` are those of `recover_directory`.

    After an error the directory is empty or missing again. Raises `BrokenBackup`, `DirectoryNotEmpty`, `HistoryError`,
    `OSError`, SQLite's errors and those of `recover_directory`.
    """
    if backup.begin.level > EVENT_LEVEL:
        level = backup.begin.level
        raise NewerBackup(f"it has event level {level}, but this version supports only {EVENT_LEVEL}: use a later one")
    with _staged(directory) as files:
        _unpack(backup, files)
        return recover_directory(files, options, name, is_backup=True, pauses=pauses, holds_level=holds_level)


@contextmanager
def _staged(directory: Path) -> Iterator[DirectoryOnDisk]:
    """Yield a staging folder inside `directory`. If the block succeeds, the folder's files are moved up."""
    files, staging = DirectoryOnDisk(directory), directory / UNFINISHED_RECOVERY
    existed = paths.exists(directory)
    _check_empty(directory)
    files.prepare()
    lock = files.lock()
    try:
        _check_empty(directory)
        try:
            staged = DirectoryOnDisk(staging)
            staged.prepare()
            _remove_files(files, staged)
            yield staged
            for each in sorted(set(staged.names()) - {LOCK}, key=lambda each: each == IDENTITY):
                with open_file(staged, each) as file:
                    staged.sync(file)
                (staging / each).rename(directory / each)
            files.sync_names()
        except BaseException:
            with suppress(OSError):  # what is left counts as an unfinished recovery
                _remove_files(files)
                shutil.rmtree(staging)
                files.remove(LOCK)
                if not existed:
                    directory.rmdir()
            raise
        shutil.rmtree(staging)
        files.sync_names()
    finally:
        files.unlock(lock)


def _check_empty(directory: Path) -> None:
    found = {each.name for each in directory.iterdir()} - _IGNORED if paths.exists(directory) else set()
    if UNFINISHED_RECOVERY in found:
        found -= {UNFINISHED_RECOVERY, *filter(is_own_name, DirectoryOnDisk(directory).names())}
    if is_foreign(directory / LOCK):
        found.add(LOCK)
    if found:
        raise DirectoryNotEmpty(f"{directory} is not empty: it has {', '.join(sorted(found)[:3])}")


def _remove_files(*directories: DirectoryOnDisk) -> None:
    for files in directories:
        for name in set(filter(is_own_name, files.names())) - {LOCK}:
            files.remove(name)
        files.sync_names()


def _unpack(backup: BlockReader, files: DirectoryOnDisk) -> None:
    """Write the directory of a node that has everything in the backup."""
    for kind, blocks in groupby(backup.blocks(), lambda block: block.kind):
        if kind is BlockKind.HISTORY:
            restore_history(Path(files.location), (block.payload for block in blocks))
            continue
        with opened_storage(files, StorageOptions()) as storage:
            if kind is BlockKind.SNAPSHOT:
                _install_snapshot(storage, Index(backup.begin.snapshot_index), blocks)
            else:
                _append_entries(storage, blocks)


def _install_snapshot(storage: Storage, index: Index, blocks: Iterable[Block]) -> None:
    offset = 0
    for block in blocks:
        if isinstance(saved := storage.save_chunk(index, offset, block.payload), SnapshotRefused):
            raise OutOfSpace(saved.reason)
        offset += len(block.payload)
    if isinstance(installed := storage.install(index), SnapshotRefused):
        raise BrokenBackup(installed.reason)
    storage.write_hard_state(HardState(installed.header.term))
    storage.append(None, [], restart_after=index)


def _append_entries(storage: Storage, blocks: Iterable[Block]) -> None:
    for block in blocks:
        entries = block.decode(list[Entry])
        storage.write_hard_state(HardState(entries[-1].term))
        storage.append(None, entries)
