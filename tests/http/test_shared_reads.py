"""Equal reads share a response, and reads yield to commands."""

import math
import random
from unittest.mock import Mock

import pytest
import trio
import trio.testing

from slimjobs.core.decide.errors import Unavailable
from slimjobs.core.machine.inputs import QueryRequest
from slimjobs.core.machine.requests.queries import ListRuns
from slimjobs.core.node.history import live
from slimjobs.core.node.history.api import HistoryUnavailable
from slimjobs.core.node.history.store.schema import STORE_NAME
from slimjobs.core.node.history.store.trimming import trim_by_size
from slimjobs.core.node.memory.budget import MemoryBudget
from slimjobs.eventlog.events.definitions import Definition, EnvironmentVariable, Visibility
from slimjobs.eventlog.events.roles import ADMINISTRATOR
from slimjobs.eventlog.storage.files import DirectoryOnDisk, Volume
from slimjobs.http.context import ApiContext
from slimjobs.http.metrics.process import ProcessMetrics
from slimjobs.http.reads import sharing, turns
from slimjobs.http.reads.sharing import Read, SharedReads
from slimjobs.http.responses import HttpResponse, StreamingResponse
from slimjobs.http.routes.table import ROUTES
from slimjobs.http.server.client_stream import HALF_CLOSED_SECONDS
from slimjobs.projections.history.views import RunFilter
from tests.http.support.client import TRUSTING, Client, running, unshared, until_closed
from tests.http.support.live_node import FakeOrchestrator, node_with_history
from tests.http.support.memory_service import MemoryService
from tests.http.support.roles import signed_in
from tests.timing import HANG_SECONDS, until

SECRET = (EnvironmentVariable("LEVEL", "hush"),)
DEFINITIONS = [
    ("default", Definition()),
    ("deploy-a", Definition(image="a:1", visibility=Visibility.PUBLIC, environments=SECRET)),
    ("deploy-b", Definition(image="a:1")),
    ("other", Definition(image="a:1")),
]


class Reads:
    """`SharedReads` with a handler that takes `seconds`, and whose body begins with the number of its call."""

    def __init__(self, memory=None):
        self.service = MemoryService()
        self.service.index = 1
        self.shared = SharedReads(self.service, memory or MemoryBudget())
        self.builds, self.seconds, self.size, self.status = 0, 0.1, 1, 200

    async def _build(self, read_index):
        self.builds += 1
        body, index = bytes([self.builds]).ljust(self.size), read_index or self.service.index
        await trio.sleep(self.seconds)
        return HttpResponse(self.status, body, index=index)

    async def get(self, path="/", *, route="list", has_role=True, stale=False, has_left=bool):
        return await self.shared.respond(Read(route, has_role, stale, path, b"", None), self._build, has_left)

    async def together(self, paths, **options):
        responses = []

        async def get(path):
            responses.append(await self.get(path, **options))

        async with trio.open_nursery() as nursery:
            for path in paths:
                nursery.start_soon(get, path)
        return responses


@pytest.fixture
async def reads():
    return Reads()


@pytest.fixture
async def node(tmp_path):
    async with node_with_history(tmp_path / "data", DEFINITIONS, FakeOrchestrator()) as started:
        await started.history.read(lambda history: history.last_ended(), viewer=ADMINISTRATOR)
        yield started


async def test_response_is_built_once_for_an_index(clock, reads):
    await reads.together(["/"] * 64)
    await reads.get()
    assert reads.builds == 1
    reads.service.index += 1
    assert {each.index for each in await reads.together(["/"] * 64)} == {2}
    assert reads.builds == 2


async def test_waiting_requests_get_the_response_together(clock, reads, nursery):
    served, first = [], trio.Event()

    async def get():
        served.append(await reads.get())
        first.set()

    for _ in range(64):
        nursery.start_soon(get)
    await first.wait()
    await trio.lowlevel.checkpoint()
    assert len(served) == 64


async def test_response_that_began_before_a_write_is_not_shared_after_it(clock, reads, nursery):
    nursery.start_soon(reads.get)
    await trio.sleep(reads.seconds / 2)
    reads.service.index += 1
    assert {each.index for each in await reads.together(["/"] * 10)} == {2}
    assert reads.builds == 2


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("seed", range(5))
async def test_no_response_is_older_than_its_request_however_late_read_indexes_arrive(clock, reads, seed):
    chance = random.Random(seed)

    async def read_index():
        index = reads.service.index
        await trio.sleep(chance.randrange(4) / 8)
        return index

    async def write_and_read(delay, path):
        await trio.sleep(delay)
        reads.service.index = written = reads.service.index + 1
        assert (await reads.get(path)).index >= written

    reads.service.read_index, reads.seconds = read_index, 1 / 8
    async with trio.open_nursery() as nursery:
        for _ in range(200):
            nursery.start_soon(write_and_read, chance.randrange(30) / 8, chance.choice("abcdefgh"))


