"""The history of a running node: a task that keeps the store up to date, and queries that wait for it.

The event loop only waits here. The writer and the queries run in threads, and the log's commits never wait for them.
Whatever goes wrong with the store is reported as a problem and tried again; it never stops the node.
"""

from __future__ import annotations

import sqlite3
import time
from collections.abc import Callable
from contextlib import closing, nullcontext, suppress
from functools import partial
from pathlib import Path
from typing import Final, TypeVar

import structlog
import trio

from slimjobs.core.decide.errors import Refusal
from slimjobs.core.decide.runs.trigger import is_public
from slimjobs.core.history import transfer
from slimjobs.core.history.api import (
    HistoryDamaged,
    HistoryError,
    HistoryQueries,
    HistoryRefused,
    HistoryTimeout,
    HistoryUnavailable,
)
from slimjobs.core.history.reader import TOO_SLOW, HistoryReader, PublicJobs
from slimjobs.core.history.schema import STORE_NAME, is_damage, is_full, open_for_reading, remove_store
from slimjobs.core.history.trimming import BoundedWriter, StoreDisplaced
from slimjobs.core.history.writer import LogSource, StoreOutdated
from slimjobs.core.machine.machine import Machine
from slimjobs.core.machine.requests.queries import ListRuns
from slimjobs.core.node.program import Node
from slimjobs.eventlog.storage.retention import Retention
from slimjobs.projections.history.statistics import DAY_MS
from slimjobs.projections.state import State

BATCH_SECONDS: Final = 0.2
"""How long new records wait for more, unless a query needs them."""

IDLE_SECONDS: Final = 30.0
"""How often the limits are checked while nothing is written."""

CATCH_UP_SECONDS: Final = 3.0
QUERY_SECONDS: Final = 5.0
"""How long a query waits for the store to reach its index, and how long it may then take."""

READERS: Final = 2
"""Queries at a time. Each takes a thread and a connection. External callers get all but one."""

FIRST_RETRY_SECONDS, LAST_RETRY_SECONDS = 1.0, 60.0
STOP_SECONDS: Final = 1.0

_T = TypeVar("_T")

_log: structlog.typing.FilteringBoundLogger = structlog.get_logger("slimjobs.history")


