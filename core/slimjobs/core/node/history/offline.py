"""The history of a data directory for commands, whether a node runs on it or not.

The node's own file is used if it is up to date. Otherwise a copy of it is brought up to date in a temporary directory,
or built there from the log. One is also built if a query needs rows that the node has trimmed but the log still has.
Like the other offline commands, this reads the whole log, committed or not.
"""

from __future__ import annotations

import sqlite3
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path
from typing import Final

from slimjobs.core.node.history.api import HistoryDamaged, HistoryError, HistoryQueries, HistoryUnavailable
from slimjobs.core.node.history.copies.transfer import import_chunk
from slimjobs.core.node.history.queries.conditions import ALL_ROWS
from slimjobs.core.node.history.queries.reader import HistoryReader
from slimjobs.core.node.history.rendering import ChangeJson, HistoryRunDetailJson, HistoryRunJson
from slimjobs.core.node.history.store.schema import STORE_NAME, is_damage, open_for_reading, remove_store, wal_of
from slimjobs.core.node.history.store.tables import Meta, Tables
from slimjobs.core.node.history.store.writer import HistoryWriter, LogSource, StoreUnusable, check_belongs
from slimjobs.eventlog import paths
from slimjobs.eventlog.events.runs import RunId
from slimjobs.eventlog.raft.types import Index
from slimjobs.eventlog.storage.files import DirectoryOnDisk
from slimjobs.eventlog.storage.identity import read_identity
from slimjobs.eventlog.storage.log_reader import LogReader, read_log
from slimjobs.eventlog.storage.pages import PageReader
from slimjobs.eventlog.storage.snapshots import snapshot_indices
from slimjobs.projections.history.rows import POSITION_BITS, StoredRun
from slimjobs.projections.history.views import ChangeFilter, HistoryResult, RunExtras, RunFilter

WAIT_SECONDS: Final = 3.0
STALL_SECONDS: Final = 0.6
"""How long to wait for a running node's store, and how long it may stand still before the node counts as stopped."""

REBUILDS: Final = 5
"""How often a rebuild is tried. It fails if a running node removes the part of the log that it is reading."""

OnProgress = Callable[[int, int], None]


@contextmanager
def open_history(directory: Path, progress: OnProgress | None = None) -> Iterator[HistoryQueries]:
    """The queries of an internal caller, on all that the log has now. `progress` gets entries read and their total.

    Raises `HistoryUnavailable`, the errors of `read_log`, `Damage`, `UnreadableRecord` and `UnreadableSnapshot`.
    """
    reader = read_log(directory)
    log = _log_source(directory, reader.last_index())
    with ExitStack() as stack:

        def private_store(original: sqlite3.Connection | None) -> sqlite3.Connection:
            try:
                path = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="slimjobs-history-"))) / STORE_NAME
                return stack.enter_context(closing(_build(path, log, original, progress)))
            except (OSError, sqlite3.Error) as error:
                raise HistoryUnavailable(
                    f"The history of {directory} cannot be built in a temporary directory: {error}. "
                    "Set TMPDIR to a directory with free space, or ask a running node with --url."
                ) from error

        connection, index = _open_own(directory / STORE_NAME, log, reader, stack)
        if connection is None or index < log.last_index:
            connection = private_store(connection)
        yield _RebuildingReader(connection, lambda: private_store(None), reader.start()[0])


def restore_history(directory: Path, chunks: Iterable[bytes]) -> None:
    """Create the store of a new directory from its first snapshot, and the chunks of the history before that.

    Raises `HistoryUnavailable` for a chunk that does not fit, and the errors of SQLite and of reading the snapshot.
    """
    first_snapshot = min(snapshot_indices(DirectoryOnDisk(directory)), default=0)
    with closing(
        HistoryWriter(directory / STORE_NAME, _log_source(directory, first_snapshot, first_snapshot + 1))
    ) as writer:
        writer.tables.connection.execute("PRAGMA wal_autocheckpoint = 2000")
        while writer.index < 0:
            writer.advance(first_snapshot)
        for chunk in chunks:
            import_chunk(writer, chunk)


def _log_source(directory: Path, last_index: int, first_index: int = 1) -> LogSource:
    files = DirectoryOnDisk(directory)
    identity = read_identity(files)
    return LogSource(files, identity.incarnation, PageReader(files, identity.key, Index(first_index)), last_index)


