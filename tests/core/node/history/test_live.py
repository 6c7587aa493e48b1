"""The history store in a running node."""

import os
import shutil
import sqlite3
import threading
from contextlib import asynccontextmanager, closing

import msgspec
import pytest
import trio

from slimjobs.core.machine.cluster.compaction import SpaceDemand
from slimjobs.core.machine.machine import Machine
from slimjobs.core.machine.requests.queries import ShowStatus
from slimjobs.core.node.history import live
from slimjobs.core.node.history.api import HistoryTimeout, HistoryUnavailable
from slimjobs.core.node.history.copies.transfer import request_before
from slimjobs.core.node.history.store import upgrade
from slimjobs.core.node.history.store.schema import STORE_NAME
from slimjobs.core.node.history.store.writer import HistoryWriter
from slimjobs.eventlog.events.roles import ADMINISTRATOR
from slimjobs.eventlog.storage.files import DirectoryOnDisk, Volume
from slimjobs.projections.history.views import RunFilter
from tests.bench.callers import running_node, trigger
from tests.core.node.history.support.damage import SPOILERS, damage_runs, remove
from tests.timing import HANG_SECONDS


@asynccontextmanager
async def serving(directory):
    """A node with one run more than it had."""
    with trio.fail_after(HANG_SECONDS):
        async with running_node(directory, with_history=True) as node:
            yield node


async def count_runs(node):
    return len((await node.history.read(lambda history: history.runs(RunFilter(), 1000), viewer=ADMINISTRATOR)).value)


async def until(node, holds):
    while not holds():
        await node.next_turn()


async def test_read_reflects_every_acknowledged_trigger(tmp_path):
    async with serving(tmp_path) as node:
        for count in range(2, 20):
            await trigger(node)
            assert await count_runs(node) == count


@pytest.mark.slow
@pytest.mark.parametrize("spoil", SPOILERS)
async def test_unusable_store_is_set_aside_at_the_start(tmp_path, spoil):
    async with serving(tmp_path / "data") as node:
        await count_runs(node)
    spoil(tmp_path / "data" / STORE_NAME)
    async with serving(tmp_path / "data") as node:
        assert await count_runs(node) == 2
        if spoil is not remove:
            await until(node, node.problems)
            [problem] = node.problems()
            assert "moved it to the folder unreadable-history-1" in problem
            assert (tmp_path / "data" / "unreadable-history-1" / STORE_NAME).stat().st_size
            shutil.rmtree(tmp_path / "data" / "unreadable-history-1")
            await trigger(node)
        await until(node, lambda: not node.problems())


@pytest.mark.parametrize("spoil", [remove, damage_runs])
async def test_store_that_breaks_in_use_is_rebuilt_within_the_query(tmp_path, spoil):
    async with serving(tmp_path) as node:
        await count_runs(node)
        spoil(tmp_path / STORE_NAME)
        if spoil is damage_runs:  # the write-ahead log has a newer version of that page
            os.truncate(tmp_path / f"{STORE_NAME}-wal", 0)
        assert await count_runs(node) == 1


@pytest.mark.slow
async def test_failing_store_is_a_problem_until_it_works_again(tmp_path):
    (tmp_path / STORE_NAME).mkdir()
    async with serving(tmp_path) as node:
        await until(node, node.problems)
        assert "history of this node cannot be written" in node.problems()[0]
        with pytest.raises(HistoryUnavailable, match="cannot be written"):
            await count_runs(node)
        await trigger(node)
        budget = node.history._source.budget
        assert budget.store_start is None, "the log must not wait for this store"
        (tmp_path / STORE_NAME).rmdir()
        await until(node, lambda: not node.problems())
        assert await count_runs(node) == 2
        assert budget.store_start == 1


