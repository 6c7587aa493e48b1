"""What peers may send: messages in their own name, and as guests only questions."""

from __future__ import annotations

import math

import msgspec
import pytest

from slimjobs.core.configuration.place import find_place
from slimjobs.core.configuration.settings import read_settings
from slimjobs.core.decide.commands import (
    Command,
    Configure,
    DeleteRun,
    RemoveMember,
    Requested,
    TransferLeadership,
    Trigger,
)
from slimjobs.core.machine.peer_messages import Forwarded, PeerMessage, Withdrawn, encode_letter
from slimjobs.core.machine.queries import ListRuns, Query, ShowCluster, ShowRun
from slimjobs.deploy.peering import MessageCodec, PortUnavailable, listen_for_peers
from slimjobs.eventlog.events.definitions import EnvironmentVariable, Overrides
from slimjobs.eventlog.events.runs import RunId
from slimjobs.eventlog.raft import Entry, EntryKind, Index, NodeId, Term
from slimjobs.eventlog.raft.messages import Append, Heartbeat, VoteRequest
from slimjobs.eventlog.transport.greeting import PROTOCOL, Greeting
from slimjobs.eventlog.transport.sockets import listen

ME, PEER, OTHER = NodeId(1), NodeId(2), NodeId(3)
HEARTBEAT = Heartbeat(PEER, ME, Term(4), Index(7))
QUESTION = Forwarded(PEER, ME, 12, ShowRun("fib", RunId(b"0123456789"), False), "")


def greeting(node: NodeId, *, guest: bool = False) -> Greeting:
    return Greeting(PROTOCOL, "c1", "b", node, empty=False, guest=guest, level=1, version="1")


@pytest.mark.parametrize("message", [HEARTBEAT, QUESTION])
def test_a_peer_says_what_it_says_in_its_own_name(message: PeerMessage) -> None:
    assert MessageCodec(trusted=False).decode(encode_letter(message), greeting(PEER)) == message
    with pytest.raises(ValueError, match="sent by b as node 3"):
        MessageCodec(trusted=False).decode(encode_letter(message), greeting(OTHER))


@pytest.mark.parametrize("message", [QUESTION, Withdrawn(PEER, ME, 12)])
def test_a_guest_may_ask(message: PeerMessage) -> None:
    assert MessageCodec(trusted=False).decode(encode_letter(message), greeting(PEER, guest=True)) == message


RUN = RunId(b"0123456789")


@pytest.mark.parametrize(
    "said",
    [
        Trigger((Requested(RUN, "../fib"),), True),
        Trigger((Requested(RUN, "fib"), Requested(RunId(b"short"), "fib")), True),
        DeleteRun("fib", RunId(b""), True),
        ShowRun("FIB", RUN, True),
        ShowRun("fib", RUN, True, math.inf),
        ShowRun("fib", RUN, True, math.nan),
        ShowRun("fib", RUN, True, 1e9),
        Trigger((Requested(RUN, "fib"), Requested(RUN, "fib")), True),
    ],
)
def test_what_rest_would_refuse_is_refused_here_too(said: Command | Query) -> None:
    message = Forwarded(PEER, ME, 12, said, "")
    with pytest.raises(ValueError, match="a "):
        MessageCodec(trusted=False).decode(encode_letter(message), greeting(PEER, guest=True))


@pytest.mark.parametrize(
    "said",
    [
        Configure({}),
        RemoveMember("a"),
        TransferLeadership(),
        ShowCluster(),
        ListRuns("fib", False),
        Trigger((Requested(RUN, "fib"),), internal=True),
        Trigger((Requested(RUN, "fib", Overrides(environments=(EnvironmentVariable("A", None, b"no"),))),), False),
    ],
)
def test_a_guest_asks_for_runs_as_an_external_caller_and_for_nothing_else(said: Command | Query) -> None:
    message = encode_letter(Forwarded(PEER, ME, 12, said, ""))
    with pytest.raises(ValueError, match="guests may not send this Forwarded"):
        MessageCodec(trusted=False).decode(message, greeting(PEER, guest=True))


def test_a_guest_has_no_session_that_a_leader_would_have_to_remember() -> None:
    message = encode_letter(Forwarded(PEER, ME, 12, QUESTION.said, "", session=1))
    with pytest.raises(ValueError, match="guests may not send this Forwarded"):
        MessageCodec(trusted=False).decode(message, greeting(PEER, guest=True))


def test_a_guest_with_a_certificate_may_say_that_it_is_from_inside() -> None:
    message = Forwarded(PEER, ME, 12, Trigger((Requested(RUN, "fib"),), internal=True), "")
    assert MessageCodec(trusted=True).decode(encode_letter(message), greeting(PEER, guest=True)) == message


def entries(*places: tuple[int, int]) -> tuple[Entry, ...]:
    return tuple(Entry(Index(index), Term(term), EntryKind.RECORD, b"") for index, term in places)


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
def test_what_no_node_ever_sends_is_no_letter(message: PeerMessage) -> None:
    with pytest.raises((ValueError, msgspec.MsgspecError), match=r"Expected `int` <=|cannot be|follow"):
        MessageCodec(trusted=True).decode(encode_letter(message), greeting(PEER))


def test_a_guest_has_no_say_in_consensus() -> None:
    with pytest.raises(ValueError, match="guests may not send this Heartbeat"):
        MessageCodec(trusted=False).decode(encode_letter(HEARTBEAT), greeting(PEER, guest=True))


async def test_a_taken_port_is_an_error_that_says_which() -> None:
    [taken] = await listen("127.0.0.1", 0)
    async with taken:
        port: int = taken.socket.getsockname()[1]
        peers = f"a=127.0.0.1:{port},b=127.0.0.2:{port}"
        environment = {"SlimData__Name": "a", "SlimData__Peers": peers, "SlimFaas__Runner": "unix:r"}
        reading = read_settings(environment, {}, find_place({}))
        assert reading.settings is not None, reading.problems
        with pytest.raises(PortUnavailable, match=f"^cannot listen for peers on 127.0.0.1 port {port}: "):
            await listen_for_peers(reading.settings)
