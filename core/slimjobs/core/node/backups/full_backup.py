"""Streams a full backup from a running node (see `backups.blocks`).

Each block is read when the client has taken the previous one, and nothing stays open in between: no file, and no
transaction of the history. So a backup takes no space on the volume, and a slow client holds back neither retention nor
the history's writer. If the node drops what a backup still needs, that backup fails.

The history is read at many moments, but only its part before the snapshot. Rows that change meanwhile belong to runs in
the snapshot, and the log, which is read last, has all those changes. A recovery therefore yields the state and the
history as they were at the backup's last index.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator
from contextlib import aclosing
from typing import Final

import structlog
import trio

from slimjobs.core.machine.machine import Machine
from slimjobs.core.node.backups.api import BackupUnavailable, SnapshotPage
from slimjobs.core.node.backups.blocks import BackupBegin, BackupEnd, BlockKind, BlockWriter
from slimjobs.core.node.history.api import HistoryError
from slimjobs.core.node.history.store.writer import LogSource
from slimjobs.core.node.machine_service import MachineService
from slimjobs.eventlog.raft.types import Index
from slimjobs.eventlog.storage.errors import Damage
from slimjobs.eventlog.storage.pages import BatchPosition, Compacted
from slimjobs.eventlog.storage.snapshots import SnapshotReader, load_chunk, load_oldest_chunk, snapshot_indices

BLOCK_BYTES: Final = 128 * 1024
CATCH_UP_SECONDS: Final = 5.0

_OVERTAKEN: Final = "The node dropped a part of its log before it was sent. Try again, or with a faster connection."

_log: structlog.typing.FilteringBoundLogger = structlog.get_logger("slimjobs.backup")


class FullBackups:
    """The backups of one node, one at a time (see `BackupService`). Nobody else may use the pages of `log`."""

    def __init__(self, node: MachineService, machine: Machine, log: LogSource) -> None:
        self._node, self._machine, self._log = node, machine, log
        self._is_running = False
        self._thread = trio.CapacityLimiter(1)

    async def open(self, committed: Index) -> AsyncGenerator[bytes]:
        """See `BackupService`."""
        self._check_idle()
        with trio.move_on_after(CATCH_UP_SECONDS):
            while self._machine.settled < committed:
                await self._node.next_turn()
        # While the node reloads its state or installs a snapshot, nothing is settled. So read the settled index and the
        # state together, before any further wait.
        settled, state = self._machine.settled, self._machine.state
        if settled < committed:
            raise BackupUnavailable("This node is behind, or its disk is slow.")
        try:
            snapshot = await trio.to_thread.run_sync(self._newest_snapshot, settled)
        except (Damage, OSError) as error:
            raise BackupUnavailable(_reason(error)) from error
        if snapshot:  # a history that is incomplete refuses its first chunk, and the client can try another node
            async with aclosing(self._node.history.export_before(snapshot + 1)) as chunks:
                await anext(chunks, None)
        return self._stream(BackupBegin(state.cluster, state.level, snapshot), settled)

    async def snapshot(self, first: int, offset: int) -> SnapshotPage:
        """See `BackupService`."""
        state, indices = self._machine.state, range(first, self._machine.settled + 1)
        try:
            chunk = await trio.to_thread.run_sync(
                load_oldest_chunk, self._log.files, indices, offset, limiter=self._thread
            )
        except OSError as error:
            raise BackupUnavailable(_reason(error)) from error
        return SnapshotPage(state.cluster, state.level, chunk.index, chunk.size, chunk.content)

    def _check_idle(self) -> None:
        if self._is_running:
            raise BackupUnavailable("This node is already sending a backup.")

    def _newest_snapshot(self, settled: Index) -> Index:
        index = next((each for each in snapshot_indices(self._log.files) if each <= settled), Index(0))
        if index:
            SnapshotReader(self._log.files, index).verify()
        return index

    # A generator that is never started does not run its `finally`. So `_is_running` is set in here, and not in `open`.
    async def _stream(self, begin: BackupBegin, settled: Index) -> AsyncGenerator[bytes]:
        writer = BlockWriter(begin)
        yield writer.first
        try:
            self._check_idle()
            self._is_running = True
            try:
                async with aclosing(self._blocks(writer, Index(begin.snapshot_index), settled)) as blocks:
                    async for block in blocks:
                        yield block
            finally:
                self._is_running = False
        except (BackupUnavailable, HistoryError, Damage, OSError) as error:
            _log.warning("a backup could not be finished", reason=_reason(error))
            yield writer.value(BlockKind.FAILURE, _reason(error))

    async def _blocks(self, writer: BlockWriter, snapshot: Index, settled: Index) -> AsyncGenerator[bytes]:
        if snapshot:
            offset, size = 0, 1
            while offset < size:
                part = await trio.to_thread.run_sync(load_chunk, self._log.files, snapshot, offset, BLOCK_BYTES)
                if not part.content:
                    raise BackupUnavailable(_OVERTAKEN)
                offset, size = offset + len(part.content), part.size
                yield writer.block(BlockKind.SNAPSHOT, part.content)
            async with aclosing(self._node.history.export_before(snapshot + 1)) as chunks:
                async for chunk in chunks:
                    yield writer.block(BlockKind.HISTORY, chunk)
        index, last, at = snapshot, max(settled, self._machine.settled), self._node.wall_ms
        near: BatchPosition | None = None
        while index < last:
            page = await trio.to_thread.run_sync(self._log.pages.read, Index(index + 1), near, last, BLOCK_BYTES)
            if isinstance(page, Compacted):
                raise BackupUnavailable(_OVERTAKEN)
            index, near = page.entries[-1].index, page.near
            yield writer.value(BlockKind.ENTRIES, page.entries)
        yield writer.value(BlockKind.END, BackupEnd(last, at))
        _log.info("sent a backup", index=last)


def _reason(error: Exception) -> str:
    if isinstance(error, Damage):
        return f"{error.finding}. Back up another node."
    return f"The node cannot read its directory: {error}." if isinstance(error, OSError) else str(error)
