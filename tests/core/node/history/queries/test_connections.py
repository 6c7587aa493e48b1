"""No connection of a query stays open after its history is gone."""

import gc
import sqlite3

import pytest

from slimjobs.core.node.history.queries.connections import ReadConnections


def test_connection_of_a_query_that_outlasts_the_shutdown_is_closed(tmp_path):
    (path := tmp_path / "history.sqlite").touch()
    connections = ReadConnections(path)
    with connections.borrow() as connection:
        connections.close()
    del connections
    gc.collect()
    with pytest.raises(sqlite3.ProgrammingError, match="closed database"):
        connection.execute("SELECT 1")
