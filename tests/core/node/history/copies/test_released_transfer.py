"""Below event level 3, release 0.2.0.dev0 continues a store with a gap, and copies history from and to this code."""

import subprocess
import sys
from contextlib import closing

import pytest

from slimjobs.core.node.history.copies.transfer import PeerCopy, export_chunk
from slimjobs.eventlog.events import schedules
from slimjobs.eventlog.events.definitions import Source
from slimjobs.projections.history.views import HistoryStart, RunFilter
from tests.core.decide.support.log_builder import FIB, LogBuilder
from tests.core.node.history.support.logs import LoggedDirectory
from tests.core.node.history.support.oracle import assert_equals_fold, ids_of
from tests.support.builds import SECOND_CODE, extract_release

pytestmark = pytest.mark.slow

# It opens a store, and exchanges requests and chunks as lines of hex digits.
RELEASED_PEER = """
import pathlib, sys
import slimjobs

tree, directory, path, last_index, role = sys.argv[1:]
slimjobs.__path__ = [str(portion) for portion in pathlib.Path(tree).glob("*/slimjobs")]

from slimjobs.core.history import transfer
from slimjobs.core.history.writer import HistoryWriter, LogSource
from slimjobs.eventlog.storage.files import DirectoryOnDisk
from slimjobs.eventlog.storage.identity import read_identity
from slimjobs.eventlog.storage.pages import PageReader

assert transfer.__file__.startswith(tree)
files = DirectoryOnDisk(pathlib.Path(directory))
identity = read_identity(files)
log = LogSource(files, identity.incarnation, PageReader(files, identity.key, 1), int(last_index))
writer = HistoryWriter(pathlib.Path(path), log)
if role == "sender":
    for line in sys.stdin:
        print(transfer.export_chunk(writer.tables, writer.progress, bytes.fromhex(line)).hex(), flush=True)
else:
    request = transfer.first_request(writer.progress)
    while request is not None:
        print(request.hex(), flush=True)
        request = transfer.import_chunk(writer, bytes.fromhex(input()))
writer.close()
"""


@pytest.fixture(scope="module")
def tree(tmp_path_factory):
    return extract_release(tmp_path_factory.mktemp("release"), release=SECOND_CODE).tree


@pytest.fixture
def log(tmp_path):
    """Its store has a gap, in which one run has ended, others were triggered, and a time was skipped."""
    builder = LogBuilder()
    builder.configure({"fib": FIB})
    with closing(LoggedDirectory(tmp_path, builder)) as log:
        builder.delete("fib", builder.enqueue("fib"))
        ends_in_gap = builder.enqueue("fib")
        log.store.catch_up(log.write())
        builder.delete("fib", builder.enqueue("fib"))
        builder.delete("fib", ends_in_gap)
        schedule, plan = b"schedule-1", schedules.Plan("@daily", "UTC")
        builder.append((schedules.ScheduleAdded(schedule, "fib", Source.API, plan, 0),))
        builder.append((schedules.ScheduleSkipped(schedule, 0, 0, 1, schedules.SkipReason.DEADLINE, -1, "", "fib"),))
        builder.enqueue("fib")
        log.drop_before(log.snapshot() + 1)
        log.store.catch_up(log.write())
        assert log.store.writer.progress.start.gaps
        yield log


def released_peer(tree, log, store, role):
    store.close()
    command = [sys.executable, "-P", "-c", RELEASED_PEER, tree, log.directory, store.path, str(log.write()), role]
    return subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)


def test_gap_is_filled_from_the_release(tree, log):
    copy = PeerCopy()
    with released_peer(tree, log, log.peer(), "sender") as released:
        request = copy.first_request(log.store.writer.progress, 2)
        while request is not None:
            assert b"revision" not in request
            print(request.hex(), file=released.stdin, flush=True)
            request = copy.take(log.store.writer, bytes.fromhex(released.stdout.readline()))
    with log.history() as reader:
        assert assert_equals_fold(reader, log.records) == HistoryStart()


def test_release_keeps_a_store_with_a_gap_and_copies_from_this_code(tree, log):
    with closing(log.peer()) as peer, released_peer(tree, log, log.store, "receiver") as released:
        for line in released.stdout:
            chunk, _ = export_chunk(peer.writer.tables, peer.writer.progress, bytes.fromhex(line))
            assert b"revision" not in chunk
            print(chunk.hex(), file=released.stdin, flush=True)
    assert released.returncode == 0
    with log.store.reading() as reader:
        page = reader.runs(RunFilter(), 100)
    assert (page.start, set(ids_of(page.value))) == (HistoryStart(), {run for _, run in log.builder.runs})
