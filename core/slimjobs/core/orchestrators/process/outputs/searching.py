"""Searches a runner's outputs. One call of a thread does a whole step, since a call costs more than a small output."""

from __future__ import annotations

from collections.abc import Callable, Sequence

import trio

from slimjobs.core.orchestrators.output_search import SearchStep, queries_of
from slimjobs.core.orchestrators.process.outputs.reading import OutputStream
from slimjobs.core.ports import OutputMissing
from slimjobs.core.ports.output import OutputQuery
from slimjobs.core.ports.output_search import Findings, OutputSearch, SearchTarget


async def search_streams(
    read_output: Callable[[OutputQuery], OutputStream], search: OutputSearch, thread: trio.CapacityLimiter
) -> Sequence[Findings]:
    """See `OutputSearcher`."""
    streams = [_stream_of(read_output, target) for target in search.targets]
    return await trio.to_thread.run_sync(_search, search, streams, abandon_on_cancel=True, limiter=thread)


def _stream_of(read_output: Callable[[OutputQuery], OutputStream], target: SearchTarget) -> OutputStream | None:
    """A live stream also finds an output that is stored while the search runs."""
    for query in queries_of(target):
        try:
            return read_output(query)
        except OutputMissing:
            continue
    return None


def _search(search: OutputSearch, streams: Sequence[OutputStream | None]) -> Sequence[Findings]:
    step = SearchStep(search)
    for scan, stream in zip(step.scans(), streams, strict=False):
        if stream is not None:
            scan.feed_all(stream.present_items())
    return step.findings
