"""Reads the last bytes of an attempt's output through the orchestrator's port, in bounded time and memory.

The port, like Kubernetes and every released runner, counts a tail in lines. So this requests as many lines as usually
fill the limit, and once more if they were too short. If a crash's stack fills the limit, it reads further back for the
message.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import suppress
from typing import Final

import trio

from slimjobs.core.ports import Orchestrator, OutputMissing, OutputUnavailable
from slimjobs.core.supervisor.output_reads import OutputRead, ReadOutput
lazy from slimjobs.core.error_lines import end_with_message, lacks_message

READ_SECONDS: Final = 10.0
SHORT_LINE_BYTES: Final = 32
MAX_ERROR_CHARACTERS: Final = 500

MAX_STACK_BYTES: Final = 128 * 1024
"""Java prints 1,024 frames of about 100 bytes for a stack overflow."""


async def read_output_tail(orchestrator: Orchestrator, request: ReadOutput) -> OutputRead:
    """Execute a `ReadOutput`. Failures are part of the result."""
    try:
        with trio.fail_after(READ_SECONDS):
            tail = await _read_end(orchestrator, request, request.max_bytes)
    except trio.TooSlowError:
        return OutputRead(request, error=f"it could not be read within {READ_SECONDS:g} s", may_retry=True)
    except OutputMissing as missing:
        error = str(missing)[:MAX_ERROR_CHARACTERS].encode(errors="replace").decode() or "it does not exist"
        return OutputRead(request, error=error, may_retry=isinstance(missing, OutputUnavailable))
    if len(tail) > request.max_bytes and lacks_message(tail):
        with trio.move_on_after(READ_SECONDS), suppress(OutputMissing):  # the end alone is better than nothing
            tail = await _read_end(orchestrator, request, MAX_STACK_BYTES)
    return output_read(request, tail)


async def _read_end(orchestrator: Orchestrator, request: ReadOutput, limit: int) -> bytes:
    """The last `limit` bytes, and one more if there is one."""
    tail = b""
    for lines in (usual_lines(limit), limit + 1):
        chunks = orchestrator.output(request.name, request.uid, request.attempt, lines, False)
        tail = await _last_bytes(chunks, limit + 1)
        if len(tail) > limit or tail.count(b"\n") + 1 < lines:
            break
    return tail


def usual_lines(max_bytes: int) -> int:
    """How many lines to request so that they usually exceed `max_bytes`."""
    return max_bytes // SHORT_LINE_BYTES + 2


def output_read(request: ReadOutput, tail: bytes, *, lacks_start: bool = False) -> OutputRead:
    """The result for an output that ends with these bytes. It is truncated if they exceed the limit."""
    if len(tail) <= request.max_bytes:
        return OutputRead(request, tail, truncated=lacks_start)
    return OutputRead(request, end_with_message(tail[-MAX_STACK_BYTES:], request.max_bytes), truncated=True)


async def _last_bytes(chunks: AsyncIterator[bytes], count: int) -> bytes:
    tail = b""
    async for chunk in chunks:
        tail = (tail + chunk[-count:])[-count:]
    return tail
