"""Limits the memory that large request bodies and responses take, over all connections together.

A body is charged only for the bytes that have arrived, so a client cannot reserve memory by announcing a length.
A complete body is also charged for what it contains: see `handling_bytes`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from typing import Final

import trio
from hypercorn.typing import ASGIReceiveCallable

from slimjobs.core.configuration.parameters import MAX_PARAMETER_BYTES
from slimjobs.core.decide.runs.group_items import MAX_ITEMS
from slimjobs.core.json.sizes import count_contents
from slimjobs.core.node.memory_budget import MemoryBudget
from slimjobs.http.metrics.process import LONG_BODIES, LONG_RESPONSES, MEMORY

SHORT_BYTES: Final = 4 * 1024  # bodies up to this size are always read: all connections together hold little of them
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
MINIMUM_HANDLING_BYTES: Final = BODY_COPIES * MINIMUM_BODY_BYTES  # the reserve of the memory budget covers this
VALUE_BYTES: Final = 130  # a key or value, parsed and then read
RUN_BYTES: Final = 400  # an object may also become a run, as a request and as an event
ADMISSION_SECONDS: Final = 5.0  # how long a complete body waits for the memory of others
ADMISSION_POLL_SECONDS: Final = 0.05


def handling_bytes(body: bytes) -> int:
    """The memory that handling this body may take; 0 if that of any request covers it."""
    if len(body) * VALUE_BYTES <= REQUEST_BYTES:
        return 0
    contents = count_contents(body)
    of_values = VALUE_BYTES * contents.values + RUN_BYTES * min(contents.objects, MAX_ITEMS)
    size = max(BODY_COPIES * len(body), BODY_COPIES // 2 * len(body) + of_values)  # punctuation is not copied
    return size if size > REQUEST_BYTES or len(body) > SHORT_BYTES else 0


def scanning_bytes(body: bytes) -> int:
    """The same for a body from which only a few short values are picked: a decoded copy, and those values."""
    return len(body) + BODY_COPIES * min(len(body), MAX_PARAMETER_BYTES) if len(body) > SHORT_BYTES else 0


class BodyBudget:
    """The memory for request bodies. A request is charged as its body grows, until its response is sent.

    Other tasks get to run between the parsing of complete bodies.
    """

    def __init__(self, budget: int, memory: MemoryBudget | None = None) -> None:
        self.size = budget
        self._memory = memory or MemoryBudget()
        self._free = budget
        self._parsed = self._admitted = 0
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

    async def admit(self, size: int) -> bool:
        """Reserve the memory to handle a complete body. If other bodies have it, wait for them for a while."""
        memory, minimum = self._memory, MINIMUM_HANDLING_BYTES
        deadline = trio.current_time() + ADMISSION_SECONDS
        while self._admitted + size > minimum and not memory.has_room(memory.promised + size - minimum):
            if not memory.promised or trio.current_time() >= deadline:
                memory.record_refusal()
                return False
            await trio.sleep(ADMISSION_POLL_SECONDS)
        self._admitted += size
        memory.promised += size
        return True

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

    def release(self, *, taken: int = 0, admitted: int = 0) -> None:
        """Release the bytes that `take` and `admit` reserved."""
        self._free += taken
        self._admitted -= admitted
        self._memory.promised -= admitted


class BufferedBody:
    """The body of one request. If `budget` is None, the route takes no body, and it is dropped.

    `exceeded` names the limit for which it was refused, and `needed` is the memory for handling it.
    """

    def __init__(self, receive: ASGIReceiveCallable, budget: BodyBudget | None) -> None:
        self._receive = receive
        self._budget = budget
        self._taken = self._admitted = self.needed = 0
        self.exceeded = ""

    async def read(self, limit: int, memory_needed: Callable[[bytes], int] = handling_bytes) -> bytes | None:
        """The body, or its start once that exceeds the limit. None if it is refused, or the client has left."""
        body = await self._collect(limit)
        if body is None or self._budget is None or len(body) > limit:
            return body
        await self._budget.parse_slot(len(body))
        self.needed = memory_needed(body)
        if self.needed and not await self._budget.admit(self.needed):
            self.exceeded = MEMORY
            return None
        self._admitted = self.needed
        return body

    async def _collect(self, limit: int) -> bytes | None:
        body = bytearray()
        while (event := await self._receive())["type"] == "http.request":
            if self._budget is not None:
                body += event["body"]
                if len(body) > SHORT_BYTES:
                    self.exceeded = self._budget.take(len(body) - self._taken)
                    if self.exceeded:
                        return None
                    self._taken = len(body)
            if not event["more_body"] or len(body) > limit:
                return bytes(body)
            del event  # or a stalled client would hold its last chunk twice
        return None

    async def wait_for_disconnect(self) -> None:
        """Drop the rest of a body that is too large, until the client has left."""
        while (await self._receive())["type"] == "http.request":
            pass

    def release_contents(self) -> None:
        """Release the memory for handling the body, when only its bytes are left."""
        if self._budget is not None:
            self._budget.release(admitted=self._admitted)
        self._admitted = 0

    def release(self) -> None:
        """Release the body's share of the budget."""
        if self._budget is not None:
            self._budget.release(taken=self._taken, admitted=self._admitted)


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
