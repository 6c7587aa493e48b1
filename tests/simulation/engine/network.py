"""A simulated network for messages between nodes. Each direction is a connection, as in the real transport.

A connection from a to b lasts while both processes live and the direction is not cut. The machine of a is notified when
it begins and ends, but it notices a cut late. Messages of a direction arrive in order. Under bad conditions they are
lost, duplicated or late, and may overtake each other. They travel as bytes.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from functools import partial
from random import Random

import msgspec

from slimjobs.core.machine.cluster.messages import PeerMessage, decode_message, encode_message, validate_message
from slimjobs.core.machine.inputs import Input
from slimjobs.deploy.simulation.timeline import MILLISECOND, SECOND, Timeline
from slimjobs.eventlog.raft import Message
from slimjobs.eventlog.transport.hello import Hello, PeerConnected, PeerDisconnected


class NetworkConditions(msgspec.Struct, frozen=True):
    """`lost`, `duplicated` and `late` are shares of all messages. `late_ns` is the longest delay of a late one.

    Only messages of consensus are duplicated. The real transport never does that, but consensus tolerates it.
    """

    latency_ns: tuple[int, int] = (50_000, 500_000)
    lost: float = 0.0
    duplicated: float = 0.0
    late: float = 0.0
    late_ns: int = 2 * SECOND
    in_order: bool = True


HEALTHY = NetworkConditions()


class Endpoint(msgspec.Struct, frozen=True):
    """How to reach a process: its hello, its inbox, and its check of a peer, which returns the rejection, if any."""

    hello: Callable[[], Hello]
    deliver: Callable[[Input], None]
    check_peer: Callable[[Hello], str] = lambda _: ""

    def accepts(self, other: Endpoint) -> bool:
        """Whether neither process rejects the other."""
        return not self.check_peer(other.hello()) and not other.check_peer(self.hello())


class SimulatedLink:
    """One direction. `peer_hello`: the hello from the far end; None without a connection. `endpoint`: the process
    there.

    `refusal_owed`: a lost peer whose process is gone, if the near end has yet to learn that connections are refused.
    """

    def __init__(self) -> None:
        self.peer_hello: Hello | None = None
        self.endpoint: Endpoint | None = None
        self.dialling: Endpoint | None = None
        self.refusal_owed: Hello | None = None
        self.last_arrival_ns = 0


Direction = tuple[str, str]


class MessageNetwork:
    """`on_message` is called with every message that is sent. Those for which `loses` is true do not arrive.

    `fault_counts` counts the lost, duplicated and late messages.
    """

    def __init__(self, timeline: Timeline, random: Random) -> None:
        self.conditions = HEALTHY
        self.fault_counts: Counter[str] = Counter()
        self.cut: set[Direction] = set()
        self.on_message: Callable[[str, PeerMessage, bytes], None] = lambda sender, message, content: None
        self.loses: Callable[[PeerMessage], bool] = lambda message: False
        self._timeline = timeline
        self._random = random
        self._endpoints: dict[str, Endpoint] = {}
        self._suspended: set[str] = set()
        self._links: dict[Direction, SimulatedLink] = {}
        self._links_from: defaultdict[str, dict[Direction, SimulatedLink]] = defaultdict(dict)

    # Processes --------------------------------------------------------------------------------------------------------

    def open(self, name: str, endpoint: Endpoint) -> None:
        """A process with this name has started."""
        self._endpoints[name] = endpoint
        for other in sorted(self._endpoints.keys() - {name}):
            for direction in ((name, other), (other, name)):
                link = self._links.setdefault(direction, SimulatedLink())
                self._links_from[direction[0]][direction] = link
                self._dial_after(direction, self._random.randint(1, 50) * MILLISECOND)

    def close(self, name: str) -> None:
        """The process has ended, and its connections with it. The others notice a little later."""
        del self._endpoints[name]
        self._suspended.discard(name)
        for (near, far), link in self._links.items():
            if near == name:
                link.peer_hello = link.endpoint = link.refusal_owed = None
            elif far == name and link.peer_hello is not None:
                delay_ns = self._random.randint(1, 50) * MILLISECOND
                self._timeline.after(delay_ns, partial(self._lose, (near, far), link.endpoint))

    def suspend(self, name: str) -> None:
        """The process is suspended. Its connections stay, but no new ones are made."""
        self._suspended.add(name)

    def resume(self, name: str) -> None:
        self._suspended.discard(name)

    # Links ------------------------------------------------------------------------------------------------------------

    def sever(self, near: str, far: str) -> None:
        """Cut this direction. The sender notices some time later."""
        self.cut.add((near, far))
        link = self._links.get((near, far))
        if link is not None and link.peer_hello is not None:
            delay_ns = self._random.randint(300, 3000) * MILLISECOND
            self._timeline.after(delay_ns, partial(self._notice_cut, (near, far), link.endpoint))

    def split(self, here: set[str], there: set[str]) -> None:
        """Cut all connections between the two sides, both ways."""
        for near in sorted(here):
            for far in sorted(there):
                self.sever(near, far)
                self.sever(far, near)

    def heal(self) -> None:
        self.cut.clear()

    def connected(self) -> Iterator[Direction]:
        """The directions that have a connection."""
        return (direction for direction, link in self._links.items() if link.peer_hello is not None)

    def _dial_after(self, direction: Direction, delay_ns: int) -> None:
        link, endpoint = self._links[direction], self._endpoints.get(direction[0])
        if endpoint is not None and link.dialling is not endpoint:
            link.dialling = endpoint
            self._timeline.after(delay_ns, partial(self._dial, direction, endpoint))

    def _dial(self, direction: Direction, own: Endpoint) -> None:
        near, far = direction
        link = self._links[direction]
        if link.dialling is not own or self._endpoints.get(near) is not own:
            return
        link.dialling = None
        endpoint = self._endpoints.get(far)
        reachable = direction not in self.cut and not {near, far} & self._suspended
        if link.peer_hello is None and endpoint is not None and reachable and own.accepts(endpoint):
            link.peer_hello, link.endpoint = endpoint.hello(), endpoint
            link.refusal_owed = None
            link.last_arrival_ns = 0
            own.deliver(PeerConnected(link.peer_hello))
        elif link.peer_hello is None:
            if endpoint is None and link.refusal_owed is not None:
                own.deliver(PeerDisconnected(far, link.refusal_owed.node, refused=True))
                link.refusal_owed = None
            self._dial_after(direction, self._random.randint(100, 500) * MILLISECOND)

    def _notice_cut(self, direction: Direction, endpoint: Endpoint | None) -> None:
        if direction in self.cut:
            self._lose(direction, endpoint)

    def _lose(self, direction: Direction, endpoint: Endpoint | None) -> None:
        near, far = direction
        link, own = self._links[direction], self._endpoints.get(near)
        if link.peer_hello is None or link.endpoint is not endpoint or own is None:
            return
        met, link.peer_hello, link.endpoint = link.peer_hello, None, None
        refused = far not in self._endpoints and self._random.random() < 0.5
        own.deliver(PeerDisconnected(far, met.node, refused))
        link.refusal_owed = None if refused else met
        self._dial_after(direction, self._random.randint(10, 500) * MILLISECOND)

    # Messages ---------------------------------------------------------------------------------------------------------

    def send(self, sender: str, message: PeerMessage) -> None:
        """Send a message. It is lost if there is no connection to its recipient."""
        content = encode_message(message)
        self.on_message(sender, message, content)
        if self.loses(message):
            return
        for direction, link in self._links_from[sender].items():
            if link.peer_hello is not None and link.peer_hello.node == message.to:
                self._post(direction, link, content, isinstance(message, Message))

    def _post(self, direction: Direction, link: SimulatedLink, content: bytes, may_double: bool) -> None:
        conditions, random = self.conditions, self._random
        if direction in self.cut:
            self.fault_counts["messages cut off"] += 1
            return
        if random.random() < conditions.lost:
            self.fault_counts["messages lost"] += 1
            return
        copies = 2 if may_double and random.random() < conditions.duplicated else 1
        if copies > 1:
            self.fault_counts["messages duplicated"] += 1
        for _ in range(copies):
            arrival_ns = self._timeline.now_ns + random.randint(*conditions.latency_ns)
            if random.random() < conditions.late:
                arrival_ns += random.randint(0, conditions.late_ns)
                self.fault_counts["messages late"] += 1
            if not conditions.in_order:
                self.fault_counts["messages that may overtake"] += 1
            else:
                link.last_arrival_ns = arrival_ns = max(arrival_ns, link.last_arrival_ns)
            delay_ns = arrival_ns - self._timeline.now_ns
            self._timeline.after(delay_ns, partial(self._arrive, direction, link.endpoint, content))

    def _arrive(self, direction: Direction, endpoint: Endpoint | None, content: bytes) -> None:
        if endpoint is not None and self._endpoints.get(direction[1]) is endpoint and direction not in self.cut:
            message = decode_message(content)
            assert not validate_message(message), f"a node sends what the others refuse: {message}"
            endpoint.deliver(message)
