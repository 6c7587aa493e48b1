"""The stored outputs: compressed blocks in one SQLite file, which shrinks when they are removed.

A file for each output would take a block of the disk for every line of "ok", and counting them would slow the start.
Every method blocks, may be called from any thread, and raises OSError.
"""

from __future__ import annotations

import sqlite3
import threading
import zlib
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, Final, NamedTuple, NoReturn

import structlog

from slimjobs.core.orchestrators.process.outputs.losses import OutputLosses
from slimjobs.core.orchestrators.process.outputs.reading import OpenOutput
from slimjobs.core.orchestrators.process.outputs.schema import (
    FORMAT,
    ROW_BYTES,
    SCHEMA,
    TEXT,
    TIMES,
    add_to_job,
    is_valid,
)
from slimjobs.core.orchestrators.process.outputs.tracks import CHUNK_BYTES, Extent, Track, read_range
from slimjobs.core.ports.output import DISK
from slimjobs.eventlog import paths
from slimjobs.eventlog.storage.files import OUT_OF_SPACE, PRIVATE_FILE_MODE, Volume, sync_directory
lazy from slimjobs.core.orchestrators.process.outputs.salvage import is_damaged, salvage, suggests_damage

_log = structlog.get_logger("slimjobs.runner")

_STEP_BYTES: Final = 256 * 1024
"""How much one transaction removes. Its journal needs about twice as much free space."""

