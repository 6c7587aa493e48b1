"""The index that finds the versions of a definition. Stores of releases up to 0.5.0 lack it.

It is no migration, because the schema version stays: an earlier release still opens the store, and SQLite keeps the
index up to date there too. Queries must work without it, so none names it in INDEXED BY.
"""

from __future__ import annotations

import sqlite3
from contextlib import suppress
from pathlib import Path
from typing import Final

CREATE_NAME_INDEX: Final = "CREATE INDEX definitions_by_name ON definitions (name)"

_WRITE_ERRORS: Final = frozenset({sqlite3.SQLITE_FULL, sqlite3.SQLITE_IOERR, sqlite3.SQLITE_CANTOPEN})


def has_name_index(connection: sqlite3.Connection) -> bool:
    return connection.execute("SELECT 1 FROM sqlite_master WHERE name = 'definitions_by_name'").fetchone() is not None


def add_name_index(connection: sqlite3.Connection, directory: Path) -> None:
    """Add the index, unless the disk refuses it. A quota may do so although the volume shows space.

    Sorting in memory would take 18 MiB for 300,000 versions. So SQLite sorts in a temporary file in `directory`, which
    may be the only writable one. It removes that file as soon as it has opened it.
    """
    quoted = str(directory.absolute()).replace("'", "''")
    # This setting is for the whole process. It is never reset, since that would free a text which other threads read.
    with suppress(UnicodeEncodeError, sqlite3.OperationalError):  # SQLite then tries the system's directories
        connection.execute(f"PRAGMA temp_store_directory = '{quoted}'")
    connection.execute("PRAGMA temp_store = FILE")
    try:
        connection.execute(CREATE_NAME_INDEX)
    except sqlite3.OperationalError as error:
        if error.sqlite_errorcode & 0xFF not in _WRITE_ERRORS:
            raise
    finally:
        connection.execute("PRAGMA temp_store = MEMORY")
