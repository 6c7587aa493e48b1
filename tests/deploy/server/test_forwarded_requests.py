"""A node decodes a forwarded request only if it has the memory for it."""

import random

import pytest

from slimjobs.core.decide.commands import EndRuns
from slimjobs.core.machine.cluster.messages import ForwardedRequest, SnapshotChunk, encode_message
from slimjobs.core.node.memory.budget import RESERVE_BYTES, MemoryBudget
from slimjobs.core.node.memory.reservations import Share
from slimjobs.deploy.server.forwarded_requests import refused_request
from slimjobs.eventlog.events.definitions import Overrides
from tests.core.machine.support.requests import trigger

MIB = 1 << 20


def budget(free):
    memory = MemoryBudget(RESERVE_BYTES + free)
    memory.used = lambda: 0
    return memory


def forwarded(command):
    return encode_message(ForwardedRequest(1, 2, 3, command, "internal", term=4, session=5))


def batch(*args):
    return forwarded(trigger(*range(50), overrides=Overrides(args=args)))


@pytest.mark.parametrize("text", ["ab", "é", "\N{ROCKET}"])
async def test_request_is_charged_for_its_values(text):
    assert refused_request(batch(text * 1000), budget(2 * MIB)) is None
    assert refused_request(batch(*[text] * 1000), budget(8 * MIB)) is None
    refused = refused_request(batch(*[text] * 1000), budget(4 * MIB))
    assert (refused.sender, refused.to, refused.token, refused.term, refused.session) == (1, 2, 3, 4, 5)


async def test_bodies_of_the_nodes_own_callers_count():
    memory = budget(8 * MIB)
    assert await memory.reservation(Share.EXTERNAL).reserve(6 * MIB)
    assert refused_request(batch(*["ab"] * 1000), memory) is not None
    assert memory.refuses_requests


async def test_request_that_could_never_fit_is_no_shortage():
    memory = budget(4 * MIB)
    assert refused_request(batch(*["ab"] * 1000), memory) is not None
    assert not memory.refuses_requests


async def test_short_requests_bulk_deletions_and_other_messages_always_pass():
    chance = random.Random(1)
    for body in (
        forwarded(trigger(1, overrides=Overrides(args=("a" * 100,) * 100))),
        forwarded(EndRuns(tuple(chance.randbytes(10) for _ in range(10_000)), True, keep_slots=False)),
        encode_message(SnapshotChunk(1, 2, 3, 0, MIB, chance.randbytes(MIB))),
    ):
        assert refused_request(body, budget(-MIB)) is None


async def test_requests_of_one_turn_add_up():
    memory, request = budget(8 * MIB), batch(*["ab"] * 1000)
    assert [refused_request(request, memory) is None for _ in range(2)] == [True, False]
    memory.forwarded.release()
    assert refused_request(request, memory) is None


async def test_one_emoji_in_each_text_counts():
    assert refused_request(batch("a" * 10_000), budget(5 * MIB)) is None
    assert refused_request(batch("\N{ROCKET}" + "a" * 10_000), budget(5 * MIB)) is not None
