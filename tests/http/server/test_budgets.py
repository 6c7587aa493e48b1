"""Parsing large bodies must not starve other tasks."""

from __future__ import annotations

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
        await BufferedBody(rest, budget).receive()
        happened.append("read")

    async with trio.open_nursery() as nursery:
        for _ in range(8):
            nursery.start_soon(read)
        while happened.count("read") < 8:
            happened.append("heartbeat")
            await trio.lowlevel.checkpoint()
    assert "read read read" not in " ".join(happened)  # one may end a pass of the loop, and one begin the next
