"""The instants at which one schedule fired, in 26 bytes each."""

from __future__ import annotations

from array import array
from bisect import bisect_left, bisect_right

from slimjobs.eventlog.events.runs import RUN_ID_BYTES, RunId


class FireTable:
    """Rows of an instant, the time of its record and its run, sorted by instant and then in the order of the log."""

    __slots__ = ("_instants", "_runs", "_times")

    def __init__(self) -> None:
        self._instants, self._times, self._runs = array("q"), array("q"), bytearray()

    def add(self, instant: int, at: int, run: RunId) -> None:
        row = bisect_right(self._instants, instant)
        self._instants.insert(row, instant)
        self._times.insert(row, at)
        self._runs[row * RUN_ID_BYTES : row * RUN_ID_BYTES] = run

    def of(self, instant: int) -> list[tuple[int, RunId]]:
        """The time and the run of each fire for this instant."""
        rows = range(bisect_left(self._instants, instant), bisect_right(self._instants, instant))
        return [
            (self._times[row], RunId(bytes(self._runs[row * RUN_ID_BYTES : (row + 1) * RUN_ID_BYTES]))) for row in rows
        ]

    def drop_after(self, instant: int) -> None:
        row = bisect_right(self._instants, instant)
        del self._instants[row:], self._times[row:], self._runs[row * RUN_ID_BYTES :]
