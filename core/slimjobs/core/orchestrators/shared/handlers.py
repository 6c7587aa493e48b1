"""Serves an accepted connection: one function for each purpose.

Each runs until the connection is lost, and then raises `ConnectionLost`, possibly in an exception group.
"""

from __future__ import annotations

import math
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from functools import partial
from typing import Final, TypeVar

import trio

from slimjobs.core.node.declared_services import Runner
from slimjobs.core.orchestrators.ports import Listed, OutputMissing, OutputUnavailable, Scale
from slimjobs.core.orchestrators.shared.connection import RunnerConnection
from slimjobs.core.orchestrators.shared.protocol import (
    HEARTBEAT_SECONDS,
    DeclareServices,
    EffectRequest,
    EffectResponse,
    ForOutput,
    KeepAlive,
    Next,
    NoOutput,
    OutputChunk,
    OutputEnd,
    Reply,
    Request,
    list_parts,
)

MAX_CONCURRENT_EFFECTS: Final = 64
"""The limit for each connection. Further requests wait unread. A node sends fewer."""

T = TypeVar("T")


async def serve_effects(connection: RunnerConnection[Request], runner: Runner) -> None:
    """Carry out the requested effects, many at once, and answer each when it is done."""
    room = trio.Semaphore(MAX_CONCURRENT_EFFECTS)
    answering = trio.StrictFIFOLock()

    async def carry_out(ask: EffectRequest) -> None:
        effect = ask.effect
        outcome = await (runner.scale(effect) if isinstance(effect, Scale) else runner.carry_out(effect))
        async with answering:
            await connection.send(EffectResponse(ask.number, outcome))
        room.release()

    async with trio.open_nursery() as nursery:
        while True:
            await room.acquire()
            nursery.start_soon(carry_out, await _expected(connection, EffectRequest))


async def serve_observations(connection: RunnerConnection[Request], runner: Runner) -> None:
    """Send one observation per request. If a node requests them too slowly, its watch gives it a new list."""
    async with _closing(runner.observe()) as observations:
        while True:
            await _expected(connection, Next)
            observation = await _beating(connection, lambda: anext(observations))
            if isinstance(observation, Listed):
                for part in list_parts(observation.jobs):
                    await connection.send(part)
            else:
                await connection.send(observation)


async def serve_services(connection: RunnerConnection[Request], runner: Runner) -> None:
    """Declare the services of each request, and answer with the next observation."""
    lookout = runner.watch_services()
    while True:
        look = await _expected(connection, DeclareServices)
        await connection.send(await _beating(connection, partial(lookout.next, look.declared)))


async def serve_output(connection: RunnerConnection[Request], runner: Runner, wanted: ForOutput) -> None:
    """Send one piece of the output per request, until its end."""
    async with _closing(_words(runner, wanted)) as words:
        word: Reply = KeepAlive()
        while not isinstance(word, OutputEnd | NoOutput):
            await _expected(connection, Next)
            word = await _beating(connection, lambda: anext(words))
            await connection.send(word)


async def _words(runner: Runner, wanted: ForOutput) -> AsyncGenerator[OutputChunk | OutputEnd | NoOutput, None]:
    """An output as messages of the protocol."""
    try:
        output = runner.output(wanted.name, wanted.uid, wanted.attempt, wanted.tail_lines, wanted.follow)
        async with _closing(output) as pieces:
            async for piece in pieces:
                yield OutputChunk(piece)
    except OutputMissing as missing:
        yield NoOutput(str(missing), unknown=isinstance(missing, OutputUnavailable))
    else:
        yield OutputEnd()


@asynccontextmanager
async def _closing(source: AsyncIterator[T]) -> AsyncIterator[AsyncIterator[T]]:
    """The source, which is closed at the end if it needs that."""
    try:
        yield source
    finally:
        if isinstance(source, AsyncGenerator):
            await source.aclose()


async def _expected(connection: RunnerConnection[Request], kind: type[T]) -> T:
    """The next request, however long it takes. Raises `ConnectionLost` if it is of another kind."""
    request = await connection.receive(math.inf)
    if not isinstance(request, kind):
        raise connection.lost(f"said {type(request).__name__} where only {kind.__name__} can follow")
    return request


async def _beating(connection: RunnerConnection[Request], take: Callable[[], Awaitable[T]]) -> T:
    """The result of `take`. While it takes long, regular messages show the node that the runner is alive, and reveal a
    node that has left.

    `take` runs in a task of its own, because what it waits for may not survive a cancellation at every message.
    """
    taken: list[T] = []
    done = trio.Event()

    async def wait() -> None:
        taken.append(await take())
        done.set()

    async with trio.open_nursery() as nursery:
        nursery.start_soon(wait)
        while not done.is_set():
            with trio.move_on_after(HEARTBEAT_SECONDS):
                await done.wait()
            if not done.is_set():
                await connection.send(KeepAlive())
    return taken[0]
