"""Reads an output as the parts of `OutputPort`, with times and gaps, live or later."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import AsyncIterator, Callable, Iterator
from typing import Final, NamedTuple, Protocol

import trio

from slimjobs.core.orchestrators.output_turns import output_turns
from slimjobs.core.orchestrators.process.executor import LiveAttempt
from slimjobs.core.orchestrators.process.guard.output import HAS_LOSS, LOST_POWER, MARK_BYTES
from slimjobs.core.orchestrators.process.outputs.tracks import CHUNK_BYTES, Extent, Track, tail_position
from slimjobs.core.ports import OutputMissing, OutputUnavailable
from slimjobs.core.ports.output import (
    DISK,
    ENGINE,
    OutputGap,
    OutputItem,
    OutputPart,
    OutputPosition,
    OutputQuery,
    OutputSummary,
)
from slimjobs.eventlog.utc import utc_millis

_MAX_TIMED_LINES: Final = 1024
"""The most lines in one part with timestamps. For short lines, these take many times the space of the text."""

_RECHECK_SECONDS: Final = 1.0
"""How often a follower reads without being woken, since output may arrive between its read and its wait."""


class Mark(NamedTuple):
    """The bytes from `position` on were written at `at_ms`. `guard/output.py` has the flags."""

    position: int
    at_ms: int
    flags: int


class Marks:
    """The marks that a track has now, as a sequence. Blocks."""

    def __init__(self, track: Track | None) -> None:
        self._track = track
        self._extent = track.extent() if track else Extent(0, 0, 0)

    def __len__(self) -> int:
        return (self._extent.end - self._extent.left_out) // MARK_BYTES

    def __getitem__(self, index: int) -> Mark:
        assert self._track is not None
        at = index % len(self) * MARK_BYTES
        mark = self._track.read(at if at < self._extent.gap_start else at + self._extent.left_out, MARK_BYTES)
        if not mark and index > 0:  # it has just been overwritten
            return self[max(0, min(index, self._extent.gap_start // MARK_BYTES) - 1)]
        return Mark(int.from_bytes(mark[:8]), int.from_bytes(mark[8:15]), int.from_bytes(mark[15:]))

    @property
    def flags(self) -> int:
        return self[-1].flags if self else 0

    @property
    def loss(self) -> OutputGap | None:
        """The gap for output that was lost at an unknown position."""
        if not (flags := self.flags) & HAS_LOSS:
            return None
        return OutputGap(None, DISK if flags & LOST_POWER else ENGINE)

    @property
    def are_complete(self) -> bool:
        """Whether all of the output has times.

        Not if a release without times began it, or the first mark was not written.
        """
        return len(self) > 0 and self[0].position == 0


class OpenOutput(Protocol):
    """An output that is being read. Its methods block."""

    @property
    def text(self) -> Track:
        """The job's bytes."""

    def times(self) -> Track | None:
        """The marks, if there are any yet."""

    def gap_cause(self) -> str:
        """What limited the size of `text`."""


