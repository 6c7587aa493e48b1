"""Reads a node's state in steps, for views that would hold up the event loop if they were built at once."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Generator
from contextlib import nullcontext
from typing import Final

import trio

from slimjobs.core.decide.errors import Refusal, Unavailable, UnavailableKind
from slimjobs.core.machine.machine import Machine
from slimjobs.core.node.service import Reply
from slimjobs.projections.state import State

RELOADED: Final = Unavailable("this node has reloaded its state", kind=UnavailableKind.NOT_READY)

JOINED_STEP_SECONDS: Final = 0.01


def join_short_steps[T](steps: Generator[None, None, T]) -> Generator[None, None, T]:
    """The same read, but it yields only after `JOINED_STEP_SECONDS`.

    After each yield, a read waits for a pass of the event loop. On a busy node, hundreds of passes take many seconds.
    """
    try:
        while True:
            until = trio.current_time() + JOINED_STEP_SECONDS
            next(steps)
            while trio.current_time() < until:
                next(steps)
            yield
    except StopIteration as end:
        view: T = end.value
        return view


async def read_in_steps[T](
    machine: Machine,
    stale_query: Callable[[], Awaitable[Reply]],
    read: Callable[[State], Generator[None, None, T]],
    index: int,
    lock: trio.StrictFIFOLock | None = None,
) -> T | Refusal:
    """See `NodeService.read_in_steps`. `stale_query` returns once the present state is committed, with its index.

    Reads with the same `lock` run one after another. Otherwise each would add a step to every pass of the event loop.
    """
    state = machine.state
    reply = await stale_query()
    if isinstance(reply.value, Refusal):
        return reply.value
    if reply.index < index:  # a leader that was deposed meanwhile may be rebuilding its state
        return RELOADED
    async with lock or nullcontext():
        steps = read(state)
        try:
            while machine.state is state:
                next(steps)
                await trio.lowlevel.checkpoint()
            return RELOADED
        except StopIteration as end:
            view: T = end.value
    # A leader's state is ahead of what is committed. Either the commit follows, or the state is rebuilt.
    reply = await stale_query()
    if isinstance(reply.value, Refusal):
        return reply.value
    if machine.state is not state:
        return RELOADED
    return view
