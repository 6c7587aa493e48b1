"""The runner's objects. Every change is durable before it becomes visible, and changes of one object never overlap.

The runner decides on changes, and `files.py` writes them, in a thread. Changes that arrive during a write are written
together after it (group commit). Their callers and watchers then continue together too, which saves the nodes commits.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Iterator, Mapping, Sequence
from contextlib import asynccontextmanager, nullcontext
from itertools import batched
from pathlib import Path
from typing import Final

import structlog
import trio

from slimjobs.core.orchestrators.process.files import ObjectFiles
from slimjobs.core.orchestrators.process.inputs import InputUnavailable, without_large_input
from slimjobs.core.orchestrators.process.reserve import Reserve
from slimjobs.core.orchestrators.process.states import RunObject, observed
from slimjobs.core.orchestrators.process.watch import Watch, Watchers
from slimjobs.core.ports import Changed, Listed, Observation, Unobserved, Vanished

_log = structlog.get_logger(__name__)

_MAX_BATCH: Final = 16
"""The most changes that are written together. Each holds a file open."""

_CONCURRENT_INPUT_BYTES: Final = 16 * 1024
"""Objects with more input than this start one at a time."""

DISK_CHECK_SECONDS: Final = 2.0

Step = Callable[[RunObject], RunObject]
_Update = Callable[[RunObject | None], Sequence[RunObject | None]]
"""Maps an object's current state to its next states, in order; empty for no change. None means that it is absent."""


class _Batch:
    """Updates that are written together, at most one for each name. `found` has the objects as they were before."""

    def __init__(self) -> None:
        self.updates: dict[str, _Update] = {}
        self.found: dict[str, RunObject | None] = {}
        self.errors: dict[str, Exception] = {}
        self.done = trio.Event()