async def test_read_of_the_history_asks_for_one_read_index(node, monkeypatch):
    read_index, calls = node.read_index, []
    monkeypatch.setattr(node, "read_index", lambda: calls.append(None) or read_index())
    monkeypatch.setattr(turns.Turns, "must_wait", True)
    async with running(node, TRUSTING) as client:
        run = (await client.post("/job/deploy-a")).json["Id"]
        assert (await client.get(f"/runs/{run}")).json["Id"] == (await client.get("/runs")).json[0]["Id"] == run
    assert len(calls) == 2


async def test_callers_between_two_turns_share_a_request_for_the_read_index(node, monkeypatch):
    asked = record_queries(node, monkeypatch)
    async with trio.open_nursery() as nursery:
        for _ in range(64):
            nursery.start_soon(node.read_index)
    assert len(asked) == 1


async def test_later_caller_does_not_share_a_read_index_that_the_machine_has_seen(node, monkeypatch, nursery):
    asked = record_queries(node, monkeypatch)
    nursery.start_soon(node.read_index)
    while not asked:
        await node.next_turn()
    await node.read_index()
    assert len(asked) == 2


def record_queries(node, monkeypatch):
    """The queries that the machine gets from now on."""
    handle, asked = node._machine.handle, []

    def recording(inputs, now):
        asked.extend(each for each in inputs if isinstance(each, QueryRequest))
        return handle(inputs, now)

    monkeypatch.setattr(node._machine, "handle", recording)
    return asked


@pytest.mark.parametrize(
    ("leads", "read_index", "expected"),
    [(True, 7, [True]), (True, None, [False]), (False, 7, [False]), (True, 8, [True, False])],
)
async def test_only_a_leader_that_has_reached_the_read_index_skips_the_quorum(service, leads, read_index, expected):
    service.index, service.leads = 7, leads
    api = ApiContext(service, TRUSTING, trio.Event(), ProcessMetrics())
    await api.view(ListRuns("fibonacci", internal=True), stale=False, read_index=read_index)
    assert service.stale == expected


async def test_leader_that_is_deposed_while_a_read_waits_for_its_slot_does_not_skip_the_quorum(service, nursery):
    """Only the leader knows all reasons why a run waits."""
    service.index, service.leads = 7, True
    api = ApiContext(service, TRUSTING, trio.Event(), ProcessMetrics())
    slots = api._views[True, False]
    slots.total_tokens = 1
    async with slots:
        nursery.start_soon(api.view, ListRuns("fibonacci", internal=True), False, 7)
        await trio.testing.wait_all_tasks_blocked()
        service.leads = False
    await trio.testing.wait_all_tasks_blocked()
    assert service.stale == [False]


@pytest.fixture
async def cached_runs(node, monkeypatch):
    """Reads `/runs` of a node whose log stands still. A response with one run is cached, and never expires."""
    monkeypatch.setattr(sharing, "MAX_AGE_SECONDS", math.inf)
    monkeypatch.setattr(live, "IDLE_SECONDS", 0.01)
    monkeypatch.setattr(live, "SPACE_POLL_SECONDS", 0.01)
    monkeypatch.setattr(DirectoryOnDisk, "volume", lambda _: Volume(1 << 30, 1 << 29))
    async with running(node, TRUSTING) as client:
        await client.post("/queues/deploy-a/pause")
        await client.post("/job/deploy-a")
        assert len((await client.get("/runs")).json) == 1
        index = node.settled
        yield lambda: client.get("/runs")
        assert node.settled == index


async def test_trimming_and_refilling_the_history_invalidate_responses(node, cached_runs):
    def trim(writer):
        while trim_by_size(writer, 1 << 20):
            pass

    def ask_for_refill(writer):
        writer.progress.lacks_space = True

    async def is_refilled():
        try:
            return (await node.history.read(lambda history: history.runs(RunFilter(), 1), viewer=ADMINISTRATOR)).value
        except HistoryUnavailable:  # the refill began between the query's wait and its transaction
            return False

    await node.history._with_writer(trim)
    assert (await cached_runs()).json == []
    await node.history._with_writer(ask_for_refill)
    with trio.fail_after(HANG_SECONDS):
        while not await is_refilled():
            await cached_runs()
    assert len((await cached_runs()).json) == 1


