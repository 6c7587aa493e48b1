"""Keeps the connections of queries open, with their prepared statements. Opening one costs more than most queries."""

from __future__ import annotations

import sqlite3
import weakref
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from slimjobs.core.node.history import api
from slimjobs.core.node.history.store import schema
from slimjobs.eventlog import paths


class ReadConnections:
    """The connections to a store, as many as have been in use at once. Any thread may borrow one."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._idle: list[sqlite3.Connection] = []
        # The thread of a cancelled query can return its connection after the last `close`.
        weakref.finalize(self, _close_all, self._idle)

    @contextmanager
    def borrow(self) -> Iterator[sqlite3.Connection]:
        """A connection for the block, which is closed if the block raises. Raises `HistoryUnavailable`."""
        try:
            is_removed = not paths.exists(self._path)
        except OSError as error:
            raise api.HistoryUnavailable(f"The history cannot be opened: {error.strerror}.") from error
        if is_removed:  # a kept connection would still read the removed file
            raise api.HistoryDamaged("The history cannot be opened: its file was removed.")
        try:
            connection = self._idle.pop()
        except IndexError:
            connection = self._open()
        try:
            yield connection
        except BaseException:
            connection.close()
            raise
        self._idle.append(connection)

    def _open(self) -> sqlite3.Connection:
        try:
            return schema.open_for_reading(self._path)
        except sqlite3.Error as error:
            kind = api.HistoryDamaged if schema.is_damage(error) else api.HistoryUnavailable
            raise kind(f"The history cannot be opened: {error}.") from error

    def close(self) -> None:
        """Close those that are not borrowed. Later queries open new ones."""
        _close_all(self._idle)


def _close_all(connections: list[sqlite3.Connection]) -> None:
    with suppress(IndexError):
        while True:
            connections.pop().close()
