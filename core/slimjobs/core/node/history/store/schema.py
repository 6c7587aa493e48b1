"""The SQLite file of the history: its tables, and how it is opened.

Each row is a MessagePack `body` (see `slimjobs.projections.history.rows`), beside the columns that queries filter by.
Lists are read in the order of an index, or sorted under a LIMIT. So temporary storage stays small, and SQLite needs no
writable directory but that of the file.
"""

from __future__ import annotations

import os
import sqlite3
from contextlib import suppress
from itertools import count
from pathlib import Path
from typing import Final
from urllib.parse import quote

import msgspec

from slimjobs.core.node.history.store.migrations import FIRST_VERSION, is_known
from slimjobs.core.node.history.store.name_index import CREATE_NAME_INDEX
from slimjobs.eventlog import paths
from slimjobs.eventlog.events.cluster import DefinitionDeclared
from slimjobs.eventlog.events.definitions import ParameterType
from slimjobs.eventlog.events.levels import encode
from slimjobs.eventlog.events.runs import CANCELLED, RunDeleted, RunFailed, RunSucceeded
from slimjobs.eventlog.storage.files import PRIVATE_FILE_MODE, TEMPORARY_SUFFIX, DirectoryOnDisk
from slimjobs.projections.history.rows import StoredChange, StoredRun, StoredTrigger
from slimjobs.projections.history.views import HistoryStatus
from slimjobs.projections.queues.holds import start_time
from slimjobs.projections.runs.groups import final_progress
from slimjobs.projections.runs.parameters import canonical_text

STORE_NAME: Final = "history.sqlite"

SET_ASIDE_PREFIX: Final = "unreadable-history-"
"""With a number appended, the name of a folder in the data directory that holds an unusable store."""

CACHE_KIB: Final = 256
"""Per connection. The operating system caches the file as well, in memory that it can reclaim."""

WRITER_STATEMENTS, READER_STATEMENTS = 128, 32
"""The prepared statements that a connection keeps. Those of bulk retries are large, and differ with the filter."""

PAGE_BYTES: Final = 4096

PERIOD_MS: Final = 300_000
"""The length of a time span in the table `periods`.

For each span, the table has the first run that ended in it and the last that was enqueued in it. That turns a range of
times into a range of `seq`, even if the clock was reset.
"""

STATUS_CODES: Final = {
    HistoryStatus.QUEUED: 0,
    HistoryStatus.PENDING: 1,
    HistoryStatus.RUNNING: 2,
    HistoryStatus.SUCCEEDED: 3,
    HistoryStatus.FAILED: 4,
    HistoryStatus.IMAGE_PULL_BACK_OFF: 5,
    HistoryStatus.DELETED: 6,
}
"""The values of `runs.status`. They are stored, also in the conditions of indexes, so none may change."""

NOT_SUCCEEDED: Final = f"status != {STATUS_CODES[HistoryStatus.SUCCEEDED]}"
IS_ACTIVE: Final = (
    f"status IN ({STATUS_CODES[HistoryStatus.PENDING]}, {STATUS_CODES[HistoryStatus.RUNNING]},"
    f" {STATUS_CODES[HistoryStatus.IMAGE_PULL_BACK_OFF]}) AND {NOT_SUCCEEDED}"
)
IS_OUTCOME: Final = (
    f"status IN ({STATUS_CODES[HistoryStatus.SUCCEEDED]}, {STATUS_CODES[HistoryStatus.FAILED]})"
    f" AND reason IS NOT '{CANCELLED}'"
)

# The action of a change has no column, so this searches the encoded body for an empty job and the action.
IS_RESTART: Final = "kind = 'Cluster' AND (instr(body, X'{}') OR instr(body, X'{}'))".format(
    *((encode("") + encode(action)).hex() for action in ("Founded", "Restored"))
)

