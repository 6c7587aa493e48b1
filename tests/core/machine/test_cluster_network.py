"""The guarantees of the simulated network."""

from __future__ import annotations

from random import Random

import pytest

from slimjobs.core.machine.cluster.messages import ForwardedRequest
from slimjobs.core.machine.inputs import Input
from slimjobs.core.machine.requests.queries import ShowCluster
from slimjobs.deploy.simulation.timeline import MILLISECOND, SECOND, Timeline
from slimjobs.eventlog.raft import Index, NodeId, Term
from slimjobs.eventlog.raft.messages import CommitNotice
from slimjobs.eventlog.transport.hello import Hello, PeerConnected, PeerDisconnected
from tests.simulation.engine.network import Endpoint, MessageNetwork, NetworkConditions


class Pair:
    """Two names without nodes. Each one's inputs are kept in a list."""

    def __init__(self) -> None:
        self.timeline = Timeline()
        self.network = MessageNetwork(self.timeline, Random(1))
        self.received: dict[str, list[Input]] = {}
        self.open("a", 1)
        self.open("b", 2)
        self.timeline.run_for(SECOND)

    def open(self, name: str, node: int) -> None:
        received = self.received[name] = []
        self.network.open(name, Endpoint(lambda: hello(name, node), received.append))

    def send(self, count: int) -> None:
        """Send this many messages from a to b, numbered by their index."""
        for index in range(1, count + 1):
            self.network.send("a", CommitNotice(NodeId(1), NodeId(2), Term(1), Index(index)))
        self.timeline.run_for(10 * SECOND)

    @property
    def arrived(self) -> list[int]:
        return [each.commit for each in self.received["b"] if isinstance(each, CommitNotice)]

    def lost(self, name: str) -> list[PeerDisconnected]:
        return [each for each in self.received[name] if isinstance(each, PeerDisconnected)]


def hello(name: str, node: int) -> Hello:
    return Hello(1, "", name, NodeId(node), True, False, 1, "1")


@pytest.fixture
def pair() -> Pair:
    return Pair()


def test_each_side_connects_once(pair: Pair) -> None:
    assert pair.received == {"a": [PeerConnected(hello("b", 2))], "b": [PeerConnected(hello("a", 1))]}


def test_healthy_network_preserves_order(pair: Pair) -> None:
    pair.send(50)
    assert pair.arrived == list(range(1, 51))


def test_messages_to_replaced_node_are_lost(pair: Pair) -> None:
    pair.network.send("a", CommitNotice(NodeId(1), NodeId(9), Term(1), Index(1)))
    pair.timeline.run_for(SECOND)
    assert not pair.arrived


def test_bad_network_reorders_duplicates_and_drops(pair: Pair) -> None:
    pair.network.conditions = NetworkConditions((0, 50 * MILLISECOND), lost=0.2, duplicated=0.2, in_order=False)
    pair.send(100)
    assert pair.arrived != sorted(pair.arrived)
    assert len(set(pair.arrived)) < min(100, len(pair.arrived))


def test_requests_are_never_duplicated(pair: Pair) -> None:
    pair.network.conditions = NetworkConditions(duplicated=1.0)
    pair.network.send("a", ForwardedRequest(NodeId(1), NodeId(2), 1, ShowCluster(), "test"))
    pair.timeline.run_for(SECOND)
    assert len(pair.received["b"]) == 2


def test_one_way_partition_is_detected_late(pair: Pair) -> None:
    pair.network.sever("a", "b")
    pair.timeline.run_for(200 * MILLISECOND)
    assert not pair.lost("a")
    pair.send(3)
    assert (pair.lost("a"), pair.lost("b"), pair.arrived) == ([PeerDisconnected("b", NodeId(2))], [], [])
    pair.network.heal()
    pair.timeline.run_for(SECOND)
    pair.send(1)
    assert pair.arrived == [1]


def test_ended_process_disconnects_and_refuses(pair: Pair) -> None:
    pair.network.close("b")
    pair.timeline.run_for(SECOND)
    assert pair.lost("a")[-1] == PeerDisconnected("b", NodeId(2), refused=True)
    pair.open("b", 3)
    pair.timeline.run_for(SECOND)
    assert pair.received["a"][-1] == PeerConnected(hello("b", 3))


def test_suspended_process_stays_connected(pair: Pair) -> None:
    pair.network.suspend("b")
    pair.send(2)
    assert (pair.arrived, pair.lost("a")) == ([1, 2], [])
    pair.network.close("a")
    pair.open("a", 1)
    pair.timeline.run_for(SECOND)
    assert not pair.received["a"]
    pair.network.resume("b")
    pair.timeline.run_for(SECOND)
    assert pair.received["a"] == [PeerConnected(hello("b", 2))]
