"""All outputs of a runner: finds them, moves those of expired objects into the store, and keeps its limits."""

from __future__ import annotations

import os
import re
import threading
from collections.abc import Callable, Container, Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final
from urllib.parse import quote, unquote

import structlog
import trio

from slimjobs.core.orchestrators.process.guard.output import LACKS_SPACE
from slimjobs.core.orchestrators.process.output_budget import BASIC_OUTPUT_BYTES
from slimjobs.core.orchestrators.process.outputs.losses import OutputLosses
from slimjobs.core.orchestrators.process.outputs.reading import Marks, OpenOutput
from slimjobs.core.orchestrators.process.outputs.store import OutputLabel, OutputStore, SizeLimit, allocated_bytes
from slimjobs.core.orchestrators.process.outputs.syncing import OutputSyncer
from slimjobs.core.orchestrators.process.outputs.tracks import RingFile
from slimjobs.core.orchestrators.process.states import RunObject
from slimjobs.core.orchestrators.process.uids import is_named_by_uid, uid_prefix
from slimjobs.core.ports import OutputMissing
from slimjobs.core.ports.output import DISK, MAX_OUTPUT, MAX_STORED_OUTPUT
from slimjobs.core.ports.runner_storage import StoredObject
from slimjobs.eventlog.events.runs import RunId
from slimjobs.eventlog.storage.files import PRIVATE_DIRECTORY_MODE, Volume, make_directory

_log = structlog.get_logger("slimjobs.runner")

STORE_NAME: Final = "stored-output.db"
DAY_MS: Final = 86_400_000

UPKEEP_SECONDS: Final = 2.0
"""How often waiting outputs are stored, all with one commit, and the limits are checked."""

VOLUME_SHARE: Final = 4
RESERVE_BYTES: Final = 256 * 1024 * 1024
"""The store leaves this much space free, or half of a small volume. With less, the log and the history shrink."""

SMALL_STORE_SHARE: Final = 64
SMALL_STORE_BYTES: Final = 1024 * 1024
"""When less than that is free, the store may still take 1/64 of the free space, up to this size.

Removing so small a store would help nobody.
"""

_MIN_STORE_BYTES: Final = 128 * 1024  # its empty tables take a third of this

_BATCH_OUTPUTS: Final = 1000
_BATCH_BYTES: Final = 4 * 1024 * 1024
_WAITING_NAME: Final = re.compile(r"([^.]+)\.([0-9]+)\.(.*)\.([0-9]+)")
_DELETED_SUFFIX: Final = ".deleted"


def times_path(output: Path) -> Path:
    """The file for the marks of a live output."""
    return output.with_name(f"{output.name}-times")


class OutputFiles:
    """An `OpenOutput` in files. Raises FileNotFoundError."""

    def __init__(self, text: Path, times: Path) -> None:
        self._times_path = times
        self._times: RingFile | None = None
        self.times()  # first, since it is removed last
        self.text = RingFile(text)

    def times(self) -> RingFile | None:
        if self._times is None:
            with suppress(FileNotFoundError):
                self._times = RingFile(self._times_path)
        return self._times

    def gap_cause(self) -> str:
        marks = Marks(times := self.times())
        were_marks_refused = times is not None and not marks
        return DISK if marks.flags & LACKS_SPACE or were_marks_refused else MAX_OUTPUT


