"""Gives a fake orchestrator that has only `output` the rest of `OutputPort`."""

from collections.abc import AsyncGenerator, AsyncIterator

from slimjobs.core.ports import OutputMissing
from slimjobs.core.ports.output import OutputItem, OutputPart, OutputPosition, OutputQuery, OutputSummary, close_output


class OutputFromBytes:
    """A base class. Each chunk of `output` becomes a part with its position. None is stored or has a time."""

    def read_output(self, query: OutputQuery) -> AsyncIterator[OutputItem]:
        if query.selection.stored:
            raise OutputMissing("this orchestrator stores no output")
        return _Parts(self.output(query.name, query.uid, query.attempt, query.tail_lines, query.follow), query)

    async def delete_output(self, uid: str) -> None:
        pass


# This is no generator, since the port lets a reader cancel one wait and then go on.
@AsyncGenerator.register  # so that `close_output` closes it
class _Parts(AsyncIterator[OutputItem]):
    def __init__(self, chunks: AsyncIterator[bytes], query: OutputQuery) -> None:
        self._chunks = chunks
        self._has_positions = query.tail_lines is None
        self._start = query.selection.position.offset if query.selection.position else 0
        self._offset = 0
        self._unread: bytes | None = None
        self._has_begun = False

    async def __anext__(self) -> OutputItem:
        if not self._has_begun:
            self._unread = await anext(self._chunks)
            self._has_begun = True
            return OutputSummary(has_times=False)
        while True:
            chunk = await anext(self._chunks) if self._unread is None else self._unread
            self._unread = None
            skipped = max(0, self._start - self._offset)
            self._offset += len(chunk)
            if chunk[skipped:]:
                return OutputPart(chunk[skipped:], OutputPosition(self._offset) if self._has_positions else None)

    async def aclose(self) -> None:
        await close_output(self._chunks)
