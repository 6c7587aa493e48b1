"""Decodes the engine's responses to requests for a container's log, and notices where the engine has lost output.

Each request overlaps with the one before, since the engine finds lines only by their second. A response that does not
begin with a known frame shows that the log was rotated or emptied in between.
"""

from __future__ import annotations

from datetime import datetime
from typing import Final, NamedTuple

from slimjobs.core.orchestrators.process.guard.output import Masker

_HEADER_BYTES: Final = 8
"""The size of a frame's header: the number of its stream, three zeros, and the length of its content."""

_ERROR_STREAM: Final = 3
_MAX_ERRORS: Final = 10

ROTATED: Final = "output may be missing here: the container engine dropped a part of its log before it was read"


class TimedText(NamedTuple):
    """Output with the engine's time in Unix ms, if it has one. `is_loss`: it is our notice of missing output."""

    at_ms: int | None
    content: bytes
    is_loss: bool = False


def loss(cause: str) -> TimedText:
    return TimedText(None, f"slimjobs: {cause}\n".encode(), is_loss=True)


class _Stream:
    """How far stdout or stderr has been read.

    `time` is the time of the last frame. `count` is how many frames had that time, and `first` is the first of them.
    """

    def __init__(self, secrets: list[bytes]) -> None:
        self.masker = Masker(secrets)
        self.time = 0.0
        self.count = 0
        self.first = b""
        self.to_skip = 0
        self.is_amid_line = False

    def can_begin_with(self, time: float, content: bytes) -> bool:
        """Whether a response that begins with this frame overlaps the frames already seen, so that none is missing."""
        return self.count > 0 and (time < self.time or (time == self.time and content == self.first))

    def accept(self, time: float, content: bytes) -> bool:
        """Whether this frame is new, in which case it is counted. Frames of an earlier response are skipped."""
        if self.to_skip and time <= self.time:
            self.to_skip -= time == self.time
            return False
        if time != self.time or not self.count:
            self.time, self.count, self.first = time, 0, content
        self.count, self.to_skip, self.is_amid_line = self.count + 1, 0, not content.endswith(b"\n")
        return True

    @property
    def lacks_frames(self) -> bool:
        """Whether the response has so far repeated only some of the frames of `time`."""
        return 0 < self.to_skip < self.count


class OutputDecoder:
    """Joins the frames of overlapping responses into one output, with secrets masked."""

    def __init__(self, secrets: list[bytes]) -> None:
        self._streams = {1: _Stream(secrets), 2: _Stream(secrets)}
        self._rest = b""
        self._last_poll: tuple[bytes, list[tuple[float, int]]] | None = None
        self._expects_overlap = False
        self._errors: set[bytes] = set()

    def restart(self) -> int:
        """Expect a new response. Returns the Unix time at which it must begin, at the latest."""
        self._rest = b""
        for stream in self._streams.values():
            stream.to_skip = stream.count
        self._expects_overlap = any(stream.count for stream in self._streams.values())
        # A line has the time of its first part, so the rest of one may be older than the other stream's last line.
        latest = max(stream.time for stream in self._streams.values())
        unfinished = (stream.time for stream in self._streams.values() if stream.is_amid_line)
        return max(0, int(min(unfinished, default=latest)) - 1)

    def feed(self, chunk: bytes, *, hold_last: bool = False) -> list[TimedText]:
        """Decode a chunk of the response, and return the output that is new.

        With `hold_last`, the last frame is held back until another follows it. See `confirm_last`.
        """
        received, start, texts = self._rest + chunk, 0, []
        usable = len(received) - 1 if hold_last else len(received)
        while (end := start + _HEADER_BYTES + int.from_bytes(received[start + 4 : start + 8])) <= usable:
            frame = received[start + _HEADER_BYTES : end]
            if stream := self._streams.get(received[start]):
                texts += self._decode(stream, frame)
            elif received[start] == _ERROR_STREAM and frame not in self._errors and len(self._errors) < _MAX_ERRORS:
                self._errors.add(frame)  # every response repeats it
                texts.append(loss(f"output may be missing here: {frame.decode(errors='replace').strip()}"))
            start = end
        self._rest = received[start:]
        return texts

    def confirm_last(self) -> list[TimedText]:
        """Release the held-back frame, if two complete polls in a row have ended with it.

        A poll's last frame may be incomplete: Podman also sends a line that is only partly in its file, and adds a line
        end.
        """
        before = self._last_poll
        self._last_poll = self._rest, [(stream.time, stream.count) for stream in self._streams.values()]
        return self.feed(b"") if self._last_poll == before else []

    def finish(self) -> list[TimedText]:
        """After the last response, return the output that was held back because it might be the start of a secret."""
        streams = self._streams.values()
        texts = [TimedText(round(each.time * 1000) or None, each.masker.feed(b"", is_last=True)) for each in streams]
        return [*texts, loss(ROTATED)] if any(stream.lacks_frames for stream in streams) else texts

    def _decode(self, stream: _Stream, frame: bytes) -> list[TimedText]:
        stamp, _, content = frame.partition(b" ")
        try:
            time = max(0.0, datetime.fromisoformat(stamp.decode()).timestamp())
        except ValueError:
            time, content = stream.time, frame
        texts = []
        is_unknown_start = self._expects_overlap and not stream.can_begin_with(time, content)
        self._expects_overlap = False
        if is_unknown_start or (time > stream.time and stream.lacks_frames):
            texts.append(loss(ROTATED))
            for each in self._streams.values():
                each.count = each.to_skip = 0
        if stream.accept(time, content):
            texts.append(TimedText(round(time * 1000) or None, stream.masker.feed(content)))
        return texts
