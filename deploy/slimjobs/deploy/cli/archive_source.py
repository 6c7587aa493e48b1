"""An archive in the place of a data directory, for the commands that have `--archive`.

An archive has events, but no snapshots. So a state can be rebuilt only from the first record on, and up to a gap.
"""

from __future__ import annotations

import signal
import sqlite3
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

from slimjobs.core.audit.archive.history import build_history
from slimjobs.core.audit.archive.parts import ArchiveGap
from slimjobs.core.audit.archive.reader import read_records
from slimjobs.core.audit.archive.stores import open_store
from slimjobs.core.node.history.api import HistoryError
from slimjobs.core.node.history.conditions import ALL_ROWS
from slimjobs.core.node.history.reader import HistoryReader
from slimjobs.core.node.history.schema import STORE_NAME
from slimjobs.deploy.cli.archive import archive_errors
from slimjobs.deploy.cli.offline_history import OfflineHistory
from slimjobs.deploy.cli.options import MAX_MS, MIN_TIME_MS, ArchiveLocation
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import print_stderr, progress
from slimjobs.eventlog.events.record import Record
from slimjobs.eventlog.raft.types import Index
from slimjobs.projections.fold import apply, apply_without_runs
from slimjobs.projections.state import State


@contextmanager
def open_archived_history(archive: ArchiveLocation) -> Iterator[OfflineHistory]:
    """Build a temporary history store from the archive. Raises `CommandError`."""
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))  # so that the store is removed
    with ExitStack() as stack:
        try:
            path = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="slimjobs-history-"))) / STORE_NAME
            with archive_errors(), progress("parts") as report:
                connection, gaps = build_history(read_records(open_store(archive.location), report), path)
        except (OSError, sqlite3.Error) as error:
            text = f"the history of {archive} cannot be built: {error}; set TMPDIR to a directory with free space"
            raise CommandError(ExitCode.FAILED, text) from None
        for gap in gaps:
            print_stderr(f"slimjobs: {_describe(archive, gap)}; runs around it may be missing or incomplete")
        try:
            yield OfflineHistory(HistoryReader(stack.enter_context(closing(connection)), ALL_ROWS), archive.location)
        except HistoryError as error:
            raise CommandError(ExitCode.FAILED, str(error)) from None


def archived_state_at(archive: ArchiveLocation, target: int) -> State:
    """See `log.state_at`."""
    state, last = State(), sys.maxsize if target == MAX_MS else target
    with archive_errors():
        if MIN_TIME_MS <= target < MAX_MS:  # a clock reset may follow a later record, so all of them count
            last = 0
            for each in _read(archive):
                if not isinstance(each, ArchiveGap):
                    last = each[0] if each[1].at <= target else last
                elif last == each.first - 1:  # the time may be within the gap
                    last = each.first
        for each in _read(archive):
            if (each.first if isinstance(each, ArchiveGap) else each[0]) > last:
                return state
            if isinstance(each, ArchiveGap):
                raise _no_state(archive, each)
            apply(state, each[0], b"", each[1])
    if state.index < target < MIN_TIME_MS:
        raise CommandError(ExitCode.FAILED, f"the archive {archive} ends at index {state.index}")
    return state


def archived_records_after(
    archive: ArchiveLocation, target: int | None, until_ms: int
) -> tuple[State, Iterator[tuple[int, Record]]]:
    """See `log.records_after`. The records end at a gap after `until_ms`."""
    state = State() if target is None else archived_state_at(archive, target)

    def records(start: int, at: int) -> Iterator[tuple[int, Record]]:
        for each in _read(archive):
            if isinstance(each, ArchiveGap):
                if at > until_ms:
                    return
                raise _no_state(archive, each)
            if each[0] > start:
                at = each[1].at
                yield each

    return state, records(state.index, state.at)


class ArchiveReplayer:
    """What a schedule audit needs of `log.Replayer`, without runs. It ends at a gap after `until_ms`."""

    start_ms = 0

    def __init__(self, archive: ArchiveLocation, until_ms: int) -> None:
        self._archive, self._until_ms, self.state = archive, until_ms, State()

    def partial(self) -> Iterator[tuple[Index, Record]]:
        return iter(())

    def describe_start(self) -> str:
        return f"the archive {self._archive} begins with its cluster"

    def __iter__(self) -> Iterator[Record]:
        for each in _read(self._archive):
            if not isinstance(each, ArchiveGap):
                apply_without_runs(self.state, *each)
                yield each[1]
            elif self.state.at > self._until_ms:
                return
            else:
                raise _no_state(self._archive, each)


def _read(archive: ArchiveLocation) -> Iterator[tuple[Index, Record] | ArchiveGap]:
    with archive_errors(), progress("parts") as report:
        yield from read_records(open_store(archive.location), report)


def _describe(archive: ArchiveLocation, gap: ArchiveGap) -> str:
    return f"the archive {archive} lacks the entries {gap.first} to {gap.last}"


def _no_state(archive: ArchiveLocation, gap: ArchiveGap) -> CommandError:
    cause = "It has no snapshots, so no later state can be rebuilt"
    earlier = "" if gap.first == 1 else "choose an earlier time, or "
    advice = f"{earlier}use --directory on a node that still has the period; 'history' and 'explain' read past a gap"
    return CommandError(ExitCode.FAILED, f"{_describe(archive, gap)}. {cause}: {advice}")
