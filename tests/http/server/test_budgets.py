"""Parsing large bodies must not starve other tasks."""

from __future__ import annotations

from collections import Counter

import pytest
import trio
from hypercorn.typing import ASGIReceiveEvent

from slimjobs.http.server.budgets import PARSE_SLICE_BYTES, BodyBudget, BufferedBody


# Two dozen batches that were complete at the same time once kept a leader from sending heartbeats for so long that it
# was deposed.
async def test_large_bodies_yield_between_parses() -> None:
    budget, happened = BodyBudget(10 * PARSE_SLICE_BYTES), list[str]()

    async def rest() -> ASGIReceiveEvent:
        return {"type": "http.request", "body": b" " * PARSE_SLICE_BYTES, "more_body": False}

    async def read() -> None:
        await BufferedBody(rest, budget).read(PARSE_SLICE_BYTES)
        happened.append("read")

    async with trio.open_nursery() as nursery:
        for _ in range(8):
            nursery.start_soon(read)
        while happened.count("read") < 8:
            happened.append("heartbeat")
            await trio.lowlevel.checkpoint()
    assert "read read read" not in " ".join(happened)  # one may end a pass of the loop, and one begin the next


@pytest.mark.parametrize("every_other_is_cancelled", [False, True])
async def test_short_bodies_are_parsed_a_slice_in_each_pass(every_other_is_cancelled) -> None:
    per_slice, slices = 64, 8
    budget, passes, parsed = BodyBudget(PARSE_SLICE_BYTES), 0, Counter()
    scopes = [trio.CancelScope() for _ in range(per_slice * slices)]
    unused, ended = iter(scopes), []

    async def read():
        with next(unused) as scope:
            await budget.parse_slot(PARSE_SLICE_BYTES // per_slice)
            assert not scope.cancel_called
            parsed[passes] += 1
        ended.append(scope)

    async with trio.open_nursery() as nursery:
        for _ in scopes:
            nursery.start_soon(read)
        while len(ended) < len(scopes):
            await trio.lowlevel.checkpoint()
            passes += 1
            if every_other_is_cancelled and passes == 2:
                for scope in scopes[::2]:  # among them the first of each slice
                    scope.cancel()
    assert passes <= 2 * slices
    assert max(parsed.values()) <= 2 * per_slice  # the counter may run anywhere within a pass