class ObjectStore:
    """Objects by name. Whatever a method has returned, or a watcher has seen, is on the disk."""

    def __init__(self, files: ObjectFiles, objects: dict[str, RunObject]) -> None:
        self._files = files
        self._objects = objects
        self._open_batch: _Batch | None = None
        self._writing = trio.StrictFIFOLock()
        self._thread = trio.CapacityLimiter(1)  # its own, so that readers of output cannot delay it
        self._watchers: Watchers[Observation] = Watchers(Unobserved(""), self._list)
        self._large_input = trio.Lock()
        self._space_fault = ""
        self._unwritten: dict[str, str] = {}  # the error for each object whose last change has failed

    @property
    def disk_fault(self) -> str:
        """See `StorageCondition`."""
        return self._space_fault or next((f"cannot be written ({error})" for error in self._unwritten.values()), "")

    async def keep_reserve(self) -> None:
        """Check the disk's space and refill the reserve, for ever."""
        while True:
            await trio.sleep(DISK_CHECK_SECONDS)
            self._space_fault = await trio.to_thread.run_sync(self._files.refill_reserve, limiter=self._thread)

    def get(self, name: str, uid: str) -> RunObject | None:
        """The object of this name, if it has this uid."""
        run = self._objects.get(name)
        return run if run is not None and run.uid == uid else None

    @asynccontextmanager
    async def with_input(self, run: RunObject) -> AsyncIterator[RunObject]:
        """Provide the object with its input, to start an attempt. Raises `InputUnavailable`.

        The caller must not keep the input after the block, since it may be large.
        """
        async with self._large_input if run.program.omitted_bytes > _CONCURRENT_INPUT_BYTES else nullcontext():
            if run.program.omitted_bytes:
                try:
                    run = await trio.to_thread.run_sync(self._files.with_input, run, limiter=self._thread)
                except OSError as error:
                    raise InputUnavailable(error.strerror or str(error)) from None
            if run.program.omitted_bytes:
                raise InputUnavailable("its file was removed or damaged")
            yield run

    def __iter__(self) -> Iterator[RunObject]:
        return iter(tuple(self._objects.values()))

    def watch(self) -> Watch[Observation]:
        """Watch all objects: a list, then the changes, for ever."""
        return self._watchers.watch()

    async def add(self, run: RunObject) -> RunObject:
        """Add the object if its name is free, and return the one that now has the name. Raises OSError."""
        return await self._update(run.name, lambda found: [] if found else [run]) or run

    async def change(self, name: str, uid: str, *steps: Step) -> bool:
        """Apply steps to the object, in one write. False if there is no such object. Raises OSError."""

        def update(run: RunObject | None) -> list[RunObject]:
            states = []
            for step in steps:
                if run is not None and run.uid == uid and (changed := step(run)) != run:
                    states.append(run := changed)
            return states

        found = await self._update(name, update)
        return found is not None and found.uid == uid

    async def remove(self, name: str, uid: str, *steps: Step) -> RunObject | None:
        """Remove the object if it is removable after these steps, and return its last state; else None.

        The steps are never written, so this needs no disk space. Raises OSError.
        """
        last: RunObject | None = None

        def update(run: RunObject | None) -> list[RunObject | None]:
            nonlocal last
            if run is None or run.uid != uid:
                return []
            for step in steps:
                run = step(run)
            if not run.removable:
                return []
            last = run
            return [run, None]

        await self._update(name, update)
        return last

    async def _update(self, name: str, update: _Update) -> RunObject | None:
        """Apply an update, and return the object as it was before. The first caller in a batch writes it for all."""
        await trio.lowlevel.checkpoint_if_cancelled()
        batch = self._open_batch
        if batch is None or name in batch.updates or len(batch.updates) >= _MAX_BATCH:
            batch = self._open_batch = _Batch()
        batch.updates[name] = update
        with trio.CancelScope(shield=True):  # a caller must learn of its change, to act on it
            if len(batch.updates) > 1:
                await batch.done.wait()
            else:
                try:
                    async with self._writing:
                        await self._commit(batch)
                finally:
                    batch.done.set()
        if name in batch.errors:
            raise batch.errors[name]
        return batch.found[name]

    async def _commit(self, batch: _Batch) -> None:
        if self._open_batch is batch:
            self._open_batch = None
        # Every error is raised to the caller whose update it concerns, not to the one that happens to write the batch.
        changes = {}
        for name, update in batch.updates.items():
            batch.found[name] = found = self._objects.get(name)
            try:
                if states := update(found):
                    changes[name] = states
            except Exception as error:  # noqa: BLE001
                batch.errors[name] = error
        if last := {name: states[-1] for name, states in changes.items()}:
            try:
                batch.errors |= await trio.to_thread.run_sync(self._write, last, limiter=self._thread)
            except Exception as error:  # noqa: BLE001
                batch.errors |= dict.fromkeys(last, error)
        for name, states in changes.items():
            if (failure := batch.errors.get(name)) is None:
                self._unwritten.pop(name, None)
                for run in states:
                    self._publish(name, run)
            elif name in self._objects and isinstance(failure, OSError):
                self._unwritten[name] = failure.strerror or str(failure)

    def _write(self, changes: Mapping[str, RunObject | None]) -> dict[str, OSError]:
        """Write changes, in the thread. If the directory was deleted, first write all objects again."""
        if self._files.recreate_directory():
            _log.warning("the runner's objects were deleted; writing them again", objects=len(self._objects))
            objects = list(self._objects.items())
            for batch in batched(objects, _MAX_BATCH, strict=False):
                self._files.commit(dict(batch))
        return self._files.commit(changes)

    def _publish(self, name: str, run: RunObject | None) -> None:
        if run is None:
            self._watchers.publish(Vanished(observed(self._objects.pop(name))))
            return
        before, shown = self._objects.get(name), observed(run)
        self._objects[name] = without_large_input(run) if before is None else run
        if before is None or observed(before) != shown:
            self._watchers.publish(Changed(shown))

    def _list(self) -> Listed:
        return Listed(tuple(observed(run) for run in self))


async def open_store(directory: Path, reserve: Reserve | None = None) -> ObjectStore:
    """Open the store of this directory with its objects. Raises `DamagedObject`, OSError."""

    def load() -> tuple[ObjectFiles, dict[str, RunObject]]:
        files = ObjectFiles(directory, reserve)
        files.refill_reserve()
        return files, {run.name: run for run in map(without_large_input, files.load())}

    return ObjectStore(*await trio.to_thread.run_sync(load))
