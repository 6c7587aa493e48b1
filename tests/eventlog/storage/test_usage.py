"""The disk space that a data directory takes."""

from __future__ import annotations

import os
import secrets
from pathlib import Path

from slimjobs.eventlog.raft.types import Index, Membership, Term
from slimjobs.eventlog.storage.files import DirectoryOnDisk
from slimjobs.eventlog.storage.requests import SnapshotHeader
from slimjobs.eventlog.storage.store import Storage, StorageOptions
from slimjobs.eventlog.storage.usage import usage_of
from tests.eventlog.storage.support.entries import entries


def test_usage_counts_segments_and_snapshots(tmp_path: Path) -> None:
    storage = Storage.open(DirectoryOnDisk(tmp_path), secrets.token_hex(16), StorageOptions(segment_bytes=1 << 16))
    assert usage_of(tmp_path)[:2] == (0, 0)
    storage.append(None, entries(1, 3))
    storage.sync()
    writer = storage.snapshot_writer(SnapshotHeader(Index(3), Term(1), Membership(), bytes(32)))
    writer.write(b"x" * 1000)
    writer.finish()
    storage.publish(Index(3))
    usage = usage_of(tmp_path)
    assert usage.log == 1 << 16
    assert 1000 < usage.snapshots < 2000
    assert 0 < usage.free < usage.total
    assert usage.total == os.statvfs(tmp_path).f_blocks * os.statvfs(tmp_path).f_frsize
    storage.close()
