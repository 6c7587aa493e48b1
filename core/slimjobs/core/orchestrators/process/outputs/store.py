"""The stored outputs: compressed blocks in one SQLite file, which shrinks when they are removed.

A file for each output would take a block of the disk for every line of "ok", and counting them would slow the start.
Every method blocks, may be called from any thread, and raises OSError.
"""

from __future__ import annotations

import sqlite3
import threading
import zlib
from collections.abc import Iterable, Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import Any, Final, NamedTuple

import structlog

from slimjobs.core.orchestrators.process.outputs.reading import OpenOutput
from slimjobs.core.orchestrators.process.outputs.tracks import CHUNK_BYTES, Extent, Track, read_range
from slimjobs.eventlog.storage.files import PRIVATE_FILE_MODE

_log = structlog.get_logger("slimjobs.runner")

FORMAT: Final = 1

# Ids are never used again, so a reader of a removed output cannot get the blocks of another.
_SCHEMA: Final = f"""
PRAGMA auto_vacuum = FULL;
BEGIN;
CREATE TABLE outputs (
    id INTEGER PRIMARY KEY AUTOINCREMENT,
    uid TEXT NOT NULL,
    attempt INTEGER NOT NULL,
    job TEXT NOT NULL,
    expires_at INTEGER NOT NULL,  -- Unix ms; 0 while the blocks are being removed
    size INTEGER NOT NULL DEFAULT 0,  -- about what it takes in this file
    gap_cause TEXT NOT NULL DEFAULT ''
);
CREATE INDEX outputs_by_uid ON outputs (uid, attempt);
CREATE INDEX outputs_by_expiry ON outputs (expires_at);
CREATE INDEX outputs_by_job ON outputs (job);
CREATE TABLE tracks (  -- track 0 is the text, 1 the marks; an empty one has no row
    output INTEGER, track INTEGER, gap_start INTEGER, gap_end INTEGER, length INTEGER, PRIMARY KEY (output, track)
) WITHOUT ROWID;
CREATE TABLE blocks (output INTEGER, track INTEGER, position INTEGER, zlib BLOB, UNIQUE (output, track, position));
CREATE TABLE jobs (job TEXT PRIMARY KEY, size INTEGER NOT NULL) WITHOUT ROWID;  -- the sum for its outputs
CREATE INDEX jobs_by_size ON jobs (size);
PRAGMA user_version = {FORMAT};
COMMIT;
"""

_TEXT, _TIMES = 0, 1
_ROW_BYTES: Final = 200
"""What an output takes without its blocks."""

_STEP_BYTES: Final = 256 * 1024
"""How much one transaction removes. Its journal needs about twice as much free space."""

_COMPRESSION: Final = 1  # the fastest level


class OutputLabel(NamedTuple):
    """Whose output it is, and until when it is stored, in Unix ms."""

    uid: str
    attempt: int
    job: str
    expires_at: int


class SizeLimit(NamedTuple):
    """A number of bytes, and the cause of the gaps that it makes."""

    size: int
    cause: str