async def test_stalled_writer_blocks_only_queries(tmp_path, monkeypatch):
    released, advance = threading.Event(), HistoryWriter.advance
    monkeypatch.setattr(
        HistoryWriter, "advance", lambda *arguments: released.wait(HANG_SECONDS) and advance(*arguments)
    )
    async with serving(tmp_path) as node:
        await trigger(node)
        with monkeypatch.context() as patched:
            patched.setattr(live, "CATCH_UP_SECONDS", 0.05)
            with pytest.raises(HistoryUnavailable, match=r"being rebuilt from the log: it has reached index 0 of \d"):
                await count_runs(node)
        released.set()
        assert await count_runs(node) == 2


@pytest.mark.slow
async def test_slow_queries_are_cancelled(tmp_path, monkeypatch):
    endless = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT max(i) FROM n"

    async def ask(node):
        with pytest.raises(HistoryTimeout, match="took too long"):
            await node.history.read(
                lambda each: each.transact(lambda: each.tables.value(endless)), viewer=ADMINISTRATOR
            )

    async with serving(tmp_path) as node:
        await count_runs(node)
        with monkeypatch.context() as patched:
            patched.setattr(live, "QUERY_SECONDS", 0.3)
            async with trio.open_nursery() as nursery:
                for _ in range(live.READERS + 1):
                    nursery.start_soon(ask, node)
                await trigger(node)
        assert await count_runs(node) == 2


@pytest.mark.slow
async def test_store_is_removed_only_if_the_log_needs_all_of_it(tmp_path, monkeypatch):
    monkeypatch.setattr(DirectoryOnDisk, "volume", lambda _: Volume(1 << 30, 1 << 29))
    async with serving(tmp_path) as node:
        await count_runs(node)
        with monkeypatch.context() as patched:
            patched.setattr(Machine, "space_demand", SpaceDemand(1 << 30, is_tight=True))
            await trigger(node)
            assert await count_runs(node) == 2
            patched.setattr(Machine, "space_demand", SpaceDemand((1 << 29) + 50_000, is_tight=True))
            await trigger(node)
            while list(tmp_path.glob(f"{STORE_NAME}*")):
                await node.query(ShowStatus(True))
            with pytest.raises(HistoryUnavailable, match="the disk is full"):
                await count_runs(node)
        await trigger(node)
        await until(node, lambda: node.history.health.condition == "Complete")
        assert await count_runs(node) == 4
        [problem] = node.problems()
        assert "dropped its oldest history" in problem


async def leave_store_to_upgrade(directory):
    async with serving(directory) as node:
        await count_runs(node)
    with closing(sqlite3.connect(directory / STORE_NAME)) as store, store:
        meta = msgspec.msgpack.decode(store.execute("SELECT body FROM meta").fetchone()[0])
        del meta["is_upgraded"]
        store.execute("UPDATE meta SET body = ?", (msgspec.msgpack.encode(meta),))


async def copy_for_peer(node):
    return await node.history.export_chunk(request_before(2))


async def copy_for_backup(node):
    return [chunk async for chunk in node.history.export_before(2)]


@pytest.mark.slow
@pytest.mark.parametrize("copy", [copy_for_peer, copy_for_backup])
async def test_copy_waits_for_the_skips_and_successors_of_an_upgrade(tmp_path, monkeypatch, copy):
    await leave_store_to_upgrade(tmp_path)
    finished = threading.Event()
    monkeypatch.setattr(upgrade, "read_log_again", lambda *_: iter(lambda: not finished.is_set(), False))
    monkeypatch.setattr(live, "CATCH_UP_SECONDS", HANG_SECONDS)
    async with serving(tmp_path) as node:
        assert await count_runs(node) == 2
        with monkeypatch.context() as patched:
            patched.setattr(live, "CATCH_UP_SECONDS", 0.05)
            with pytest.raises(HistoryUnavailable, match="after an upgrade"):
                await copy(node)
        finished.set()
        assert await copy(node)


@pytest.mark.slow
async def test_upgrade_that_lacks_space_does_not_prevent_a_backup(tmp_path, monkeypatch):
    await leave_store_to_upgrade(tmp_path)
    monkeypatch.setattr(Machine, "space_demand", SpaceDemand(is_tight=True))
    async with serving(tmp_path) as node:
        assert await count_runs(node) == 2
        assert await copy_for_backup(node)
