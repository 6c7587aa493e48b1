"""Time, wake-ups and callbacks under asyncio and trio."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import aclosing
from typing import TypeVar

import anyio

_T = TypeVar("_T")

Callback = Callable[[_T], Awaitable[None] | None]


def now() -> float:
    return anyio.current_time()


async def sleep(seconds: float) -> None:
    await anyio.sleep(seconds)


async def call(callback: Callback[_T], value: _T) -> None:
    if isinstance(result := callback(value), Awaitable):
        await result


async def iterate(prepare: Callable[[], Awaitable[AsyncGenerator[_T, None]]]) -> AsyncGenerator[_T, None]:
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
