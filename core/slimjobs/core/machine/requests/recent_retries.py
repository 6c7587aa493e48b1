"""Keeps two requests from retrying the same work because each read the history before the other's retry.

A retry of a group or of many runs selects from the history of its node, and names the log index that this reflected.
The leader remembers the retries that it has accepted. It refuses the request if some of its work was retried after that
index, and the node selects again. It also refuses if it cannot tell, because the index lies before its election or
before the retries that it still remembers. So none of this needs to be stored.
"""

from __future__ import annotations

from array import array
from bisect import bisect_right
from collections.abc import Iterator
from typing import Final

from slimjobs.core.decide.commands import Trigger
from slimjobs.eventlog.events.runs import RUN_ID_BYTES, RunId, split_ids

RETRIES_KEPT: Final = 10_000


class RecentRetries:
    """The runs that were retried after the log index `known_after`, with the index of each retry."""

    def __init__(self, known_after: int) -> None:
        self.reset(known_after)

    def reset(self, known_after: int) -> None:
        """Forget all retries, and start again at this log index."""
        self._known_after = known_after
        self._indexes = array("Q")
        self._originals = bytearray()

    def add(self, trigger: Trigger, index: int) -> None:
        """Remember the retries among the runs of a trigger that was accepted at this index."""
        for run in _repeated_runs(trigger):
            self._indexes.append(index)
            self._originals += run
        if (excess := len(self._indexes) - RETRIES_KEPT) > 0:
            self._known_after = self._indexes[excess - 1]
            del self._indexes[:excess], self._originals[: excess * RUN_ID_BYTES]

    def is_outdated(self, trigger: Trigger) -> bool:
        """Whether a run that the trigger repeats may have been retried after its `selected_at`."""
        if trigger.selected_at is None:
            return False
        if trigger.selected_at < self._known_after:
            return True
        later = bytes(self._originals[bisect_right(self._indexes, trigger.selected_at) * RUN_ID_BYTES :])
        return not set(split_ids(later)).isdisjoint(_repeated_runs(trigger))


def _repeated_runs(trigger: Trigger) -> Iterator[RunId]:
    """Two retries of one piece of work have one of these in common: at least its first run."""
    for requested in trigger.runs:
        if requested.retry_of is not None:
            yield requested.retry_of
            yield from (item.retry_of for item in requested.items if item.retry_of is not None)
    if trigger.first_runs:
        yield from split_ids(trigger.first_runs)