async def test_any_transaction_without_a_record_invalidates_responses(node, cached_runs):
    def change_only_rows(writer):  # like a chunk from a peer that does not close its gap yet
        with writer.transaction():
            writer.tables.connection.execute("DELETE FROM runs")

    await node.history._with_writer(change_only_rows)
    assert (await cached_runs()).json == []


async def test_loss_of_the_history_invalidates_responses(node, cached_runs, tmp_path, monkeypatch):
    monkeypatch.setattr(live, "BoundedWriter", Mock(side_effect=PermissionError))
    (tmp_path / "data" / STORE_NAME).unlink()
    await until(lambda: node.history.health.condition == "Unavailable")
    assert (await cached_runs()).status == 503


async def test_response_that_began_before_a_change_of_the_history_is_not_shared_after_it(clock, reads, nursery):
    nursery.start_soon(reads.get)
    await trio.sleep(reads.seconds / 2)
    reads.service.history.revision += 1
    assert {each.body[0] for each in [*await reads.together(["/"] * 10), await reads.get()]} == {2}


async def test_node_that_is_behind_does_not_serve_its_cached_response(clock, reads):
    await reads.get()
    reads.service.index, reads.service.unwritten = 2, 1
    assert (await reads.get()).index == 2


async def test_cached_response_needs_a_leader_unless_the_read_is_stale(clock, reads):
    await reads.get()
    await reads.get(stale=True)
    reads.service.refusal = Unavailable("there is none")
    assert (await reads.get()).status == 503
    assert (await reads.get(stale=True)).status == 200
    assert reads.builds == 2


async def test_response_expires_without_a_new_index(clock, reads):
    await reads.get()
    await trio.sleep(sharing.MAX_AGE_SECONDS)
    assert (await reads.get()).body == b"\x02"


async def test_error_reaches_only_the_requests_that_waited_for_it(clock, reads):
    reads.status = 503
    await reads.together(["/"] * 64)
    assert reads.builds <= 2
    reads.status = 200
    assert (await reads.get()).status == 200


async def test_another_request_builds_if_the_first_is_cancelled(clock, reads, nursery):
    first = trio.CancelScope(deadline=trio.current_time() + reads.seconds / 2)

    async def impatient():
        with first:
            await reads.get()

    nursery.start_soon(impatient)
    await trio.testing.wait_all_tasks_blocked()
    assert {each.body for each in await reads.together(["/"] * 10)} == {b"\x02"}
    assert first.cancelled_caught


async def test_cache_drops_its_oldest_responses(clock, reads):
    reads.size, reads.seconds = sharing.CACHE_BYTES // 3, 0
    for path in "abc":
        await reads.get(path)
    assert [(await reads.get(path)).body[0] for path in "cba"] == [3, 2, 4]


async def test_nothing_is_cached_while_memory_is_short(clock):
    reads = Reads(MemoryBudget(limit=1))
    await reads.together(["/"] * 10)
    assert reads.builds == 1
    await reads.get()
    assert reads.builds == 2


async def test_read_without_a_turn_is_refused_in_time(clock, reads, nursery):
    reads.seconds = 5
    nursery.start_soon(reads.together, map(str, range(turns.MAX_CONCURRENT)))
    await trio.testing.wait_all_tasks_blocked()
    began = trio.current_time()
    refused = await reads.together(["a", "a", "b"])
    assert trio.current_time() - began == pytest.approx(turns.WAIT_SECONDS)
    assert {(each.status, each.headers) for each in refused} == {(503, ((b"retry-after", b"1"),))}
    assert reads.builds == turns.MAX_CONCURRENT
    reads.seconds = 0
    for other in ({"route": "show"}, {"has_role": False}, {"stale": True}):
        assert (await reads.get("a", **other)).status == 200


@pytest.mark.parametrize(
    ("size", "command_age", "seconds", "pause"),
    [
        (turns.LARGE_BYTES, 0, 0.25, 0.75),
        (turns.LARGE_BYTES, 0, 4, turns.MAX_PAUSE_SECONDS),
        (turns.LARGE_BYTES, math.inf, 0.25, 0),
        (turns.LARGE_BYTES - 1, 0, 0.25, 0),
    ],
)
async def test_large_responses_pause_while_commands_arrive(clock, reads, size, command_age, seconds, pause):
    reads.size, reads.seconds, reads.shared.last_command_at = size, seconds, trio.current_time() - command_age
    await reads.get("a")
    began, reads.seconds = trio.current_time(), 0
    assert (await reads.get("b")).status == 200
    assert trio.current_time() - began == pytest.approx(pause)