# Several columns hold more than their names say. Released stores have these values, so they stay. Give new data a table
# of its own.
#
#   runs.schedule      A blob is the id of a schedule. A text is the id of a group in hexadecimal digits, and marks the
#                      last try of one of its items (`StoredRun.origin`).
#   runs.caller        A hash of the actor's names and of the run's owner.
#   callers.name       One of those names, case-folded, or the owner after `tables.OWNER_PREFIX`.
#   triggers.args      The case-folded arguments, then `P` and `name=value` for each parameter. A leading `D` stands for
#                      the definition's arguments, and `H` marks a withheld value. NULL if neither is overridden.
#   definitions.args   The same, with the defaults of the parameters. Then `S` and those that have `Shown`, as JSON.
#   outputs.attempt    0 (`RESULT_ATTEMPT`) is the run's result, not the output of an attempt.
#   outputs.failed     The output could not be read. It says nothing about the attempt's outcome.
#   dependencies.name  A dependency, or a name that none can have: for a queue's pause or limit, or a pool's pause or
#                      size (`slimjobs.projections.queues.history`). The `reason` in the body then has the sentence that
#                      describes the pause or limit, or the size in digits.
_TABLES: Final = f"""
CREATE TABLE meta (id INTEGER PRIMARY KEY, body);
CREATE TABLE runs (
    seq INTEGER PRIMARY KEY, id, job, definition, caller, schedule, status, reason,
    enqueued_at, delay_ms, admitted_at, ended_at, private, listed, retry_of, body
);
CREATE INDEX runs_by_id ON runs (id);
CREATE INDEX runs_by_job ON runs (job);
CREATE INDEX runs_by_outcome ON runs (definition, ended_at) WHERE {IS_OUTCOME};
CREATE INDEX runs_by_end ON runs (ended_at);
CREATE INDEX runs_by_caller ON runs (caller) WHERE caller IS NOT NULL;
CREATE INDEX runs_by_schedule ON runs (schedule) WHERE schedule IS NOT NULL;
CREATE INDEX runs_by_status ON runs (status, seq, job) WHERE {NOT_SUCCEEDED};
CREATE INDEX runs_by_reason ON runs (reason) WHERE reason IS NOT NULL;
CREATE INDEX runs_by_original ON runs (retry_of) WHERE retry_of IS NOT NULL;
CREATE TABLE triggers (seq INTEGER PRIMARY KEY, args, body);
CREATE TABLE outputs (seq, attempt, failed, body, UNIQUE (seq, attempt));
CREATE TABLE callers (name, caller, PRIMARY KEY (name, caller)) WITHOUT ROWID;
CREATE TABLE periods (period INTEGER PRIMARY KEY, first_ended, last_enqueued);
CREATE TABLE sums (key UNIQUE, job, private, body);
CREATE TABLE definitions (number INTEGER PRIMARY KEY, name, has_template, args, replaced, body);
{CREATE_NAME_INDEX};
CREATE TABLE subjects (key UNIQUE, body);
CREATE TABLE changes (seq INTEGER PRIMARY KEY, at, kind, job, caller, private, body);
CREATE TABLE dependencies (seq INTEGER PRIMARY KEY, at, name, body);
CREATE INDEX dependencies_by_name ON dependencies (name);
"""

# Stores of releases up to 0.9.0 have the same schema version, but lack these tables.
# They do not fill them either; `upgrade` does that afterwards. `links` explains all but `skips`.
_ADDED_TABLES: Final = f"""
CREATE TABLE IF NOT EXISTS skips (seq INTEGER PRIMARY KEY, at, job, schedule, last, private, body);
CREATE INDEX IF NOT EXISTS skips_by_schedule ON skips (schedule);
CREATE TABLE IF NOT EXISTS origins (seq INTEGER PRIMARY KEY, schedule, instant, root, source);
CREATE INDEX IF NOT EXISTS origins_by_time ON origins (instant, schedule);
CREATE INDEX IF NOT EXISTS retries_by_schedule ON origins (schedule) WHERE source != seq;
CREATE TRIGGER IF NOT EXISTS drop_origin AFTER DELETE ON runs BEGIN DELETE FROM origins WHERE seq = old.seq; END;
CREATE TABLE IF NOT EXISTS edits (seq INTEGER PRIMARY KEY, job, old, new, is_known);
CREATE INDEX IF NOT EXISTS edits_by_old ON edits (old);
CREATE INDEX IF NOT EXISTS edits_by_new ON edits (new);
CREATE TRIGGER IF NOT EXISTS drop_edit AFTER DELETE ON changes BEGIN DELETE FROM edits WHERE seq = old.seq; END;
CREATE TABLE IF NOT EXISTS dismissed (seq, id, PRIMARY KEY (seq, id)) WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS dismissed_by_id ON dismissed (id);
CREATE TRIGGER IF NOT EXISTS drop_dismissed AFTER DELETE ON changes BEGIN
    DELETE FROM dismissed WHERE seq = old.seq; END;
CREATE TABLE IF NOT EXISTS own_time_successes (seq INTEGER PRIMARY KEY);
CREATE TABLE IF NOT EXISTS moved_times (seq, schedule, instant, PRIMARY KEY (seq, instant)) WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS moved_times_by_time ON moved_times (instant, schedule);
CREATE TRIGGER IF NOT EXISTS drop_links_of_run AFTER DELETE ON runs BEGIN
    DELETE FROM own_time_successes WHERE seq = old.seq; DELETE FROM moved_times WHERE seq = old.seq; END;
CREATE TRIGGER IF NOT EXISTS drop_links_of_skip AFTER DELETE ON skips BEGIN
    DELETE FROM moved_times WHERE seq = old.seq; END;
CREATE TABLE IF NOT EXISTS late_successes (seq INTEGER PRIMARY KEY);
CREATE TRIGGER IF NOT EXISTS drop_late_success AFTER DELETE ON runs BEGIN
    DELETE FROM late_successes WHERE seq = old.seq; END;
CREATE INDEX IF NOT EXISTS restarts ON changes (at) WHERE {IS_RESTART};
"""

