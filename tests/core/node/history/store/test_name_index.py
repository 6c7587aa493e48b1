"""A store of an earlier release gets the index of definitions' names, and works without it until then."""

import json
import subprocess
import sys
from contextlib import closing

import msgspec
import pytest

from slimjobs.core.node.history.offline import open_history
from slimjobs.core.node.history.store.limits import BoundedWriter, NodeState
from slimjobs.core.node.history.store.migrations import FIRST_VERSION
from slimjobs.core.node.history.store.name_index import has_name_index
from slimjobs.core.node.history.store.schema import open_for_reading, open_for_writing
from slimjobs.core.ports import Phase
from slimjobs.eventlog.storage.files import Volume
from slimjobs.eventlog.storage.retention import Retention
from slimjobs.projections.history.views import HistoryStart
from tests.core.decide.support.log_builder import FIB, LogBuilder
from tests.core.node.history.support.logs import LoggedDirectory, finish
from tests.core.node.history.support.oracle import assert_equals_fold, ids_of

MIB = 1 << 20


@pytest.fixture
def log(tmp_path):
    """A store without the index. The last run of `fib` has failed."""
    builder = LogBuilder()
    (directory := tmp_path / "it's data").mkdir()
    with closing(LoggedDirectory(directory, builder)) as log:
        for version, phase in enumerate((Phase.SUCCEEDED, Phase.FAILED)):
            builder.configure({"fib": msgspec.structs.replace(FIB, args=(str(version),))})
            finish(builder, builder.enqueue("fib"), phase)
        log.store.catch_up(log.write())
        log.store.writer.tables.connection.execute("DROP INDEX definitions_by_name")
        log.store.close()
        yield log


def open_writer(log):
    return closing(BoundedWriter(log.store.path, log.source(), Retention(days=36_500)))


def settle(writer, log):
    while writer.step(NodeState(log.write(), log.builder.now, 1)):
        pass


def assert_whole(log, *, is_indexed):
    with log.store.reading() as history:
        assert has_name_index(history.tables.connection) == is_indexed
        assert history.tables.number("PRAGMA user_version") == FIRST_VERSION
        assert history.tables.value("PRAGMA integrity_check") == "ok"
        assert assert_equals_fold(history, log.records) == HistoryStart()
        assert ids_of(history.last_failures().values()) == [log.builder.runs[-1][1]]


def test_index_waits_for_space(log, monkeypatch):
    volume = Volume(total=64 * MIB, free=MIB)
    monkeypatch.setattr(type(log.files), "volume", lambda _: volume)
    with open_writer(log) as writer:
        settle(writer, log)
        assert_whole(log, is_indexed=False)
        volume = Volume(total=64 * MIB, free=60 * MIB)
        settle(writer, log)
        assert_whole(log, is_indexed=True)


def test_store_goes_on_if_the_disk_refuses_the_index(log):
    with open_writer(log) as writer:
        writer.tables.connection.executescript("PRAGMA incremental_vacuum; PRAGMA max_page_count = 1")
        settle(writer, log)
        finish(log.builder, log.builder.enqueue("fib"), Phase.FAILED)
        settle(writer, log)
        assert_whole(log, is_indexed=False)
    with open_writer(log) as writer:
        settle(writer, log)
        assert_whole(log, is_indexed=True)


def test_commands_read_the_store_without_changing_it(log):
    before = log.store.path.read_bytes()
    with open_history(log.directory) as history:
        assert ids_of(history.last_failures().values()) == [log.builder.runs[-1][1]]
    assert log.store.path.read_bytes() == before


# Prints by how many KiB the peak memory grows, and the folders of the files that were opened meanwhile.
MEASURED = """
import json, os, pathlib, sys
from slimjobs.core.node.history.store import name_index, schema

def peak():
    return int(pathlib.Path("/proc/self/status").read_text().split("VmHWM:")[1].split()[0])

def note_folders():
    links = (link for link in pathlib.Path("/proc/self/fd").iterdir() if int(link.name) > 2 and link.is_file())
    folders.update(str(link.readlink().parent) for link in links)

path, folders = pathlib.Path(sys.argv[1]), set()
connection, before = schema.open_for_writing(path), peak()
connection.set_progress_handler(note_folders, 100_000)
name_index.add_name_index(connection, path.parent)
print(json.dumps([peak() - before, sorted(folders)]))
"""


@pytest.mark.slow
def test_many_versions_need_little_memory_and_no_other_directory(log):
    with closing(open_for_writing(log.store.path)) as connection:
        connection.execute(
            """WITH RECURSIVE n(i) AS (SELECT 100 UNION ALL SELECT i + 1 FROM n WHERE i < 200000)
            INSERT INTO definitions (number, name) SELECT i, 'nightly-report-' || (i % 1000) FROM n"""
        )
    grown_kib, folders = json.loads(subprocess.check_output([sys.executable, "-c", MEASURED, log.store.path]))
    assert grown_kib < 4096
    assert folders == [str(log.directory)]
    with closing(open_for_reading(log.store.path)) as connection:
        assert has_name_index(connection)
