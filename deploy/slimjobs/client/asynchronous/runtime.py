"""Time, wake-ups and callbacks under asyncio and trio."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import aclosing

import anyio

type Callback[T] = Callable[[T], Awaitable[None] | None]


def now() -> float:
    return anyio.current_time()


async def sleep(seconds: float) -> None:
    await anyio.sleep(seconds)


async def call[T](callback: Callback[T], value: T) -> None:
    if isinstance(result := callback(value), Awaitable):
        await result


async def iterate[T](prepare: Callable[[], Awaitable[AsyncGenerator[T]]]) -> AsyncGenerator[T]:
    """The generator that `prepare` returns. That is called at the first iteration, so `async for` needs no `await`."""
    async with aclosing(await prepare()) as items:
        async for item in items:
            yield item


class AsyncWakeUp:
    """Wakes one task, which must then check what it waits for."""

    def __init__(self) -> None:
        self._event = anyio.Event()

    def set(self) -> None:
        self._event.set()

    async def wait(self, until: float) -> None:
        """Wait until this time, or until `set` has been called since the last wait."""
        with anyio.CancelScope(deadline=until):
            await self._event.wait()
        self._event = anyio.Event()
