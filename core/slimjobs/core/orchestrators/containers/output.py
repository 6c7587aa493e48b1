"""Copies a container's output from the engine into the attempt's file.

Live output comes from Docker as a followed stream. Podman's stream drops lines of a burst, so Podman is polled. Both
may miss the last lines, so the rest is requested after the exit, as it is after a broken connection. The engine rotates
its files, so a position is a timestamp, not an offset.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from itertools import groupby
from pathlib import Path
from typing import Final

import trio

from slimjobs.core.orchestrators.containers import engine
from slimjobs.core.orchestrators.containers.log_frames import ROTATED, OutputDecoder, TimedText, loss
from slimjobs.core.orchestrators.process.guard.output import HAS_LOSS, MARK_INTERVAL_MS, TimedOutput
from slimjobs.core.orchestrators.process.outputs.directory import OutputFiles, times_path
from slimjobs.core.orchestrators.process.outputs.reading import Marks

_FLOOD_PAUSE_SECONDS: Final = 0.02
"""The pause between reads of live output that has exceeded its limit. It leaves processor time to the node."""

_POLL_PAUSE_FACTOR: Final = 4
"""Podman reads its whole file for each poll. The pause after a poll is this many times as long as the poll."""

_MAX_POLL_PAUSE_SECONDS: Final = 30.0


class _Adoption:
    """Drops what a former runner has already copied, since the engine sends its log from the start again. Blocks."""

    def __init__(self, files: OutputFiles) -> None:
        marks = Marks(files.times())
        self.flags = marks.flags
        self._text = files.text
        self._first_ms = marks[0].at_ms if marks.are_complete else None
        self._last_ms = marks[-1].at_ms if marks else 0
        self._bytes_to_skip = files.text.extent().end
        self._skip_before_ms = 0
        self._is_checked = not self._bytes_to_skip

    def new_texts(self, texts: Iterable[TimedText]) -> Iterator[TimedText]:
        for text in texts:
            if text.is_loss:
                self._skip_by_time()
                yield text
                continue
            if not self._is_checked and not self._is_same_start(text):
                self._skip_by_time()
                yield loss(ROTATED)
            self._is_checked = True
            skipped = min(self._bytes_to_skip, len(text.content))
            self._bytes_to_skip -= skipped
            if text.at_ms is None or text.at_ms >= self._skip_before_ms:
                self._skip_before_ms = 0
                yield text._replace(content=text.content[skipped:])

    def _is_same_start(self, text: TimedText) -> bool:
        is_same_text = text.content.startswith(self._text.read(0, len(text.content)))
        return is_same_text and self._first_ms in (None, text.at_ms) and not self.flags & HAS_LOSS

    def _skip_by_time(self) -> None:
        """Skip old output by time instead of by bytes, because a loss makes the byte counts differ.

        Only the lines from the time of the last mark can then be copied twice.
        """
        if self._bytes_to_skip:
            self._bytes_to_skip, self._skip_before_ms, self._is_checked = 0, self._last_ms, True


class OutputCopy:
    """The copy of one container's output. It continues a former runner's copy. Creating it blocks."""

    def __init__(self, path: Path, limit: int, flags: int, secrets: list[bytes], on_output: Callable[[], None]) -> None:
        self._adoption = None
        with suppress(OSError):
            self._adoption = _Adoption(OutputFiles(path, times_path(path)))
            flags = self._adoption.flags
        self._file = TimedOutput(bytes(path), bytes(times_path(path)), limit, flags=flags)
        self._decoder = OutputDecoder(secrets)
        self._on_output = on_output

    async def follow(self, client: engine.Engine, container: str) -> None:
        """Copy the output of a running container, for ever. Cancelling this loses nothing."""
        while True:
            began_at, pause = trio.current_time(), 0.0
            with suppress(engine.EngineError):
                await self._read(client, container, is_live=True)
                if client.is_podman:
                    await self._write(self._decoder.confirm_last())
                    pause = min(_POLL_PAUSE_FACTOR * (trio.current_time() - began_at), _MAX_POLL_PAUSE_SECONDS)
            await trio.sleep(max(pause, engine.RETRY_SECONDS))

    async def read_rest(self, client: engine.Engine, container: str) -> None:
        """Copy what is new after the exit. Raises `EngineError`, and can then be repeated."""
        await self._read(client, container, is_live=False)

    async def finish(self, error: str = "") -> None:
        """Write the end of the output, and the error if the rest could not be read."""
        await self._write(self._decoder.finish() + ([loss(error)] if error else []))

    def close(self) -> None:
        self._file.close()

    async def _read(self, client: engine.Engine, container: str, *, is_live: bool) -> None:
        is_poll, follow = is_live and client.is_podman, is_live and not client.is_podman
        query = f"stdout=1&stderr=1&timestamps=1&follow={follow:d}&since={self._decoder.restart()}"
        async with client.stream("GET", f"/containers/{container}/logs?{query}", seconds=math.inf) as response:
            while True:
                with trio.fail_after(math.inf if follow else engine.TIMEOUT_SECONDS):
                    if not (chunk := await response.read()):
                        return
                await self._write(self._decoder.feed(chunk, hold_last=is_poll))
                if follow and self._file.overflows:
                    await trio.sleep(_FLOOD_PAUSE_SECONDS)

    async def _write(self, texts: list[TimedText]) -> None:
        if texts := [text for text in texts if text.content]:
            with trio.CancelScope(shield=True):
                await trio.to_thread.run_sync(self._append, texts)
            self._on_output()

    def _append(self, texts: Iterable[TimedText]) -> None:
        if self._adoption is not None:
            texts = self._adoption.new_texts(texts)
        # One write for all lines that can share a mark.
        for _, group in groupby(texts, lambda text: ((text.at_ms or 0) // MARK_INTERVAL_MS, text.is_loss)):
            lines = list(group)
            if lines[0].is_loss:
                self._file.flags |= HAS_LOSS
            self._file.write(b"".join(line.content for line in lines), lines[0].at_ms)
