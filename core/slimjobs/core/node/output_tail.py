"""Reads the last bytes of an attempt's output through the orchestrator's port, in bounded time and memory.

The port, like Kubernetes and every released runner, counts a tail in lines. So this requests as many lines as usually
fill the limit, and once more if they were too short.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from typing import Final

import trio

from slimjobs.core.ports import Orchestrator, OutputMissing, OutputUnavailable
from slimjobs.core.supervisor.output_reads import OutputRead, ReadOutput
from slimjobs.core.terminal_text import end_of_output

READ_SECONDS: Final = 10.0
SHORT_LINE_BYTES: Final = 32
MAX_ERROR_CHARACTERS: Final = 500


async def read_output_tail(orchestrator: Orchestrator, request: ReadOutput) -> OutputRead:
    """Execute a `ReadOutput`. Failures are part of the result."""
    limit, tail = request.max_bytes, b""
    try:
        with trio.fail_after(READ_SECONDS):
            for lines in (usual_lines(limit), limit + 1):
                chunks = orchestrator.output(request.name, request.uid, request.attempt, lines, False)
                tail = await _last_bytes(chunks, limit + 1)
                if len(tail) > limit or tail.count(b"\n") + 1 < lines:
                    break
    except trio.TooSlowError:
        return OutputRead(request, error=f"it could not be read within {READ_SECONDS:g} s", may_retry=True)
    except OutputMissing as missing:
        error = str(missing)[:MAX_ERROR_CHARACTERS].encode(errors="replace").decode() or "it does not exist"
        return OutputRead(request, error=error, may_retry=isinstance(missing, OutputUnavailable))
    return output_read(request, tail)


def usual_lines(max_bytes: int) -> int:
    """How many lines to request so that they usually exceed `max_bytes`."""
    return max_bytes // SHORT_LINE_BYTES + 2


def output_read(request: ReadOutput, tail: bytes, *, lacks_start: bool = False) -> OutputRead:
    """The result for an output that ends with these bytes. It is truncated if they exceed the limit."""
    is_truncated = lacks_start or len(tail) > request.max_bytes
    return OutputRead(request, end_of_output(tail, request.max_bytes), truncated=is_truncated)


async def _last_bytes(chunks: AsyncIterator[bytes], count: int) -> bytes:
    tail = b""
    async for chunk in chunks:
        tail = (tail + chunk[-count:])[-count:]
    return tail