class LiveHistory:
    """The history in a node's data directory (see `HistoryService`). Queries are answered while `run` runs."""

    def __init__(self, node: Node, machine: Machine, log: LogSource, retention: Retention) -> None:
        self._node, self._machine, self._source, self._retention = node, machine, log, retention
        self._path = Path(log.files.location) / STORE_NAME
        self._writer: BoundedWriter | None = None
        self._writing, self._reading = trio.CapacityLimiter(1), trio.CapacityLimiter(READERS)
        self._external_reading = trio.CapacityLimiter(READERS - 1)
        self._index = -1
        self._is_rebuilding = True
        self._generation = 0
        self._damage = self._failure = ""
        self._max_age_ms = int(retention.days * DAY_MS)
        self._request: bytes | None = None
        self._query_waiting = trio.Event()
        self._advanced = trio.lowlevel.ParkingLot()
        self._idle = trio.CancelScope()

    # Queries --------------------------------------------------------------------------------------------------------

    async def read(
        self, query: Callable[[HistoryQueries], _T], *, internal: bool, stale: bool = False, wait: bool = True
    ) -> _T:
        """See `HistoryService`."""
        with suppress(HistoryDamaged):  # a short log is read again within the time that a query waits
            return await self._read(query, internal, stale, wait)
        return await self._read(query, internal, stale, wait)

    async def _read(self, query: Callable[[HistoryReader], _T], internal: bool, stale: bool, wait: bool) -> _T:
        if not wait and self._is_rebuilding:
            raise HistoryUnavailable(self._why_behind(self._machine.settled))
        index: int = max(self._machine.settled, 1)
        if not stale:
            reply = await self._node.query(ListRuns("", internal=True, limit=1))  # for its index: no job has this name
            if isinstance(reply.value, Refusal):
                raise HistoryRefused(reply.value)
            index = reply.index
        public = None
        with trio.move_on_after(CATCH_UP_SECONDS if wait else BATCH_SECONDS) as waiting:
            while self._index < index:
                if self._failure:
                    raise HistoryUnavailable(self._why_behind(index))
                self._query_waiting.set()
                await self._advanced.park()
            if not internal:
                public = await self._committed_public_jobs()
        if waiting.cancelled_caught:
            raise HistoryUnavailable(self._why_behind(index))
        generation, is_cancelled = self._generation, [False]

        def in_thread() -> _T:
            try:
                connection = open_for_reading(self._path)
            except sqlite3.Error as error:
                kind = HistoryDamaged if is_damage(error) or not self._path.exists() else HistoryUnavailable
                raise kind(f"The history cannot be opened: {error}.") from error
            with closing(connection):
                return query(HistoryReader(connection, public, lambda: is_cancelled[0], index))

        try:
            with trio.move_on_after(QUERY_SECONDS):
                async with nullcontext() if internal else self._external_reading:
                    return await trio.to_thread.run_sync(in_thread, abandon_on_cancel=True, limiter=self._reading)
            raise HistoryTimeout(TOO_SLOW)
        except HistoryDamaged as damage:
            if generation == self._generation:
                self._damage, self._index, self._is_rebuilding = str(damage.__cause__ or damage), -1, True
                self._idle.cancel()
            raise
        finally:
            is_cancelled[0] = True

    # A leader's state is ahead of what is committed. It may call a job public because of a record that is then lost.
    async def _committed_public_jobs(self) -> PublicJobs:
        while True:
            state = self._machine.state
            public, index = public_jobs(state), state.index
            while self._machine.state is state and self._machine.settled < index:
                await self._node.next_turn()
            if self._machine.state is state and state.configured:
                return public
            await self._node.next_turn()

    def _why_behind(self, index: int) -> str:
        if self._failure:
            return self._failure
        doing = "is being rebuilt from the log" if self._is_rebuilding else "is catching up with the log"
        return f"The history of this node {doing}: it has reached index {max(self._index, 0)} of {index}."

    # Backfill -------------------------------------------------------------------------------------------------------

    async def backfill_request(self) -> bytes | None:
        """The request for the history before this node's, for any peer. None if there is none to fetch now."""
        await trio.lowlevel.checkpoint()
        return None if self._is_rebuilding else self._request

    async def export_chunk(self, request: bytes) -> bytes:
        """The chunk for a peer's request. Raises `HistoryError`."""

        def export(reader: HistoryReader) -> bytes:
            return reader.transact(lambda: transfer.export_chunk(reader.tables, reader.progress, request))

        return await self._read(export, internal=True, stale=True, wait=False)

    async def import_chunk(self, chunk: bytes) -> bytes | None:
        """Store a peer's chunk. Returns the next request; None if the peer has no more. Raises `HistoryError`."""

        def in_thread() -> bytes | None:
            if self._writer is None or self._damage:
                raise HistoryUnavailable(self._why_behind(self._index))
            try:
                self._writer.make_space()
                following = transfer.import_chunk(self._writer, chunk)
            except HistoryError:
                raise
            except Exception as error:
                self._close()
                raise HistoryUnavailable(f"The peer's history cannot be stored: {error}.") from error
            self._request = transfer.first_request(self._writer.progress, self._max_age_ms)
            return following

        return await self._in_writer(in_thread)

    # Writing --------------------------------------------------------------------------------------------------------

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Follow the log until cancelled. Then store the last records, so that commands find the file up to date."""
        task_status.started()
        try:
            await self._follow()
        finally:
            with trio.move_on_after(STOP_SECONDS, shield=True):
                await self._in_writer(partial(self._finish, self._machine.settled))

    async def _follow(self) -> None:
        first_index, pause = 1, 0.0
        while not self._machine.settled:
            await self._node.next_turn()
        while True:
            # Even the smallest store may take the last space for the snapshot that would free the disk.
            if self._machine.lacks_space_for_snapshot:
                await self._recover(StoreOutdated("the disk is full"), first_index, is_repeated=True)
                while self._machine.lacks_space_for_snapshot:
                    await self._node.next_turn()
            through = self._machine.settled
            self._query_waiting = trio.Event()
            try:
                if self._damage:
                    raise StoreOutdated(self._damage)
                index, has_more = await self._in_writer(partial(self._step, through, first_index))
            except StoreDisplaced as error:
                await self._recover(error, first_index, is_repeated=True)
                await trio.sleep(FIRST_RETRY_SECONDS)
                continue
            except Exception as error:  # noqa: BLE001 - the store is disposable, and must never stop the node
                first_index = await self._recover(error, first_index, is_repeated=pause > 0)
                await trio.sleep(pause)
                pause = min(LAST_RETRY_SECONDS, 2 * pause or FIRST_RETRY_SECONDS)
                continue
            if self._damage:
                continue
            self._index = index
            self._advanced.unpark_all()
            if self._failure:
                self._report("")
            if index >= through > 0:
                first_index, pause, self._is_rebuilding = 1, 0.0, False
            if not has_more:
                await self._wait_for_records()

    async def _wait_for_records(self) -> None:
        with trio.move_on_after(IDLE_SECONDS) as self._idle:
            while self._machine.settled <= max(self._index, 0) and not self._machine.lacks_space_for_snapshot:
                await self._node.next_turn()
            with trio.move_on_after(BATCH_SECONDS):
                if not self._advanced:
                    await self._query_waiting.wait()

    async def _recover(self, error: Exception, first_index: int, *, is_repeated: bool) -> int:
        """Close the store, and remove it unless the error may pass. Returns the least index to rebuild from."""
        self._index, self._is_rebuilding = -1, True
        self._generation += 1
        if self._source.budget is not None:  # a store that cannot be trimmed must not let the log grow
            self._source.budget.store_start = None
        is_unusable = isinstance(error, StoreOutdated | LookupError) or is_damage(error)
        if is_unusable and not is_repeated:
            _log.warning("rebuilding the history from the log", reason=str(error))
        else:
            self._report(f"The history of this node cannot be written, and is not available: {error}")
        # SQLite finds the write-ahead log by name, so no query of the old file may see that of the new one.
        borrowers = [object() for _ in range(READERS)]
        try:
            for each in borrowers:
                await self._reading.acquire_on_behalf_of(each)
            await self._in_writer(partial(self._close, remove=is_unusable or is_full(error)))
        finally:
            for each in borrowers:
                with suppress(RuntimeError):
                    self._reading.release_on_behalf_of(each)
        self._damage = ""
        return max(first_index, error.first_index) if isinstance(error, StoreOutdated) else first_index

    def _report(self, problem: str) -> None:
        self._failure = problem
        self._node.report_history_problem(problem)
        self._advanced.unpark_all()

    async def _in_writer(self, work: Callable[[], _T]) -> _T:
        return await trio.to_thread.run_sync(work, abandon_on_cancel=True, limiter=self._writing)

    # In the writer's thread -----------------------------------------------------------------------------------------

    def _step(self, through: int, first_index: int) -> tuple[int, bool]:
        """Write one transaction. Returns the store's index, and whether more work is waiting."""
        try:
            self._source = self._source._replace(last_index=max(self._source.last_index, through))
            if self._writer is None:
                self._writer = BoundedWriter(self._path, self._source, self._retention, first_index)
            has_more = self._writer.step(through, time.time_ns() // 1_000_000)
        except BaseException:
            self._close()
            raise
        self._request = transfer.first_request(self._writer.progress, self._max_age_ms)
        return self._writer.index, has_more

    def _finish(self, through: int) -> None:
        deadline = time.monotonic() + STOP_SECONDS / 2
        with suppress(Exception):  # the next start continues where the file is
            while self._writer is not None and self._writer.index < through and time.monotonic() < deadline:
                self._step(through, 1)
        self._close()

    def _close(self, remove: bool = False) -> None:
        writer, self._writer = self._writer, None
        with suppress(sqlite3.Error, OSError):  # it shows again when the store is opened
            if writer is not None:
                writer.close()
            if remove:
                remove_store(self._path)


def public_jobs(state: State) -> PublicJobs:
    """The jobs that are public now. Names that the state does not know are as public as the default definition."""
    known = {version.name for version in state.versions.values()} | state.schedules.by_job.keys()
    others_are_public = is_public(state, "")
    return PublicJobs(frozenset(job for job in known if is_public(state, job) != others_are_public), others_are_public)
