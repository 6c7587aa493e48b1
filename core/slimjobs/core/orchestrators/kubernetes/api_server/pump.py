"""An iterator that is fed by a task of its own, which can keep connections open between reads.

Consumers may iterate from different tasks, and may stop without closing anything. So connections and cancel scopes live
in a task of the orchestrator's nursery, which ends with the last reference to its `Pump`.
"""

from __future__ import annotations

import weakref
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import suppress

import trio

type Send[T] = Callable[[T], Awaitable[None]]
"""Sends one item. Returns when it was received, or at once while the buffer has space."""


class Pump[T](AsyncIterator[T]):
    """Runs a source and returns its items one by one. The source must not refer to the pump, or it would never end.

    Up to `buffer_size` items are buffered. The source does not yield to other tasks while the buffer has space, nor
    does the consumer while it has items. So items that arrive together are processed as one batch.
    """

    def __init__(
        self, nursery: trio.Nursery, source: Callable[[Send[T]], Awaitable[None]], buffer_size: int = 0
    ) -> None:
        send, self._receive = trio.open_memory_channel[T](buffer_size)
        scope = trio.CancelScope()
        token = trio.lowlevel.current_trio_token()
        self._finalizer = weakref.finalize(self, _end, token, scope, self._receive)
        self._finalizer.atexit = False
        nursery.start_soon(_run, source, send, scope)

    async def next(self) -> T:
        """The next item. Raises `trio.EndOfChannel` when the source has ended."""
        if self._receive.statistics().current_buffer_used:
            return self._receive.receive_nowait()
        return await self._receive.receive()

    async def __anext__(self) -> T:
        try:
            return await self.next()
        except trio.EndOfChannel:
            raise StopAsyncIteration from None

    def close(self) -> None:
        """End the source now instead of with the last reference."""
        self._finalizer()


async def _run[T](
    source: Callable[[Send[T]], Awaitable[None]], send: trio.MemorySendChannel[T], scope: trio.CancelScope
) -> None:
    async def put(item: T) -> None:
        await trio.lowlevel.checkpoint_if_cancelled()  # the pump may be closed
        statistics = send.statistics()
        if statistics.current_buffer_used < statistics.max_buffer_size:
            send.send_nowait(item)
        else:
            await send.send(item)

    # BrokenResourceError: the consumer is gone, and the scope is about to be cancelled.
    with scope, suppress(trio.BrokenResourceError), send:
        await source(put)


# The last reference may be dropped in any thread, even after the trio loop has ended.
def _end[T](token: trio.lowlevel.TrioToken, scope: trio.CancelScope, receive: trio.MemoryReceiveChannel[T]) -> None:
    def end() -> None:
        scope.cancel()
        receive.close()

    with suppress(trio.RunFinishedError):
        token.run_sync_soon(end)