class Outputs:
    """The outputs in a runner's directory, by uid of the object and number of the attempt.

    Except for `path`, `flags`, `sync` and `run`, the methods block and raise OSError.
    """

    def __init__(
        self,
        directory: Path,
        max_bytes: int,
        max_stored_bytes: int,
        volume: Callable[[], Volume],
        now_ms: Callable[[], int],
    ) -> None:
        self._folder = directory.absolute() / "outputs"
        self._syncer = OutputSyncer(self._folder)
        self.losses = OutputLosses(now_ms)
        self._store = OutputStore(directory.absolute() / STORE_NAME, self.losses, volume)
        self.max_bytes = max_bytes
        self._max_stored_bytes = max_stored_bytes
        self._volume = volume
        self._now_ms = now_ms
        self._waiting: dict[tuple[str, int], OutputLabel] = {}
        self._to_delete: set[str] = set()
        self._renaming = threading.Lock()
        self._is_short_of_space = False

    def prepare(self, uids: Container[str]) -> None:
        """Create the folder, find waiting outputs and deletions, and remove other files of objects that are gone."""
        make_directory(self._folder, PRIVATE_DIRECTORY_MODE)
        self._store.prepare()
        names = list(filter(is_named_by_uid, os.listdir(self._folder)))
        found = filter(None, map(_WAITING_NAME.fullmatch, names))
        labels = [OutputLabel(name[1], int(name[2]), name[3], int(name[4])) for name in found]
        self._waiting = {label[:2]: label for label in sorted(labels, key=lambda label: label.expires_at)}
        waiting_uids = {label.uid for label in labels}
        for name in names:
            if name.endswith(_DELETED_SUFFIX):
                self._to_delete.add(unquote(name.removesuffix(_DELETED_SUFFIX)))
            elif (uid := name.partition(".")[0]) not in uids and uid not in waiting_uids:
                (self._folder / name).unlink()

    def path(self, uid: str, attempt: int) -> Path:
        """The file for the live output of this attempt. It need not exist."""
        return self._folder / f"{uid}.{attempt}"

    def flags(self, limit: int) -> int:
        """The initial flags of an output with this limit.

        `LACKS_SPACE` records that the disk lowered the limit, so a gap keeps its cause even if the setting changes.
        """
        return LACKS_SPACE if limit < self.max_bytes else 0

    async def sync(self, uid: str, attempt: int) -> str:
        """Make a live output durable, if it exists. Returns the error, or an empty string."""
        return await self._syncer.sync(path := self.path(uid, attempt), times_path(path))

    def open(self, uid: str, attempt: int) -> OpenOutput:
        """The output of an object that exists, wherever it is. Raises `OutputMissing`."""
        path = self.path(uid, attempt)
        try:
            return _written(OutputFiles(path, times_path(path)))
        except FileNotFoundError:
            return self.open_stored(uid, attempt)

    def open_stored(self, uid: str, attempt: int) -> OpenOutput:
        """Open an output that is in the store, or waits to be stored. Raises `OutputMissing`."""
        if uid in self._to_delete:
            raise OutputMissing("the output of this run was deleted")
        with self._renaming:
            label = self._waiting.get((uid, attempt))
        if label is not None and label.expires_at > self._now_ms():
            with suppress(FileNotFoundError):
                return self._open_waiting(label)
        if (stored := self._store.open(uid, attempt, self._now_ms())) is None:
            raise OutputMissing(
                "the output of this attempt does not exist: the attempt never started, or its output was removed "
                "or lost"
            )
        return stored

    def retire(self, run: RunObject, attempts: Iterable[int]) -> None:
        """Queue the outputs of these ended attempts for the store, or remove them if the job stores no output.

        If the disk has no room for a store, they are removed at once. Their runs may be expiring early precisely
        because the log needs that space.
        """
        room = small_store = 0
        with suppress(OSError):
            volume = self._volume()
            room, small_store = _spare_bytes(volume) + self._store.size(), _small_store_bytes(volume)
        for attempt in attempts:
            size = allocated_bytes(self.path(run.uid, attempt))
            if not (size and run.program.store_output_days and self._max_stored_bytes):
                if (run.uid, attempt) not in self._waiting:  # if it is stored early, it still needs its times
                    self._remove_live(run.uid, attempt)
            elif room + size > 0 or size < small_store:
                self._enqueue(run, attempt, stored_until(run, self._now_ms()))
            else:
                self._drop_live(run, attempt)

    def find_stored(self, run: RunId) -> tuple[StoredObject, ...]:
        """See `RunnerStorage`."""
        prefix, now_ms, last = uid_prefix(run), self._now_ms(), dict[str, int]()
        waiting = [label[:2] for label in self._waiting_labels() if label.uid.startswith(prefix)]
        for uid, attempt in (*self._store.attempts(prefix, now_ms), *waiting):
            last[uid] = max(attempt, last.get(uid, 0))
        return tuple(StoredObject(*each) for each in last.items())

    def delete(self, uid: str, attempts: Iterable[int]) -> None:
        """Remove the live outputs of these attempts, and all that is stored of the object."""
        for attempt in attempts:
            self._remove_live(uid, attempt)
        for label in self._waiting_labels():
            if label.uid == uid:
                self._remove_waiting(label)
        self._store.delete(uid)  # last, since it waits for a transaction that has already opened the files

    def delete_later(self, uid: str) -> None:
        """Hide an object's stored output after its deletion has failed, and have `upkeep` try again. Never raises."""
        with suppress(OSError):  # the empty file is needed only after a restart
            self._deletion_path(uid).touch()
        self._to_delete.add(uid)

    async def run(self, objects: Iterable[RunObject]) -> None:
        """Run `upkeep` at intervals, for ever. Each iteration of `objects` must give the runner's current objects."""
        thread, logged = trio.CapacityLimiter(1), ""
        try:
            while True:
                await trio.sleep(UPKEEP_SECONDS)
                steps = self.upkeep(iter(objects))
                try:
                    while await trio.to_thread.run_sync(next, steps, False, limiter=thread):
                        pass
                except OSError as error:
                    if str(error) != logged:
                        _log.error("cannot store output", error=(logged := str(error)))
        finally:
            self.close()

    def close(self) -> None:
        self._store.close()

    def upkeep(self, objects: Iterable[RunObject]) -> Iterator[bool]:
        """Repeat failed deletions, store waiting outputs, and trim the store.

        It yields between short steps, so that a closing runner need not wait for all of them.
        """
        with suppress(OSError):  # it was logged the first time, and the limits must still be kept
            for uid in self._to_delete.copy():
                self.delete(uid, ())
                self._deletion_path(uid).unlink(missing_ok=True)
                self._to_delete.remove(uid)
                yield True
        volume = self._volume()
        if _spare_bytes(volume) < 0 or not self.losses.has_damage:
            volume = volume._replace(free=volume.free + self._store.remove_damaged())
        if (spare := _spare_bytes(volume)) < 0:
            self._store_early(objects, volume)
        sizes = {label: allocated_bytes(self._waiting_path(label)) for label in self._waiting_labels()}
        limit = self._limit(volume, spare + sum(sizes.values()))
        try:
            for batch in list(_batches(sizes, min(_BATCH_BYTES, limit.size // 4))):
                yield from self._trim(limit)
                if limit.size:
                    self._store.add(self._open_all(batch), limit._replace(size=limit.size // 2))
                for label in batch:
                    (self._remove_waiting if limit.size else self._drop_waiting)(label)
                    del sizes[label]
                yield True
        except OSError:
            # The waiting outputs stay readable and are tried again, but must not pile up.
            for label in list(sizes)[: None if sum(sizes.values()) > min(limit.size, spare) else -_BATCH_OUTPUTS]:
                self._drop_waiting(label)
            raise
        yield from self._trim(limit)

    def _limit(self, volume: Volume, spare: int) -> SizeLimit:
        """The size that the store may have now, if it can grow by `spare`."""
        allowed = min(self._max_stored_bytes, (volume.total - volume.allowance) // VOLUME_SHARE)
        is_short = spare < 0 and allowed > 0
        if is_short and not self._is_short_of_space:
            _log.warning("the disk is short of space, so less output is stored, or none", lacking_bytes=-spare)
        self._is_short_of_space = is_short or (self._is_short_of_space and spare < allowed // 10)
        size = min(allowed, max(self._store.size() + spare, _small_store_bytes(volume)))
        return SizeLimit(size, MAX_STORED_OUTPUT if size == self._max_stored_bytes else DISK)

    def _trim(self, limit: SizeLimit) -> Iterator[bool]:
        while self._store.trim(limit.size, self._now_ms()):
            yield True

    def _store_early(self, objects: Iterable[RunObject], volume: Volume) -> None:
        """Free space by queuing the outputs of ended objects for the store before their TTL is over.

        The store compresses them, and trims the job with the most output first. If there is no room for a store even
        then, a queued output is simply removed. In that case only large ones are queued, and only as many as needed.
        """
        sizes = [
            (allocated_bytes(self.path(run.uid, attempt.number)), run, attempt.number)
            for run in objects
            if run.collected_at_ms is not None  # an object gets its TTL only after the log has the end of its output
            for attempt in run.attempts
        ]
        lacking = -_spare_bytes(volume)
        room = min(self._max_stored_bytes, self._store.size() + sum(size for size, _, _ in sizes) - lacking)
        for size, run, attempt in sizes:
            if size and (room >= _MIN_STORE_BYTES or (lacking > 0 and size > 2 * BASIC_OUTPUT_BYTES)):
                self._enqueue(run, attempt, max(stored_until(run, self._now_ms()), run.collected_at_ms or 0))
                lacking -= size

    def _enqueue(self, run: RunObject, attempt: int, expires_at: int) -> None:
        label = OutputLabel(run.uid, attempt, run.job, expires_at)
        try:
            with self._renaming:
                self.path(run.uid, attempt).rename(self._waiting_path(label))
                self._waiting[label[:2]] = label
        except FileNotFoundError:
            pass
        except OSError:  # a longer name may need space, and objects must be removable from a full disk
            self._drop_live(run, attempt)

    def _open_all(self, labels: Iterable[OutputLabel]) -> Iterator[tuple[OutputLabel, OpenOutput]]:
        for label in labels:
            with suppress(FileNotFoundError, OutputMissing):
                yield label, self._open_waiting(label)

    def _open_waiting(self, label: OutputLabel) -> OpenOutput:
        return _written(OutputFiles(self._waiting_path(label), times_path(self.path(*label[:2]))))

    def _waiting_labels(self) -> list[OutputLabel]:
        with self._renaming:
            return list(self._waiting.values())

    def _waiting_path(self, label: OutputLabel) -> Path:
        return self._folder / ".".join(map(str, label))

    def _deletion_path(self, uid: str) -> Path:
        return self._folder / f"{quote(uid, safe='')}{_DELETED_SUFFIX}"  # the uid comes from a request

    def _drop_waiting(self, label: OutputLabel) -> None:
        self._remove_waiting(label)
        self.losses.note_drop(label.job)

    def _drop_live(self, run: RunObject, attempt: int) -> None:
        self._remove_live(run.uid, attempt)
        self.losses.note_drop(run.job)

    def _remove_waiting(self, label: OutputLabel) -> None:
        self._waiting_path(label).unlink(missing_ok=True)
        times_path(self.path(*label[:2])).unlink(missing_ok=True)
        with self._renaming:
            self._waiting.pop(label[:2], None)

    def _remove_live(self, uid: str, attempt: int) -> None:
        (path := self.path(uid, attempt)).unlink(missing_ok=True)
        times_path(path).unlink(missing_ok=True)


def stored_until(run: RunObject, now_ms: int) -> int:
    """Until when the outputs of an object are stored, in Unix ms."""
    return (run.ended_at_ms or now_ms) + run.program.store_output_days * DAY_MS


def _spare_bytes(volume: Volume) -> int:
    return volume.free - volume.allowance - min(volume.total // 2, RESERVE_BYTES)


def _small_store_bytes(volume: Volume) -> int:
    size = min(SMALL_STORE_BYTES, (volume.free - volume.allowance) // SMALL_STORE_SHARE)
    return size if size >= _MIN_STORE_BYTES else 0


def _written(files: OutputFiles) -> OutputFiles:
    if not files.text.has_header():
        raise OutputMissing(
            "the output of this attempt could not be written to the runner's disk, or was lost in a power failure"
        )
    return files


def _batches(sizes: dict[OutputLabel, int], max_bytes: int) -> Iterator[list[OutputLabel]]:
    batch, total = [], 0
    for label, size in sizes.items():
        batch.append(label)
        total += size
        if total >= max_bytes or len(batch) >= _BATCH_OUTPUTS:
            yield batch
            batch, total = [], 0
    if batch:
        yield batch
