"""Executes disk requests in order and delivers the responses in lists. `disk_thread` or a simulator runs it.

All requests that wait share one write and one fdatasync. In between, the next segment is preallocated, so that the
available space is known in advance, and the marker is updated once a second. The volume is measured after writes, the
more often the less is free; an idle disk does nothing.

A full disk is not fatal. Writes without space stay pending and are retried every second, while reads, snapshots and
hard states continue. (A machine that respects `writable_bytes` never gets there.) Any other error is fatal: the state
of the disk is unknown, and nothing here may be called again.
"""

from __future__ import annotations

import contextlib
import math
import time
from collections.abc import Callable, Iterable, Sequence
from typing import Final

import msgspec

from slimjobs.eventlog.raft.types import Entry, Index
from slimjobs.eventlog.storage import requests as storage_requests
from slimjobs.eventlog.storage.batch import footprint_of
from slimjobs.eventlog.storage.errors import OutOfSpace
from slimjobs.eventlog.storage.store import Storage


class Write(msgspec.Struct, frozen=True):
    """The combined effect of several `Persist`, except hard states. In order: restart, truncate, append."""

    restart_after: Index | None
    truncate_after: Index | None
    entries: list[Entry]


def coalesce(requests: Iterable[storage_requests.Persist]) -> Write:
    """Returns one write that leaves the disk as these requests would, one after the other."""
    restart_after: Index | None = None
    truncate_after: Index | None = None
    entries: list[Entry] = []
    for request in requests:
        if request.restart_after is not None:
            restart_after, truncate_after, entries = request.restart_after, None, []
        if request.truncate_after is not None:
            reaches_back = not entries or request.truncate_after < entries[0].index - 1
            entries = [entry for entry in entries if entry.index <= request.truncate_after]
            if reaches_back and restart_after is None:  # else the restart drops what was written anyway
                before = request.truncate_after if truncate_after is None else truncate_after
                truncate_after = min(before, request.truncate_after)
        entries.extend(request.entries)
    return Write(restart_after, truncate_after, entries)


GROUP_BYTES: Final = 4 * 1024 * 1024
"""The size up to which requests share a write, well below that of a segment."""

RETRY_SECONDS: Final = 1.0
MARK_SECONDS: Final = 1.0

AMPLE_BYTES: Final = 1024**3
MEASURE_SECONDS: Final = 0.25
AMPLE_MEASURE_SECONDS: Final = 5.0
MEASURE_SHARE: Final = 64
"""A write triggers a new measurement once 1/MEASURE_SHARE of the free space has been written, or once the last
measurement is `MEASURE_SECONDS` old (`AMPLE_MEASURE_SECONDS` if much is free).
"""


