"""Short requests have no task that watches their client, and may never wait. Neither must harm the node."""

import gc
import threading
import tracemalloc
import urllib.parse
from collections import Counter
from contextlib import asynccontextmanager
from types import SimpleNamespace

import pytest
import trio
from h2.errors import ErrorCodes

from slimjobs.core.node.history import live
from slimjobs.core.node.history.queries.reader import HistoryReader
from slimjobs.eventlog.events.definitions import Definition
from slimjobs.http import rendering, short_way
from slimjobs.http.application import create_app
from slimjobs.http.context import MAX_CONCURRENT_VIEWS
from slimjobs.http.responder import Responder
from slimjobs.http.routes.runs import history_lists, runs
from slimjobs.http.server.adapter import CONFIG
from slimjobs.http.server.client_stream import HALF_CLOSED_SECONDS
from tests.eventlog.transport.support.certificates import Authority
from tests.http.support.client import TRUSTING, running, unshared, until_closed
from tests.http.support.https import serving_https
from tests.http.support.live_node import FakeOrchestrator, node_with_history
from tests.timing import HANG_SECONDS, stall, until

ENDLESS_SQL = "WITH RECURSIVE numbers(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers) SELECT max(n) FROM numbers"
EXPORT = "/runs?format=ndjson"
RUNS = 3


@pytest.fixture(scope="module")
def files():
    with Authority.temporary() as authority:
        yield authority.files("localhost")


@pytest.fixture
async def node(tmp_path):
    async with node_with_history(tmp_path / "data", [("default", Definition(image="a:1"))], FakeOrchestrator()) as node:
        yield node


@pytest.fixture
async def client(node):
    async with running(node, TRUSTING) as client:
        await client.post("/pools/all/pause")
        assert (await client.post("/jobs", [{"Name": "report"}] * RUNS)).status == 202
        yield client


@pytest.fixture
def secure_client(node, client, files):
    return lambda: serving_https(files, create_app(node, TRUSTING))


def get(target):
    return f"GET {target} HTTP/1.1\r\nhost: x\r\n\r\n".encode()


@asynccontextmanager
async def leaving_after(protocol, target, client, secure_client):
    """Send a request. Yields a function that gives it up: by closing in HTTP/1, and by a reset of its HTTP/2 stream."""
    if protocol == "plain":
        stream = await client.connect()
        await stream.send_all(get(target))
        yield stream.aclose
        return
    async with secure_client() as secure:
        if protocol == "tls":
            stream = await secure.secure()
            await stream.send_all(get(target))
            yield stream.aclose
            return
        async with secure.http2() as http2:
            stream_id = http2.start(path=target)
            await http2.flush()

            async def reset():
                http2.h2.reset_stream(stream_id, ErrorCodes.CANCEL)
                await http2.flush()

            yield reset


@pytest.fixture
def endless_query(monkeypatch):
    """Makes the query of `/changes` run until SQLite is interrupted."""
    query = SimpleNamespace(began=threading.Event(), ended=threading.Event())

    def changes(reader, *_):
        query.began.set()
        try:
            return reader.transact(lambda: reader.tables.value(ENDLESS_SQL))
        finally:
            query.ended.set()

    monkeypatch.setattr(HistoryReader, "changes", changes)
    return query


@pytest.mark.parametrize("protocol", ["plain", "tls"])
async def test_query_of_a_closed_connection_ends_within_the_time_for_a_half_closed_one(
    protocol, client, secure_client, endless_query
):
    async with leaving_after(protocol, "/changes", client, secure_client) as leave:
        await until(endless_query.began.is_set)
        await leave()
        stall(HALF_CLOSED_SECONDS)
        began = trio.current_time()
        await until(endless_query.ended.is_set)
        assert trio.current_time() - began < live.QUERY_SECONDS / 2


async def test_reset_of_a_stream_interrupts_its_query(client, secure_client, endless_query, monkeypatch):
    monkeypatch.setattr(live, "QUERY_SECONDS", 2 * HANG_SECONDS)
    async with leaving_after("http2", "/changes", client, secure_client) as leave:
        await until(endless_query.began.is_set)
        await leave()
        await until(endless_query.ended.is_set)


@pytest.fixture
def stalled_export(monkeypatch):
    """An export has pages of one run, and waits for `go_on` before each page after the first."""
    export = SimpleNamespace(waits=False, go_on=trio.Event())
    page = history_lists.HistoryList._page

    async def stalling(listed, api, context, limit, before, stale):
        if before is not None:
            export.waits = True
            try:
                await export.go_on.wait()
            finally:
                export.waits = False
        return await page(listed, api, context, limit, before, stale)

    monkeypatch.setattr(history_lists, "EXPORT_PAGE_ROWS", 1)
    monkeypatch.setattr(history_lists.HistoryList, "_page", stalling)
    return export


