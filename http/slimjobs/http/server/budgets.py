"""Limits the memory that large request bodies and responses take, over all connections together.

A body is charged only for the bytes that have arrived, so a client cannot reserve memory by announcing a length.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from typing import Final

import trio
from hypercorn.typing import ASGIReceiveCallable, ASGIReceiveEvent

from slimjobs.core.node.memory_budget import MemoryBudget
from slimjobs.http.metrics.process import LONG_BODIES, LONG_RESPONSES, MEMORY

SHORT_BYTES: Final = 4 * 1024  # bodies up to this size are never refused: all connections together hold little of them
BODY_BUDGET_BYTES: Final = 4 * 1024 * 1024  # for internal callers, and as much again for external ones
PARSE_SLICE_BYTES: Final = 64 * 1024  # parsing this much in short values blocks the event loop for 40 ms
RESPONSE_BUDGET_BYTES: Final = 8 * 1024 * 1024
STALLED_SECONDS: Final = 5.0  # a client that takes 64 KiB within this time is still reading

# Always allowed, however short memory is.
MINIMUM_CONNECTIONS: Final = 32
MINIMUM_BODY_BYTES: Final = 256 * 1024
MINIMUM_RESPONSE_BYTES: Final = 1024 * 1024

REQUEST_BYTES: Final = 64 * 1024  # the memory that a new connection or request may come to need
BODY_COPIES: Final = 8  # a complete body becomes JSON values, a command, a record, and a message for each peer


class BodyBudget:
    """The memory for request bodies. A request is charged as its body grows, until its response is sent.

    Other tasks get to run between the parsing of complete bodies.
    """

    def __init__(self, budget: int, memory: MemoryBudget | None = None) -> None:
        self.size = budget
        self._memory = memory or MemoryBudget()
        self._free = budget
        self._parsed = self._complete = 0
        self._parse_lock = trio.Lock()
        self._slice_begun = trio.Event()
        self._slice_begun.set()

    @property
    def taken(self) -> int:
        """The bytes in use."""
        return self.size - self._free

    def take(self, size: int) -> str:
        """Reserve this many more bytes. Returns the name of the limit that forbids it; empty if none does."""
        if size > self._free:
            return LONG_BODIES
        if self.taken + size > MINIMUM_BODY_BYTES and not self._memory.allows(size):
            return MEMORY
        self._free -= size
        return ""

    def complete(self, size: int) -> str:
        """Admit a complete body for handling. Returns the name of the limit that forbids it; empty if none does."""
        total = self._complete + size
        if total > MINIMUM_BODY_BYTES and not self._memory.allows(BODY_COPIES * total):
            return MEMORY
        self._complete = total
        return ""

    async def parse_slot(self, size: int) -> None:
        """Wait until a body of this size may be parsed.

        Bodies are grouped into slices, and one slice begins in each pass of the event loop. Otherwise external callers
        could keep a leader parsing for so long that it misses its heartbeats.
        """
        self._parsed += size
        if self._parsed > PARSE_SLICE_BYTES:
            self._parsed = size
            self._slice_begun = begun = trio.Event()
            with trio.CancelScope(shield=True):  # the other bodies of the slice wait for this one
                async with self._parse_lock:  # a checkpoint: other tasks run, even if the lock is free
                    begun.set()
        elif not self._slice_begun.is_set():
            await self._slice_begun.wait()
        await trio.lowlevel.checkpoint_if_cancelled()

    def release(self, size: int, complete: int = 0) -> None:
        """Release the bytes that `take` reserved and `complete` admitted."""
        self._complete -= complete
        self._free += size


class BufferedBody:
    """The body of one request as it arrives.

    When it exceeds the budget, `receive` reports a disconnect and `exceeded` names the limit. If `budget` is
    None, the route takes no body, and it is dropped.
    """

    def __init__(self, receive: ASGIReceiveCallable, budget: BodyBudget | None) -> None:
        self._receive = receive
        self._budget = budget
        self._size = 0
        self._taken = self._complete = 0
        self.exceeded = ""

    async def receive(self) -> ASGIReceiveEvent:
        """The next ASGI event of the request."""
        event = await self._receive()
        if event["type"] != "http.request":
            return event
        if self._budget is None:
            return {**event, "body": b""}
        self._size += len(event["body"])
        if self._size > SHORT_BYTES:
            self.exceeded = self._budget.take(self._size - self._taken)
            if not self.exceeded:
                self._taken = self._size
                self.exceeded = "" if event["more_body"] else self._budget.complete(self._size)
            if self.exceeded:
                return {"type": "http.disconnect"}
            self._complete = 0 if event["more_body"] else self._size
        if not event["more_body"]:
            await self._budget.parse_slot(self._size)
        return event

    def release(self) -> None:
        """Release the body's share of the budget."""
        if self._budget is not None:
            self._budget.release(self._taken, self._complete)


class ResponseBudget:
    """The memory for large responses. `taken` is the size of the bodies that clients have not read whole yet.

    A body that is sent to several clients counts once.

    Above `size`, the client that has read nothing for longest is aborted if it has stalled; above twice `size`, in any
    case, and so while memory is short. `on_abort` is called each time, with the name of the limit.
    """

    def __init__(self, size: int, on_abort: Callable[[str], None], memory: MemoryBudget | None = None) -> None:
        self._memory = memory or MemoryBudget()
        self.size, self.taken = size, 0
        self._on_abort = on_abort
        self._unsent: dict[Callable[[], None], tuple[bytes, float]] = {}  # ordered by the client's last read
        self._clients = Counter[int]()  # by the `id` of the body

    def hold(self, abort: Callable[[], None], body: bytes, now: float) -> None:
        """Record that a response is being sent, at its start and before each part. `abort` ends the response."""
        self.release(abort)
        self._unsent[abort] = body, now
        self.taken += 0 if self._clients[id(body)] else len(body)
        self._clients[id(body)] += 1
        is_short = self.taken > MINIMUM_RESPONSE_BYTES and not self._memory.allows(len(body))
        while self.taken > (MINIMUM_RESPONSE_BYTES if is_short else self.size):
            slowest, (_, since) = next(iter(self._unsent.items()))
            is_spared = not is_short and now - since < STALLED_SECONDS and self.taken <= 2 * self.size
            if slowest == abort or is_spared:
                return
            self.release(slowest)
            self._on_abort(MEMORY if is_short else LONG_RESPONSES)
            slowest()

    def release(self, abort: Callable[[], None]) -> None:
        """Forget a response that has ended."""
        if abort in self._unsent:
            body, _ = self._unsent.pop(abort)
            self._clients[id(body)] -= 1
            if not self._clients[id(body)]:
                del self._clients[id(body)]
                self.taken -= len(body)
