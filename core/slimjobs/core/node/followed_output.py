"""Follows the output of attempts whose pods are being deleted, and keeps its last bytes until the machine reads them.

A kubelet removes a container's log about a second after the exit, but a stream that is already open gets all of it.
Nothing announces an eviction by the kubelet itself, so that output is read after the pod's end, and may be gone.

Each attempt takes one connection and its kept bytes. Connections are opened only into free memory, and closed when it
runs short. All streams share one rate limit, so that a job which prints without a pause cannot occupy the node.
"""

from __future__ import annotations

from collections import deque
from collections.abc import AsyncIterator
from contextlib import suppress
from typing import Final

import trio

from slimjobs.core.node.memory.budget import REQUEST_MARGIN_BYTES, MemoryBudget
from slimjobs.core.node.output_tail import output_read, read_output_tail, usual_lines
from slimjobs.core.ports import Orchestrator, OutputMissing, OutputUnavailable
from slimjobs.core.supervisor.output_reads import MAX_CONCURRENT_READS, FollowOutput, OutputRead, ReadOutput
from slimjobs.eventlog.events.runs import RunId

MIN_EARLIER_LINES: Final = 500
"""A stream begins at least this many lines before the end. More would delay the streams of the other pods."""

SKIP_BYTES: Final = 1 << 20
"""After this much new output, a stream is replaced by one that begins near the end, since it may have fallen behind."""

RENEW_SECONDS: Final = 120.0
"""A stream that is silent for so long is replaced too, since a load balancer may have dropped it without notice."""

CHUNK_SECONDS: Final = 0.002
"""The pause before each chunk. Streams take their pauses one after another, which limits their combined rate."""

INITIAL_RETRY_SECONDS, MAX_RETRY_SECONDS = 0.5, 30.0

SILENCE_SECONDS, CATCH_UP_SECONDS = 5.0, 30.0
"""A read waits for its stream to end.

It gives up after `SILENCE_SECONDS` without data, or `CATCH_UP_SECONDS` in all.
"""

STREAM_BYTES, OPENING_SECONDS = 160 << 10, 2.0
"""The memory that a stream with TLS takes, and how long that is set aside for a new stream.

After that time, the measurement of the process includes the stream.
"""

RECORD_COPIES: Final = 4
"""How many copies of the kept bytes are set aside: their record goes to the log, to the peers and to the history."""

MARGIN_BYTES: Final = REQUEST_MARGIN_BYTES + (1 << 20)
"""Streams are closed when less memory than this is free. That happens before the node refuses requests."""

INCOMPLETE: Final = b"\n[... the rest of the output could not be read ...]\n"


class _Tail:
    """The last bytes of one stream, and how much it has delivered."""

    def __init__(self, request: FollowOutput) -> None:
        self._max_bytes = request.max_bytes
        self.earlier_lines = max(MIN_EARLIER_LINES, usual_lines(request.max_bytes))
        self.content = b""
        self._lines = self._new_bytes = 0

    def add(self, chunk: bytes) -> None:
        self.content = (self.content + chunk)[-self._max_bytes - 1 :]
        if self._lines >= self.earlier_lines:
            self._new_bytes += len(chunk)
        self._lines += chunk.count(b"\n")

    @property
    def may_lag(self) -> bool:
        return self._new_bytes > SKIP_BYTES

    @property
    def may_be_short(self) -> bool:
        """Whether the tail is below its byte limit only because the stream began too few lines before the end."""
        return len(self.content) <= self._max_bytes and self._lines + 1 >= self.earlier_lines


class _Follower:
    """One followed attempt. `is_complete`: its stream has reached the attempt's end."""

    def __init__(self, request: FollowOutput) -> None:
        self.request = request
        self.tail = _Tail(request)
        self.is_complete = False
        self.scope = trio.CancelScope()
        self.has_stream = False
        self.progress = trio.lowlevel.ParkingLot()
        """Wakes its waiters after each chunk, and when the stream has ended."""

    async def catch_up(self) -> None:
        """Wait for the rest of the stream, as long as it keeps arriving."""
        with trio.move_on_after(CATCH_UP_SECONDS), suppress(trio.TooSlowError):
            while self.has_stream:
                with trio.fail_after(SILENCE_SECONDS):
                    await self.progress.park()

    def result(self, request: ReadOutput) -> OutputRead:
        content = self.tail.content + (b"" if self.is_complete else INCOMPLETE)
        lacks_start = self.tail.may_be_short or len(self.tail.content) > self.request.max_bytes
        return output_read(request, content, lacks_start=lacks_start)


