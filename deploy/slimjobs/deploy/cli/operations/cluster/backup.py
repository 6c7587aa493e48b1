"""`slimjobs cluster backup`: saves a full backup of a running cluster to a file, and verifies it while it arrives."""

from __future__ import annotations

import fcntl
import json
import os
import sys
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from datetime import timedelta
from pathlib import Path
from typing import BinaryIO, Final

import click
import msgspec

from slimjobs.client.gaps import describe_gap
from slimjobs.client.results import EPOCH
from slimjobs.core.node.backups.blocks import BlockKind, BlockReader, BrokenBackup
from slimjobs.deploy.cli.arguments.options import FileName, client_options
from slimjobs.deploy.cli.client import connect
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import print_stderr
from slimjobs.eventlog import paths
from slimjobs.eventlog.storage.files import PRIVATE_FILE_MODE, TEMPORARY_SUFFIX, sync_directory
from slimjobs.projections.history.gaps import gaps_of
from slimjobs.projections.history.views import HistoryStart

IDLE_SECONDS: Final = 60.0

SYNC_BYTES: Final = 4 * 1024 * 1024
"""Sync after this many bytes. Dirty pages count towards a pod's memory limit, and cannot be reclaimed."""


class _HistoryChunk(msgspec.Struct):
    """The one field of a HISTORY block that is read here: the periods that the backup lacks so far."""

    start: HistoryStart


@click.command("backup")
@click.argument("file", type=FileName(path_type=Path, dir_okay=False, allow_dash=True))
@client_options
def back_up_cluster(url: str, file: Path, as_json: bool) -> None:
    """Back up the state and the history to FILE ('-' is stdout).

    FILE is replaced only by a complete backup. If it is a backup of another cluster, it is kept as FILE.CLUSTER. It
    contains the values of variables, so only its owner may read it. 'slimjobs cluster recover --from FILE' restores it.
    """
    is_stdout = str(file) == "-"
    if is_stdout and sys.stdout.isatty():
        raise CommandError(ExitCode.USAGE, "a backup is binary: name a file, or redirect stdout")
    unchanged = "" if is_stdout else f"; {file} was not changed"
    try:
        if is_stdout:
            backup, start = _download(url, sys.stdout.buffer)
        else:
            backup, start = _save(url, file.resolve())
    except BrokenBackup as error:
        raise CommandError(ExitCode.FAILED, f"the backup failed{unchanged}: {error}") from None
    except OSError as error:  # also a closed pipe, which must not look like success here
        raise CommandError(ExitCode.FAILED, f"{file} cannot be written: {error.strerror}{unchanged}") from None
    cluster, index = backup.begin.cluster, backup.finish().index
    if as_json and not is_stdout:
        click.echo(json.dumps({"Cluster": cluster, "Index": index, "Bytes": backup.size}))
    else:
        print_stderr(f"slimjobs: backed up the cluster {cluster} up to index {index}, in {backup.size:,} bytes")
    for gap in gaps_of(start):
        period = (EPOCH + timedelta(milliseconds=each) for each in (gap.from_ms, gap.to_ms))
        print_stderr(f"slimjobs: in this backup, {describe_gap(*period)}")


def _save(url: str, file: Path) -> tuple[BlockReader, HistoryStart]:
    if paths.exists(file) and not paths.is_file(file):
        raise CommandError(ExitCode.USAGE, f"{file} is not a regular file; to write into a pipe, use '-'")
    temporary = file.with_name(f".{file.name}{TEMPORARY_SUFFIX}")
    with _exclusive(temporary) as target:
        previous = _cluster_of(file)
        backup, start = _download(url, target, SYNC_BYTES)
        os.fdatasync(target.fileno())
        # A scheduled backup also runs after all volumes were lost. Then the existing file is all that is left.
        if previous not in (None, backup.begin.cluster):
            kept = file.rename(file.with_name(f"{file.name}.{previous}"))
            print_stderr(f"slimjobs: the previous backup is of the cluster {previous}; it is kept as {kept}")
        temporary.rename(file)
    sync_directory(file.parent)
    return backup, start


@contextmanager
def _exclusive(path: Path) -> Iterator[BinaryIO]:
    """An empty, private file that no other backup writes. It is removed if the block fails."""
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_NOFOLLOW, PRIVATE_FILE_MODE)
    with open(descriptor, "wb") as file:
        is_own = False
        with suppress(BlockingIOError, FileNotFoundError):  # the other backup may just have renamed it
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
            is_own = os.path.samestat(os.fstat(descriptor), path.stat())
        if not is_own:
            raise CommandError(ExitCode.IN_USE, f"another backup is writing {path}")
        try:
            file.truncate()
            # Kubernetes may have given the pod's group access to the files of the volume.
            if os.fstat(descriptor).st_mode & 0o077:
                with suppress(PermissionError):  # network file systems may have fixed modes
                    os.fchmod(descriptor, PRIVATE_FILE_MODE)
            yield file
        except BaseException:
            path.unlink(missing_ok=True)
            raise


def _cluster_of(file: Path) -> str | None:
    """The cluster of the backup in this file; None if it is missing or empty. Raises `CommandError` for other files."""
    try:
        with file.open("rb") as existing:
            return BlockReader(existing.read).begin.cluster if existing.peek(1) else None
    except FileNotFoundError:
        return None
    except BrokenBackup as error:
        raise CommandError(ExitCode.FAILED, f"{file} is not replaced, since {error}; write to another file") from None


def _download(url: str, target: BinaryIO, sync_bytes: int | None = None) -> tuple[BlockReader, HistoryStart]:
    """Copy a backup to `target`. Also returns where its history begins. Raises `BrokenBackup` if it is incomplete."""
    received, unsynced = bytearray(), 0

    def read(length: int) -> bytes:
        nonlocal unsynced
        while len(received) < length and (part := next(parts, b"")):
            target.write(part)
            received.extend(part)
            unsynced += len(part)
            if sync_bytes is not None and unsynced >= sync_bytes:
                os.fdatasync(target.fileno())
                unsynced = 0
        content = bytes(received[:length])
        del received[:length]
        return content

    with closing(connect(url).stream("/cluster/backup", timeout=IDLE_SECONDS)) as parts:
        backup, start = BlockReader(read), HistoryStart()
        for block in backup.blocks():
            if block.kind is BlockKind.HISTORY:
                start = block.decode(_HistoryChunk).start
    target.flush()
    return backup, start
