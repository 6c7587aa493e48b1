"""Tells whether a store is damaged, and copies what can be read of it. It is imported only when damage is suspected.

A damaged page ends a scan of its table or index. So each is scanned from both ends. The indexes are read too, because
together they have every column of an output's label, and can replace lost rows. What was found is collected in the new
file, not in memory.
"""

from __future__ import annotations

import os
import sqlite3
import zlib
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import Any, Final

from slimjobs.core.orchestrators.process.outputs.schema import ROW_BYTES, SCHEMA, TEXT, TIMES, add_to_job, is_valid
from slimjobs.core.orchestrators.process.outputs.tracks import CHUNK_BYTES

_DAMAGE_CODES: Final = (
    sqlite3.SQLITE_CORRUPT,
    sqlite3.SQLITE_NOTADB,
    sqlite3.SQLITE_CONSTRAINT,
    sqlite3.SQLITE_TOOBIG,
    sqlite3.SQLITE_ERROR,  # such as a column whose name has changed
)

_PAGE_COUNT: Final = slice(28, 32)
"""The page count in a database's header. If it is zero, SQLite uses the size of the file."""

_FOUND: Final = """
CREATE TABLE found_outputs (id INTEGER PRIMARY KEY, uid, attempt, job, expires_at, gap_cause);
CREATE INDEX found_by_job ON found_outputs (job);
CREATE TABLE found_blocks (id INTEGER PRIMARY KEY, output, track, position);
CREATE INDEX found_by_output ON found_blocks (output, track, position);
"""

# The table, how to read it, the column that gives the order, and the columns to take. The first value found counts.
_SCANS: Final[tuple[tuple[str, str, str, dict[str, type]], ...]] = (
    ("outputs", "INDEXED BY outputs_by_uid", "uid", {"uid": str, "attempt": int}),
    ("outputs", "NOT INDEXED", "rowid", {"uid": str, "attempt": int, "job": str, "expires_at": int, "gap_cause": str}),
    ("outputs", "INDEXED BY outputs_by_job", "job", {"job": str}),
    ("outputs", "INDEXED BY outputs_by_expiry", "expires_at", {"expires_at": int}),
    ("blocks", "INDEXED BY sqlite_autoindex_blocks_1", "output", {"output": int, "track": int, "position": int}),
    ("blocks", "NOT INDEXED", "rowid", {"output": int, "track": int, "position": int}),
)


def suggests_damage(error: Exception) -> bool:
    """Whether the file's content may have caused this error, rather than the disk or a newer format."""
    if hasattr(error, "sqlite_errorcode"):
        return error.sqlite_errorcode & 0xFF in _DAMAGE_CODES
    return not isinstance(error, sqlite3.NotSupportedError)


def is_damaged(path: Path) -> bool:
    """Check the whole file. SQLite also reports a failed read (EIO) as damage, for which this raises OSError."""
    with path.open("rb") as file:
        while file.read(CHUNK_BYTES):
            pass
    try:
        with closing(_connect(path)) as db, closing(sqlite3.connect(":memory:")) as model:
            model.executescript(SCHEMA)
            return _columns(db) != _columns(model) or db.execute("PRAGMA integrity_check(1)").fetchall() != [("ok",)]
    except (sqlite3.Error, UnicodeDecodeError) as error:
        return suggests_damage(error)


def salvage(damaged: Path, empty: Path, max_bytes: int) -> int:
    """Copy up to `max_bytes` of readable outputs into a new store in the file `empty`. Returns their number.

    Jobs with little output are copied first, and within a job the newest outputs. The copy is durable on return. Raises
    `sqlite3.Error`.
    """
    page = _create_store(empty)
    with _first_page(damaged, page), closing(_connect(damaged)) as old, closing(_connect(empty)) as new:
        old.setlimit(sqlite3.SQLITE_LIMIT_LENGTH, 2 * CHUNK_BYTES)  # a damaged length must not exhaust the memory
        old.text_factory = lambda text: text.decode(errors="replace")
        list(_rows(old, "PRAGMA writable_schema = ON"))  # tolerates a truncated file
        new.executescript(f"PRAGMA journal_mode = OFF; {_FOUND}")
        _find_rows(old, new)
        for label in _labels(new):
            max_bytes -= _copy_output(old, new, label, max_bytes)
        new.executescript("DROP TABLE found_outputs; DROP TABLE found_blocks")
        return int(new.execute("SELECT count(*) FROM outputs").fetchone()[0])


