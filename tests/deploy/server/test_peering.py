"""Messages from peers must be well formed and name their real sender."""

from __future__ import annotations

import math

import msgspec
import pytest

from slimjobs.core.configuration.settings.settings import read_settings
from slimjobs.core.decide.commands import Command, DeleteRun, RunRequest, Trigger
from slimjobs.core.machine.cluster.messages import ForwardedRequest, PeerMessage, encode_message
from slimjobs.core.machine.requests.queries import Query, ShowRun
from slimjobs.core.node.host import detect_environment
from slimjobs.deploy.server.peering import MessageCodec, PortUnavailable, listen_for_peers
from slimjobs.eventlog.events.runs import RunId
from slimjobs.eventlog.raft import Entry, EntryKind, Index, NodeId, Term
from slimjobs.eventlog.raft.messages import Append, Heartbeat, VoteRequest
from slimjobs.eventlog.transport.hello import PROTOCOL, Hello
from slimjobs.eventlog.transport.sockets import listen

ME, PEER, OTHER = NodeId(1), NodeId(2), NodeId(3)
HEARTBEAT = Heartbeat(PEER, ME, Term(4), Index(7))
REQUEST = ForwardedRequest(PEER, ME, 12, ShowRun("fib", RunId(b"0123456789"), False), "")


def hello(node: NodeId) -> Hello:
    return Hello(PROTOCOL, "c1", "b", node, empty=False, guest=False, level=1, version="1")


@pytest.mark.parametrize("message", [HEARTBEAT, REQUEST])
def test_sender_must_match_the_connection(message: PeerMessage) -> None:
    assert MessageCodec().decode(encode_message(message), hello(PEER)) == message
    with pytest.raises(ValueError, match="sent by b as node 3"):
        MessageCodec().decode(encode_message(message), hello(OTHER))


RUN = RunId(b"0123456789")


@pytest.mark.parametrize(
    "forwarded",
    [
        Trigger((RunRequest(RUN, "../fib"),), True),
        Trigger((RunRequest(RUN, "fib"), RunRequest(RunId(b"short"), "fib")), True),
        DeleteRun("fib", RunId(b""), True),
        ShowRun("FIB", RUN, True),
        ShowRun("fib", RUN, True, math.inf),
        ShowRun("fib", RUN, True, math.nan),
        ShowRun("fib", RUN, True, 1e9),
        Trigger((RunRequest(RUN, "fib"), RunRequest(RUN, "fib")), True),
    ],
)
def test_invalid_forwarded_request_is_rejected(forwarded: Command | Query) -> None:
    message = ForwardedRequest(PEER, ME, 12, forwarded, "")
    with pytest.raises(ValueError, match="a "):
        MessageCodec().decode(encode_message(message), hello(PEER))


def entries(*positions: tuple[int, int]) -> tuple[Entry, ...]:
    return tuple(Entry(Index(index), Term(term), EntryKind.RECORD, b"") for index, term in positions)


@pytest.mark.parametrize(
    "message",
    [
        VoteRequest(PEER, ME, Term(2**64 - 1), Index(0), Term(0)),
        Heartbeat(PEER, ME, Term(4), Index(2**63)),
        Append(PEER, ME, Term(4), Index(1), Term(1), Index(1), entries((3, 1))),
        Append(PEER, ME, Term(4), Index(1), Term(1), Index(1), entries((2, 1), (4, 1))),
        Append(PEER, ME, Term(4), Index(1), Term(1), Index(1), entries((2, 5))),
    ],
)
def test_invalid_raft_message_is_rejected(message: PeerMessage) -> None:
    with pytest.raises((ValueError, msgspec.MsgspecError), match=r"Expected `int` <=|non-consecutive|invalid terms"):
        MessageCodec().decode(encode_message(message), hello(PEER))


async def test_occupied_peer_port_is_named() -> None:
    [taken] = await listen("127.0.0.1", 0)
    async with taken:
        port: int = taken.socket.getsockname()[1]
        peers = f"a=127.0.0.1:{port},b=127.0.0.2:{port}"
        environment = {"SlimData__Name": "a", "SlimData__Peers": peers, "SlimFaas__Runner": "unix:r"}
        result = read_settings(environment, {}, detect_environment({}))
        assert result.settings is not None, result.problems
        with pytest.raises(PortUnavailable, match=f"^cannot listen for peers on 127.0.0.1 port {port}: "):
            await listen_for_peers(result.settings)