class OutputReader:
    """The items of one read of an output. Blocks."""

    def __init__(self, output: OpenOutput, query: OutputQuery) -> None:
        self._output, self._text = output, output.text
        position, extent, marks = query.selection.position, self._text.extent(), Marks(output.times())
        if position is not None:
            self._position = position.offset
        elif query.tail_lines is not None:
            self._position = tail_position(self._text, query.tail_lines, query.selection.tail_bytes)
        else:
            self._position = 0
        self._end = None if query.follow else extent.end
        self._is_loss_reported = False
        self._skipped_to: int | None = None
        gap = OutputGap(extent.left_out, output.gap_cause()) if extent.left_out else None
        self.summary = OutputSummary(gap or marks.loss, has_times=marks.are_complete or not extent.end)
        self._is_timed = query.selection.timestamps and self.summary.has_times
        self._is_amid_line = position is not None and self._follows_text(position.offset)

    def here(self, gap: OutputGap | None = None) -> OutputPart:
        """An empty part at the current position, or the marker of a gap."""
        return OutputPart(gap.marker if gap else b"", OutputPosition(self._position), gap)

    def next(self) -> OutputPart | None:
        """Read the next part. None if there is no more at present."""
        start, end = self._position, self._text.extent().end if self._end is None else self._end
        if start >= end:
            if (loss := None if self._is_loss_reported else Marks(self._output.times()).loss) is None:
                return None
            self._is_loss_reported = True
            return self.here(loss)
        if not (chunk := self._text.read(start, min(CHUNK_BYTES, end - start))):
            return self._skip_gap(end)
        if self._is_timed and chunk.count(b"\n") > _MAX_TIMED_LINES:
            chunk = chunk[: -len(chunk.split(b"\n", _MAX_TIMED_LINES)[-1])]
        self._position += len(chunk)
        return OutputPart(self._with_times(chunk, start) if self._is_timed else chunk, OutputPosition(self._position))

    def _follows_text(self, position: int) -> bool:
        return position > 0 and self._text.read(position - 1, 1) not in (b"", b"\n")

    def _skip_gap(self, known_end: int) -> OutputPart:
        start, extent, cause = self._position, self._text.extent(), self._output.gap_cause()
        if not extent.gap_start <= start < extent.gap_end:  # the file is damaged, or a power failure cut it short
            following = self._text.after_damage(start)
            self._position, cause = following if start < following < known_end else known_end, DISK
        elif start == self._skipped_to:  # the job outruns this reader, which needs a head start
            self._position = (extent.gap_end + extent.end) // 2
        else:
            self._position = extent.gap_end
        if self._end is not None and self._position >= self._end and self._skipped_to is None:
            self._end = extent.end  # or the reader would get no tail at all
        self._skipped_to, self._is_amid_line = self._position, False
        return self.here(OutputGap(self._position - start, cause))

    def _with_times(self, chunk: bytes, start: int) -> bytes:
        if not (marks := Marks(self._output.times())):
            return chunk
        index = max(0, bisect_right(marks, start, key=lambda mark: mark.position) - 1)
        timed, low = bytearray(), 0
        while low < len(chunk):
            high = marks[index + 1].position - start if index + 1 < len(marks) else len(chunk)
            if high > low:
                piece, time = chunk[low:high], utc_millis(marks[index].at_ms).encode() + b" "
                timed += b"" if self._is_amid_line else time
                timed += piece[:-1].replace(b"\n", b"\n" + time) + piece[-1:]
                low, self._is_amid_line = high, not piece.endswith(b"\n")
            index += 1
        return bytes(timed)


class OutputStream(AsyncIterator[OutputItem]):
    """One reader of an output: of what there is now, or with `follow` until a live attempt ends.

    `open_output` blocks, and raises `OutputMissing`. The stream needs no closing: it ends with its last reference.
    `is_detached` tells whether the attempt goes on without this runner, so that the end of its file is not its end.
    """

    def __init__(
        self,
        open_output: Callable[[], OpenOutput],
        query: OutputQuery,
        live: LiveAttempt | None,
        is_detached: Callable[[], bool] = lambda: False,
    ) -> None:
        self._is_detached = is_detached
        self._open_output = open_output
        self._query = query
        self._live = live
        self._reader: OutputReader | None = None
        self._start: OutputPart | None = None

    async def __anext__(self) -> OutputItem:
        if self._start is not None:  # so that a follower can resume even before the first byte
            start, self._start = self._start, None
            return start
        abandon = self._query.selection.tail_bytes is not None
        while True:
            # Checked before the read, so that nothing written in between is missed.
            live = None if self._live is None or self._live.ended else self._live
            try:
                if item := await trio.to_thread.run_sync(self._read, abandon_on_cancel=abandon, limiter=output_turns()):
                    return item
            except OutputMissing:
                if live is None:  # otherwise the attempt has only just begun
                    raise
            except OSError as error:
                raise _disk_error(error) from error
            if live is None and self._query.follow and self._is_detached():
                raise OutputUnavailable("the runner is closing")
            if live is None or not self._query.follow:
                raise StopAsyncIteration
            with trio.move_on_after(_RECHECK_SECONDS):
                await live.wait_for_output()

    def present_items(self) -> Iterator[OutputItem]:
        """Read what there is now, in the calling thread. Blocks, and raises `OutputMissing`."""
        is_running = self._live is not None and not self._live.ended
        try:
            yield from iter(OutputReader(self._open_output(), self._query).next, None)
        except OutputMissing:
            if not is_running:  # otherwise the attempt has only just begun
                raise
        except OSError as error:
            raise _disk_error(error) from error

    def _read(self) -> OutputItem | None:
        if self._reader is not None:
            return self._reader.next()
        self._reader = OutputReader(self._open_output(), self._query)
        self._start = self._reader.here()
        return self._reader.summary


def _disk_error(error: OSError) -> OutputUnavailable:
    return OutputUnavailable(f"the runner's disk: {error.strerror or error}")
