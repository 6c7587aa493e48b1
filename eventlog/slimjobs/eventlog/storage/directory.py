"""The data directory as a whole: creating it, cleaning it up at startup, and setting it aside when damaged.

A node that is one of several can continue without its damaged files, because the others have the data. The files are
kept for inspection in a folder inside the directory (which may be a mount point), and the directory is created again
with a new incarnation. A node whose directory ever had any data, even damaged, never founds a cluster.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from typing import Final

from slimjobs.eventlog.raft.types import Index
from slimjobs.eventlog.storage.errors import Damage, UnfinishedRecovery
from slimjobs.eventlog.storage.files import LOCK, Files
from slimjobs.eventlog.storage.identity import IDENTITY, TEMPORARY, Identity, write_identity
from slimjobs.eventlog.storage.log_start import log_start_names
from slimjobs.eventlog.storage.own_files import DAMAGED_FOLDER, is_own_name
from slimjobs.eventlog.storage.recovery import truncate_torn_tail
from slimjobs.eventlog.storage.recovery_point import RecoveryPoint
from slimjobs.eventlog.storage.segments import segment_names
from slimjobs.eventlog.storage.slots import HARD_STATE, MARKER, HardStateFile, MarkerFile, create_slots
from slimjobs.eventlog.storage.snapshots import mark_damaged, snapshot_indices, snapshot_name

UNFINISHED_RECOVERY: Final = "unfinished-recovery"
"""The folder in which a directory is built from a backup. While it exists, the directory may be incomplete."""


@contextlib.contextmanager
def locked(files: Files) -> Iterator[int]:
    """Locks the directory. The lock stays held after the block, unless the block raises.

    Raises `DirectoryLocked` or `UnfinishedRecovery`.
    """
    files.prepare()
    lock = files.lock()
    try:
        if UNFINISHED_RECOVERY in files.folders():
            raise UnfinishedRecovery(files.location)
        yield lock
    except BaseException:
        files.unlock(lock)
        raise


def create_if_missing(files: Files, new_incarnation: str) -> bool:
    """Creates the files of a new directory. Returns whether it was new. After a crash in between, this starts over."""
    if IDENTITY in files.names():
        return False
    if segment_names(files) or snapshot_indices(files):
        at = f"{files.location}/{IDENTITY}"
        raise Damage(at, 0, "no file, although there is a log", "the line that names format and incarnation")
    for name in log_start_names(files):
        files.remove(name)
    identity = Identity(new_incarnation)
    create_slots(files, HARD_STATE, identity.key)
    create_slots(files, MARKER, identity.key)
    files.sync_names()
    write_identity(files, identity)
    return True


def clean_up(files: Files, start: RecoveryPoint, hard_state: HardStateFile, marker: MarkerFile) -> None:
    """Removes what a crash left behind. Call it after all checks: it makes the first change to the disk."""
    hard_state.repair()
    marker.repair()
    for index, _ in start.damaged:
        mark_damaged(files, index)
    for name in files.names():
        if name.endswith(TEMPORARY) and is_own_name(name):
            files.remove(name)
    truncate_torn_tail(files, start.scanned)


# Release 0.1.0 wrote segments of 8 MiB on any volume, and took a snapshot at every checkpoint. A snapshot in the middle
# of the first segment lets no segment be removed. On a small volume it can leave no space for a later, useful one.
def remove_redundant_snapshots(files: Files, start: RecoveryPoint, segment_bytes: int) -> tuple[Index, ...]:
    """Frees space in a full directory of release 0.1.0 by removing its snapshots. Returns their indices.

    They are removed only if the log reaches back to index 1, so that it can rebuild the state. Call it after
    `clean_up`, when the log is verified and durable.
    """
    if start.snapshot is None or start.restarts or log_start_names(files):
        return ()
    segments, following = start.scanned.segments, start.snapshot.header.index + 1
    is_mid_segment = not segments.before(following) and start.scanned.chain.next_index > following
    if segments.first_index != 1 or not is_mid_segment or files.volume().free >= segment_bytes:
        return ()
    indices = tuple(snapshot_indices(files))
    for index in indices:
        files.remove(snapshot_name(index))
    return indices


def set_aside_folders(files: Files) -> list[str]:
    """The folders with files of damaged directories."""
    return [name for name in files.folders() if DAMAGED_FOLDER.fullmatch(name)]


# If a crash interrupts this, there is an identity without a hard state, which is damage, so the next start sets the
# rest aside. If the log were moved first, the rest could look like a directory that never had a log.
def set_aside(files: Files) -> str:
    """Moves the node's files into a new folder of its damaged directory, which must be locked. Returns the name.

    Nothing is deleted. The lock stays, because it is held. So do folders, and files such as Compose's `tokens`.
    """
    number = max((int(folder.removeprefix("damaged-")) for folder in set_aside_folders(files)), default=0) + 1
    folder = f"damaged-{number}"
    names = [name for name in files.names() if is_own_name(name) and name not in {LOCK, HARD_STATE, IDENTITY}]
    present = set(files.names())
    for name in (HARD_STATE, *names, IDENTITY):
        if name in present:
            files.move_into(folder, name)
    return folder
