"""Prints the lines of all attempts as JSON, for a log collector (`SlimFaas__ForwardOutput`).

It follows the attempts' files like any other reader, so it gets masked text and never slows a job down. The files are
its buffer. Lines are dropped and counted only after they have waited for `PATIENCE_SECONDS`.
"""

from __future__ import annotations

import os
import re
import select
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple

import msgspec
import structlog
import trio

from slimjobs.core.orchestrators.process.executor import LiveAttempt
from slimjobs.core.orchestrators.process.outputs.directory import Outputs
from slimjobs.core.orchestrators.process.outputs.reading import OutputStream
from slimjobs.core.orchestrators.process.outputs.tracks import RingFile
from slimjobs.core.orchestrators.process.states import RunObject
from slimjobs.core.ports import OutputMissing
from slimjobs.core.ports.output import OutputItem, OutputPart, OutputPosition, OutputQuery, OutputSelection
from slimjobs.eventlog.events.runs import run_id_text
from slimjobs.eventlog.utc import utc_millis

_log = structlog.get_logger("slimjobs.runner")

PATIENCE_SECONDS: Final = 5.0
CLOSE_SECONDS: Final = 2.0

MAX_LINE_BYTES: Final = 64 * 1024
"""An unfinished line is printed in pieces once it has reached this length."""

_TIME: Final = re.compile(rb"[0-9-]{10}T[0-9:.]{12}Z ")
_LAST_CHARACTER: Final = re.compile(rb"[^\x80-\xbf]?[\x80-\xbf]{0,3}\Z")


class LineSource(NamedTuple):
    """The fields that all lines of an attempt have."""

    job: str
    run: str
    attempt: int


class OutputForwarder:
    """Writes to the descriptor `fd`, in tasks of the nursery."""

    def __init__(self, nursery: trio.Nursery, outputs: Outputs, fd: int, now_ms: Callable[[], int]) -> None:
        self._nursery, self._outputs, self._fd, self._now_ms = nursery, outputs, fd, now_ms
        self._send, self._receive = trio.open_memory_channel[tuple[LineSource, bytes]](0)
        self._is_stalled = False
        self._dropped_lines = 0
        self._has_failed = False
        self._ended = trio.Event()
        nursery.start_soon(self._write_all)

    @asynccontextmanager
    async def forwarding(self, run: RunObject, attempt: LiveAttempt) -> AsyncIterator[None]:
        """Forward the output of an attempt that runs during the block. After it, the files may be removed."""
        start = await trio.to_thread.run_sync(_written_bytes, self._outputs.path(run.uid, attempt.number))
        selection = OutputSelection(OutputPosition(start), timestamps=True)
        query = OutputQuery(run.name, run.uid, follow=True, selection=selection)
        items = OutputStream(partial(self._outputs.open, run.uid, attempt.number), query, attempt)
        source, opened = LineSource(run.job, run_id_text(run.run), attempt.number), trio.Event()
        self._nursery.start_soon(self._follow, source, items, self._send.clone(), opened)
        yield
        await opened.wait()

    async def close(self) -> None:
        """Wait a little for the last lines."""
        self._send.close()
        with trio.move_on_after(CLOSE_SECONDS):
            await self._ended.wait()

    async def _follow(
        self,
        source: LineSource,
        items: AsyncIterator[OutputItem],
        channel: trio.MemorySendChannel[tuple[LineSource, bytes]],
        opened: trio.Event,
    ) -> None:
        async def send(lines: bytes) -> None:
            if not self._is_stalled:
                with trio.move_on_after(PATIENCE_SECONDS):
                    return await channel.send((source, lines))
                self._is_stalled = True
            self._dropped_lines += lines.count(b"\n") + 1
            return None

        rest = b""
        with channel:
            with suppress(OutputMissing):
                async for item in items:
                    if not isinstance(item, OutputPart) or not item.content:
                        continue
                    opened.set()
                    lines, line_end, rest = (rest + item.content).rpartition(b"\n")
                    if line_end:
                        await send(lines)
                    if len(rest) >= MAX_LINE_BYTES:
                        piece, rest = _cut(rest)
                        await send(piece)
            opened.set()
            if rest:
                await send(rest)

    async def _write_all(self) -> None:
        thread = trio.CapacityLimiter(1)

        async def write(records: Iterator[dict[str, object]]) -> None:
            await trio.to_thread.run_sync(self._write, records, abandon_on_cancel=True, limiter=thread)

        async for source, lines in self._receive:
            unwritten = lines.count(b"\n") + 1
            try:
                await write(self._records(source, lines))
                while unwritten := self._dropped_lines:
                    self._dropped_lines, self._is_stalled = 0, False
                    await write(iter([{"time": utc_millis(self._now_ms()), "dropped_lines": unwritten}]))
                    _log.warning("standard output did not take all forwarded lines", dropped_lines=unwritten)
                self._has_failed = False
            except OSError as error:
                self._dropped_lines += unwritten
                if not self._has_failed:
                    _log.error("cannot forward output", error=str(error))
                self._has_failed = True
            self._is_stalled = False
        self._ended.set()

    def _records(self, source: LineSource, lines: bytes) -> Iterator[dict[str, object]]:
        fields, now = source._asdict(), utc_millis(self._now_ms())
        for line in lines.split(b"\n"):
            time = _time_of(line)  # the marker of a gap has none
            yield {"time": time[:-1].decode() or now, **fields, "line": line[len(time) :].decode(errors="replace")}

    # A pipe does not split a write of up to PIPE_BUF, so log messages in the same pipe do not land inside a line.
    def _write(self, records: Iterator[dict[str, object]]) -> None:
        pending = b""
        for record in records:
            line = msgspec.json.encode(record) + b"\n"
            if len(pending) + len(line) > select.PIPE_BUF:
                self._flush(pending)
                pending = b""
            pending += line
        self._flush(pending)

    def _flush(self, content: bytes) -> None:
        while content:
            try:
                content = content[os.write(self._fd, content) :]
            except BlockingIOError:
                select.select([], [self._fd], [])


def _written_bytes(output: Path) -> int:
    """The position from which to forward. It is above 0 only for an adopted container.

    The former runner has already forwarded that container's earlier lines.
    """
    try:
        return RingFile(output).extent().end
    except OSError:
        return 0


def _time_of(line: bytes) -> bytes:
    return time[0] if (time := _TIME.match(line)) else b""


def _cut(line: bytes) -> tuple[bytes, bytes]:
    """Split off the last character, which may be incomplete. Both pieces have the line's time."""
    last = _LAST_CHARACTER.search(line, len(line) - 4)
    assert last is not None
    return line[: last.start()], _time_of(line) + last[0]
