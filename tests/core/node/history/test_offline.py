"""The history of a data directory without a node."""

import tempfile
from contextlib import closing

import pytest

from slimjobs.core.node.history.api import HistoryUnavailable
from slimjobs.core.node.history.offline import open_history
from slimjobs.core.node.history.store.schema import STORE_NAME
from slimjobs.core.node.history.store.trimming import trim_by_size
from slimjobs.eventlog.events.cluster import Checkpoint
from slimjobs.eventlog.events.record import Record, decode_record, encode_record
from slimjobs.eventlog.events.runs import RunEnqueued, RunsExpired
from slimjobs.eventlog.raft import Entry, EntryKind
from slimjobs.eventlog.storage.log_reader import read_log
from slimjobs.projections.history.views import ChangeFilter, RunFilter
from tests.compatibility.releases import ARCHIVES
from tests.core.decide.support.log_builder import FIB, LogBuilder
from tests.core.node.history.support.damage import SPOILERS
from tests.core.node.history.support.logs import LoggedDirectory
from tests.core.node.history.support.oracle import all_pages, assert_equals_fold, ids_of


@pytest.fixture
def log(tmp_path):
    builder = LogBuilder()
    builder.configure({"fib": FIB})
    with closing(LoggedDirectory(tmp_path / "data", builder)) as log:
        builder.trigger(*["fib"] * 30)
        builder.drain()
        log.store.catch_up(log.write())
        log.store.close()
        yield log


def contents(directory):
    return {path.name: path.read_bytes() for path in directory.iterdir()}


def entries_read(log):
    """Check the offline history. Returns the number of entries that it took from the log."""
    before, reports = contents(log.directory), [(0, 0)]
    with open_history(log.directory, lambda *report: reports.append(report)) as history:
        assert len(history.runs(RunFilter(), 100).value) == len(log.builder.runs)
        assert_equals_fold(history, log.records)
    assert contents(log.directory) == before
    assert reports[-1][0] == reports[-1][1]
    return reports[-1][0]


def test_current_store_is_used_as_it_is(log):
    assert entries_read(log) == 0


def test_store_that_is_behind_is_continued_in_a_copy(log):
    log.builder.enqueue("fib")
    log.write()
    assert entries_read(log) == 1


@pytest.mark.parametrize(
    "query",
    [
        lambda history, first: history.run(first).value,
        lambda history, first: history.row(first).value,
        lambda history, _: all_pages(history.runs, RunFilter()),
        lambda history, _: all_pages(history.runs, RunFilter(from_ms=1)),
        lambda history, _: all_pages(history.changes, ChangeFilter()),
    ],
    ids=["run", "row", "runs", "period", "changes"],
)
def test_trimmed_rows_are_read_from_the_log(log, query):
    first, reports = log.builder.runs[0][1], []
    log.builder.append((RunsExpired((first,)),))
    with log.history() as history:
        expected = query(history, first)
    for _ in range(2):  # the expired run, then the changes
        trim_by_size(log.store.writer, 2000)
    with log.history() as history:
        assert query(history, first) != expected
    log.store.close()
    with open_history(log.directory, lambda *report: reports.append(report)) as history:
        assert history.run(log.builder.runs[-1][1]).value is not None
        assert not reports, "the store has this run"
        assert query(history, first) == expected


@pytest.mark.parametrize("spoil", SPOILERS)
def test_unusable_store_is_rebuilt_elsewhere(log, spoil):
    spoil(log.directory / STORE_NAME)
    assert entries_read(log) == log.write()


def test_store_of_diverged_log_is_not_used(log):
    log.builder.enqueue("fib")
    log.store.catch_up(log.write())
    log.store.close()
    last, other = log.write(), encode_record(Record(log.builder.now, "checkpoint", (Checkpoint(),)))
    log.storage.append(last - 1, [Entry(last, 1, EntryKind.RECORD, other)])
    with open_history(log.directory) as history:
        assert len(history.runs(RunFilter(), 100).value) == 30


def test_missing_temporary_directory_is_explained(log, monkeypatch):
    log.store.remove()
    monkeypatch.setattr(tempfile, "tempdir", str(log.directory / "missing"))
    with pytest.raises(HistoryUnavailable, match="TMPDIR"), open_history(log.directory):
        pass


@pytest.mark.dated
@pytest.mark.slow_after(1)
@pytest.mark.parametrize("archive", ARCHIVES, ids=str)
def test_released_directories_have_a_history(archive, tmp_path):
    archive.unpack(tmp_path)
    directories = [path.parent for path in tmp_path.rglob("identity")]
    assert directories
    first_stored = 14_820 if archive.name == "counted.tar.gz" else 1  # that release has dropped its oldest rows
    for directory in directories:
        entries = list(read_log(directory).entries())
        records = [(each.index, decode_record(each.payload)) for each in entries if each.kind is EntryKind.RECORD]
        enqueued = {event.run for _, record in records for event in record.events if isinstance(event, RunEnqueued)}
        has_store = (directory / STORE_NAME).exists()  # the released stores are complete, whatever their logs lack
        with open_history(directory) as history:
            stored = set(ids_of(all_pages(history.runs, RunFilter(), 1000)))
            assert stored >= enqueued
            assert stored or archive.name == "crowd.tar.gz"  # its schedules have only been skipped
            assert history.progress.start.index == (first_stored if has_store else entries[0].index)
            if entries[0].index == 1:
                assert_equals_fold(history, records)