class OutputFollowers:
    """Carries out `FollowOutput`, `StopFollowing`, and the reads of followed attempts."""

    def __init__(self, orchestrator: Orchestrator, memory: MemoryBudget) -> None:
        self._orchestrator = orchestrator
        self._memory = memory
        self._followers: dict[RunId, _Follower] = {}
        self._streams = 0
        self._opened_at: deque[float] = deque()
        self._pace = trio.Lock()

    def start(self, request: FollowOutput, nursery: trio.Nursery) -> None:
        """Follow an attempt until `stop`."""
        follower = self._followers[request.run] = _Follower(request)
        nursery.start_soon(self._follow, follower)

    def stop(self, run: RunId) -> None:
        """Close the stream of this run, and drop its output."""
        self._followers.pop(run).scope.cancel()

    async def read(self, request: ReadOutput) -> OutputRead:
        """Execute a `ReadOutput`. If the stream has not delivered all that is wanted, the pod may still have it."""
        follower = self._followers.get(request.run) if request.is_followed else None
        if follower is None:
            return await read_output_tail(self._orchestrator, request)
        await follower.catch_up()
        if follower.is_complete and not follower.tail.may_be_short:
            return follower.result(request)
        direct = await read_output_tail(self._orchestrator, request)
        has_output = follower.is_complete or follower.tail.content
        return follower.result(request) if has_output and not direct.output else direct

    async def _follow(self, follower: _Follower) -> None:
        pause = INITIAL_RETRY_SECONDS
        with follower.scope, suppress(OutputMissing):
            while not follower.is_complete:
                before = follower.tail
                if self._may_open():
                    await self._try_stream(follower)
                    pause = min(2 * pause, MAX_RETRY_SECONDS) if follower.tail is before else INITIAL_RETRY_SECONDS
                await trio.sleep(pause)

    def _may_open(self) -> bool:
        while self._opened_at and self._opened_at[0] < trio.current_time() - OPENING_SECONDS:
            self._opened_at.popleft()
        held = (each for each in self._followers.values() if each.has_stream or each.tail.content)
        records = RECORD_COPIES * sum(each.request.max_bytes for each in held)
        return self._has_memory(self._streams + 1, records + STREAM_BYTES * (len(self._opened_at) + 1))

    # The first `MAX_CONCURRENT_READS` streams are always allowed, since they fit into the reserve like ordinary reads.
    def _has_memory(self, streams: int, growth: int = 0) -> bool:
        needed = MARGIN_BYTES + growth
        return streams <= MAX_CONCURRENT_READS or self._memory.limit is None or self._memory.free(needed) >= needed

    async def _try_stream(self, follower: _Follower) -> None:
        """Read until the attempt ends, the stream breaks or memory is short. Raises `OutputMissing`."""
        self._streams += 1
        self._opened_at.append(trio.current_time())
        follower.has_stream = True
        try:
            with suppress(OutputUnavailable):
                await self._read_stream(follower)
        finally:
            self._streams -= 1
            follower.has_stream = False
            follower.progress.unpark_all()

    async def _read_stream(self, follower: _Follower) -> None:
        chunks, may_skip = await self._open(follower), True
        while self._has_memory(self._streams):
            async with self._pace:
                await trio.sleep(CHUNK_SECONDS)
            with trio.move_on_after(RENEW_SECONDS) as silence:
                try:
                    follower.tail.add(await anext(chunks))
                except StopAsyncIteration:
                    follower.is_complete = True
                    return
                follower.progress.unpark_all()
            if silence.cancelled_caught or (may_skip and follower.tail.may_lag):
                try:
                    chunks = await self._open(follower)
                except OutputMissing:  # the pod may be gone, and then only the old stream has the rest
                    may_skip = False

    async def _open(self, follower: _Follower) -> AsyncIterator[bytes]:
        """A new stream. Its first chunk replaces the follower's tail."""
        request, tail = follower.request, _Tail(follower.request)
        chunks = self._orchestrator.output(request.name, request.uid, request.attempt, tail.earlier_lines, True)
        with trio.move_on_after(RENEW_SECONDS):
            tail.add(await anext(chunks, b""))
        if tail.content:
            follower.tail = tail
        return chunks