_DAMAGE_CODES: Final = frozenset(
    {sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB, sqlite3.SQLITE_IOERR_READ, sqlite3.SQLITE_IOERR_SHORT_READ}
)
_DAMAGE_TEXTS: Final = ("no such table", "no such column", "no such index", "unsupported file format", "JSON cannot")


def open_for_writing(path: Path) -> sqlite3.Connection:
    """Open the file, and create it if it is missing or empty. The connection may move between threads."""
    if not paths.exists(path):  # closing a descriptor of a file in use would release SQLite's locks on it
        _resume_set_aside(path)
        remove_store(path)
        os.close(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_CLOEXEC, PRIVATE_FILE_MODE))
    connection = _connect(path, "mode=rw", WRITER_STATEMENTS)
    try:
        # A power failure may lose the last transactions, which are then read from the log again.
        connection.execute("PRAGMA synchronous = NORMAL")
        if not connection.execute("PRAGMA schema_version").fetchone()[0]:  # also after a crash before the tables
            connection.executescript(
                f"PRAGMA page_size = {PAGE_BYTES}; PRAGMA auto_vacuum = INCREMENTAL;"
                f"BEGIN; {_TABLES} {_ADDED_TABLES} PRAGMA user_version = {FIRST_VERSION}; COMMIT;"
            )
        # The write-ahead log needs shared memory, so the file must not be on a network file system.
        connection.executescript(
            "PRAGMA journal_mode = WAL; PRAGMA wal_autocheckpoint = 0; PRAGMA secure_delete = FAST;"
            "PRAGMA busy_timeout = 50"
        )
        if is_known(connection.execute("PRAGMA user_version").fetchone()[0]):
            connection.executescript(f"BEGIN; {_ADDED_TABLES} COMMIT;")
    except BaseException:
        connection.close()
        raise
    return connection


def open_for_reading(path: Path, *, immutable: bool = False) -> sqlite3.Connection:
    """Open the file read-only. With `immutable`, SQLite takes no locks and creates no files beside it."""
    return _connect(path, "mode=ro&immutable=1" if immutable else "mode=ro", READER_STATEMENTS)


def _connect(path: Path, option: str, statements: int) -> sqlite3.Connection:
    uri = f"file://{quote(bytes(path.absolute()))}?{option}"  # `as_uri` would load urllib.request, which takes 1 MiB
    connection = sqlite3.connect(
        uri, timeout=1.0, uri=True, isolation_level=None, check_same_thread=False, cached_statements=statements
    )
    try:
        connection.create_function("concurrency_key", 1, _concurrency_key, deterministic=True)
        connection.create_function("parameter_value", 3, _parameter_value, deterministic=True)
        connection.create_function("is_replaced", 1, _is_replaced, deterministic=True)
        connection.create_function("is_try", 1, _is_try, deterministic=True)
        connection.create_function("is_empty_group", 1, _is_empty_group, deterministic=True)
        connection.create_function("scheduled_at", 1, _scheduled_at, deterministic=True)
        connection.create_function("scheduled_date", 1, _scheduled_date, deterministic=True)
        connection.create_function("started_at", 1, _started_at, deterministic=True)
        connection.create_function("failure_seq", 1, _failure_seq, deterministic=True)
        connection.create_function("end_seq", 1, _end_seq, deterministic=True)
        connection.create_function("change_action", 1, _change_action, deterministic=True)
        connection.create_function("change_name", 1, _change_name, deterministic=True)
        connection.create_function("has_own_time", 1, _has_own_time, deterministic=True)
        connection.create_function("catches_up", 1, _catches_up, deterministic=True)
        connection.create_function("group_of", 1, _group_of, deterministic=True)
        connection.create_function("from_hex", 1, bytes.fromhex, deterministic=True)  # SQLite's `unhex` needs 3.41
        connection.executescript(f"PRAGMA cache_size = -{CACHE_KIB}; PRAGMA temp_store = MEMORY")
    except BaseException:
        connection.close()
        raise
    return connection


def _concurrency_key(trigger: bytes) -> str | None:
    return msgspec.msgpack.decode(trigger, type=StoredTrigger).overrides.concurrency_key


def _parameter_value(trigger: bytes, name: str, kind: str) -> str | None:
    """The `canonical_text` of the value that a trigger gives."""
    for each in msgspec.msgpack.decode(trigger, type=StoredTrigger).overrides.parameters or ():
        if each.name == name and each.value is not None:
            return canonical_text(ParameterType(kind), each.value)
    return None


