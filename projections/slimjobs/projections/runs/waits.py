"""Finds the longest wait in a queue without visiting all its runs."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from heapq import merge
from itertools import islice
from typing import Final

from slimjobs.projections.queues.order import ORDINAL_BITS
from slimjobs.projections.runs.visibility import places_outside
from slimjobs.projections.state import Queue, State, queued_numbers, unpack_queued, waiting_since

MAX_INSPECTED: Final = 100


# A run without `NotBefore` has waited longer than all runs of its priority behind it, so the search ends there. A run
# with `NotBefore` may have become due later than those behind it.
def wait_starts(state: State, queue: Queue, hidden: Sequence[range] = ()) -> Iterator[int]:
    """Yields the times since which the first due runs of each priority have waited. The `hidden` places are skipped."""
    for band in queue.order.bands:
        places = merge(*(places_outside(lane, (band << ORDINAL_BITS) - 1, hidden) for lane in queue.lanes.values()))
        for place in islice(places, MAX_INSPECTED):
            if place >> ORDINAL_BITS != band:
                break
            packed = state.queued[queue.order.run_at(place)]
            queued = unpack_queued(packed)
            yield waiting_since(queued_numbers(packed), queued)
            if queued.due is None:
                break
