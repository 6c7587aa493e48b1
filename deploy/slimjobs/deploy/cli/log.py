"""`slimjobs log cat|verify|stat`: reads the event log of a directory without its lock, so a node may be running."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import suppress
from datetime import UTC, datetime
from itertools import chain, takewhile
from pathlib import Path
from typing import Final, TypeVar

import click

from slimjobs.core.event_feed.cursor import OLDEST, Cursor, EventQuery, parse_cursor
from slimjobs.core.event_feed.filter import EventFilter, LogResolver
from slimjobs.core.event_feed.rendering import format_event, render_event
from slimjobs.deploy.cli.options import FIRST_TIME, takes_directory
from slimjobs.deploy.cli.tables import print_line
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import progress
from slimjobs.eventlog.events.record import Record, UnreadableRecord, decode_record
from slimjobs.eventlog.events.type_names import type_name
from slimjobs.eventlog.raft import Entry, EntryKind, Index
from slimjobs.eventlog.storage.errors import Damage, StorageError
from slimjobs.eventlog.storage.files import DirectoryOnDisk
from slimjobs.eventlog.storage.log_reader import READ_ATTEMPTS, LogReader, LogStat, read_log
from slimjobs.eventlog.storage.snapshots import SnapshotReader
from slimjobs.projections.fold import BrokenLog, apply, apply_without_runs
from slimjobs.projections.snapshot import UnreadableSnapshot, restore, state_hash
from slimjobs.projections.state import State

UNUSABLE: Final = (StorageError, UnreadableRecord, UnreadableSnapshot, BrokenLog)

WHY_PARTIAL: Final = "no snapshot is left from which they could be replayed"

_T = TypeVar("_T")


class LogCompacted(CommandError):
    """The running node has removed a part of the log that was still to be read."""

    def __init__(self) -> None:
        super().__init__(ExitCode.FAILED, "the running node has removed a part of the log while it was read; try again")


def retry_if_compacted(read: Callable[[], _T]) -> _T:
    """Read a log, and start over if the running node has removed a part of it meanwhile.

    Raises `LogCompacted` if that happens repeatedly.
    """
    for _ in range(READ_ATTEMPTS - 1):
        with suppress(LogCompacted):
            return read()
    return read()


@click.group("log")
def log_group() -> None:
    """Read the event log of a data directory.

    Its node may be running.
    """


@log_group.command("cat")
@click.option("--from", "first", metavar="INDEX", help="First event to show [the oldest kept].")
@click.option("--job", help="Only events of this job's runs.")
@takes_directory
def cat(directory: Path, first: str | None, job: str | None, as_json: bool) -> None:
    """Print every event of the log, one per line.

    Exits with 1 if the event at --from is no longer kept.
    """
    begin = OLDEST if first is None else parse_cursor(first)
    if begin is None:
        raise CommandError(ExitCode.USAGE, f"--from must be an index such as 17 or 17.2, not '{first}'")
    heard = LogResolver()
    whose = EventFilter(heard, EventQuery(job, internal=True))
    try:
        reader = _reader(directory)
        first_index, replayable = reader.start()
        for entry, record in _records(reader):
            for position, event in enumerate(record.events):
                heard.observe(event)
                place = Cursor(entry.index, position)
                if place.key >= begin.key and (told := whose.select(event)) is not None:
                    words = render_event(place, record, told.event, told.job)
                    if entry.index < replayable:
                        words["Partial"] = True
                    print_line(format_event(words, as_json=as_json))
    except (StorageError, UnreadableRecord) as error:
        raise CommandError(ExitCode.DAMAGE, str(error)) from None
    if 1 < begin.index < first_index:
        raise CommandError(ExitCode.FAILED, f"the log in {directory} begins later, at index {first_index}")


@log_group.command("verify")
@takes_directory
def verify(directory: Path, as_json: bool) -> None:
    """Check every byte and record of the log for damage.

    Exits with 0 only if the log can be used.
    """
    reader = _reader(directory)
    verdict = reader.verify()
    problems = [str(damage) for damage in verdict.damage]
    first_index, records, partial = 1, 0, 0
    if not problems:
        try:
            first_index, records, partial = retry_if_compacted(lambda: _replayed(directory))
        except UNUSABLE as error:
            problems.append(str(error))
    torn = verdict.torn
    if as_json:
        said = {"Usable": not problems, "LastIndex": verdict.last_index, "Records": records, "Problems": problems}
        said |= {"TornBytes": torn.dropped_bytes if torn is not None else 0}
        click.echo(json.dumps(said | {"FirstIndex": first_index, "PartialRecords": partial}))
    elif not problems:
        click.echo(f"usable: {records} records up to index {verdict.last_index}, all checked")
        if partial:
            click.echo(f"{partial} earlier records are partial: they are intact, but {WHY_PARTIAL}")
        if first_index > 1:
            click.echo(f"the history before index {first_index} was dropped")
        if torn is not None:
            click.echo(
                f"{torn.file} ends in an incomplete write of {torn.dropped_bytes} bytes, which the next start removes"
            )
    else:
        click.echo(f"not usable; the log can be read up to index {verdict.last_index}")
    if problems:
        raise CommandError(ExitCode.DAMAGE, *(() if as_json else problems))


def _replayed(directory: Path) -> tuple[Index, int, int]:
    """The first index of the log, the number of records that were replayed, and that of the partial ones."""
    log = open_replayer(directory)
    partial = sum(1 for _ in log.partial())
    return log.first_index, sum(1 for _ in log), partial


@log_group.command("stat")
@takes_directory
def stat(directory: Path, as_json: bool) -> None:
    """Show statistics of the log.

    Prints its indices, size and snapshots, its events by type, and the hash of the state.
    """
    try:
        found, state, events = retry_if_compacted(lambda: _counted(directory))
    except UNUSABLE as error:
        raise CommandError(ExitCode.DAMAGE, str(error)) from None
    said = {
        "Cluster": state.cluster,
        "FirstIndex": found.first_index,
        "LastIndex": found.last_index,
        "Term": found.hard_state.term,
        "LogBytes": found.log_bytes,
        "Segments": found.segments,
        "Snapshots": list(found.snapshots),
        "Queued": len(state.queued),
        "Active": len(state.active),
        "Finished": len(state.finished),
        "Chain": state.chain.hex(),
        "StateHash": state_hash(state).hex(),
        "Events": dict(sorted(events.items())),
    }
    if as_json:
        click.echo(json.dumps(said))
        return
    for name, value in said.items():
        click.echo(f"{name:<12}{' '.join(f'{k}={v}' for k, v in value.items()) if isinstance(value, dict) else value}")


def _counted(directory: Path) -> tuple[LogStat, State, Counter[str]]:
    """The extent of the log, the state that it leads to, and its events by type."""
    reader = _reader(directory)
    found, log = reader.stat(), Replayer(DirectoryOnDisk(directory), reader)
    records = chain((record for _, record in log.partial()), log)
    events = Counter(type_name(event) for record in records for event in record.events)
    return found, log.state, events


def open_replayer(directory: Path, *, with_runs: bool = True) -> Replayer:
    """The fold of the log of a directory, from as far back as it reaches. Raises `CommandError` if there is no log."""
    return Replayer(DirectoryOnDisk(directory), _reader(directory), with_runs=with_runs)


def state_at(directory: Path, wanted: int) -> State:
    """The state after a log index, or after the last record up to a time (Unix ms; see `FIRST_TIME`).

    Raises `CommandError`: 1 if the log does not reach that far, 4 if it cannot be read.
    """
    try:
        return retry_if_compacted(lambda: _state_at(directory, wanted))
    except UNUSABLE as error:
        raise CommandError(ExitCode.DAMAGE, str(error)) from None


def _state_at(directory: Path, wanted: int) -> State:
    reader = _reader(directory)
    found = reader.stat()
    if wanted < FIRST_TIME and wanted > found.last_index:
        raise CommandError(ExitCode.FAILED, f"the log in {directory} ends at index {found.last_index}")
    state = _begin(DirectoryOnDisk(directory), found, wanted)
    if state is None and reader.stat().snapshots != found.snapshots:
        raise LogCompacted
    if state is None:
        raise CommandError(ExitCode.FAILED, open_replayer(directory, with_runs=False).describe_start())
    last = wanted
    if wanted >= FIRST_TIME:  # a clock reset may follow a record that is later than this, so all of them count
        earlier = (entry.index for entry, record in _records(reader, state.index + 1) if record.at <= wanted)
        last = max(earlier, default=state.index)
    for entry, record in _records(reader, state.index + 1):
        if entry.index > last:
            break
        apply(state, entry.index, entry.payload, record)
    return state


def _begin(files: DirectoryOnDisk, found: LogStat, wanted: int) -> State | None:
    """The state to fold from: the latest snapshot before `wanted`, else the empty one; None if the log begins later."""
    for index in reversed(_usable_snapshots(found)):
        if wanted >= FIRST_TIME or index <= wanted:
            state = _restored(files, index)
            if state is not None and (wanted < FIRST_TIME or state.at <= wanted):
                return state
    return State() if found.first_index <= 1 else None


def _usable_snapshots(found: LogStat) -> list[Index]:
    """The snapshots that the log continues, oldest first. A node that was sent a snapshot may have an older one too."""
    return sorted(index for index in found.snapshots if index + 1 >= found.first_index)


def _restored(files: DirectoryOnDisk, index: Index, *, with_runs: bool = True) -> State | None:
    """The state of a snapshot; None if a running node has removed it meanwhile."""
    with suppress(FileNotFoundError):
        return restore(SnapshotReader(files, index).frames(), with_runs=with_runs)
    return None


def _reader(directory: Path) -> LogReader:
    try:
        return read_log(directory)
    except Damage as damage:
        raise CommandError(ExitCode.DAMAGE, str(damage)) from None
    except (StorageError, OSError) as error:
        raise CommandError(ExitCode.USAGE, str(error)) from None


def _records(reader: LogReader, first: int | None = None) -> Iterator[tuple[Entry, Record]]:
    """The records from this index on, or all that there are. Raises `LogCompacted` where one of them is gone."""
    following = first
    try:
        with progress("log entries") as report:
            for entry in reader.entries(None if first is None else Index(first), report):
                if following is not None and entry.index > following:
                    raise LogCompacted
                following = max(following or 0, entry.index + 1)
                if entry.kind is EntryKind.RECORD:
                    yield entry, decode_record(entry.payload)
    except FileNotFoundError:
        raise LogCompacted from None
    if first is not None and following == first and reader.start().first_index > first:
        raise LogCompacted


class Replayer:
    """Applies the records of a log one by one. `state` is the result so far.

    Starts from the empty state, or from the oldest snapshot if retention has removed the beginning of the log. At every
    further snapshot, compares its state with the fold: they must be the same. Without runs, the state is much smaller,
    and cannot be compared. `first_index`: the first retained one. `start_ms`: the time of the state at the start.
    """

    def __init__(self, files: DirectoryOnDisk, reader: LogReader, *, with_runs: bool = True) -> None:
        self._files, self._reader, self._with_runs = files, reader, with_runs
        found = reader.stat()
        self._snapshots = _usable_snapshots(found)
        self.records = 0
        self.state = State() if found.first_index <= 1 else self._oldest(found)
        self.first_index = found.first_index
        self._start_index, self.start_ms = self.state.index, self.state.at

    def partial(self) -> Iterator[tuple[Index, Record]]:
        """The records before the oldest snapshot, which release 0.1.0 has left. There is no state for them."""
        if self.first_index <= self._start_index:
            records = ((entry.index, record) for entry, record in _records(self._reader, self.first_index))
            yield from takewhile(lambda each: each[0] <= self._start_index, records)

    def describe_start(self) -> str:
        """Says where the replayable log begins, for a user who has asked about an earlier period."""
        when = datetime.fromtimestamp(self.start_ms / 1000, UTC).isoformat(timespec="milliseconds")
        text = f"the log in {self._files.location} begins later, at index {self._start_index + 1}, after {when}"
        if self.first_index > self._start_index:
            return f"{text}; earlier history was dropped"
        partial = f"records {self.first_index} to {self._start_index} are partial"
        return f"{text}; {partial}: 'slimjobs log cat' shows them, but {WHY_PARTIAL}"

    def __iter__(self) -> Iterator[Record]:
        for entry, record in _records(self._reader, self.state.index + 1):
            if self._with_runs:
                apply(self.state, entry.index, entry.payload, record)
                self._compare_with_snapshot(entry.index)
            else:
                apply_without_runs(self.state, entry.index, record)
            self.records += 1
            yield record

    def _compare_with_snapshot(self, index: Index) -> None:
        snapshot = _restored(self._files, index) if index in self._snapshots else None
        if snapshot is not None and state_hash(snapshot) != state_hash(self.state):
            raise BrokenLog(f"the snapshot at index {index} differs from the state that the log gives")

    def _oldest(self, found: LogStat) -> State:
        while self._snapshots:
            if (state := _restored(self._files, self._snapshots.pop(0), with_runs=self._with_runs)) is not None:
                return state
        if _usable_snapshots(found):
            raise LogCompacted
        raise BrokenLog("the beginning of the log is missing, and there is no snapshot to start from")