def _group_of(definition: bytes) -> str:
    """The jobs of a group, as a JSON array."""
    jobs = msgspec.msgpack.decode(definition, type=DefinitionDeclared).definition.group_of
    return msgspec.json.encode(jobs).decode()


def _has_own_time(run: bytes) -> bool:
    return msgspec.msgpack.decode(run, type=StoredRun).own_time


def _catches_up(definition: bytes) -> bool:
    return msgspec.msgpack.decode(definition, type=DefinitionDeclared).definition.catch_up_seconds is not None


def _is_try(run: bytes) -> bool:
    return msgspec.msgpack.decode(run, type=StoredRun).requeues > 0


def _is_replaced(run: bytes) -> bool:
    failure = msgspec.msgpack.decode(run, type=StoredRun).failure
    return failure is not None and failure.replaced_by is not None


def _is_empty_group(run: bytes) -> bool:
    progress = final_progress(each.event for each in msgspec.msgpack.decode(run, type=StoredRun).events)
    return progress is not None and progress.total == 0


def _scheduled_at(run: bytes) -> int | None:
    instant = msgspec.msgpack.decode(run, type=StoredRun).instant
    return instant if instant >= 0 else None


def _scheduled_date(run: bytes) -> str:
    return msgspec.msgpack.decode(run, type=StoredRun).scheduled_date


def _started_at(run: bytes) -> int | None:
    return start_time(msgspec.msgpack.decode(run, type=StoredRun).later_events())


def _failure_seq(run: bytes) -> int:
    return msgspec.msgpack.decode(run, type=StoredRun).failure_seq


def _end_seq(run: bytes) -> int:
    return msgspec.msgpack.decode(run, type=StoredRun).position_of(RunSucceeded, RunFailed, RunDeleted)


def _change_action(change: bytes) -> str:
    return msgspec.msgpack.decode(change, type=StoredChange).action


class _ChangeHead(msgspec.Struct, array_like=True, gc=False):
    """The first fields of a `StoredChange`. They are much faster to decode than its events."""

    seq: int
    at: int
    kind: str
    name: str


def _change_name(change: bytes) -> str:
    return msgspec.msgpack.decode(change, type=_ChangeHead).name


def is_damage(error: BaseException) -> bool:
    """Whether an error shows that the file's contents are unusable, as opposed to a failing or full disk."""
    if isinstance(error, sqlite3.Error):
        code = getattr(error, "sqlite_errorcode", 0)  # an extended code, whose low byte is the primary one
        return code in _DAMAGE_CODES or code & 0xFF in _DAMAGE_CODES or str(error).startswith(_DAMAGE_TEXTS)
    return isinstance(error, msgspec.DecodeError | UnicodeDecodeError)


def wal_of(path: Path) -> Path:
    """The path of the store's write-ahead log."""
    return path.with_name(f"{path.name}-wal")


def _files(path: Path) -> list[str]:
    return [f"{path}{suffix}" for suffix in ("", "-wal", "-shm", "-journal")]


def store_bytes(path: Path) -> int:
    """The size of the store with its write-ahead log."""
    size = 0
    for file in _files(path):
        with suppress(FileNotFoundError):
            size += os.path.getsize(file)
    return size


def remove_store(path: Path) -> None:
    """Remove the store's files. No connection of this process may be open."""
    for file in _files(path):
        Path(file).unlink(missing_ok=True)


def set_aside_folders(directory: Path) -> list[str]:
    """The folders with stores that were set aside."""
    return [name for name in DirectoryOnDisk(directory).folders() if name.startswith(SET_ASIDE_PREFIX)]


def set_aside_store(path: Path) -> None:
    """Move the store's files into a new folder beside them. No connection of this process may be open.

    The folder has a temporary name until it has all files. The main file moves first, so after a crash the store is
    either untouched, or it is missing and `open_for_writing` moves the rest.
    """
    taken = set_aside_folders(path.parent)
    names = (name for number in count(1) if (name := f"{SET_ASIDE_PREFIX}{number}") not in taken)
    folders = (f"{name}{TEMPORARY_SUFFIX}" for name in names)
    _move_files(path, next(folder for folder in folders if not paths.exists(path.parent / folder / path.name)))


def _resume_set_aside(path: Path) -> None:
    for folder in set_aside_folders(path.parent):
        if folder.endswith(TEMPORARY_SUFFIX):
            _move_files(path, folder)


def _move_files(path: Path, temporary_folder: str) -> None:
    directory = DirectoryOnDisk(path.parent)
    for file in map(Path, _files(path)):
        if paths.exists(file):
            directory.move_into(temporary_folder, file.name)
    directory.rename(temporary_folder, temporary_folder.removesuffix(TEMPORARY_SUFFIX))
    directory.sync_names()
