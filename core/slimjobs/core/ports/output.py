"""The port for output with positions, times and gaps. `Orchestrator.output` gives only the bytes.

A *position* names a place in an attempt's output, at which a reader can resume. Only its source can interpret it.
"""

from __future__ import annotations

import re
from collections.abc import AsyncGenerator, AsyncIterator
from typing import Final, Protocol, runtime_checkable

import msgspec

from slimjobs.core.ports.orchestrator import Orchestrator, OutputMissing
from slimjobs.eventlog.events.levels import added

MAX_OUTPUT: Final = "SlimFaas__MaxOutputBytes"
MAX_STORED_OUTPUT: Final = "SlimFaas__MaxStoredOutputBytes"
DISK: Final = "disk"
ENGINE: Final = "engine"
"""The causes of gaps: one of two settings, a lack of space, or a loss in the container engine or the kubelet."""

_MARKER: Final = re.compile(rb"\n\[\.\.\. ([0-9]{1,18}) bytes left out \.\.\.\]\n")


@added(4)
class OutputPosition(msgspec.Struct, frozen=True):
    """A position in an output: the number of bytes that the job wrote before it, including bytes that are lost."""

    offset: int
    since_ns: int = 0
    """On Kubernetes, the time of the line at which the count begins. 0: it begins with the output."""


@added(7, "tail_bytes", optional=True)
@added(4)
class OutputSelection(msgspec.Struct, frozen=True):
    """How to read an output."""

    position: OutputPosition | None = None
    """Where to resume."""
    timestamps: bool = False
    """Start each line with its time."""
    stored: bool = False
    """Read the output of an object that no longer exists. The attempt must be given."""
    tail_bytes: int | None = None
    """With `tail_lines`: the reader needs at most this many of the last bytes. Pods and older runners ignore it.

    Such a read cannot be continued after a cancellation, so cancelling it need not wait for a stalled disk.
    """


class OutputQuery(msgspec.Struct, frozen=True):
    """The arguments of `Orchestrator.output`, and a selection. One with a position has no `tail_lines`."""

    name: str
    uid: str
    attempt: int | None = None
    tail_lines: int | None = None
    follow: bool = False
    selection: OutputSelection = OutputSelection()


@added(4)
class OutputGap(msgspec.Struct, frozen=True):
    """Bytes that the job wrote, and that cannot be read."""

    size: int | None
    """None if it is unknown."""
    cause: str

    @property
    def marker(self) -> bytes:
        """The text that stands for the bytes."""
        return b"" if self.size is None else b"\n[... %d bytes left out ...]\n" % self.size


@added(4)
class OutputSummary(msgspec.Struct, frozen=True, tag="Summary"):
    """What is known of the whole output when the read begins."""

    gap: OutputGap | None = None
    has_times: bool = True


@added(4)
class OutputPart(msgspec.Struct, frozen=True, tag="Part"):
    """Some output, or the marker of a gap."""

    content: bytes
    position: OutputPosition | None
    """The position of the next part. None if the source cannot tell."""
    gap: OutputGap | None = None


OutputItem = OutputSummary | OutputPart


@runtime_checkable
class OutputPort(Protocol):
    """The output methods of the built-in orchestrators.

    They are not part of `Orchestrator`, because third parties may have implemented that protocol as it was released.
    """

    def read_output(self, query: OutputQuery) -> AsyncIterator[OutputItem]:
        """The parts, after a summary if there is one. Errors and cancellation are as for `Orchestrator.output`."""

    async def delete_output(self, uid: str) -> None:
        """Remove the stored output of an object that has ended, if there is any. Raises `OutputUnavailable`."""


def output_port(orchestrator: Orchestrator) -> OutputPort:
    """The orchestrator itself, or an adapter if it has only the released methods."""
    return orchestrator if isinstance(orchestrator, OutputPort) else _BytesOnly(orchestrator)


class _BytesOnly:
    def __init__(self, orchestrator: Orchestrator) -> None:
        self._orchestrator = orchestrator

    def read_output(self, query: OutputQuery) -> AsyncIterator[OutputItem]:
        if query.selection.stored:
            raise OutputMissing("this orchestrator stores no output")
        chunks = self._orchestrator.output(query.name, query.uid, query.attempt, query.tail_lines, query.follow)
        return CountedOutput(chunks, query)

    async def delete_output(self, uid: str) -> None:
        """It stores nothing."""


class CountedOutput(AsyncIterator[OutputItem]):
    """Gives positions to a source that sends plain bytes and ignores the selection, as the runners up to 0.3.0 do.

    They send the marker of a gap as a chunk of its own, so the count is exact. Items that are not bytes pass through.
    """

    def __init__(self, source: AsyncIterator[bytes | OutputItem], query: OutputQuery) -> None:
        self._source = source
        self._is_counted = query.tail_lines is None
        self._start = query.selection.position.offset if query.selection.position else 0
        self._offset = 0
        self._first: bytes | None = None
        self._has_begun = False

    async def __anext__(self) -> OutputItem:
        while True:
            item = await anext(self._source) if self._first is None else self._first
            self._first = None
            if not isinstance(item, bytes):
                return item
            if not self._has_begun:
                self._first, self._has_begun = item, True
                return OutputSummary(has_times=False)
            if part := self._count(item):
                return part

    async def aclose(self) -> None:
        await close_output(self._source)

    def _count(self, chunk: bytes) -> OutputPart | None:
        marker = _MARKER.fullmatch(chunk)
        size = int(marker[1]) if marker else len(chunk)
        self._offset += size
        if (new := min(size, self._offset - self._start)) <= 0:
            return None
        gap = OutputGap(new, MAX_OUTPUT) if marker else None
        position = OutputPosition(self._offset) if self._is_counted else None
        return OutputPart(gap.marker if gap else chunk[-new:], position, gap)


class OutputBytes(AsyncIterator[bytes]):
    """The content of the parts, for `Orchestrator.output`."""

    def __init__(self, items: AsyncIterator[OutputItem]) -> None:
        self._items = items

    async def __anext__(self) -> bytes:
        while not (isinstance(item := await anext(self._items), OutputPart) and item.content):
            pass
        return item.content


async def close_output(source: AsyncIterator[object]) -> None:
    """Close a source if it needs that. Most end with their last reference."""
    if isinstance(source, AsyncGenerator | CountedOutput):
        await source.aclose()