class OutputStore:
    """The file is created with the first output, and removed with the last."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._lock = threading.RLock()
        self._connection: sqlite3.Connection | None = None

    def close(self) -> None:
        with self._lock:
            if self._connection is not None:
                self._connection.close()
                self._connection = None

    def size(self) -> int:
        return allocated_bytes(self._path)

    def add(self, outputs: Iterable[tuple[OutputLabel, OpenOutput]], limit: SizeLimit) -> None:
        """Store outputs durably, unless they are stored already. One that compresses to more than `limit` is cut."""
        with self._transaction() as db:
            for label, output in outputs:
                if not db.execute("SELECT 1 FROM outputs WHERE uid = ? AND attempt = ?", label[:2]).fetchone():
                    _insert(db, label, output, limit)

    def open(self, uid: str, attempt: int, now_ms: int) -> OpenOutput | None:
        """None if there is no such output, or it has expired."""
        rows = self.select(
            "SELECT id, gap_cause, track, gap_start, gap_end, length FROM outputs LEFT JOIN tracks ON output = id "
            "WHERE uid = ? AND attempt = ? AND expires_at > ?",
            (uid, attempt, now_ms),
        )
        if not rows:
            return None
        extents = {row[2]: Extent(*row[3:]) for row in rows}
        text, times = (
            _StoredTrack(self, (rows[0][0], uid, track), extents.get(track, Extent(0, 0, 0)))
            for track in (_TEXT, _TIMES)
        )
        return _StoredOutput(text, times, rows[0][1])

    def delete(self, uid: str) -> None:
        """Remove the outputs of all attempts of an object."""
        while self._remove_some("WHERE uid = ?", (uid,)):
            pass

    def trim(self, max_bytes: int, now_ms: int) -> bool:
        """Take one step: remove what has expired, or else the oldest of the job that has most. False if none is due."""
        if self._remove_some("WHERE expires_at <= ?", (now_ms,)):
            return True
        with self._lock:
            if self.size() > max_bytes and self._remove_some(_OLDEST_OF_LARGEST, (), self.size() - max_bytes):
                return True
            if not self.select("SELECT 1 FROM outputs LIMIT 1", ()):
                self.close()
                self._path.unlink(missing_ok=True)
        return False

    def select(self, query: str, values: tuple[object, ...]) -> list[Any]:
        with self._lock:
            if not self._path.exists():
                return []
            with self._transaction() as db:
                return db.execute(query, values).fetchall()

    def _remove_some(self, where: str, values: tuple[object, ...], size: int = _STEP_BYTES) -> bool:
        """Remove about `size` bytes of the outputs that a clause selects. False if there are none."""
        query = f"SELECT id, job, size FROM outputs {where} LIMIT 1"
        if not self.select(query, values):
            return False
        with self._transaction() as db:
            try:
                _remove(db, query, values, min(size, _STEP_BYTES))
            except sqlite3.OperationalError as error:
                if error.sqlite_errorcode != sqlite3.SQLITE_FULL:
                    raise
                # There is no space for the journal, and the log may need ours. Only this step is not safe from a crash.
                db.rollback()
                db.execute("PRAGMA journal_mode = MEMORY")
                _remove(db, query, values, _STEP_BYTES)
                db.execute("PRAGMA journal_mode = DELETE")
        return True

    @contextmanager
    def _transaction(self) -> Iterator[sqlite3.Connection]:
        with self._lock:
            try:
                with self._connect() as db:
                    yield db
            except sqlite3.Error as error:
                self.close()
                if _reports_damage(error) and _is_damaged(self._path):
                    self._path.unlink()  # set aside, it would escape the limits and every request to delete output
                    _log.error("the stored output is damaged, and was removed", path=str(self._path), error=str(error))
                raise OSError(f"{self._path.name}: {error}") from error

    def _connect(self) -> sqlite3.Connection:
        if not self._path.exists():
            self.close()
            self._path.touch(PRIVATE_FILE_MODE)
        if self._connection is None:
            db = self._connection = sqlite3.connect(self._path, check_same_thread=False)
            # First, since other statements parse the schema, and report unknown syntax as damage.
            if (found := db.execute("PRAGMA user_version").fetchone()[0]) > FORMAT:
                raise sqlite3.NotSupportedError(f"format {found} is newer than {FORMAT}")
            db.executescript("PRAGMA cache_size = -256; PRAGMA secure_delete = ON; PRAGMA synchronous = EXTRA")
            if not found:
                db.executescript(_SCHEMA)
        return self._connection


def _reports_damage(error: sqlite3.Error) -> bool:
    return getattr(error, "sqlite_errorcode", 0) & 0xFF in (sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB)


def _is_damaged(path: Path) -> bool:
    """Check the whole file. SQLite also reports a failed read (EIO) as damage, for which this raises OSError."""
    with path.open("rb") as file:
        while file.read(CHUNK_BYTES):
            pass
    try:
        with closing(sqlite3.connect(path)) as db:
            db.execute("PRAGMA cache_size = -256")
            return db.execute("PRAGMA integrity_check(1)").fetchall() != [("ok",)]
    except sqlite3.Error as error:
        return _reports_damage(error)


_OLDEST_OF_LARGEST: Final = "WHERE job = (SELECT job FROM jobs ORDER BY size DESC LIMIT 1) ORDER BY id"


class _StoredTrack:
    """See `Track`. It holds one block. `key` is the output's id and uid, and the number of the track."""

    def __init__(self, store: OutputStore, key: tuple[int, str, int], extent: Extent) -> None:
        self._store, self._key, self._extent = store, key, extent
        self._start, self._block = 0, b""

    def extent(self) -> Extent:
        return self._extent

    def read(self, position: int, size: int) -> bytes:
        if position >= self._extent.end or self._extent.gap_start <= position < self._extent.gap_end:
            return b""
        if not 0 <= position - self._start < len(self._block):
            self._load(position)
        return self._block[position - self._start : position - self._start + size]

    def _load(self, position: int) -> None:
        rows = self._store.select(
            "SELECT position, zlib FROM outputs JOIN blocks ON output = id WHERE id = ? AND uid = ? AND expires_at "
            "AND track = ? AND position <= ? ORDER BY position DESC LIMIT 1",
            (*self._key, position),
        )
        if not rows:
            raise OSError("the stored output was removed during the read")
        try:
            self._start, self._block = rows[0][0], zlib.decompress(rows[0][1])
        except zlib.error:  # a gap, since a follower would retry an error for ever
            self._start, self._block = position, b""