class DiskWorker:
    """Executes disk requests. `deliver` gets the responses as they are produced. `clock` is monotonic, in seconds."""

    def __init__(
        self,
        storage: Storage,
        deliver: Callable[[Sequence[storage_requests.DiskResponse]], None],
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._storage, self._deliver, self._clock = storage, deliver, clock
        self._responses: list[storage_requests.DiskResponse] = []
        self._pending: list[storage_requests.Persist] = []
        self._written = 0
        self._persisted = 0
        self._retry_at = self._marked_at = self._due_at = self._measure_at = clock()
        self._bytes_to_measure = 0
        self._reported_start = storage_requests.LogStart()
        self._allocation_failed = self._reported_failure = False

    def serve(self, requests: Sequence[storage_requests.DiskRequest]) -> None:
        """Runs the background work that is due, then executes these requests as one batch."""
        self.run_background()
        for request in requests:
            self._handle(request)
        self._persist()

    def run_background(self) -> None:
        """Does background work that is due."""
        now = self._clock()
        if now < self._due_at:
            return
        if self._storage.needs_preallocation and now >= self._retry_at:
            self._preallocate(now)
        if self._pending and now >= self._retry_at:
            self._persist()
        if self._storage.marker_behind and now >= self._marked_at + MARK_SECONDS:
            self._storage.update_marker()
            self._marked_at = now
        self._schedule_background()

    @property
    def idle_timeout(self) -> float | None:
        """The seconds until `run_background` has something to do, if no request comes; None if never."""
        return None if self._due_at == math.inf else max(0.0, self._due_at - self._clock())

    # This runs before responses are delivered. After that the loop is busy, and two Python threads slow each other
    # down.
    def _schedule_background(self) -> None:
        """Computes when `run_background` will have something to do."""
        self._due_at = math.inf
        if self._pending or self._storage.needs_preallocation:
            self._due_at = self._retry_at
        if self._storage.marker_behind:
            self._due_at = min(self._due_at, self._marked_at + MARK_SECONDS)

    def _handle(self, request: storage_requests.DiskRequest) -> None:
        match request:
            case storage_requests.Persist():
                self._pending.append(request)
            case storage_requests.Load(low, high, max_bytes):
                self._write_pending()
                self._responses.append(storage_requests.Loaded(self._storage.load(low, high, max_bytes)))
            case storage_requests.PublishSnapshot(index):
                self._persist()
                self._publish(index)
            case storage_requests.DiscardSnapshot(index):
                self._storage.discard(index)
            case storage_requests.LoadState():
                self._responses.append(self._storage.load_state())
            case storage_requests.LoadChunk(index, offset, max_bytes):
                self._responses.append(self._storage.load_chunk(index, offset, max_bytes))
            case storage_requests.SaveChunk(index, offset, content):
                self._reclaim(len(content))
                self._responses.append(self._storage.save_chunk(index, offset, content))
            case storage_requests.Reserve(size):
                self._reclaim(size)
                with contextlib.suppress(OutOfSpace):  # the response shows how much space there is
                    self._storage.reserve(size)
                self._report_space(size)
            case storage_requests.ApplyRetention(archived):
                if (compacted := self._storage.apply_retention(archived)) is not None:
                    self._responses.append(compacted)
            case storage_requests.InstallSnapshot(index):
                self._persist()
                self._responses.append(self._storage.install(index))

    def _persist(self) -> None:
        """Writes and syncs the pending requests, and responds to them."""
        self._write_pending()
        if self._persisted < self._written:
            started = self._clock()
            self._storage.sync()
            self._storage.syncs.add(round((self._clock() - started) * 1e6))
            self._persisted = self._written
            if self._bytes_to_measure <= 0 or started >= self._measure_at:
                self._reclaim()
                self._report_space()
            self._responses.append(
                storage_requests.Persisted(storage_requests.Ticket(self._persisted), self._storage.writable_bytes)
            )
        if self._still_lacks_space != self._reported_failure:
            self._report_space()
        self._schedule_background()
        self._flush_responses()

    def _publish(self, index: Index) -> None:
        published = self._storage.publish(index)
        self._report_space()
        self._responses.append(published)
        self._flush_responses()

    def _reclaim(self, extra_bytes: int = 0) -> None:
        writable = self._storage.writable_bytes
        if (compacted := self._storage.reclaim(extra_bytes)) is not None:
            self._responses.append(compacted)
        if self._storage.writable_bytes != writable:
            self._responses.append(storage_requests.FreeSpace(self._storage.writable_bytes))

    @property
    def _still_lacks_space(self) -> bool:
        return self._allocation_failed and (bool(self._pending) or self._storage.needs_preallocation)

    def _report_space(self, reserved: int | None = None) -> None:
        space = self._storage.space(reserved)
        self._allocation_failed = self._reported_failure = self._still_lacks_space
        self._responses.append(msgspec.structs.replace(space, allocation_failed=self._allocation_failed))
        self._bytes_to_measure = space.free // MEASURE_SHARE
        self._measure_at = self._clock() + (AMPLE_MEASURE_SECONDS if space.free >= AMPLE_BYTES else MEASURE_SECONDS)

    # The newest hard state may become durable before entries that were requested earlier. This is harmless, since
    # nothing that depends on either is sent before both are durable.
    def _write_pending(self) -> None:
        """Writes the pending requests, as far as there is space.

        The newest hard state needs no space, so it is always written.
        """
        if not self._pending:
            return
        hard_states = [request.hard_state for request in self._pending if request.hard_state is not None]
        if hard_states:
            self._storage.write_hard_state(hard_states[-1])
        try:
            while self._pending:
                self._write_group(_group(self._pending))
        except OutOfSpace:
            self._allocation_failed = True
            # Keep a retry that is already scheduled. Otherwise new requests could keep `run_background` from ever
            # freeing space.
            now = self._clock()
            if now >= self._retry_at:
                self._retry_at = now + RETRY_SECONDS

    def _write_group(self, group: Sequence[storage_requests.Persist]) -> None:
        write = coalesce(group)
        try:
            self._storage.append(write.truncate_after, write.entries, write.restart_after)
        except OutOfSpace:
            least = _dropped(group) + 1
            if len(group) == least:
                raise
            return self._write_group(group[:least])
        self._written = group[-1].ticket
        self._bytes_to_measure -= footprint_of(write.entries)
        if write.restart_after is not None:
            self._bytes_to_measure = 0
        del self._pending[: len(group)]
        return None

    def _preallocate(self, now: float) -> None:
        self._reclaim()
        try:
            self._storage.preallocate()
        except OutOfSpace:
            self._allocation_failed = True
            self._retry_at = now + RETRY_SECONDS
        else:
            self._responses.append(storage_requests.FreeSpace(self._storage.writable_bytes))
        self._report_space()
        self._flush_responses()

    def _flush_responses(self) -> None:
        if (start := self._storage.log_start).dropped != self._reported_start.dropped:
            self._reported_start = start
            self._responses.insert(0, start)
        if self._responses:
            responses, self._responses = self._responses, []
            self._deliver(responses)


def _group(requests: Sequence[storage_requests.Persist]) -> Sequence[storage_requests.Persist]:
    """Returns the first requests that fit into one write, at least one.

    Requests before a restart of the log do not count towards the size, because their entries are never written.
    """
    size, dropped = 0, _dropped(requests)
    for position, request in enumerate(requests[dropped:], dropped):
        size += footprint_of(request.entries)
        if position > dropped and size > GROUP_BYTES:
            return requests[:position]
    return list(requests)


def _dropped(requests: Sequence[storage_requests.Persist]) -> int:
    """The number of requests before the last one that restarts the log."""
    return max((position for position, request in enumerate(requests) if request.restart_after is not None), default=0)
