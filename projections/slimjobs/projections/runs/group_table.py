"""The unfinished groups, and where their items are. An item's move takes amortised constant time.

A group is a run without an object. Its items are ordinary runs in the queues of their own jobs, which are *held* unless
the group is *open*: admitted, and neither cancelled nor deleted. Ended items are only counted, so they may expire.
"""

from __future__ import annotations

from collections.abc import Container, Iterator

import msgspec

from slimjobs.eventlog.events.runs import RUN_ID_BYTES, RunId
from slimjobs.projections.views import Progress


class Group(msgspec.Struct):
    """Snapshots have the first four fields. The others are rebuilt from the items.

    - `is_stopping`: it was cancelled or deleted
    - `running`: the items that hold a slot, including deleted ones whose object is not gone yet
    - `queued_ids`: the concatenated ids of the `queued` items, and of at most as many that have left the queue
    """

    total: int
    succeeded: int = 0
    is_open: bool = False
    is_stopping: bool = False
    running: dict[RunId, None] = {}
    queued: int = 0
    queued_ids: bytearray = bytearray()

    @property
    def has_items(self) -> bool:
        """Whether an item is queued or holds a slot."""
        return bool(self.queued or self.running)

    # Failures are not counted, so the failed try of a requeued item needs no correction.
    @property
    def progress(self) -> Progress:
        failed = self.total - self.queued - len(self.running) - self.succeeded
        return Progress(self.total, self.queued, len(self.running), self.succeeded, failed)

    def queued_items(self, all_queued: Container[RunId]) -> Iterator[RunId]:
        """The queued items, in the order in which they were enqueued."""
        ids = self.queued_ids
        items = (RunId(bytes(ids[at : at + RUN_ID_BYTES])) for at in range(0, len(ids), RUN_ID_BYTES))
        return filter(all_queued.__contains__, items)


class Groups(dict[RunId, Group]):
    """The groups by their ids. `ending` has those that the leader must end: they are stopping, or have no items."""

    def __init__(self) -> None:
        self.ending: dict[RunId, None] = {}

    def add(self, run: RunId, group: Group) -> None:
        self[run] = group
        self.update_ending(run)

    def remove(self, run: RunId) -> None:
        del self[run], self.ending[run]

    def update_ending(self, run: RunId) -> None:
        """Adds the group to `ending` or removes it, according to its state.

        The retry of a group has no items if other retries have done all their work. Such a group ends only after its
        admission.
        """
        group = self[run]
        if group.is_stopping or (not group.has_items and (group.total > 0 or group.is_open)):
            self.ending[run] = None
        else:
            self.ending.pop(run, None)

    def is_held(self, run: RunId, group: RunId | None) -> bool:
        """Whether a queued run must not be admitted: its `group` is not open, or it is itself a cancelled group."""
        return run in self and self[run].is_stopping if group is None else not self[group].is_open

    def add_queued(self, run: RunId, item: RunId) -> None:
        self[run].queued += 1
        self[run].queued_ids += item
        self.update_ending(run)

    def remove_queued(self, run: RunId, all_queued: Container[RunId]) -> None:
        """Updates the group after one of its items was removed from `all_queued`."""
        group = self[run]
        group.queued -= 1
        if len(group.queued_ids) > 2 * group.queued * RUN_ID_BYTES:
            kept = bytearray()
            for item in group.queued_items(all_queued):
                kept += item
            group.queued_ids = kept
        self.update_ending(run)

    def add_running(self, run: RunId, item: RunId) -> None:
        self[run].running[item] = None
        self.update_ending(run)

    def remove_running(self, run: RunId, item: RunId) -> None:
        del self[run].running[item]
        self.update_ending(run)
