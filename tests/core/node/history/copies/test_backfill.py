"""The choice of peers, retries and pace of a backfill, with stores that count chunks."""

import trio

from slimjobs.core.machine.cluster.messages import BackfillRequest, BackfillResponse
from slimjobs.core.node.history.api import HistoryUnavailable
from slimjobs.core.node.history.copies.backfill import QUEUED_REQUESTS, RETRY_SECONDS, Backfill


class Store:
    """Has the chunks from `start` to 10, and wants those from `limit` on."""

    def __init__(self, start, limit=0, error=""):
        self.start, self.limit, self.error = start, limit, error
        self.exhausted = set()

    def is_exhausted(self, peer):
        return peer in self.exhausted

    async def backfill_request(self, peer):
        return bytes([self.start - 1]) if self.start > self.limit else None

    async def export_chunk(self, request):
        if self.error:
            raise HistoryUnavailable(self.error)
        return request if request[0] >= self.start else b""

    async def import_chunk(self, peer, chunk):
        if not chunk:
            self.exhausted.add(peer)
            return None
        self.start = chunk[0]
        return await self.backfill_request(peer)


class Network:
    """Node 0 asks the others. `silent` nodes get no messages; `members` are those that may talk to each other."""

    def __init__(self, nursery, *stores):
        self.sent, self.silent, self.members = [], set(), list(range(len(stores)))
        self.nodes = [
            Backfill(store, node, lambda node=node: [each for each in self.members if each != node], self.send)
            for node, store in enumerate(stores)
        ]
        for node in self.nodes:
            nursery.start_soon(node.run)

    def send(self, messages):
        for message in messages:
            self.sent.append(message)
            if message.to not in self.silent:
                self.nodes[message.to].receive(message)

    @property
    def requests(self):
        return [each for each in self.sent if isinstance(each, BackfillRequest)]


async def test_backfill_passes_peers_that_cannot_help(nursery, autojump_clock):
    own = Store(10)
    network = Network(nursery, own, Store(0), Store(0, error="rebuilding"), Store(7, limit=7), Store(0))
    network.silent.add(1)
    await trio.sleep(15)
    assert own.start == 0
    assert [each.to for each in network.requests] == [1, 2, *[3] * 4, *[4] * 7]
    assert [type(each) for each in network.sent[1:]] == [BackfillRequest, BackfillResponse] * 12


async def test_backfill_stops_at_own_limit(nursery, autojump_clock):
    own = Store(10, limit=6)
    network = Network(nursery, own, Store(0))
    await trio.sleep(1000)
    assert (own.start, len(network.requests)) == (6, 4)


async def test_backfill_asks_rarely_until_a_new_peer_connects(nursery, autojump_clock):
    own = Store(10)
    network = Network(nursery, own, Store(10, limit=10), Store(0))
    network.members.remove(2)
    await trio.sleep(10 * RETRY_SECONDS - 5)
    assert len(network.requests) == 10
    network.members.append(2)
    await trio.sleep(2)
    assert own.start == 0


async def test_only_members_are_served_and_requests_are_bounded(nursery, autojump_clock):
    network = Network(nursery, Store(0), Store(0))
    network.nodes[1].receive(BackfillRequest(7, 1, 1, b"\1"))
    await trio.sleep(1)
    assert network.sent == []
    for number in range(100):
        network.nodes[1].receive(BackfillRequest(0, 1, number, b"\1"))
    await trio.sleep(1)
    assert len(network.sent) == QUEUED_REQUESTS + 1


async def test_unrequested_chunk_is_ignored(nursery, autojump_clock):
    own = Store(10)
    network = Network(nursery, own, Store(0), Store(0))
    network.silent |= {1, 2}
    await trio.sleep(2)
    [request] = network.requests
    network.nodes[0].receive(BackfillResponse(2, 0, request.number, b"\1"))
    network.nodes[0].receive(BackfillResponse(1, 0, request.number + 1, b"\1"))
    await trio.sleep(1)
    assert own.start == 10
