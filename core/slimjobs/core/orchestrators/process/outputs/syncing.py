"""Makes live outputs durable. Those that arrive during a sync are synced together after it."""

from __future__ import annotations

import os
from collections.abc import Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import trio

from slimjobs.eventlog.storage.files import sync_directory

_MAX_BATCH: Final = 8
"""The most outputs that are synced together. Each holds two files open."""


@dataclass(eq=False)
class _Request:
    paths: Sequence[Path]
    error: str = ""
    is_done: bool = False


class OutputSyncer:
    """Syncs files of one folder. It has its own thread, so that a large output delays no write of an object."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._waiting: list[_Request] = []
        self._turn = trio.StrictFIFOLock()
        self._thread = trio.CapacityLimiter(1)  # an abandoned thread counts until it returns

    async def sync(self, *paths: Path) -> str:
        """Sync those of these files that exist, and their names. Returns the error, or an empty string."""
        self._waiting.append(request := _Request(paths))
        try:
            async with self._turn:
                while not request.is_done:
                    batch = self._waiting[:_MAX_BATCH]
                    await trio.to_thread.run_sync(self._sync_all, batch, abandon_on_cancel=True, limiter=self._thread)
        finally:
            self._waiting.remove(request)
        return request.error

    def _sync_all(self, batch: list[_Request]) -> None:
        with ExitStack() as open_files:
            opened = [(request, fd) for request in batch for fd in _start_writing(request, open_files)]
            for request, fd in opened:
                try:
                    os.fdatasync(fd)
                except OSError as error:
                    request.error = error.strerror or str(error)
        try:
            sync_directory(self._folder)
        except OSError as error:
            for request, _ in opened:
                request.error = error.strerror or str(error)
        for request in batch:
            request.is_done = True


def _start_writing(request: _Request, open_files: ExitStack) -> list[int]:
    """Open the files. Linux starts writing them now, so that their fdatasyncs overlap."""
    descriptors = []
    try:
        for path in request.paths:
            with suppress(FileNotFoundError):
                descriptors.append(fd := os.open(path, os.O_RDONLY))
                open_files.callback(os.close, fd)
                os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
    except OSError as error:
        request.error = error.strerror or str(error)
    return descriptors
