"""A real history store of the committed log, for callers that select runs as a node does."""

import weakref
from pathlib import Path
from tempfile import TemporaryDirectory

from slimjobs.core.node.history.queries.conditions import ALL_ROWS
from slimjobs.core.node.history.queries.reader import HistoryReader
from slimjobs.core.node.history.store.schema import STORE_NAME, open_for_writing
from slimjobs.core.node.history.store.tables import Meta, Tables
from slimjobs.eventlog.events.record import decode_record
from slimjobs.eventlog.raft import EntryKind
from slimjobs.projections.history.mapping import RowMapper
from slimjobs.projections.history.rows import HistoryProgress
from slimjobs.projections.history.rules import locate, map_events, slices


class CommittedHistory:
    """`entries` is the list to which the log is appended. The open file has no name, so nothing is left behind."""

    def __init__(self, entries):
        self._entries, self._progress = entries, HistoryProgress()
        with TemporaryDirectory() as directory:
            self._tables = Tables(open_for_writing(Path(directory, STORE_NAME)))
            self.reader()
        weakref.finalize(self, self._tables.connection.close)

    def reader(self):
        """An administrator's queries, as of now."""
        tables, new = self._tables, self._entries[self._progress.index :]
        records = ((each.index, decode_record(each.payload)) for each in new if each.kind is EntryKind.RECORD)
        mapper = RowMapper(tables, self._progress)
        tables.connection.execute("BEGIN")
        for events in slices(locate(records)):
            tables.save(map_events(mapper, events))
        self._progress.index = len(self._entries)
        tables.save_meta(Meta("", b"", self._progress))
        tables.connection.execute("COMMIT")
        return HistoryReader(tables.connection, ALL_ROWS)
