"""A store changes its schema in place, once no earlier release can start on its directory."""

import sqlite3
from contextlib import closing

import pytest

from slimjobs.core.node.history.store import migrations
from slimjobs.core.node.history.store.migrations import FIRST_VERSION, Migration, Migrator
from slimjobs.core.node.history.store.schema import open_for_writing
from slimjobs.core.node.history.store.writer import StoreUnusable
from slimjobs.eventlog.events.cluster import LevelRaised
from slimjobs.projections.history.views import HistoryStart
from tests.core.decide.support.log_builder import FIB, LogBuilder
from tests.core.node.history.support.logs import LoggedDirectory
from tests.core.node.history.support.oracle import assert_equals_fold


class Killed(Exception):
    pass


@pytest.fixture
def log(tmp_path):
    """A store of the first schema with ten runs that its log no longer has."""
    builder = LogBuilder()
    builder.configure({"fib": FIB})
    with closing(LoggedDirectory(tmp_path, builder)) as log:
        for _ in range(10):
            builder.delete("fib", builder.enqueue("fib"))
        log.store.catch_up(log.write())
        log.drop_before(log.snapshot() + 1)
        log.store.catch_up(log.write())
        yield log


def migrator_of(log):
    return Migrator(log.store.writer.tables.connection, log.files)


def version_of(log):
    return log.store.writer.tables.number("PRAGMA user_version")


def raise_level(log):
    log.builder.append((LevelRaised(3),))
    log.store.catch_up(log.write())


def assert_whole(log):
    with log.history() as reader:
        assert assert_equals_fold(reader, log.records) == HistoryStart()


def test_migration_waits_for_a_snapshot_of_its_level(log):
    migrator = migrator_of(log)
    assert not migrator.step(2)
    raise_level(log)
    assert not migrator.step(3)
    assert version_of(log) == FIRST_VERSION
    log.snapshot()
    assert [migrator.step(3), migrator.step(3), version_of(log)] == [True, False, FIRST_VERSION + 1]
    log.store.close()
    assert_whole(log)


def test_long_migration_survives_crashes_and_lets_records_in(log, monkeypatch):
    calls = []

    def copy_ids(connection):
        connection.execute("CREATE TABLE IF NOT EXISTS ids (seq INTEGER PRIMARY KEY, id)")
        after = "coalesce((SELECT max(seq) FROM ids), 0)"
        copied = connection.execute(f"INSERT INTO ids SELECT seq, id FROM runs WHERE seq > {after} LIMIT 4").rowcount
        calls.append(copied)
        if len(calls) % 2:
            raise Killed
        return copied < 4

    monkeypatch.setattr(migrations, "MIGRATIONS", [Migration(3, copy_ids)])
    raise_level(log)
    log.snapshot()
    while version_of(log) == FIRST_VERSION:
        with pytest.raises(Killed):
            migrator_of(log).step(3)
        log.store.close()
        log.builder.enqueue("fib")
        assert_whole(log)
        assert migrator_of(log).step(3)
    assert len(calls) > 4
    assert log.store.writer.tables.number("SELECT count(*) FROM ids") == len(log.builder.runs)


@pytest.mark.parametrize("version", [FIRST_VERSION - 1, 99])
def test_store_of_an_unknown_schema_is_left_as_it_is(log, version):
    log.store.writer.tables.connection.execute(f"PRAGMA user_version = {version}")
    log.store.close()
    before = log.store.path.read_bytes()
    with pytest.raises(StoreUnusable, match=f"schema version {version}"):
        log.store.advance(log.write())
    assert log.store.path.read_bytes() == before


def test_store_whose_creation_was_interrupted_is_completed(tmp_path):
    with closing(sqlite3.connect(tmp_path / "history.db")) as interrupted:
        interrupted.execute("PRAGMA auto_vacuum = INCREMENTAL")
    with closing(open_for_writing(tmp_path / "history.db")) as connection:
        assert connection.execute("PRAGMA user_version").fetchone() == (FIRST_VERSION,)
