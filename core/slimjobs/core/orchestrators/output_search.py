"""One step of a search through outputs: which lines match, and where the step stops.

Say a step has used up its share at the position P of a long output. It still reads to the end of the line in which P
lies. The next step begins at P and skips the rest of that line. So each line is searched once, and nothing but P has to
be remembered between two steps.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

import trio

from slimjobs.core.line_search import LineSearch, through_line_end
from slimjobs.core.ports import OutputMissing, OutputUnavailable
from slimjobs.core.ports.output import (
    OutputItem,
    OutputPart,
    OutputPort,
    OutputPosition,
    OutputQuery,
    OutputSelection,
    close_output,
)
from slimjobs.core.ports.output_search import Findings, OutputSearch, SearchOutcome, SearchTarget

STEP_BYTES: Final = 32 * 1024 * 1024
"""How much output a step reads. Nothing ends a step that has lost its caller, so this must take well under a second."""

FOUND_BYTES: Final = 256 * 1024
"""A step ends with the part in which its lines reach this `memory_of`."""

READING_SECONDS: Final = 1.0
"""When a step ends that needs a request for each output."""

STALL_SECONDS: Final = 10.0
"""An output of which nothing arrives for this long counts as unavailable."""


def memory_of(lines: Sequence[str]) -> int:
    """About how many bytes these lines take."""
    return sum(map(len, lines)) + 64 * len(lines)


def queries_of(target: SearchTarget) -> Iterator[OutputQuery]:
    """The places where an output may be, in the order in which to try them."""
    for stored, is_possible in ((False, target.is_live), (True, target.is_stored)):
        if is_possible:
            selection = OutputSelection(target.position, stored=stored)
            yield OutputQuery(target.name, target.uid, target.attempt, selection=selection)


class SearchStep:
    """The findings of a step so far, and what is left of its share."""

    def __init__(self, search: OutputSearch) -> None:
        self.search = search
        self.findings: list[Findings] = []
        self._bytes_left = STEP_BYTES
        self._found_bytes_left = FOUND_BYTES

    @property
    def is_spent(self) -> bool:
        return self._bytes_left <= 0 or self._found_bytes_left <= 0

    def spend(self, read_bytes: int, lines: Sequence[str] = ()) -> None:
        self._bytes_left -= read_bytes
        self._found_bytes_left -= memory_of(lines)

    def scans(self) -> Iterator[OutputScan]:
        """A scan for each target that the step reaches. Each must be finished before the next is taken."""
        for target in self.search.targets:
            scan = OutputScan(self, target)
            yield scan
            self.findings.append(scan.findings())
            if self.is_spent:
                return


class OutputScan:
    """The search of one output within a step."""

    def __init__(self, step: SearchStep, target: SearchTarget) -> None:
        self.target = target
        self.has_begun = False
        self._outcome = SearchOutcome.MISSING  # unless a read ends otherwise
        self._error = ""
        self._step = step
        self._is_in_first_line = target.position is not None
        self._search = LineSearch(
            step.search.text, ignore_case=step.search.ignore_case, skips_line=self._is_in_first_line
        )
        self._lines: list[str] = []
        self._has_gap = False
        self._stop_at: OutputPosition | None = None
        self._has_stopped = False

    def feed(self, item: OutputItem) -> bool:
        """Search the next item. False if the scan needs no more."""
        if not isinstance(item, OutputPart):
            return True
        self.has_begun = True
        self._has_gap |= item.gap is not None
        content = item.content if item.gap is None else b"\n"  # the marker is not the job's text
        if self._stop_at is not None:
            end = through_line_end(content)
            self._has_stopped = end is not None
            content = content[:end]
        found = self._search.feed(content)
        self._lines += found
        self._step.spend(len(content), found)
        self._is_in_first_line = self._is_in_first_line and through_line_end(content) is None
        if self._step.is_spent and self._stop_at is None and not self._is_in_first_line:
            self._stop_at = item.position
        return not self._has_stopped

    def feed_all(self, items: Iterable[OutputItem]) -> None:
        """Search the items of a source that blocks."""
        try:
            all(map(self.feed, items))
        except OutputMissing as error:
            self.end(error)
        else:
            self.end(None)

    # The exception is not kept, since its traceback would keep the source open.
    def end(self, error: OutputMissing | None) -> None:
        """Record how a read has ended."""
        if error is None:
            self._outcome = SearchOutcome.HAS_GAP if self._has_gap else SearchOutcome.WHOLE
        elif isinstance(error, OutputUnavailable):
            self._outcome = SearchOutcome.UNAVAILABLE
            self._error = str(error)

    def findings(self) -> Findings:
        lines = (*self._lines, *self._search.end_line())
        return Findings(self._outcome, lines, self._error, self._stop_at if self._has_stopped else None)


async def search_by_reading(port: OutputPort, search: OutputSearch) -> Sequence[Findings]:
    """`OutputSearcher.search_outputs` for a source that can only send its outputs, such as Kubernetes."""
    step = SearchStep(search)
    deadline = trio.current_time() + READING_SECONDS
    for scan in step.scans():
        for query in queries_of(scan.target):
            try:
                await _read(port, query, scan, step, deadline)
            except OutputMissing as error:
                scan.end(error)
                if not (scan.has_begun or isinstance(error, OutputUnavailable)):
                    continue
            else:
                scan.end(None)
            break
        if trio.current_time() >= deadline:
            step.spend(STEP_BYTES)
    return step.findings


async def _read(port: OutputPort, query: OutputQuery, scan: OutputScan, step: SearchStep, deadline: float) -> None:
    items = port.read_output(query)
    try:
        while True:
            with trio.fail_after(STALL_SECONDS):
                item = await anext(items, None)
            # A slow source must still advance, so the time counts only once some output has arrived.
            if scan.has_begun and trio.current_time() >= deadline:
                step.spend(STEP_BYTES)
            if item is None or not scan.feed(item):
                return
    except trio.TooSlowError:
        raise OutputUnavailable(f"nothing of it has arrived for {STALL_SECONDS:g} s") from None
    finally:
        await close_output(items)
