"""Copies older history from the store of a peer, in chunks. `backfill` carries the requests and chunks between nodes.

A request names the index at which the receiver's history begins, and how far the copy has come. The receiver's start
moves only with the last chunk, and a chunk may be imported twice. The position is stored with each chunk, so the copy
continues after a restart, or with another peer.
"""

from __future__ import annotations

from typing import Final

import msgspec

from slimjobs.core.history.api import HistoryUnavailable
from slimjobs.core.history.schema import SCHEMA_VERSION
from slimjobs.core.history.tables import EACH, RUN_BYTES, Tables, json_array, within
from slimjobs.core.history.writer import HistoryWriter
from slimjobs.eventlog.events.cluster import DefinitionDeclared
from slimjobs.eventlog.events.levels import encode
from slimjobs.projections.history.mapping import NewRows, RowMapper
from slimjobs.projections.history.rows import (
    POSITION_BITS,
    HistoryProgress,
    StoredChange,
    StoredDependency,
    StoredRun,
    StoredTrigger,
)
from slimjobs.projections.history.views import HistoryOutput, HistoryStart

CHUNK_BYTES: Final = 96 * 1024
"""A chunk ends with the row that reaches this size."""

SCAN_ROWS: Final = 20_000
"""How many rows the search for one chunk passes at most, when runs are older than the receiver keeps them."""

NO_LIMIT: Final = 1 << 62

_TABLES: Final = ("definitions", "runs", "changes", "dependencies")


class ChunkCursor(msgspec.Struct, frozen=True):
    """Asks for rows from before the index `start`: those of the `table`th table that are before `before`.

    The peer must have reached `snapshot_index`, where the receiver's own knowledge of runs begins. It leaves out
    expired runs that ended before `dropped_at` or longer than `max_age_ms` ago. `complete_from` is the latest start of
    the histories from which the earlier chunks came.
    """

    schema: int
    start: int
    snapshot_index: int
    table: int = 0
    before: int = NO_LIMIT
    complete_from: HistoryStart = HistoryStart()
    dropped_at: int = 0
    max_age_ms: int = NO_LIMIT


class _Chunk(msgspec.Struct):
    """Rows, where the sender's history begins, the request that this responds to, and the next one if more follow."""

    start: HistoryStart
    request: ChunkCursor
    next: ChunkCursor | None = None
    definitions: list[tuple[DefinitionDeclared, int | None]] = []
    runs: list[StoredRun] = []
    triggers: list[StoredTrigger] = []
    outputs: list[tuple[int, HistoryOutput]] = []
    changes: list[StoredChange] = []
    dependencies: list[StoredDependency] = []


def first_request(progress: HistoryProgress, max_age_ms: int = NO_LIMIT) -> bytes | None:
    """The request for what precedes this history; None if there is nothing, or the store has dropped it itself."""
    if progress.start.index <= progress.dropped.index:
        return None
    cursor = msgspec.msgpack.decode(progress.backfill, type=ChunkCursor) if progress.backfill else None
    if cursor is None or cursor.start != progress.start.index:
        cursor = ChunkCursor(SCHEMA_VERSION, progress.start.index, progress.snapshot_index)
    limits = {"dropped_at": progress.dropped.at, "max_age_ms": min(max_age_ms, NO_LIMIT)}
    return encode(msgspec.structs.replace(cursor, **limits))


def export_chunk(tables: Tables, progress: HistoryProgress, encoded: bytes) -> bytes:
    """The chunk for a peer's request. Raises `HistoryUnavailable`."""
    try:
        request = msgspec.msgpack.decode(encoded, type=ChunkCursor)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise HistoryUnavailable(f"The request for history cannot be decoded: {error}.") from None
    if request.schema != SCHEMA_VERSION or not (0 <= request.table < len(_TABLES) and 0 <= request.before <= NO_LIMIT):
        raise HistoryUnavailable("The history has another schema version than that of the requesting node.")
    if progress.index < max(request.snapshot_index, request.start - 1):
        raise HistoryUnavailable("The history has not yet reached the start of the requesting node.")
    since = min(max(request.dropped_at, progress.at - request.max_age_ms, 0), NO_LIMIT)
    starts = [progress.start, request.complete_from]
    select = "SELECT body FROM runs WHERE ended_at < ? AND NOT listed ORDER BY ended_at DESC LIMIT 1"
    starts += (HistoryStart(row.end_index + 1, row.ended_at + 1) for row in tables.bodies(StoredRun, select, (since,)))
    index, at = max(each.index for each in starts), max(each.at for each in starts)
    chunk = _Chunk(HistoryStart(index, at, any(each.partial for each in starts)), request)
    if index >= request.start:
        return encode(chunk)
    table, before = _TABLES[request.table], min(request.before, max(request.start, 0) << POSITION_BITS)
    size, condition = (
        (RUN_BYTES, f"(listed OR coalesce(ended_at >= {since}, 1))") if table == "runs" else ("length(body)", "1")
    )
    select = f"SELECT rowid FROM {table} WHERE rowid < {before} ORDER BY rowid DESC LIMIT 1 OFFSET {SCAN_ROWS}"
    low = tables.number(f"SELECT coalesce(({select}), 0)")
    select = f"""SELECT rowid AS key, {size} AS size FROM {table}
        WHERE rowid >= ? AND rowid < ? AND {condition} ORDER BY rowid DESC LIMIT 500"""
    seqs = within(sorted(tables.tuples(tuple[int, int], "key, size", select, (low, before)), reverse=True), CHUNK_BYTES)
    if seqs or low:
        chunk.next = msgspec.structs.replace(request, before=seqs[-1] if seqs else low, complete_from=chunk.start)
    elif request.table + 1 < len(_TABLES):
        chunk.next = msgspec.structs.replace(
            request, table=request.table + 1, before=NO_LIMIT, complete_from=chunk.start
        )
    if table == "definitions":
        select = f"SELECT body, replaced FROM definitions WHERE number IN {EACH}"
        found = tables.connection.execute(select, (json_array(seqs),))
        chunk.definitions = [(msgspec.msgpack.decode(body, type=DefinitionDeclared), until) for body, until in found]
    elif table == "runs":
        chunk.runs, chunk.triggers = tables.at(StoredRun, table, seqs), tables.at(StoredTrigger, "triggers", seqs)
        found = tables.connection.execute(f"SELECT seq, body FROM outputs WHERE seq IN {EACH}", (json_array(seqs),))
        chunk.outputs = [(seq, msgspec.msgpack.decode(body, type=HistoryOutput)) for seq, body in found]
    elif table == "changes":
        chunk.changes = tables.at(StoredChange, table, seqs)
    else:
        chunk.dependencies = tables.at(StoredDependency, table, seqs)
    return encode(chunk)


