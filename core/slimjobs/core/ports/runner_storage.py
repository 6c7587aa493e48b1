"""The port for what a runner knows about its own disk. Kubernetes has no counterpart."""

from __future__ import annotations

from typing import Protocol, runtime_checkable

import msgspec

from slimjobs.eventlog.events.levels import added
from slimjobs.eventlog.events.runs import RunId


@added(5)
class StorageCondition(msgspec.Struct, frozen=True):
    """What is wrong with a runner's disk, and which output it has lost within the last day."""

    disk_fault: str = ""
    """Completes "The runner's disk ...", as in "is full". Empty if it can be written."""
    was_output_damaged: bool = False
    jobs_with_dropped_output: tuple[str, ...] = ()
    """The last few jobs whose output was dropped earlier than its retention allows."""


@added(5)
class StoredObject(msgspec.Struct, frozen=True):
    """An object whose output the runner has stored."""

    uid: str
    last_attempt: int


@runtime_checkable
class RunnerStorage(Protocol):
    """Implemented by the runners."""

    def storage_condition(self) -> StorageCondition:
        """The latest known condition of the disk. For a shared runner, it is known only while this node observes it."""

    async def find_stored(self, run: RunId) -> tuple[StoredObject, ...]:
        """The objects of a run, oldest first. After a restore there may be several. Raises `OutputUnavailable`."""