class _RebuildingReader(HistoryReader):
    """Repeats a query on a store built from the log, if the first store is damaged or lacks rows of that log."""

    def __init__(
        self, connection: sqlite3.Connection, rebuild: Callable[[], sqlite3.Connection], log_first_index: int
    ) -> None:
        super().__init__(connection, ALL_ROWS)
        self._rebuild, self._log_first_index = rebuild, log_first_index

    def transact[T](self, query: Callable[[], T]) -> T:
        with suppress(HistoryDamaged):
            return super().transact(query)
        self.tables = Tables(self._rebuild())
        return super().transact(query)

    def run(self, run: RunId) -> HistoryResult[HistoryRunDetailJson | None]:
        result = super().run(run)
        return super().run(run) if result.value is None and self._restore_trimmed() else result

    def row(self, run: RunId) -> HistoryResult[StoredRun | None]:
        result = super().row(run)
        return super().row(run) if result.value is None and self._restore_trimmed() else result

    def extended_runs(
        self, extras: RunExtras, where: RunFilter, limit: int, before: int | None = None
    ) -> HistoryResult[list[HistoryRunJson]]:
        result = super().extended_runs(extras, where, limit, before)
        is_short = self._may_lack_rows(result.next, max(where.from_ms or 0, where.active_at or 0))
        return super().extended_runs(extras, where, limit, before) if is_short and self._restore_trimmed() else result

    def changes(self, where: ChangeFilter, limit: int, before: int | None = None) -> HistoryResult[list[ChangeJson]]:
        result = super().changes(where, limit, before)
        is_short = self._may_lack_rows(result.next, where.from_ms or 0)
        return super().changes(where, limit, before) if is_short and self._restore_trimmed() else result

    def _may_lack_rows(self, cursor: int | None, from_ms: int) -> bool:
        """Whether a page reaches back into the trimmed rows.

        It ends at `cursor`, and its filter begins at `from_ms`.
        """
        dropped = self.progress.dropped
        is_in_period = from_ms < dropped.at or self.progress.dropped_unfinished
        return is_in_period and (cursor is None or cursor >> POSITION_BITS < dropped.index)

    def _restore_trimmed(self) -> bool:
        """Switch to a store built from the log, if the log still has trimmed rows. Returns whether it switched."""
        if self.progress.dropped.index <= self._log_first_index and not self.progress.dropped_unfinished:
            return False
        self.tables = Tables(self._rebuild())
        return True


def _open_own(path: Path, log: LogSource, reader: LogReader, stack: ExitStack) -> tuple[sqlite3.Connection | None, int]:
    """The node's store and its index, after a running node has had time to update it. None if it is unusable."""
    may_be_written = paths.exists(wal_of(path))
    try:
        connection = stack.enter_context(closing(open_for_reading(path, immutable=not may_be_written)))
        meta = _meta_of(connection)
        began = moved = time.monotonic()
        while may_be_written and meta.progress.index < log.last_index:
            if (now := time.monotonic()) > min(began + WAIT_SECONDS, moved + STALL_SECONDS):
                break
            time.sleep(0.02)
            before, meta = meta, _meta_of(connection)
            moved = now if meta.progress.index > before.progress.index else moved
        if meta.progress.index > log.last_index:
            log = log._replace(last_index=reader.last_index())
        check_belongs(meta, log)
    except Exception as error:
        if isinstance(error, sqlite3.Error | StoreUnusable | HistoryError) or is_damage(error):
            return None, -1
        raise
    return connection, meta.progress.index if meta.seeding is None and meta.is_upgraded else -1


def _meta_of(connection: sqlite3.Connection) -> Meta:
    meta = Tables(connection).meta()
    if meta is None:
        raise StoreUnusable("it has an unknown schema version, or is new")
    return meta


def _build(
    path: Path, log: LogSource, original: sqlite3.Connection | None, progress: OnProgress | None
) -> sqlite3.Connection:
    """Make an up-to-date store at `path`, starting from a copy of `original` if that can be continued."""
    failure = None
    for _ in range(REBUILDS):
        try:
            if original is not None:
                with closing(sqlite3.connect(path)) as copy:
                    original.backup(copy)
            with closing(HistoryWriter(path, log)) as writer:
                writer.tables.connection.executescript("PRAGMA synchronous = OFF; PRAGMA wal_autocheckpoint = 2000")
                while writer.index < 0:
                    writer.advance(log.last_index)
                start = writer.index
                while writer.index < log.last_index:
                    writer.advance(log.last_index)
                    if progress is not None and writer.index >= 0:
                        progress(writer.index - start, log.last_index - start)
                while writer.continue_upgrade():
                    pass
            return open_for_reading(path, immutable=True)
        except Exception as error:
            if isinstance(error, StoreUnusable) or is_damage(error):
                original = None
            elif not isinstance(error, FileNotFoundError):
                raise
            failure = error
            remove_store(path)
    raise HistoryUnavailable(f"The history cannot be built from the log: {failure}.")
