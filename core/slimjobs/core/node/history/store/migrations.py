"""Changes the schema of a store in place. A store has rows that no log has, so it is never rebuilt for a new schema.

Each migration waits for an event level. Until a node's newest snapshot has that level, an earlier release can start on
its directory, and would delete a store that it cannot read. So the code reads and writes every version from
`FIRST_VERSION` on.
"""

from __future__ import annotations

import sqlite3
from collections.abc import Callable
from contextlib import suppress
from typing import Final, NamedTuple

from slimjobs.eventlog.events.levels import FIRST_LEVEL
from slimjobs.eventlog.raft.types import Index
from slimjobs.eventlog.storage.errors import Damage
from slimjobs.eventlog.storage.files import Files
from slimjobs.eventlog.storage.snapshots import SnapshotReader, snapshot_indices
from slimjobs.projections.snapshot import restore_without_work

FIRST_VERSION: Final = 9
"""The schema of release 0.2.0.dev0. Every store is created with it, and then migrated."""


class Migration(NamedTuple):
    """The change to the next version, from the event level `level` on.

    `step` does a bounded part of the work, and returns whether the migration is complete. Each call is one transaction,
    and new records are stored between two calls. A migration with several steps keeps its position in the file.
    """

    level: int
    step: Callable[[sqlite3.Connection], bool]


# The state limits the number of listed runs, and with it the memory in which SQLite sorts the index.
def _index_listed_runs(connection: sqlite3.Connection) -> bool:
    """Index the runs that have not expired, so that a snapshot install finds them without reading all others."""
    connection.execute("CREATE INDEX runs_listed ON runs (seq) WHERE listed")
    return True


MIGRATIONS: Final = [Migration(3, _index_listed_runs)]


def is_known(version: int) -> bool:
    """Whether this code can use a store of this schema version."""
    return FIRST_VERSION <= version <= FIRST_VERSION + len(MIGRATIONS)


class Migrator:
    """Migrates the store in a node's directory, as far as the directory's newest snapshot allows it."""

    def __init__(self, connection: sqlite3.Connection, files: Files) -> None:
        self._connection, self._files = connection, files
        self._version: int = connection.execute("PRAGMA user_version").fetchone()[0]
        self._snapshot_index, self._snapshot_level = 0, FIRST_LEVEL

    def step(self, level: int) -> bool:
        """Take one step, if one is due. Returns whether it did. `level` is that of the committed log."""
        pending = MIGRATIONS[self._version - FIRST_VERSION :]
        if not pending or level < pending[0].level or self._read_snapshot_level() < pending[0].level:
            return False
        self._connection.execute("BEGIN IMMEDIATE")
        if pending[0].step(self._connection):
            self._version += 1
            self._connection.execute(f"PRAGMA user_version = {self._version}")
        self._connection.execute("COMMIT")
        return True

    def _read_snapshot_level(self) -> int:
        newest = max(snapshot_indices(self._files), default=Index(0))
        if newest > self._snapshot_index:
            self._snapshot_index = newest
            with suppress(FileNotFoundError, Damage):  # the next snapshot will tell
                self._snapshot_level = restore_without_work(SnapshotReader(self._files, newest).frames()).level
        return self._snapshot_level
