"""Starting a node while another process still has its directory locked."""

from __future__ import annotations

from pathlib import Path

import pytest
import trio

from slimjobs.core.node import lock
from slimjobs.core.node.lock import acquire_with_retry
from slimjobs.eventlog.storage.errors import DirectoryLocked
from slimjobs.eventlog.storage.files import DirectoryOnDisk
from tests.timing import HANG_SECONDS


async def test_lock_is_acquired_once_released(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(lock, "WAIT_SECONDS", HANG_SECONDS)
    files = DirectoryOnDisk(tmp_path)
    before = files.lock()
    async with trio.open_nursery() as nursery:
        nursery.start_soon(_unlock_later, files, before)
        files.unlock(await acquire_with_retry(files.lock))


async def _unlock_later(files: DirectoryOnDisk, descriptor: int) -> None:
    await trio.sleep(0.1)
    files.unlock(descriptor)


async def test_held_lock_times_out(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(lock, "WAIT_SECONDS", 0.1)
    files = DirectoryOnDisk(tmp_path)
    descriptor = files.lock()
    with pytest.raises(DirectoryLocked):
        await acquire_with_retry(files.lock)
    files.unlock(descriptor)
