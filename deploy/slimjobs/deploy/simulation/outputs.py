"""The output of simulated attempts. It is kept in memory without a size limit, and read by the real runner's reader."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import AsyncIterator
from functools import partial
from typing import NamedTuple

from slimjobs.core.orchestrators.process.guard.output import encode_mark
from slimjobs.core.orchestrators.process.outputs.directory import stored_until
from slimjobs.core.orchestrators.process.outputs.reading import OutputStream
from slimjobs.core.orchestrators.process.outputs.tracks import Extent
from slimjobs.core.orchestrators.process.states import RunObject
from slimjobs.core.ports import OutputMissing
from slimjobs.core.ports.output import OutputItem, OutputQuery
from slimjobs.deploy.simulation.timeline import Timeline


class _Track(NamedTuple):
    """See `Track`."""

    content: bytes

    def extent(self) -> Extent:
        return Extent(0, 0, len(self.content))

    def read(self, position: int, size: int) -> bytes:
        return self.content[position : position + size]

    def after_damage(self, position: int) -> int:
        return len(self.content)


class WrittenOutput(NamedTuple):
    """An `OpenOutput` that was written all at once."""

    text: _Track
    at_ms: int

    def times(self) -> _Track:
        return _Track(encode_mark(0, self.at_ms, flags=0))

    def gap_cause(self) -> str:
        return ""


class VirtualOutputs:
    """An `OutputPort`. An output is complete from the start of its attempt, so following it never waits."""

    def __init__(self, timeline: Timeline) -> None:
        self._timeline = timeline
        self._by_uid = defaultdict[str, list[WrittenOutput]](list)
        self._stored_until: dict[str, int] = {}

    def write(self, uid: str, content: bytes) -> None:
        """Add the output of an object's next attempt."""
        self._by_uid[uid].append(WrittenOutput(_Track(content), self._timeline.now_ms))

    def retire(self, run: RunObject) -> None:
        """Keep the outputs of an expired object for as long as its job stores them."""
        self._stored_until[run.uid] = stored_until(run, self._timeline.now_ms)

    def remove(self, uid: str) -> None:
        self._by_uid.pop(uid, None)

    def open(self, uid: str, attempt: int | None) -> WrittenOutput:
        """The output of an attempt, by default of the latest. Raises `OutputMissing`."""
        if uid in self._stored_until and self._stored_until[uid] <= self._timeline.now_ms:
            self.remove(uid)
        written = self._by_uid.get(uid, [])
        if len(written) < (attempt or 1):
            raise OutputMissing("this attempt has not started, or its output was removed")
        return written[(attempt or len(written)) - 1]

    def read_output(self, query: OutputQuery) -> AsyncIterator[OutputItem]:
        """See `OutputPort`."""
        return OutputStream(partial(self.open, query.uid, query.attempt), query, None)

    async def delete_output(self, uid: str) -> None:
        """See `OutputPort`."""
        self.remove(uid)
