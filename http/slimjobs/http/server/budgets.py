"""Limits the memory that large request bodies and responses take, over all connections together.

A body is charged only for the bytes that have arrived, so a client cannot reserve memory by announcing a length.
These bytes wait for clients, so they are taken back when others need them.
Handling a complete body needs a reservation.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable
from contextlib import nullcontext
from functools import cached_property
from typing import Final

import trio
from hypercorn.typing import ASGIReceiveCallable, HTTPRequestEvent

from slimjobs.core.addresses import host_of
from slimjobs.core.configuration.fields.parameters import MAX_PARAMETER_BYTES
from slimjobs.core.decide.runs.group_items import MAX_ITEMS
from slimjobs.core.json.memory_cost import SMALL_SIZE, Shape, cost, shape_of_json
from slimjobs.core.node.memory.budget import MemoryBudget
from slimjobs.core.node.memory.reservations import current_reservation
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


def handling_bytes(body: bytes) -> int:
    """What to reserve for a body that is parsed whole. No more than `MAX_ITEMS` of its objects become runs."""
    shape = shape_of_json(body)
    return cost(shape._replace(objects=min(shape.objects, MAX_ITEMS)))


def scanning_bytes(body: bytes) -> int:
    """What to reserve for the body of a hook. A form is copied once, and only the parameters are decoded."""
    return len(body) + cost(Shape(min(len(body), MAX_PARAMETER_BYTES)))


class BodyBudget:
    """The memory for request bodies. A request is charged as its body grows, until its response is sent.

    Other tasks get to run between the parsing of complete bodies.
    """

    def __init__(self, budget: int, memory: MemoryBudget | None = None) -> None:
        self.size = budget
        self._memory = memory or MemoryBudget()
        self.taken = self._parsed = 0
        self._by_host = Counter[str]()
        self._uploads: dict[BufferedBody, None] = {}  # the unfinished ones, ordered by their last bytes
        self._parse_lock = trio.Lock()
        self._slice_begun = trio.Event()
        self._slice_begun.set()

    def take(self, body: BufferedBody, size: int) -> None:
        """Charge an upload for `size` more bytes. While they do not fit, abort uploads of the host that holds the most.

        Of that host's uploads, the one that has been silent for longest goes first. The last candidate is this upload
        itself.
        """
        self._uploads.pop(body, None)
        self._uploads[body] = None
        while limit := self._exceeded_limit(size):
            aborted = max(self._uploads, key=lambda each: self._by_host[each.host])
            aborted.abort(limit)
            if aborted is body:
                return
        self.taken += size
        self._by_host[body.host] += size
        body.taken += size

    def _exceeded_limit(self, size: int) -> str:
        if self.taken + size > self.size:
            return LONG_BODIES
        return MEMORY if self.taken + size > MINIMUM_BODY_BYTES and not self._memory.allows(size) else ""

    def finish(self, body: BufferedBody) -> None:
        """An upload has ended, and can no longer be aborted."""
        self._uploads.pop(body, None)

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

    def release(self, body: BufferedBody) -> None:
        """Release the bytes of a body."""
        self.finish(body)
        if body.taken:
            self.taken -= body.taken
            self._by_host[body.host] -= body.taken
            body.taken = 0
            if not self._by_host[body.host]:
                del self._by_host[body.host]


class BufferedBody:
    """The body of one request from this address. If `budget` is None, the route takes no body, and it is dropped.

    `exceeded` names the limit for which it was refused, and `needed` is the memory for handling it.
    A body that `has_arrived` is read without a cancel scope, since nothing waits.
    """

    def __init__(
        self, receive: ASGIReceiveCallable, budget: BodyBudget | None, address: str = "", *, has_arrived: bool = False
    ) -> None:
        self._receive = receive
        self._budget = budget
        self._address = address
        self._upload = None if has_arrived else trio.CancelScope()
        self.taken = self.needed = 0
        self.exceeded = ""

    @cached_property
    def host(self) -> str:
        """Whose share of the budget it counts towards."""
        return host_of(self._address)

    @property
    def has_timed_out(self) -> bool:
        """Whether the body did not arrive within the time that `read` gave it."""
        return self._upload is not None and self._upload.cancelled_caught and not self.exceeded

    # Every stalled upload holds this coroutine, and would hold each one that it calls.
    async def read(
        self, limit: int, memory_needed: Callable[[bytes], int] = handling_bytes, seconds: float = math.inf
    ) -> bytes | None:
        """The body, or its start once that exceeds the limit. None if it is refused or late, or the client has left.

        Call it only once.
        """
        collected, is_complete = bytearray(), False
        if self._upload is not None:
            self._upload.deadline = trio.current_time() + seconds
        with self._upload or nullcontext():
            while not (is_complete or self.exceeded):
                if (event := await self._receive())["type"] != "http.request" or self.exceeded:
                    return None
                is_complete = self._add(event, collected, limit)
                del event  # or a stalled client would hold its last chunk twice
        if self.exceeded or not is_complete:
            return None
        body = bytes(collected)
        del collected
        if self._budget is None or len(body) > limit:
            return body
        await self._budget.parse_slot(len(body))
        if len(body) > SMALL_SIZE:
            self.needed = memory_needed(body)
            if not await current_reservation().reserve(self.needed):
                self.exceeded = MEMORY
                return None
        return body

    def _add(self, event: HTTPRequestEvent, collected: bytearray, limit: int) -> bool:
        """Add a chunk, and charge the budget for it. Returns whether it is the last one to read."""
        is_last = not event["more_body"]
        if self._budget is not None:
            collected += event["body"]
            is_last |= len(collected) > limit
            if len(collected) > SHORT_BYTES:
                self._budget.take(self, len(collected) - self.taken)
            if is_last:
                self._budget.finish(self)
        return is_last

    def abort(self, limit: str) -> None:
        """Refuse the unfinished upload because of this limit."""
        self.exceeded = limit
        self.release()
        if self._upload is not None:
            self._upload.cancel()

    async def wait_for_disconnect(self) -> None:
        """Drop what is left of the body, until the client has left."""
        while (await self._receive())["type"] == "http.request":
            pass

    def release(self) -> None:
        """Release the body's share of the budget."""
        if self._budget is not None:
            self._budget.release(self)


class ResponseBudget:
    """The memory for large responses. `taken` is the size of the bodies that clients have not read whole yet.

    A body that is sent to several clients counts once.

    When `taken` exceeds `size`, the client that has read nothing for longest is aborted if it has stalled. Above twice
    `size`, or while memory is short, it is aborted even if it has not stalled. `on_abort` is called each time, with the
    name of the limit.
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
