"""Copies a container's output from the engine into the attempt's file.

Live output comes from Docker as a followed stream. Podman's stream drops lines of a burst, so Podman is polled. Both
may miss the last lines, so the rest is requested after the exit, as it is after a broken connection. The engine rotates
its files, so a position is a timestamp, not an offset.
"""

from __future__ import annotations

import math
import os
from collections.abc import Callable
from contextlib import suppress
from datetime import datetime
from pathlib import Path
from typing import Final

import trio

from slimjobs.core.orchestrators.containers import engine
from slimjobs.core.orchestrators.process import guard

_HEADER_BYTES: Final = 8
"""Of a frame: the number of its stream, three zeros, and the length of its content."""

_FLOOD_PAUSE_SECONDS: Final = 0.02
"""Between reads of live output that has exceeded its limit, which leaves processor time to the node."""

_POLL_PAUSE_FACTOR: Final = 4
"""Podman reads its whole file for each poll. The pause after a poll is this many times as long as the poll."""

_MAX_POLL_PAUSE_SECONDS: Final = 30.0


class _Stream:
    """Stdout or stderr. `time` is that of its last frame, and `count` how many frames had that time."""

    def __init__(self, secrets: list[bytes]) -> None:
        self.masker = guard.Masker(secrets)
        self.time = 0.0
        self.count = 0
        self.to_skip = 0
        self.is_amid_line = False

    def accept(self, time: float) -> bool:
        """Count a frame, unless an earlier response had it."""
        if self.to_skip and time <= self.time:
            self.to_skip -= time == self.time
            return False
        self.time, self.count, self.to_skip = time, self.count + 1 if time == self.time else 1, 0
        return True


class OutputDecoder:
    """Joins the frames of overlapping responses into one output, with secrets masked."""

    def __init__(self, secrets: list[bytes]) -> None:
        self._streams = {1: _Stream(secrets), 2: _Stream(secrets)}
        self._rest = b""
        self._last_poll: tuple[bytes, list[tuple[float, int]]] | None = None

    def restart(self) -> int:
        """Expect a new response. Returns the Unix time at which it must begin, at the latest."""
        self._rest = b""
        for stream in self._streams.values():
            stream.to_skip = stream.count
        # A line has the time of its first part, so the rest of one may be older than the other stream's last line.
        latest = max(stream.time for stream in self._streams.values())
        unfinished = (stream.time for stream in self._streams.values() if stream.is_amid_line)
        return max(0, int(min(unfinished, default=latest)) - 1)

    def feed(self, chunk: bytes, *, hold_last: bool = False) -> bytes:
        """The new output in this part of the response. With `hold_last`, a frame counts only once another follows."""
        received, start, parts = self._rest + chunk, 0, []
        usable = len(received) - 1 if hold_last else len(received)
        while (end := start + _HEADER_BYTES + int.from_bytes(received[start + 4 : start + 8])) <= usable:
            if stream := self._streams.get(received[start]):
                stamp, _, content = received[start + _HEADER_BYTES : end].partition(b" ")
                try:
                    time = datetime.fromisoformat(stamp.decode()).timestamp()
                except ValueError:
                    time, content = stream.time, received[start + _HEADER_BYTES : end]
                if stream.accept(time):
                    stream.is_amid_line = not content.endswith(b"\n")
                    parts.append(stream.masker.feed(content))
            start = end
        self._rest = received[start:]
        return b"".join(parts)

    def confirm_last(self) -> bytes:
        """The frame that a complete poll has held back, if the poll before ended at the same one.

        Podman also sends a line of which only a part is in its file yet, and adds a line end.
        """
        before = self._last_poll
        self._last_poll = self._rest, [(stream.time, stream.count) for stream in self._streams.values()]
        return self.feed(b"") if self._last_poll == before else b""

    def finish(self) -> bytes:
        """The output that was held back because a secret begins like it."""
        return b"".join(stream.masker.feed(b"", is_last=True) for stream in self._streams.values())


class OutputCopy:
    """The copy of one container's output. Creating it empties the file, and blocks."""

    def __init__(self, path: Path, limit: int, secrets: list[bytes], on_output: Callable[[], None]) -> None:
        self._ring = guard.OutputRing(os.fsencode(path), limit)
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

    async def finish(self, note: bytes = b"") -> None:
        """Write the end of an output that is complete."""
        await self._write(self._decoder.finish() + note)

    def close(self) -> None:
        self._ring.close()

    async def _read(self, client: engine.Engine, container: str, *, is_live: bool) -> None:
        is_poll, follow = is_live and client.is_podman, is_live and not client.is_podman
        query = f"stdout=1&stderr=1&timestamps=1&follow={follow:d}&since={self._decoder.restart()}"
        async with client.stream("GET", f"/containers/{container}/logs?{query}", seconds=math.inf) as response:
            while True:
                with trio.fail_after(math.inf if follow else engine.TIMEOUT_SECONDS):
                    if not (chunk := await response.read()):
                        return
                await self._write(self._decoder.feed(chunk, hold_last=is_poll))
                if follow and self._ring.overflows:
                    await trio.sleep(_FLOOD_PAUSE_SECONDS)

    async def _write(self, content: bytes) -> None:
        if content:
            with trio.CancelScope(shield=True):
                await trio.to_thread.run_sync(self._ring.write, content)
            self._on_output()
