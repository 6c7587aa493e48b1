"""Replaces the disk thread: a task that does the same work on the same storage, in simulated time.

It responds, fails and stops as `DiskThread` does. Its files lose, tear, stall and fill up as the simulation decides.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from contextlib import suppress
from math import inf

import trio

from slimjobs.eventlog.raft import Index
from slimjobs.eventlog.storage.errors import DiskFailed, StorageError
from slimjobs.eventlog.storage.requests import DiskRequest, DiskResponse, SnapshotInstalled, SnapshotPublished
from slimjobs.eventlog.storage.snapshots import SnapshotReader, snapshot_indices
from slimjobs.eventlog.storage.store import Storage
from slimjobs.eventlog.storage.worker import DiskWorker
from tests.simulation.programs.process import current_process
from tests.support.disk import SnapshotFile
from tests.support.simulated_files import PowerLost

MAX_BATCH = 100


class DiskTask:
    """Has the interface of `DiskThread`. It belongs to the process that creates it."""

    def __init__(
        self,
        storage: Storage,
        deliver: Callable[[Sequence[DiskResponse]], None],
        failed: Callable[[DiskFailed], None],
    ) -> None:
        self.storage = storage
        self._process = current_process()
        self._deliver, self._failed = deliver, failed
        self._work = DiskWorker(storage, self._respond, trio.current_time)
        self._waiting: deque[DiskRequest] = deque()
        self._submitted = trio.Event()
        self._refusal: DiskFailed | None = None
        self._process.disk = self
        self._check_startup()

    def _check_startup(self) -> None:
        machine = self._process.machine
        assert machine is not None
        machine.expected_log.view = {entry.index: entry for entry in self.storage.entries(self.storage.first_index)}
        for index in snapshot_indices(self._process.files):
            if index == machine.committed:
                self._check_snapshot(index)

    def start(self) -> None:
        self._process.nursery.start_soon(self._run)

    def submit(self, request: DiskRequest) -> None:
        """Queue a request. Never blocks. Raises `DiskFailed` after a failure or a stop."""
        if self._refusal is not None:
            raise self._refusal
        self._waiting.append(request)
        self._submitted.set()

    def stop(self, timeout_seconds: float | None = None) -> bool:
        """Finish the queued requests and release the directory. If the process was killed, do nothing.

        Returns False if the disk stalls for longer than the timeout.
        """
        if self._process.dead or self._refusal is not None:
            return True
        self._refusal = DiskFailed("the disk was stopped")
        if timeout_seconds is not None and self._process.host.disk_seconds[0] > timeout_seconds:
            return False
        try:
            self._work.serve(self._take(len(self._waiting)))
            self.storage.close()
        except (OSError, StorageError) as error:
            self._fail(error)
        return True

    def work_on(self, steps: int) -> None:
        """Do this many more operations for a process that was killed. The responses are dropped."""
        assert self._process.dead
        self._process.files.steps_to_power_loss = steps + 1
        with suppress(PowerLost, OSError, StorageError):
            self._work.serve(self._take(len(self._waiting)))
        self._process.files.steps_to_power_loss = None

    # What the thread does ---------------------------------------------------------------------------------------------

    async def _run(self) -> None:
        try:
            await self._serve()
        except PowerLost:
            self._process.cluster.on_power_loss(self._process)
        except (OSError, StorageError) as error:
            self._fail(error)

    async def _serve(self) -> None:
        random, host = self._process.cluster.random, self._process.host
        while True:
            self._work.run_background()
            await self._wait()
            await trio.sleep(random.uniform(*host.disk_seconds))
            await self._process.until_awake()
            self._work.serve(self._take(random.choice((1, 2, MAX_BATCH))))

    async def _wait(self) -> None:
        if self._waiting:
            return
        self._submitted = trio.Event()
        timeout = self._work.idle_timeout
        with trio.move_on_after(inf if timeout is None else timeout):
            await self._submitted.wait()

    def _take(self, limit: int) -> list[DiskRequest]:
        return [self._waiting.popleft() for _ in range(min(limit, len(self._waiting)))]

    def _respond(self, responses: Sequence[DiskResponse]) -> None:
        if self._process.dead:
            return
        for response in responses:
            match response:
                case SnapshotPublished(index):
                    self._check_snapshot(index)
                case SnapshotInstalled(header):
                    self._check_snapshot(header.index)
        self._deliver(responses)

    def _check_snapshot(self, index: Index) -> None:
        present = snapshot_indices(self._process.files)
        if index not in present and max(present) > index:
            return  # the same batch has installed a later one
        reader = SnapshotReader(self._process.files, index)
        machine = self._process.machine
        assert machine is not None
        self._process.cluster.consistency.snapshot_kept(machine.id, SnapshotFile(reader.header, tuple(reader.frames())))

    def _fail(self, error: Exception) -> None:
        self._process.cluster.disk_failed(self._process, error)
        self._refusal = DiskFailed(f"the disk failed: {error}")
        self._refusal.__cause__ = error
        self.storage.abandon()
        self._failed(self._refusal)