_CHECK_INTERVAL_MS: Final = 60_000
"""The least time between two checks of all labels."""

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
    """The SQLite file of stored outputs. It is created with the first output, and removed with the last.

    A damaged file is set aside, and replaced by a copy of what can be read. Single outputs cannot be removed from the
    damaged file, so all of it is removed: after a day, when space is short, or when any output is deleted.
    """

    def __init__(self, path: Path, losses: OutputLosses, volume: Callable[[], Volume]) -> None:
        self._path = path
        self._damaged_path = path.with_name(f"damaged-{path.name}")
        self._copy_path = path.with_name(f"{path.name}.new")
        self.losses = losses
        self._volume = volume
        self._lock = threading.RLock()
        self._connection: sqlite3.Connection | None = None
        self._checked_at: int | None = None

    def prepare(self) -> None:
        """Finish a repair that a former runner has begun, and remember the damage if a file was set aside."""
        self._finish_repair()
        with suppress(FileNotFoundError):
            self.losses.note_damage(self._damaged_path.stat().st_ctime_ns // 1_000_000)

    def remove_damaged(self) -> int:
        """Remove the file that was set aside, if there is one. Returns the space that it took."""
        if size := allocated_bytes(self._damaged_path):
            self._damaged_path.unlink(missing_ok=True)
        return size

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
        with self._lock:  # so that two readers do not repair the same damage
            return self._open(uid, attempt, now_ms)

    def _open(self, uid: str, attempt: int, now_ms: int) -> OpenOutput | None:
        rows = self.select(_OPENING, (ROW_BYTES, uid, attempt, now_ms))
        if not rows:
            self._check_labels(now_ms)
            return None
        output, cause, has_blocks, uid_in_table = rows[0][:4]
        extents = {row[4]: Extent(*row[5:8]) for row in rows if row[4] is not None}
        if uid_in_table != uid or (has_blocks and TEXT not in extents) or not all(map(is_valid, extents.values())):
            self._repair("the rows of an output contradict each other")
        text, times = (
            _StoredTrack(self, (output, uid, track), extents.get(track, Extent(0, 0, 0))) for track in (TEXT, TIMES)
        )
        if not (text.take_last_block(*rows[0][8:10]) and times.take_last_block(*rows[0][10:12])):
            self._repair("the blocks of an output contradict its length")
        return _StoredOutput(text, times, cause or DISK)

    # A changed id or expiry makes an output look absent. Each is stored twice, in the table and in an index.
    def _check_labels(self, now_ms: int) -> None:
        """Check the table of outputs against its indexes, at most once a minute. Call it before reporting no output."""
        with self._lock:
            if self._checked_at is None or abs(now_ms - self._checked_at) >= _CHECK_INTERVAL_MS:
                if self.select("PRAGMA integrity_check(outputs)", ()) not in ([], [("ok",)]):
                    self._repair_if_damaged("the table of outputs does not match its indexes")
                self._checked_at = now_ms

    def attempts(self, uid_prefix: str, now_ms: int) -> list[tuple[str, int]]:
        """The uid and the last attempt of each object whose uid begins like this, oldest first."""
        self._check_labels(now_ms)
        query = "SELECT uid, max(attempt) FROM outputs WHERE uid BETWEEN ? AND ? AND expires_at > ? GROUP BY uid"
        return self.select(f"{query} ORDER BY max(id)", (uid_prefix, f"{uid_prefix}~", now_ms))

    def delete(self, uid: str) -> None:
        """Remove the outputs of all attempts of an object."""
        while self._remove_some("WHERE uid = ?", (uid,)):
            pass
        self.remove_damaged()

    def trim(self, max_bytes: int, now_ms: int) -> bool:
        """Remove some expired outputs, or if the store is too large, the oldest ones of the job with the most output.

        Returns False if there was nothing to remove.
        """
        if self._remove_some("WHERE expires_at <= ?", (now_ms,)):
            return True
        with self._lock:
            excess = self.size() - max_bytes
            if excess > 0 and (jobs := self._remove_some(_OLDEST_OF_LARGEST, (), excess)):
                for job in jobs:
                    self.losses.note_drop(job)
                return True
            if not self.select("SELECT 1 FROM outputs LIMIT 1", ()):
                self.close()
                self._path.unlink(missing_ok=True)
            elif excess > 0:
                self._repair("the sizes of the jobs do not match their outputs")
        return False

    def select(self, query: str, values: tuple[object, ...]) -> list[Any]:
        with self._lock:
            if not paths.exists(self._path):
                return []
            with self._transaction() as db:
                return db.execute(query, values).fetchall()

    def _remove_some(self, where: str, values: tuple[object, ...], size: int = _STEP_BYTES) -> set[str]:
        """Remove about `size` bytes of the outputs that a clause selects, and return their jobs."""
        query = f"SELECT id, job, size FROM outputs {where} LIMIT 1"
        if not self.select(query, values):
            return set()
        with self._transaction() as db:
            try:
                jobs = _remove(db, query, values, min(size, _STEP_BYTES))
            except sqlite3.OperationalError as error:
                if not _is_out_of_space(error):
                    raise
                # The disk has no space for the journal, and the event log may need the store's space. So remove without
                # a journal file. Only this step is not safe from a crash.
                db.rollback()
                db.execute("PRAGMA journal_mode = MEMORY")
                jobs = _remove(db, query, values, _STEP_BYTES)
                db.execute("PRAGMA journal_mode = DELETE")
        return jobs

    @contextmanager
    def _transaction(self) -> Iterator[sqlite3.Connection]:
        with self._lock:
            try:
                with self._connect() as db:
                    yield db
            except (sqlite3.Error, UnicodeDecodeError) as error:  # SQLite's message may quote damaged text
                self.close()
                if suggests_damage(error):
                    self._repair_if_damaged(str(error))
                raise OSError(f"{self._path.name}: {error}") from error

    def _repair_if_damaged(self, error: str) -> NoReturn:
        """Raise OSError for the current call. If a check of the whole file confirms damage, repair the file first."""
        self.close()
        if is_damaged(self._path):
            self._repair(error)
        raise OSError(f"{self._path.name}: {error}")

    def _repair(self, damage: str) -> NoReturn:
        """Replace the damaged file by a copy of its readable outputs, and raise OSError.

        The next call uses the copy.
        """
        with self._lock:
            self.close()
            self.losses.note_damage()
            self.remove_damaged()
            kept = self._copy_readable()
            self._path.rename(self._damaged_path)
            self._finish_repair()
        _log.error("the stored output was damaged", kept_outputs=kept, set_aside=str(self._damaged_path), error=damage)
        raise OSError(f"{self._path.name}: {damage}")

    def _copy_readable(self) -> int:
        """Copy the readable outputs to a new file, and return their number.

        If the disk is full, no copy is made, because the store must then give up its space anyway.
        """
        try:
            self._copy_path.unlink(missing_ok=True)
            self._copy_path.touch(PRIVATE_FILE_MODE)
            return salvage(self._path, self._copy_path, self._volume().free // 2)
        except (sqlite3.Error, OSError) as error:
            self._copy_path.unlink(missing_ok=True)
            if not _is_out_of_space(error):
                raise OSError(f"{self._path.name} cannot be repaired: {error}") from error
            return 0

    def _finish_repair(self) -> None:
        """Put the copy in place or remove it. It is complete if the damaged file has been renamed."""
        if paths.exists(self._path):
            self._copy_path.unlink(missing_ok=True)
        elif paths.exists(self._copy_path):
            self._copy_path.rename(self._path)
            sync_directory(self._path.parent)

    def _connect(self) -> sqlite3.Connection:
        if not paths.exists(self._path):
            self.close()
            self._path.touch(PRIVATE_FILE_MODE)
        if self._connection is None:
            db = self._connection = sqlite3.connect(self._path, check_same_thread=False)
            # First, since other statements parse the schema, and report unknown syntax as damage.
            if (found := db.execute("PRAGMA user_version").fetchone()[0]) > FORMAT:
                raise sqlite3.NotSupportedError(f"format {found} is newer than {FORMAT}")
            db.executescript("PRAGMA cache_size = -256; PRAGMA secure_delete = ON; PRAGMA synchronous = EXTRA")
            if not found:
                db.executescript(SCHEMA)
        return self._connection


def _is_out_of_space(error: sqlite3.Error | OSError) -> bool:
    if isinstance(error, OSError):
        return error.errno in OUT_OF_SPACE
    return getattr(error, "sqlite_errorcode", 0) == sqlite3.SQLITE_FULL


_BLOCK: Final = "position, CAST(zlib AS BLOB)"  # one changed bit makes it a text, which cannot be decoded
_LAST_BLOCK: Final = "(SELECT rowid FROM blocks WHERE output = id AND track = {} ORDER BY position DESC LIMIT 1)"
_OPENING: Final = f"""
    SELECT id, gap_cause, size > ?, (SELECT uid FROM outputs row WHERE row.id = outputs.id),
        tracks.track, gap_start, gap_end, length,
        text.position, CAST(text.zlib AS BLOB), times.position, CAST(times.zlib AS BLOB)
    FROM outputs LEFT JOIN tracks ON tracks.output = id
    LEFT JOIN blocks AS text ON text.rowid = {_LAST_BLOCK.format(TEXT)}
    LEFT JOIN blocks AS times ON times.rowid = {_LAST_BLOCK.format(TIMES)}
    WHERE uid = ? AND attempt = ? AND expires_at > ?"""
"""A small output needs no other query. That counts when thousands are searched."""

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

    def take_last_block(self, start: Any, compressed: Any) -> bool:
        """Hold the last block for the first read, if there is one. False if it ends after the track's length."""
        with suppress(zlib.error, TypeError):  # reading reports damage
            content = zlib.decompress(compressed)
            if start + len(content) > self._extent.end:
                return False
            if type(start) is int:
                self._start, self._block = start, content
        return True

    def after_damage(self, position: int) -> int:
        output, _, track = self._key
        query = "SELECT position FROM blocks WHERE output = ? AND track = ? AND position > ? ORDER BY position LIMIT 1"
        rows = self._store.select(query, (output, track, position))
        return int(rows[0][0]) if rows and type(rows[0][0]) is int and rows[0][0] > position else self._extent.end

    def _load(self, position: int) -> None:
        """Load the block that contains this position.

        A damaged block reads as a gap and raises nothing, since a follower would retry an error for ever.
        """
        rows = self._store.select(
            f"SELECT {_BLOCK} FROM outputs JOIN blocks ON output = id WHERE id = ? AND uid = ? AND expires_at "
            "AND track = ? AND position <= ? ORDER BY position DESC LIMIT 1",
            (*self._key, position),
        )
        exists = "SELECT 1 FROM outputs WHERE id = ? AND uid = ? AND expires_at"
        if not (rows or self._store.select(exists, self._key[:2])):
            raise OSError("the stored output was removed during the read")
        self._start, self._block = position, b""
        for start, block in rows:
            with suppress(zlib.error, TypeError):
                if 0 <= position - start < len(content := zlib.decompress(block)):
                    self._start, self._block = start, content
        if not self._block:
            self._store.losses.note_damage()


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
    size, cause = ROW_BYTES, ""
    for number, track, share in ((TIMES, output.times(), 2), (TEXT, output.text, 1)):
        if track is not None and track.extent().end:
            extent, taken = _insert_track(db, (row, number), track, (limit.size - size) // share)
            size += taken
            if number == TEXT and extent.left_out:
                cause = output.gap_cause() if extent == track.extent() else limit.cause
    db.execute("UPDATE outputs SET size = ?, gap_cause = ? WHERE id = ?", (size, cause, row))
    add_to_job(db, label.job, size)


def _insert_track(db: sqlite3.Connection, key: tuple[object, int], track: Track, max_bytes: int) -> tuple[Extent, int]:
    """Store a track's blocks, alternately from its start and its end, until `max_bytes` is reached.

    Returns the extent that was stored, and its compressed size.
    """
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


def _remove(db: sqlite3.Connection, query: str, values: tuple[object, ...], wanted_bytes: int) -> set[str]:
    """Remove blocks and outputs, commit, and return their jobs. A partly removed output counts as expired."""
    jobs = set()
    while wanted_bytes > 0 and (found := db.execute(query, values).fetchone()):
        output, job, size = found
        jobs.add(str(job))
        if block := db.execute("SELECT rowid, length(zlib) FROM blocks WHERE output = ? LIMIT 1", (output,)).fetchone():
            db.execute("UPDATE outputs SET expires_at = 0 WHERE id = ?", (output,))
            db.execute("DELETE FROM blocks WHERE rowid = ?", block[:1])
            wanted_bytes -= block[1] or 1
        else:
            db.execute("DELETE FROM tracks WHERE output = ?", (output,))
            db.execute("DELETE FROM outputs WHERE id = ?", (output,))
            db.execute("UPDATE jobs SET size = size - ? WHERE job = ?", (size, job))
            db.execute("DELETE FROM jobs WHERE job = ? AND size <= 0", (job,))
            wanted_bytes -= 4096  # uids are random, so each changes another page of their index
    db.commit()
    return jobs


def allocated_bytes(path: Path) -> int:
    """The space that a file takes; 0 if there is none."""
    with suppress(FileNotFoundError):
        status = path.stat()
        return max(status.st_size, status.st_blocks * 512)
    return 0