async def test_waiting_read_of_a_closed_connection_is_dropped():
    service, blocked = MemoryService(), trio.Event()
    query = service.query

    async def blocking(*arguments):
        reply = await query(*arguments)
        await blocked.wait()
        return reply

    service.query = blocking
    async with running(service, TRUSTING) as client, trio.open_nursery() as nursery:
        for _ in range(turns.MAX_CONCURRENT):
            nursery.start_soon(client.get, "/job/fibonacci", unshared())
        await trio.testing.wait_all_tasks_blocked(0.05)
        async with await client.connect() as stream:
            await stream.send_all(b"GET /job/fibonacci HTTP/1.1\r\nhost: x\r\n\r\n")
            await stream.send_eof()
            await trio.testing.wait_all_tasks_blocked(0.05)
            blocked.set()
            assert (await until_closed(stream)).startswith(b"HTTP/1.1 503 ")
    assert len(service.queries) == turns.MAX_CONCURRENT


@pytest.mark.parametrize(("has_left", "builds"), [(True, HALF_CLOSED_SECONDS), (False, 40)])
async def test_equal_exports_are_not_begun_long_after_their_clients_have_left(clock, reads, has_left, builds):
    """A stream cannot be shared, so equal requests read their first pages one after the other."""

    async def read_first_page(_):
        reads.builds += 1
        await trio.sleep(1)
        return Mock(StreamingResponse)

    reads._build = read_first_page
    await reads.together(["/"] * 40, has_left=lambda: has_left)
    assert reads.builds == builds


def shared_paths(run):
    paths = (route.path.format(name="deploy-a", id=run) for route in ROUTES if route.shared)
    return [f"{path}?time=2100-01-01T00:00Z" if path == "/jobs/at" else path for path in paths]


@pytest.mark.slow
async def test_no_caller_gets_the_response_of_another(node, tmp_path):
    async with signed_in(node, tmp_path) as clients:
        await clients.admin.post("/pools/all/pause")  # so that the state stands still
        await clients.admin.post("/job/other")
        await clients.other_trigger.post("/job/deploy-a")
        run = (await clients.trigger.post("/job/deploy-a")).json["Id"]
        external = Client(clients.admin.port, clients.admin.stop, validated=True)
        foreign = {"origin": "https://elsewhere.example"}
        callers = [(each, {}) for each in (clients.admin, clients.read, clients.trigger, clients.other_trigger)]
        for path in shared_paths(run):
            for client, headers in [*callers, (external, foreign)]:
                shared, own = await client.get(path, headers), await client.get(path, headers | unshared())
                assert (shared.status, shared.body) == (own.status, own.body), path
                assert client is clients.admin or b"hush" not in shared.body


async def test_unchanged_response_is_304(node):
    async with running(node, TRUSTING) as client:
        await client.post("/queues/deploy-a/pause")
        run = (await client.post("/job/deploy-a")).json["Id"]
        for path in shared_paths(run):
            first = await client.get(path)
            assert (first.status, first.headers["cache-control"]) == (200, "private, no-cache"), path
            again = await client.get(path, {"if-none-match": f'"other", W/{first.headers["etag"]}'})
            assert (again.status, again.body, again.headers["etag"]) == (304, b"", first.headers["etag"])
            assert again.headers["x-slimfaas-index"] == first.headers["x-slimfaas-index"]
        etag = (await client.get("/runs")).headers["etag"]
        await client.post("/job/deploy-a")
        changed = await client.get("/runs", {"if-none-match": etag})
        assert (changed.status, len(changed.json)) == (200, 2)


async def test_status_has_pages_on_request(node, tmp_path):
    async def pages(client, target):
        response = await client.get(target)
        link = response.headers.get("link", "<>").split(">")[0][1:]
        return [[each["Name"] for each in response.json["Definitions"]], *(await pages(client, link) if link else ())]

    async with signed_in(node, tmp_path) as clients:
        assert await pages(clients.admin, "/jobs/status") == [["default", "deploy-a", "deploy-b", "other"]]
        assert await pages(clients.admin, "/jobs/status?limit=2") == [["default", "deploy-a"], ["deploy-b", "other"]]
        assert await pages(clients.read, "/jobs/status?limit=1") == [["deploy-a"], ["deploy-b"]]
        assert await pages(clients.admin, "/jobs/status?limit=1&job=other") == [["other"]]
        assert await pages(clients.admin, "/jobs/status?job=undefined") == [["default"]]
        for query in ("limit=0", "limit=1001", "continue=no%20name"):
            assert (await clients.admin.get(f"/jobs/status?{query}")).status == 400
