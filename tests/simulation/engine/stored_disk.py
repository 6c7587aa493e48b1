"""The disk of a simulated cluster's node with the real storage, on simulated files.

It is opened like in production, by `core.node.startup`. The simulation decides when the disk thread works. A
damaged directory is set aside and replaced, so one disk may be several nodes, one after the other.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Sequence
from functools import partial
from random import Random
from typing import Final

from slimjobs.core.machine.outputs import SaveSnapshot
from slimjobs.core.node.startup import start_of
from slimjobs.deploy.simulation.timeline import SECOND, Timeline
from slimjobs.eventlog.raft import Entry, Index, NodeId
from slimjobs.eventlog.storage.errors import StorageError
from slimjobs.eventlog.storage.identity import node_id
from slimjobs.eventlog.storage.pages import BatchPosition, Compacted, PageReader
from slimjobs.eventlog.storage.requests import DiskResponse, SnapshotInstalled, SnapshotPublished, SnapshotRefused
from slimjobs.eventlog.storage.retention import Retention
from slimjobs.eventlog.storage.snapshots import SnapshotReader
from slimjobs.eventlog.storage.store import Storage, StorageOptions
from slimjobs.eventlog.storage.worker import DiskWorker
from slimjobs.projections.snapshot import restore
from tests.support.disk import SimulatedDisk, SnapshotFile, StartupState
from tests.support.simulated_files import PowerLost, SimulatedFiles

PAGE_BYTES: Final = 32 * 1024
OPTIONS: Final = StorageOptions(segment_bytes=(1 << 20) + (1 << 18), retention=Retention(bytes=3 << 20))
"""Segments are little larger than the headroom that new work must leave, so a few writes fill one."""


def incarnation_of(node: NodeId) -> str:
    """The incarnation that makes a directory belong to this node."""
    return f"{node:015x}{'0' * 17}"


class StoredDisk(SimulatedDisk):
    """`files` outlive every process. `mint` gives the id of the node that a new directory here will be."""

    def __init__(self, mint: Callable[[], NodeId], timeline: Timeline, rng: Random) -> None:
        super().__init__(mint())
        self.files = SimulatedFiles()
        self._mint, self._timeline, self._random = mint, timeline, rng
        self._next_node = self.node
        self._responses: list[DiskResponse] = []
        self._storage: Storage | None = None
        self._work: DiskWorker | None = None
        self._pages: PageReader | None = None
        self._cursor: tuple[Index, BatchPosition | None] = Index(1), None

    # Requests ---------------------------------------------------------------------------------------------------------

    @property
    def storage(self) -> Storage:
        """The storage that the present process has opened."""
        assert self._storage is not None, "the disk is not open"
        return self._storage

    def write(self, saved: SaveSnapshot) -> SnapshotFile | SnapshotRefused:
        frames, writer = tuple(saved.frames), self.storage.snapshot_writer(saved.header)
        for frame in frames:
            writer.write(frame)
        return writer.finish() or SnapshotFile(saved.header, frames)

    def carry_out(self, limit: int = 1) -> list[DiskResponse]:
        """Let the disk thread serve up to `limit` pending requests as one batch, and then its own work that is due.

        Raises `OSError` or `StorageError` if the disk fails. The process must end then.
        """
        assert self._work is not None, "the disk is not open"
        requests = [self.pending.popleft() for _ in range(min(limit, len(self.pending)))]
        self.published.clear()  # those of the last batch have been checked, and may be large
        self._work.serve(requests)
        self._work.run_background()
        responses, self._responses = self._responses, []
        return responses

    def read_settled(self, low: Index, high: Index) -> list[Entry]:
        """Like a client of the event feed, continues at the position where the previous read has ended."""
        assert self._pages is not None, "the disk is not open"
        following, near = self._cursor
        found, near = list[Entry](), near if following == low else None
        while low <= high:
            page = self._pages.read(low, near, high, PAGE_BYTES)
            if isinstance(page, Compacted):
                assert not found
                break
            found += page.entries
            low, near = Index(found[-1].index + 1), page.near
        self._cursor = low, near
        return found

    # A later request of the same batch may remove the snapshot that a response names, so it is read now.
    def _deliver(self, responses: Sequence[DiskResponse]) -> None:
        self._responses += responses
        for response in responses:
            self._note(response)

    def _note(self, response: DiskResponse) -> None:
        match response:
            case SnapshotPublished(index):
                self.published[index] = self.read_snapshot(index)
            case SnapshotInstalled(header):
                self.published[header.index] = self.read_snapshot(header.index)

    def read_snapshot(self, index: Index) -> SnapshotFile:
        """A published snapshot, read from the disk."""
        reader = SnapshotReader(self.files, index)
        return SnapshotFile(reader.header, tuple(reader.frames()))

    @property
    def idle_timeout_ns(self) -> int | None:
        """After how long the thread would do something without a request; None if it has nothing to do."""
        timeout = self._work.idle_timeout if self._work is not None else None
        return None if timeout is None else int(timeout * SECOND) + 1

    @property
    def is_blank(self) -> bool:
        return self.storage.is_blank

    # Faults and startup -----------------------------------------------------------------------------------------------

    def start(self, seed: int) -> StartupState:
        """What a node finds here when it starts. Raises the errors of opening a storage, and `PowerLost` if due."""
        storage = Storage.open_or_set_aside(self.files, incarnation_of(self._next_node), OPTIONS)
        self.files.steps_to_power_loss = None
        self._storage = storage
        self.node = node_id(storage.incarnation)
        if self.node == self._next_node:
            self._next_node = self._mint()
        self._work = DiskWorker(storage, self._deliver, lambda: self._timeline.now_ns / SECOND)
        self._pages, self._cursor = storage.pages(), (Index(1), None)
        self._responses.clear()
        self.pending.clear()
        self.published.clear()
        self.view = {entry.index: entry for entry in storage.entries(storage.first_index)}
        self.writable_bytes = storage.writable_bytes
        return StartupState(start_of(storage, seed), restore(storage.snapshot_frames()), storage.is_blank)

    def copied(self) -> Callable[[], None]:
        """Copy the directory as it is now. Returns a function that restores the copy while no process runs here."""
        return partial(setattr, self, "files", self.files.copy())

    def open_copy(self) -> Storage:
        """What a start would find here now. It reads a copy, so the disk does not change."""
        return Storage.open(self.files.copy(), incarnation_of(self._next_node), OPTIONS)

    def die(self, steps: int) -> None:
        """Kill the process, `steps` operations into its pending work. The operating system keeps what was written."""
        self._work_on(steps)
        self.files.kill()

    def lose_power(self, done: int = 0, parts: int = 0) -> None:
        """Cut the power, `parts` operations into what follows the first `done` requests."""
        with contextlib.suppress(OSError, StorageError):
            self.carry_out(done)
        self._work_on(parts)
        self.files.crash(self._random)

    def fail_sync(self, after: int = 0) -> None:
        """Let a sync fail after this many that succeed."""
        self.files.syncs_to_failure = after + 1

    def has_failed(self) -> None:
        """End the process after a failed sync, which may have lost what was not synced. Later syncs succeed."""
        self.stop_failing_syncs()
        self.files.forget_unsynced(self._random)
        self.files.kill()

    def stop_failing_syncs(self) -> None:
        """Let all syncs succeed from now on."""
        self.files.syncs_to_failure = None

    def stop(self) -> None:
        """End the process in an orderly way."""
        try:
            self.carry_out(len(self.pending))
            self.storage.close()
        except OSError:
            self.has_failed()
        else:
            self.files.kill()

    def _work_on(self, steps: int) -> None:
        self.files.steps_to_power_loss = steps + 1
        with contextlib.suppress(PowerLost, OSError, StorageError):
            self.carry_out(len(self.pending))
