"""`GET /log/index`: what ends its wait, and what it says about the leader."""

import pytest
import trio

from slimjobs.core.decide.errors import Unavailable
from slimjobs.http.context import ApiSettings
from slimjobs.http.routes.log import log_index
from tests.http.support.client import TRUSTING, Client, exchange, running

WAITING = "/log/index?after=7&wait=60"


@pytest.fixture(autouse=True)
def _log_ends_at_7(service):
    service.index = 7


async def timed(client, target):
    began = trio.current_time()
    return (await client.get(target)).json, trio.current_time() - began


@pytest.mark.parametrize("query", ["", "wait=60", "after=7", "after=6&wait=60", "after=8&wait=60"])
async def test_responds_at_once_without_asking_the_leader(external_client, service, query):
    body, seconds = await timed(external_client, f"/log/index?{query}")
    assert (body, seconds < 50, service.queries) == ({"Index": 7, "HasLeader": True}, True, [])


@pytest.mark.parametrize("query", ["after=-1", "after=x", "wait=61", "until=3"])
async def test_invalid_parameter_is_refused(external_client, query):
    assert (await external_client.get(f"/log/index?{query}")).status == 400


async def test_wait_ends_when_its_time_is_up_and_keeps_the_connection(external_client, clock):
    async with await external_client.connect() as stream:
        for _ in range(2):
            began = trio.current_time()
            assert (await exchange(stream, "GET", "/log/index?after=7&wait=1")).json["Index"] == 7
            assert trio.current_time() - began >= 1


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        ({"index": 8}, {"Index": 8, "HasLeader": True}),
        ({"not_ready": "no leader is known", "refusal": Unavailable("none")}, {"Index": 7, "HasLeader": False}),
        ({"not_ready": "this node is not a voter yet"}, {"Index": 7, "HasLeader": True}),
        (None, {"Index": 7, "HasLeader": True}),
    ],
    ids=["index", "leaderless", "learner", "stop"],
)
async def test_change_ends_the_wait(service, clock, change, expected):
    async def make_change(client):
        await trio.sleep(2)
        if change is None:
            client.stop.set()
        else:
            vars(service).update(change)

    async with running(service, ApiSettings()) as client, trio.open_nursery() as nursery:
        nursery.start_soon(make_change, client)
        body, seconds = await timed(client, WAITING)
    assert body == expected
    assert 2 <= seconds < 3


async def test_election_that_takes_long_counts_as_no_leader(external_client, service, clock):
    async def never_answered():
        await trio.sleep_forever()

    service.not_ready, service.read_index = "no leader is known", never_answered
    assert (await external_client.get(WAITING)).json == {"Index": 7, "HasLeader": False}


async def test_each_kind_of_caller_has_its_own_limit(service, clock, monkeypatch):
    monkeypatch.setattr(log_index, "MAX_WAITING", 1)
    async with running(service, TRUSTING) as internal:
        external = Client(internal.port, internal.stop, address="127.0.0.2")
        async with trio.open_nursery() as nursery:
            nursery.start_soon(external.get, WAITING)
            await trio.sleep(2)
            assert (await timed(external, "/log/index?after=7&wait=30"))[1] < 30
            assert (await timed(internal, "/log/index?after=7&wait=1"))[1] >= 1
            service.index = 8
        assert (await timed(external, "/log/index?after=8&wait=1"))[1] >= 1, "the place is free again"