def import_chunk(writer: HistoryWriter, encoded: bytes) -> bytes | None:
    """Store a peer's chunk. Returns the next request, if any. Raises `HistoryUnavailable` before it writes anything."""
    try:
        chunk = msgspec.msgpack.decode(encoded, type=_Chunk)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise HistoryUnavailable(f"The peer's history cannot be decoded: {error}.") from None
    tables, progress, request = writer.tables, writer.progress, chunk.request
    is_current = request.schema == SCHEMA_VERSION and request.start == progress.start.index
    if not is_current or writer.index < request.snapshot_index or chunk.start.index >= request.start:
        return None
    with writer.transaction() as mapper:
        for declared, replaced in chunk.definitions:
            if replaced is not None and replaced >> POSITION_BITS <= progress.index:
                tables.save(NewRows(definitions={declared.number: declared}, replaced={declared.number: replaced}))
        rows = _merged_runs(tables, mapper, chunk)
        rows.changes = [each for each in chunk.changes if each.seq >> POSITION_BITS >= progress.dropped.index]
        rows.dependencies = chunk.dependencies
        tables.save(rows)
        for row in rows.runs.values():
            if row.ended_at >= 0 and row.status != "Deleted":
                progress.last_ended.setdefault(row.queue or row.job, row.id)
        progress.backfill = b"" if chunk.next is None else encode(chunk.next)
        if chunk.next is None:
            index, at = max(chunk.start.index, progress.dropped.index), max(chunk.start.at, progress.dropped.at)
            progress.start = HistoryStart(index, at, chunk.start.partial or progress.dropped_unfinished)
    return None if chunk.next is None else first_request(progress, request.max_age_ms)


def _merged_runs(tables: Tables, mapper: RowMapper, chunk: _Chunk) -> NewRows:
    """The peer's runs that are missing here, and the own ones from a snapshot with the details that they lacked."""
    rows, seqs = NewRows(), {}
    own = {row.id: row for row in tables.runs([row.id for row in chunk.runs])}
    taken = {row.seq for row in tables.at(StoredRun, "runs", (row.seq for row in chunk.runs))}
    for theirs in sorted(chunk.runs, key=lambda row: -row.seq):
        sent_seq, row = theirs.seq, own.get(theirs.id)
        if row is None and theirs.listed:
            continue  # it was trimmed here
        if row is None:
            row, theirs.holds_slot = theirs, False
            mapper.count(row)
        else:
            row.cause, row.actor, row.schedule, row.instant = (
                theirs.cause,
                theirs.actor,
                theirs.schedule,
                theirs.instant,
            )
            row.trusted, row.parent = theirs.trusted, theirs.parent or row.parent
            row.ahead, row.taken, row.partial = theirs.ahead, theirs.taken, theirs.partial
            if row.admitted_at >= 0 and theirs.admitted_at >= 0:
                row.overtaken = theirs.overtaken
            earlier = [each for each in theirs.events if row.index + each.index < chunk.request.start]
            row.events = earlier + [each for each in row.events if row.index + each.index >= chunk.request.start]
            taken.discard(row.seq)
            tables.connection.execute("DELETE FROM runs WHERE seq = ?", (row.seq,))
            if sent_seq not in taken:
                tables.connection.execute("DELETE FROM triggers WHERE seq = ?", (row.seq,))
                tables.connection.execute("UPDATE outputs SET seq = ? WHERE seq = ?", (sent_seq, row.seq))
                row.seq = sent_seq
        # Runs from snapshots have made-up positions, which may be those of other runs here.
        while row.seq in taken or (row.seq != sent_seq and tables.at(StoredRun, "runs", (row.seq,))):
            row.seq += 1
        taken.add(row.seq)
        rows.runs[row.id], seqs[sent_seq] = row, row.seq
    rows.triggers = [msgspec.structs.replace(each, seq=seqs[each.seq]) for each in chunk.triggers if each.seq in seqs]
    rows.outputs = [(seqs[seq], output) for seq, output in chunk.outputs if seq in seqs]
    return rows
