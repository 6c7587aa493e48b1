"""The history holds few copies of callers' data, and reserves no memory for queries that only wait."""

import threading
import tracemalloc
from contextlib import closing
from functools import partial

import pytest
import trio
import trio.testing

from slimjobs.core.node.history import api, live
from slimjobs.core.node.history.live import READERS
from slimjobs.core.node.memory.budget import MemoryBudget
from slimjobs.core.node.memory.reservations import READ_BYTES, Reservation, Share
from slimjobs.core.node.read_queue import ReadQueue
from slimjobs.eventlog.events.definitions import Overrides, Source
from slimjobs.eventlog.events.roles import ADMINISTRATOR
from slimjobs.eventlog.events.schedules import Plan, ScheduleAdded
from slimjobs.projections.history.rows import StoredChange
from slimjobs.projections.history.views import RunFilter
from tests.bench.callers import running_node
from tests.core.decide.support.log_builder import FIB, LogBuilder
from tests.core.node.history.support.logs import LoggedDirectory
from tests.timing import HANG_SECONDS

SIZE, COUNT = 100_000, 30


@pytest.fixture
def log(tmp_path):
    """A log with `COUNT` large schedules."""
    builder, plan = LogBuilder(), Plan("@yearly", "UTC", overrides=Overrides(args=("x" * SIZE,)))
    for number in range(COUNT):
        builder.append([ScheduleAdded(b"%010d" % number, "fib", Source.API, plan, -1)])
    with closing(LoggedDirectory(tmp_path, builder)) as log:
        yield log


def peak_of(work):
    tracemalloc.start()
    try:
        work()
        return tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()


def test_large_row_is_read_without_further_copies(log):
    with log.history() as history:
        read = partial(history.tables.bodies, StoredChange, "SELECT body FROM changes ORDER BY seq DESC LIMIT 1")
        assert read()[0].after.plan.overrides.args == ("x" * SIZE,)
        assert peak_of(read) < 3 * SIZE


def test_schedules_of_a_snapshot_are_stored_one_by_one(log):
    log.snapshot()
    log.first = log.write() + 1
    log.builder.configure({"fib": FIB})
    assert peak_of(lambda: log.store.catch_up(log.write())) < COUNT * SIZE / 2
    assert log.store.writer.tables.number("SELECT count(*) FROM subjects WHERE length(body) > ?", (SIZE,)) == COUNT


async def test_queries_that_wait_for_a_thread_hold_no_memory(tmp_path):
    memory, released = MemoryBudget(1 << 50), threading.Event()

    async def read():
        with memory.reservation(Share.ROLE):
            await node.history.read(lambda _: released.wait(HANG_SECONDS), viewer=ADMINISTRATOR, stale=True)

    async with running_node(tmp_path, with_history=True) as node, trio.open_nursery() as nursery:
        await node.history.read(lambda _: None, viewer=ADMINISTRATOR)
        for _ in range(10):
            nursery.start_soon(read)
        while not memory.reservations.total:
            await trio.testing.wait_all_tasks_blocked()
        held = memory.reservations.total
        released.set()
    assert held == READERS * READ_BYTES


async def test_queries_without_memory_run_one_at_a_time(tmp_path, monkeypatch):
    monkeypatch.setattr(Reservation, "meter", lambda _: lambda size: False)
    both = threading.Barrier(2)

    def query(history):
        assert history.runs(RunFilter(), 10).value
        with pytest.raises(threading.BrokenBarrierError):
            both.wait(0.2)

    async with running_node(tmp_path, with_history=True) as node, trio.open_nursery() as nursery:
        for _ in range(2):
            nursery.start_soon(partial(node.history.read, query, viewer=ADMINISTRATOR))


async def test_turn_that_comes_at_the_deadline_is_a_timeout(tmp_path, monkeypatch):
    acquire = ReadQueue.acquire

    async def acquire_late(turns):
        await acquire(turns)
        with trio.CancelScope(shield=True):  # a task that has been woken runs a little later
            await trio.sleep(2 * live.QUERY_SECONDS)

    async with running_node(tmp_path, with_history=True) as node:
        await node.history.read(lambda _: None, viewer=ADMINISTRATOR)
        with monkeypatch.context() as patch:
            patch.setattr(live, "QUERY_SECONDS", 0.01)
            patch.setattr(ReadQueue, "acquire", acquire_late)
            with pytest.raises(api.HistoryTimeout):
                await node.history.read(lambda _: None, viewer=ADMINISTRATOR)