class _StoredOutput(NamedTuple):
    """See `OpenOutput`."""

    text: Track
    marks: Track
    cause: str

    def times(self) -> Track:
        return self.marks

    def gap_cause(self) -> str:
        return self.cause


def _insert(db: sqlite3.Connection, label: OutputLabel, output: OpenOutput, limit: SizeLimit) -> None:
    row = db.execute("INSERT INTO outputs (uid, attempt, job, expires_at) VALUES (?, ?, ?, ?)", label).lastrowid
    size, cause = _ROW_BYTES, ""
    for number, track, share in ((_TIMES, output.times(), 2), (_TEXT, output.text, 1)):
        if track is not None and track.extent().end:
            extent, taken = _insert_track(db, (row, number), track, (limit.size - size) // share)
            size += taken
            if number == _TEXT and extent.left_out:
                cause = output.gap_cause() if extent == track.extent() else limit.cause
    db.execute("UPDATE outputs SET size = ?, gap_cause = ? WHERE id = ?", (size, cause, row))
    db.execute(
        "INSERT INTO jobs VALUES (?, ?) ON CONFLICT (job) DO UPDATE SET size = size + excluded.size", (label.job, size)
    )


def _insert_track(db: sqlite3.Connection, key: tuple[object, int], track: Track, max_bytes: int) -> tuple[Extent, int]:
    """Take blocks from both ends in turn, while they fit. Returns what is stored, and its compressed size."""
    whole = track.extent()
    low, high, taken = 0, whole.end, 0
    while True:
        ahead = min(CHUNK_BYTES, (whole.gap_start if whole.left_out else high) - low)
        behind = min(CHUNK_BYTES, high - max(low, whole.gap_end))
        is_head = ahead > 0 and (not behind or low < whole.end - high)
        start, size = (low, ahead) if is_head else (high - behind, behind)
        if not size:
            break
        block = zlib.compress(read_range(track, start, start + size), _COMPRESSION)
        if taken + len(block) > max_bytes:
            break
        db.execute("INSERT INTO blocks VALUES (?, ?, ?, ?)", (*key, start, block))
        low, high = (low + size, high) if is_head else (low, start)
        taken += len(block)
    extent = Extent(low, high, whole.end) if low < high else Extent(0, 0, whole.end)
    db.execute("INSERT INTO tracks VALUES (?, ?, ?, ?, ?)", (*key, *extent))
    return extent, taken


def _remove(db: sqlite3.Connection, query: str, values: tuple[object, ...], wanted_bytes: int) -> None:
    """Remove blocks and outputs, and commit. An output that is removed only in part counts as expired."""
    while wanted_bytes > 0 and (found := db.execute(query, values).fetchone()):
        output, job, size = found
        if block := db.execute("SELECT rowid, length(zlib) FROM blocks WHERE output = ? LIMIT 1", (output,)).fetchone():
            db.execute("UPDATE outputs SET expires_at = 0 WHERE id = ?", (output,))
            db.execute("DELETE FROM blocks WHERE rowid = ?", block[:1])
            wanted_bytes -= block[1]
        else:
            db.execute("DELETE FROM tracks WHERE output = ?", (output,))
            db.execute("DELETE FROM outputs WHERE id = ?", (output,))
            db.execute("UPDATE jobs SET size = size - ? WHERE job = ?", (size, job))
            db.execute("DELETE FROM jobs WHERE job = ? AND size <= 0", (job,))
            wanted_bytes -= 4096  # uids are random, so each changes another page of their index
    db.commit()


def allocated_bytes(path: Path) -> int:
    """The space that a file takes; 0 if there is none."""
    with suppress(FileNotFoundError):
        status = path.stat()
        return max(status.st_size, status.st_blocks * 512)
    return 0
