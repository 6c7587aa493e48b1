"""Reads and replays the event log of a data directory without its lock, so a node may be running."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import suppress
from itertools import takewhile
from pathlib import Path
from typing import Final

from slimjobs.core.node.history.restarts import Restart
from slimjobs.deploy.cli.arguments.options import MAX_MS, MIN_TIME_MS
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import progress
from slimjobs.eventlog.events.cluster import ClusterFounded
from slimjobs.eventlog.events.record import Record, UnreadableRecord, decode_record
from slimjobs.eventlog.events.schedules import BackupRestored
from slimjobs.eventlog.raft import Entry, EntryKind, Index
from slimjobs.eventlog.storage.errors import Damage, StorageError
from slimjobs.eventlog.storage.files import DirectoryOnDisk
from slimjobs.eventlog.storage.log_reader import READ_ATTEMPTS, LogReader, LogStat, read_log
from slimjobs.eventlog.storage.snapshots import SnapshotReader
from slimjobs.eventlog.utc import utc_offset_millis
from slimjobs.projections.fold import BrokenLog, apply, apply_without_runs
from slimjobs.projections.snapshot import UnreadableSnapshot, restore, state_hash
from slimjobs.projections.state import State

LOG_ERRORS: Final = (StorageError, UnreadableRecord, UnreadableSnapshot, BrokenLog)

PARTIAL_REASON: Final = "no snapshot is left from which they could be replayed"


class LogCompacted(CommandError):
    """The running node has removed a part of the log that was still to be read."""

    def __init__(self) -> None:
        super().__init__(ExitCode.FAILED, "the running node has removed a part of the log while it was read; try again")


def retry_if_compacted[T](read: Callable[[], T]) -> T:
    """Read a log, and start over if the running node has removed a part of it meanwhile.

    Raises `LogCompacted` if that happens repeatedly.
    """
    for _ in range(READ_ATTEMPTS - 1):
        with suppress(LogCompacted):
            return read()
    return read()


def open_replayer(directory: Path, *, with_runs: bool = True) -> Replayer:
    """A replayer that starts at the oldest available state. Raises `CommandError` if there is no log."""
    return Replayer(DirectoryOnDisk(directory), open_reader(directory), with_runs=with_runs)


def state_at(directory: Path, target: int) -> State:
    """The state after a log index, or after the last record up to a time (Unix ms; see `MIN_TIME_MS`).

    Raises `CommandError`: 1 if the log does not reach that far, 4 if it cannot be read.
    """
    try:
        return retry_if_compacted(lambda: _state_at(directory, target))
    except LOG_ERRORS as error:
        raise CommandError(ExitCode.DAMAGE, str(error)) from None


def last_state_without_runs(directory: Path) -> State:
    """The state at the end of the log, folded from the newest snapshot. Raises `CommandError` and `LOG_ERRORS`."""

    def fold() -> State:
        reader = open_reader(directory)
        newest = max(_usable_snapshots(reader.stat()), default=None)
        state = State() if newest is None else _load_snapshot(DirectoryOnDisk(directory), newest, with_runs=False)
        if state is None:
            raise LogCompacted
        for entry, record in read_records(reader, state.index + 1):
            apply_without_runs(state, entry.index, record)
        return state

    return retry_if_compacted(fold)


def last_time_before(directory: Path, at: int) -> int:
    """The last time before this one that a record or a snapshot has; 0 if the log begins later.

    Raises `CommandError` and `LOG_ERRORS`.
    """
    reader = open_reader(directory)
    state = _initial_state(DirectoryOnDisk(directory), reader.stat(), at - 1)
    if state is None:
        return 0
    last = state.at
    for _, record in read_records(reader, state.index + 1):
        if record.at >= at:
            break
        last = record.at
    return last


def records_after(directory: Path, target: int | None) -> tuple[State, Iterator[tuple[int, Record]]]:
    """The state at `target` (see `state_at`; None for the oldest), and all later records with their indices."""
    state = open_replayer(directory).state if target is None else state_at(directory, target)
    records = read_records(open_reader(directory), state.index + 1)
    return state, ((entry.index, record) for entry, record in records)


def _state_at(directory: Path, target: int) -> State:
    reader = open_reader(directory)
    extent = reader.stat()
    if target < MIN_TIME_MS and target > extent.last_index:
        raise CommandError(ExitCode.FAILED, f"the log in {directory} ends at index {extent.last_index}")
    state = _initial_state(DirectoryOnDisk(directory), extent, target)
    if state is None and reader.stat().snapshots != extent.snapshots:
        raise LogCompacted
    if state is None:
        raise CommandError(ExitCode.FAILED, open_replayer(directory, with_runs=False).describe_start())
    last = target
    # After a clock reset, a record up to this time can follow later ones. So the whole log is searched.
    if MIN_TIME_MS <= target < MAX_MS:
        earlier = (entry.index for entry, record in read_records(reader, state.index + 1) if record.at <= target)
        last = max(earlier, default=state.index)
    for entry, record in read_records(reader, state.index + 1):
        if entry.index > last:
            break
        apply(state, entry.index, entry.payload, record)
    return state


def _initial_state(files: DirectoryOnDisk, extent: LogStat, target: int) -> State | None:
    """The state to fold from: the latest snapshot before `target`, else the empty one; None if the log begins later."""
    for index in reversed(_usable_snapshots(extent)):
        if target >= MIN_TIME_MS or index <= target:
            state = _load_snapshot(files, index)
            if state is not None and (target < MIN_TIME_MS or state.at <= target):
                return state
    return State() if extent.first_index <= 1 else None


def _usable_snapshots(extent: LogStat) -> list[Index]:
    """The snapshots that the log continues, oldest first. A node that was sent a snapshot may have an older one too."""
    return sorted(index for index in extent.snapshots if index + 1 >= extent.first_index)


def _load_snapshot(files: DirectoryOnDisk, index: Index, *, with_runs: bool = True) -> State | None:
    """The state of a snapshot; None if a running node has removed it meanwhile."""
    with suppress(FileNotFoundError):
        return restore(SnapshotReader(files, index).frames(), with_runs=with_runs)
    return None


def open_reader(directory: Path) -> LogReader:
    try:
        return read_log(directory)
    except Damage as damage:
        raise CommandError(ExitCode.DAMAGE, str(damage)) from None
    except (StorageError, OSError) as error:
        raise CommandError(ExitCode.USAGE, str(error)) from None


def read_records(reader: LogReader, first: int | None = None) -> Iterator[tuple[Entry, Record]]:
    """The records from this index on, or all retained ones. Raises `LogCompacted` where one of them is gone."""
    expected = first
    try:
        with progress("log entries") as report:
            for entry in reader.entries(None if first is None else Index(first), report):
                if expected is not None and entry.index > expected:
                    raise LogCompacted
                expected = entry.index + 1
                if entry.kind is EntryKind.RECORD:
                    yield entry, decode_record(entry.payload)
    except FileNotFoundError:
        raise LogCompacted from None
    if first is not None and expected == first and reader.start().first_index > first:
        raise LogCompacted


def restarts_in(record: Record) -> Iterator[Restart]:
    for event in record.events:
        if type(event) is ClusterFounded:
            yield Restart(record.at, is_founding=True, cluster=event.cluster)
        elif type(event) is BackupRestored:
            yield Restart(record.at, is_founding=False, cluster=event.cluster, is_full=event.is_full)


class Replayer:
    """Applies the records of a log one by one. `state` is the result so far.

    Starts from the empty state, or from the oldest snapshot if retention has removed the beginning of the log. At every
    further snapshot, compares its state with the fold: they must be the same. Without runs, the state is much smaller,
    and cannot be compared. `first_index`: the first retained one. `start_ms`: the time of the state at the start.
    """

    def __init__(self, files: DirectoryOnDisk, reader: LogReader, *, with_runs: bool = True) -> None:
        self._files, self._reader, self._with_runs = files, reader, with_runs
        extent = reader.stat()
        self._snapshots = _usable_snapshots(extent)
        self.state = State() if extent.first_index <= 1 else self._load_oldest_snapshot(extent)
        self.first_index = extent.first_index
        self._start_index, self.start_ms = self.state.index, self.state.at
        self.has_first_start = extent.first_index <= 1
        self._times_before: dict[Restart, int] = {}

    def restarts(self) -> list[Restart]:
        """The foundings and restores among the records so far."""
        return list(self._times_before)

    def last_event_before(self, at: int) -> int:
        """For the time of one of the `restarts`, the last earlier time of a record; 0 if there is none."""
        return next(before for restart, before in self._times_before.items() if restart.at == at)

    def partial(self) -> Iterator[tuple[Index, Record]]:
        """The records before the oldest snapshot, which release 0.1.0 has left. There is no state for them."""
        if self.first_index <= self._start_index:
            records = ((entry.index, record) for entry, record in read_records(self._reader, self.first_index))
            yield from takewhile(lambda each: each[0] <= self._start_index, records)

    def describe_start(self) -> str:
        """Describe where the replayable log begins, for errors about an earlier period."""
        when = utc_offset_millis(self.start_ms)
        text = f"the log in {self._files.location} begins later, at index {self._start_index + 1}, after {when}"
        if self.first_index > self._start_index:
            return f"{text}; earlier history was dropped"
        partial = f"records {self.first_index} to {self._start_index} are partial"
        return f"{text}; {partial}: 'slimjobs log cat' shows them, but {PARTIAL_REASON}"

    def __iter__(self) -> Iterator[Record]:
        earlier_ms = 0
        for entry, record in read_records(self._reader, self.state.index + 1):
            if record.at != self.state.at:  # a recovery writes several records with the same time
                earlier_ms = self.state.at
            for restart in restarts_in(record):
                self._times_before[restart] = earlier_ms
            if self._with_runs:
                apply(self.state, entry.index, entry.payload, record)
                if entry.index in self._snapshots:
                    self._compare_with_snapshot(entry.index)
            else:
                apply_without_runs(self.state, entry.index, record)
            yield record

    def _compare_with_snapshot(self, index: Index) -> None:
        snapshot = _load_snapshot(self._files, index)
        if snapshot is not None and state_hash(snapshot) != state_hash(self.state):
            raise BrokenLog(f"the snapshot at index {index} differs from the state that the log gives")

    def _load_oldest_snapshot(self, extent: LogStat) -> State:
        while self._snapshots:
            if (state := _load_snapshot(self._files, self._snapshots.pop(0), with_runs=self._with_runs)) is not None:
                return state
        if _usable_snapshots(extent):
            raise LogCompacted
        raise BrokenLog("the beginning of the log is missing, and there is no snapshot to start from")