def _create_store(empty: Path) -> bytes:
    """Create the schema in an empty file, and return the first page, which has the header and the schema.

    That page can replace the first page of any store, since all stores have the same root pages.
    """
    with closing(sqlite3.connect(empty)) as db:
        db.executescript(f"PRAGMA journal_mode = OFF; {SCHEMA}")
        page_bytes = db.execute("PRAGMA page_size").fetchone()[0]
    page = bytearray(empty.read_bytes()[:page_bytes])
    page[_PAGE_COUNT] = bytes(4)
    return bytes(page)


@contextmanager
def _first_page(path: Path, page: bytes) -> Iterator[None]:
    """Replace the first page of a file during the block."""
    with path.open("r+b", buffering=0) as file:
        original = file.read(len(page))
        os.pwrite(file.fileno(), page[: len(original)], 0)
        try:
            yield
        finally:
            os.pwrite(file.fileno(), original, 0)


def _connect(path: Path) -> sqlite3.Connection:
    db = sqlite3.connect(path)
    list(_rows(db, "PRAGMA cache_size = -256"))
    return db


def _columns(db: sqlite3.Connection) -> list[Any]:
    return db.execute("SELECT m.name, c.* FROM sqlite_master m, pragma_table_info(m.name) c").fetchall()


def _rows(old: sqlite3.Connection, query: str, *values: object) -> Iterator[Any]:
    """The rows of a query, up to the first damage."""
    try:
        yield from old.execute(query, values)
    except (sqlite3.Error, UnicodeDecodeError) as error:
        if not suggests_damage(error):
            raise


def _find_rows(old: sqlite3.Connection, new: sqlite3.Connection) -> None:
    for table, source, order, columns in _SCANS:
        names, types = ", ".join(columns), (int, *columns.values())
        merge = ", ".join(f"{name} = coalesce({name}, excluded.{name})" for name in columns)
        insert = f"INSERT INTO found_{table} (id, {names}) VALUES (?{', ?' * len(columns)})"
        for direction in ("ASC", "DESC"):
            rows = _rows(old, f"SELECT rowid, {names} FROM {table} {source} ORDER BY {order} {direction}")
            valid = (row for row in rows if tuple(map(type, row)) == types)
            new.executemany(f"{insert} ON CONFLICT (id) DO UPDATE SET {merge}", valid)


def _labels(new: sqlite3.Connection) -> Iterator[Any]:
    counts = "SELECT count(*), job FROM found_outputs o LEFT JOIN found_blocks ON output = o.id WHERE job NOT NULL"
    for _, job in sorted(new.execute(f"{counts} GROUP BY job")):
        yield from new.execute(
            "SELECT id, uid, attempt, job, expires_at, coalesce(gap_cause, '') FROM found_outputs "
            "WHERE job = ? AND uid NOT NULL AND expires_at ORDER BY id DESC",
            (job,),
        )


def _copy_output(old: sqlite3.Connection, new: sqlite3.Connection, label: tuple[Any, ...], max_bytes: int) -> int:
    """Copy an output if it fits, and return the bytes that it takes."""
    output, _, _, job, _, _ = label
    size = ROW_BYTES + sum(len(block) for track in (TEXT, TIMES) for _, _, block in _blocks(old, new, output, track))
    if size > max_bytes:
        return 0
    for track in (TEXT, TIMES):
        length = 0
        for start, end, block in _blocks(old, new, output, track):
            new.execute("INSERT OR IGNORE INTO blocks VALUES (?, ?, ?, ?)", (output, track, start, block))
            length = end
        query = "SELECT gap_start, gap_end, length FROM tracks WHERE output = ? AND track = ?"
        extents = filter(is_valid, _rows(old, query, output, track))
        extent = next(((*gap, max(end, length)) for *gap, end in extents), (0, 0, length))
        if any(extent):
            new.execute("INSERT INTO tracks VALUES (?, ?, ?, ?, ?)", (output, track, *extent))
        elif track == TEXT:  # it was empty, or nothing of it is left
            return 0
    columns = "id, uid, attempt, job, expires_at, gap_cause, size"
    new.execute(f"INSERT INTO outputs ({columns}) VALUES (?, ?, ?, ?, ?, ?, ?)", (*label, size))
    add_to_job(new, job, size)
    return size


def _blocks(
    old: sqlite3.Connection, new: sqlite3.Connection, output: int, track: int
) -> Iterator[tuple[int, int, bytes]]:
    """The start, the end and the compressed content of each intact block of a track, in order."""
    found = "SELECT id, position FROM found_blocks WHERE output = ? AND track = ? ORDER BY position"
    # The row must agree with its index, or one job could get the text of another.
    query = "SELECT zlib FROM blocks NOT INDEXED WHERE rowid = ? AND output = ? AND track = ? AND position = ?"
    for row, position in new.execute(found, (output, track)):
        for (block,) in _rows(old, query, row, output, track, position):
            with suppress(zlib.error, TypeError):
                yield position, position + len(zlib.decompress(block)), block