@pytest.mark.parametrize("protocol", ["plain", "tls", "http2"])
async def test_export_ends_with_its_client(protocol, client, secure_client, stalled_export, monkeypatch):
    monkeypatch.setattr(short_way, "HALF_CLOSED_SECONDS", 2 * HANG_SECONDS)
    async with leaving_after(protocol, EXPORT, client, secure_client) as leave:
        await until(lambda: stalled_export.waits)
        await leave()
        await until(lambda: not stalled_export.waits)


@pytest.mark.parametrize("target", ["/health", "/runs", "/job/report"])
async def test_half_closed_client_gets_its_response(target, client):
    async with await client.connect() as stream:
        await stream.send_all(get(target))
        await stream.send_eof()
        received = await until_closed(stream)
    assert received.startswith(b"HTTP/1.1 200 ")
    assert received.endswith((await client.get(target)).body[-10:])


@pytest.mark.parametrize(("seconds", "is_whole"), [(HALF_CLOSED_SECONDS / 2, True), (HALF_CLOSED_SECONDS, False)])
async def test_half_closed_client_has_a_limited_time_for_an_export(seconds, is_whole, client, stalled_export):
    async with await client.connect() as stream:
        await stream.send_all(get(EXPORT))
        await stream.send_eof()
        await until(lambda: stalled_export.waits)
        stall(seconds)
        if is_whole:
            stalled_export.go_on.set()
        received = await until_closed(stream)
    assert received.count(b'"Job":"report"') == (RUNS if is_whole else 1)
    assert received.endswith(b"0\r\n\r\n") == is_whole


async def test_stalled_upload_does_not_hold_its_parsed_query(internal_client):
    query = "&".join(f"{number:x}" for number in range(2500))
    head = f"POST /job/report?{query} HTTP/1.1\r\nhost: x\r\ncontent-length: 2\r\n\r\n".encode()
    async with await internal_client.connect() as stream:
        tracemalloc.start()
        try:
            await stream.send_all(head)
            await internal_client.get("/health")
            gc.collect()  # empties the free lists of the interpreter
            held = tracemalloc.take_snapshot().filter_traces([tracemalloc.Filter(True, urllib.parse.__file__)])
        finally:
            tracemalloc.stop()
        await stream.send_all(b"{}")
        assert (await stream.receive_some()).startswith(b"HTTP/1.1 202 ")
    assert sum(each.size for each in held.traces) < 2 * len(query)


@pytest.fixture
async def passes(nursery):
    """Counts the passes of the event loop. The node's program can make a turn in each."""
    counter = SimpleNamespace(count=0)

    async def count():
        while True:
            counter.count += 1
            await trio.lowlevel.checkpoint()

    nursery.start_soon(count)
    return counter


@pytest.fixture
def responses_by_pass(client, passes, monkeypatch):
    sent, send = Counter(), Responder.send_response

    async def counting(responder, response):
        assert response.status == 200
        sent[passes.count] += 1
        await send(responder, response)

    monkeypatch.setattr(Responder, "send_response", counting)
    return sent


NEVER_WAITING = ["/health", "/job/report?consistency=stale"]


# Tasks run in any order within a pass, so the work of two passes may see the same count.
@pytest.mark.parametrize("target", NEVER_WAITING)
async def test_pipelined_requests_get_one_response_in_a_pass(target, client, responses_by_pass):
    async with await client.connect() as stream:
        await stream.send_all(get(target) * 50)
        await stream.send_eof()
        assert (await until_closed(stream)).count(b"HTTP/1.1 200 ") == 50
    assert max(responses_by_pass.values()) <= 2


@pytest.mark.parametrize("target", NEVER_WAITING)
async def test_streams_of_http2_hold_up_neither_the_node_nor_other_clients(
    target, node, secure_client, responses_by_pass
):
    streams = CONFIG.h2_max_concurrent_streams
    is_flooding = True

    async def flood(http2):
        while is_flooding:
            for stream_id in [http2.start(path=target) for _ in range(streams // 2)]:
                assert (await http2.result(stream_id)).ended

    async with secure_client() as secure, secure.http2() as http2, trio.open_nursery() as nursery:
        nursery.start_soon(flood, http2)
        await until(lambda: responses_by_pass)
        assert isinstance(await node.read_index(), int)
        async with secure.http2() as other:
            assert (await other.request(path="/ready")).status == 200
        is_flooding = False
    assert max(responses_by_pass.values()) <= streams


async def test_few_stale_lists_are_built_in_a_pass(client, passes, monkeypatch):
    """Neither a free turn nor a stale query needs a wait for another node."""
    rows_by_pass = Counter()

    def counting(*arguments):
        rows_by_pass[passes.count] += 1
        return rendering.row_json(*arguments)

    monkeypatch.setattr(runs, "row_json", counting)
    async with trio.open_nursery() as nursery:
        for _ in range(40):
            nursery.start_soon(client.get, "/job/report?consistency=stale", unshared())
    assert rows_by_pass.total() == 40 * RUNS
    assert max(rows_by_pass.values()) <= MAX_CONCURRENT_VIEWS * RUNS
