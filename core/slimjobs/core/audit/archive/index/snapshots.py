"""The snapshots of an index, and the catalogs that list them.

These snapshots are encoded like a node's. That encoding depends only on the event level, since nodes of different
releases compare their snapshots. So every later release folds the same lines into the same bytes.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import cached_property
from typing import Final, override

import msgspec

from slimjobs.core.audit.archive.errors import ArchiveError, ArchiveMismatch
from slimjobs.core.audit.archive.index.files import ObjectStore, decode_object
from slimjobs.eventlog.events.levels import EVENT_LEVEL
from slimjobs.eventlog.events.notifications import (
    NotificationDelivered,
    NotificationGivenUp,
    NotificationReleased,
    WebhookFailing,
)
from slimjobs.eventlog.events.record import CHAIN_START
from slimjobs.projections.notifications.health import HOLD_BACK_LEVEL
from slimjobs.projections.notifications.tables import Notifications
from slimjobs.projections.runs.idempotency_keys import Keys
from slimjobs.projections.runs.tables import keep_finished
from slimjobs.projections.snapshot import restore, snapshot_frames
from slimjobs.projections.state import State, pack_queued, queued_numbers, unpack_finished, unpack_queued
from slimjobs.projections.work.failed_runs import LIST_LEVEL

CATALOG_SNAPSHOTS: Final = 256


class ArchivedSnapshot(msgspec.Struct, frozen=True):
    """The state after the record with this index and time, at this event level. `size` is in bytes."""

    index: int
    at: int
    level: int
    size: int
    sha256: bytes


class _PartialNotifications(Notifications):
    """Missing work decides whether a run's end is sent, for example as `Recovered`. A replay that begins without that
    work therefore meets events about notifications that it does not have.
    """

    @override
    def release(self, event: NotificationReleased, cluster: str, index: int, at: int) -> None:
        with suppress(KeyError):
            super().release(event, cluster, index, at)

    @override
    def remove(self, event: NotificationDelivered | NotificationGivenUp, at: int) -> None:
        with suppress(KeyError):
            super().remove(event, at)

    @override
    def mark_failing(self, event: WebhookFailing, at: int) -> None:
        with suppress(KeyError):
            super().mark_failing(event, at)


def encode_state(state: State) -> bytes:
    """Encode a snapshot for the index.

    This clears the state's hash chain, idempotency keys and missing work, and what depends on that work. No replay
    shows them. The state can still be folded further.
    """
    state.chain, state.keys = CHAIN_START, Keys()
    for table in (state.undone, state.failed_runs, state.failed_names, state.given_up, state.unlisted, state.overtaken):
        table.clear()
    state.failed_due_times.clear()
    state.failed_items.clear()
    _accept_unknown_notifications(state)
    if state.level >= LIST_LEVEL:
        _clear_work(state)
    if state.level >= HOLD_BACK_LEVEL:
        state.notifications.queues.clear()
        for name in list(state.health.by_name):
            state.health.give_up(name, lambda _: True)
    return b"".join(snapshot_frames(state))


def _accept_unknown_notifications(state: State) -> State:
    queues = state.notifications.queues
    state.notifications = _PartialNotifications()
    state.notifications.queues = queues
    return state


def _clear_work(state: State) -> None:
    """A run's `work` is a digest of input. Its `first_admission` comes from the missing work."""
    for run in state.active.values():
        run.work, run.first_admission = b"", 0
    for run_id in list(state.finished):
        run = unpack_finished(state.finished[run_id])
        if run.work or run.first_admission:
            run.work, run.first_admission = b"", 0
            keep_finished(state, run)
    for run_id in list(state.queued):
        packed = state.queued[run_id]
        queued = unpack_queued(packed)
        if queued.work or queued.first_admission:
            queued.work, queued.first_admission = b"", 0
            numbers = queued_numbers(packed)
            state.queued[run_id] = pack_queued(numbers.ordinal, numbers.at, numbers.index, numbers.definition, queued)


def _raise(error: ArchiveError) -> None:
    raise error


class SnapshotCatalog:
    """`digests` are those of the catalog's objects. All methods raise `ArchiveError`.

    `on_error` gets the error of an object that cannot be read. If it returns, that object is left out.
    """

    def __init__(
        self, objects: ObjectStore, digests: Iterable[bytes], on_error: Callable[[ArchiveError], None] = _raise
    ) -> None:
        self._objects, self.digests, self._on_error = objects, list(digests), on_error

    @cached_property
    def all(self) -> list[ArchivedSnapshot]:
        """Oldest first."""
        snapshots: list[ArchivedSnapshot] = []
        for digest in self.digests:
            try:
                snapshots += decode_object(self._objects.get(digest), list[ArchivedSnapshot])
            except ArchiveError as error:
                self._on_error(error)
        return snapshots

    def between(self, first: int, last: int) -> list[ArchivedSnapshot]:
        return [each for each in self.all if first <= each.index <= last]

    def add(self, state: State) -> None:
        """Store a state that is later than all others."""
        content = encode_state(state)
        full = len(self.all) // CATALOG_SNAPSHOTS
        self.all.append(ArchivedSnapshot(state.index, state.at, state.level, len(content), self._objects.put(content)))
        self.digests[full:] = [self._objects.put(msgspec.json.encode(self.all[full * CATALOG_SNAPSHOTS :]))]

    def load_first(self, candidates: Iterable[ArchivedSnapshot]) -> State | None:
        """Load the first of these snapshots that can be read; None if none can. Also raises `UnreadableSnapshot`."""
        for snapshot in candidates:
            try:
                return self.load(snapshot)
            except ArchiveError as error:
                self._on_error(error)
                self.all.remove(snapshot)
        return None

    def load(self, snapshot: ArchivedSnapshot) -> State:
        """The state in a snapshot. Besides `ArchiveError`, this raises `UnreadableSnapshot`."""
        if snapshot.level > EVENT_LEVEL:
            raise ArchiveMismatch(f"a snapshot has event level {snapshot.level}; use a newer version of slimjobs")
        return _accept_unknown_notifications(restore([self._objects.get(snapshot.sha256)]))
