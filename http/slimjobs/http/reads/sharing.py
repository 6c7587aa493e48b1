"""Builds a response once for all equal requests.

A request may take another's response in two cases, and is linearizable in both:

- Building it began after the request arrived, and did not rely on a read index below the request's.
- It reflects a read index that was confirmed after the request arrived, and the history's revision at that arrival.

A response also has parts that are not in the log, such as problems and estimated times. So the second case lasts only
`MAX_AGE_SECONDS`.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Awaitable, Callable, Hashable, Iterator
from contextlib import contextmanager
from typing import Final, NamedTuple

import trio

from slimjobs.core.decide.errors import Refusal
from slimjobs.core.node.memory.budget import REQUEST_MARGIN_BYTES, MemoryBudget
from slimjobs.core.node.service import NodeService
from slimjobs.http.problems import plain_problem, refusal_response
from slimjobs.http.reads.turns import Turns
from slimjobs.http.responses import HttpResponse, StreamingResponse
from slimjobs.http.server.client_stream import HALF_CLOSED_SECONDS

MAX_AGE_SECONDS: Final = 1.0
CACHE_BYTES: Final = 2 << 20
ENTRY_BYTES: Final = 2048
"""What a cached response takes besides its body and its request's text."""

COMMAND_SECONDS: Final = 1.0
"""For this long after a command, more commands are expected, so reads pause after each large response."""

BUSY: Final = "This node has too many reads to serve this one in time. Try again, or ask another node."

Build = Callable[[int | None], Awaitable[HttpResponse | StreamingResponse]]
"""Builds a response. It gets the read index of the waiting requests, if all have one, and need not ask for another."""


class Read(NamedTuple):
    """Identifies equal requests: all that a response depends on, besides the state.

    `rights` are those of the caller, and `request` is the request as text.
    """

    route: str
    has_role: bool
    stale: bool
    path: str
    request: bytes
    rights: Hashable


class _Moment(NamedTuple):
    """A time, and the revision of the history at that time."""

    time: float
    revision: int


class _Built(NamedTuple):
    response: HttpResponse
    began: _Moment
    ended: float
    read_index: float

    def serves(self, arrived: _Moment, index: float) -> bool:
        """Whether a request that arrived at this time may take this response.

        `index` is the request's read index, or infinite if it has none.
        """
        if arrived.time < self.began.time and self.read_index >= index:
            return True
        is_recent = arrived.time < self.ended + MAX_AGE_SECONDS and arrived.revision <= self.began.revision
        return is_recent and self.response.status == 200 and (self.response.index or 0) >= index


class _EqualRequests:
    """The equal requests in progress. Only one at a time builds a response; the others take it if it `serves` them."""

    def __init__(self) -> None:
        self.count = 0
        self.read_index = 0.0  # the highest of theirs; infinite once a request without one has joined
        # Not a lock, which would release only one waiting request in each pass of the event loop.
        self.building: trio.Event | None = None
        self.last: _Built | None = None

    @contextmanager
    def build(self) -> Iterator[None]:
        """Make the other requests wait during the block."""
        self.building = ended = trio.Event()
        try:
            yield
        finally:
            self.building = None
            ended.set()


class _Cache:
    """The latest responses, oldest first. It keeps nothing while memory is short."""

    def __init__(self, memory: MemoryBudget, max_bytes: int) -> None:
        self._memory, self._max_bytes = memory, max_bytes
        self._entries: dict[Read, tuple[_Built, int]] = {}
        self._size = 0

    def get(self, read: Read) -> _Built | None:
        entry = self._entries.get(read)
        return None if entry is None else entry[0]

    def put(self, read: Read, built: _Built) -> None:
        has_room = self._memory.limit is None or self._memory.free() >= self._max_bytes + REQUEST_MARGIN_BYTES
        size = ENTRY_BYTES + len(read.path) + len(read.request) + len(built.response.body)
        self._remove(read)
        if size <= self._max_bytes:
            self._entries[read] = built, size
            self._size += size
        while self._entries:
            oldest, (entry, _) = next(iter(self._entries.items()))
            if has_room and self._size <= self._max_bytes and built.ended < entry.ended + MAX_AGE_SECONDS:
                break
            self._remove(oldest)

    def _remove(self, read: Read) -> None:
        if (entry := self._entries.pop(read, None)) is not None:
            self._size -= entry[1]


class SharedReads:
    """The reads of one node. Set `last_command_at` whenever it gets a command."""

    def __init__(self, service: NodeService, memory: MemoryBudget, cache_bytes: int = CACHE_BYTES) -> None:
        self.last_command_at = -math.inf
        self._service = service
        self._cache = _Cache(memory, cache_bytes)
        self._in_progress: dict[Read, _EqualRequests] = {}
        # External callers cannot use up the turns of internal ones. Stale reads never wait behind those for a leader.
        self._turns: defaultdict[tuple[str, bool, bool], Turns] = defaultdict(Turns)

    async def respond(self, read: Read, build: Build, has_left: Callable[[], bool]) -> HttpResponse | StreamingResponse:
        """The response of an equal request, or else that of `build`. `has_left` says whether the client has closed."""
        arrived, index = self._now(), math.inf
        turns, cached = self._turns[read.route, read.has_role, read.stale], self._cache.get(read)
        # The read index is also fetched before waiting for a turn or for an equal request, so that the time spent
        # waiting for a leader does not count as overload.
        may_share = read in self._in_progress or (cached is not None and cached.serves(arrived, self._service.settled))
        if may_share or turns.must_wait:
            if not (may_share or read.stale):
                await turns.gather()
            confirmed = self._service.settled if read.stale else await self._service.read_index()
            if isinstance(confirmed, Refusal):
                return refusal_response(confirmed, read.path)
            index = confirmed
            if (cached := self._cache.get(read)) is not None and cached.serves(arrived, index):
                return cached.response
        equal = self._in_progress.get(read) or self._in_progress.setdefault(read, _EqualRequests())
        equal.count += 1
        equal.read_index = max(equal.read_index, index)
        try:
            while equal.last is None or not equal.last.serves(arrived, index):
                if equal.building is None:
                    # Streams are not shared, so equal requests for one wait in line, perhaps long after a disconnect.
                    if trio.current_time() >= arrived.time + HALF_CLOSED_SECONDS and has_left():
                        return _busy(read)
                    with equal.build():
                        return await self._build(read, build, has_left, turns, equal)
                await equal.building.wait()
            return equal.last.response
        finally:
            equal.count -= 1
            if not equal.count:
                del self._in_progress[read]

    async def _build(
        self, read: Read, build: Build, has_left: Callable[[], bool], turns: Turns, equal: _EqualRequests
    ) -> HttpResponse | StreamingResponse:
        waits = turns.must_wait
        has_turn = await turns.take()
        try:
            # A client that has closed only its sending side looks the same, so it is served unless there is overload.
            if waits and has_left():
                return _busy(read)
            began, read_index = self._now(), equal.read_index
            response = await build(None if read_index == math.inf else int(read_index)) if has_turn else _busy(read)
            if isinstance(response, HttpResponse):
                equal.last = built = _Built(response, began, trio.current_time(), read_index)
                if response.status == 200:
                    self._cache.put(read, built)
                if began.time < self.last_command_at + COMMAND_SECONDS:
                    turns.pause_after(len(response.body), built.ended - began.time)
            return response
        finally:
            if has_turn:
                turns.release()

    def _now(self) -> _Moment:
        return _Moment(trio.current_time(), self._service.history.revision)


def _busy(read: Read) -> HttpResponse:
    return plain_problem(503, BUSY, read.path, ((b"retry-after", b"1"),))
