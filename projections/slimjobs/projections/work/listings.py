"""Remembers which jobs have got missing work lately, so that a conditional request acts only on what was read.

An item that is listed after a read usually has a later time than the read, which tells it from the items that were
seen. A *backdated* one may not: a skipped time has its scheduled time, a failure may have waited for a newer run, and
two records may have the same millisecond.

No snapshot has this, and no fold may depend on it. What it has forgotten counts as changed.
"""

from __future__ import annotations

from collections import OrderedDict, deque
from typing import Final

MAX_LISTINGS: Final = 1000
"""The number of jobs that are remembered, and also that of backdated listings."""


class Listings:
    """Indexes are those of the log. Times are Unix ms."""

    def __init__(self) -> None:
        self._index = 0
        self._previous_at = 0
        self._known_from = 0
        self._last = OrderedDict[str, int]()
        self._backdated = deque[tuple[int, str, int]]()
        """The index, the job, and the earliest time of the job's items in that record."""

    def begin_record(self, index: int, previous_at: int) -> None:
        self._index = index
        self._previous_at = previous_at

    def note(self, job: str, at: int | None = None) -> None:
        """The present record lists work of this job. Work that is only counted has no time."""
        self._last[job] = self._index
        self._last.move_to_end(job)
        if len(self._last) > MAX_LISTINGS:
            self.forget_before(self._last.popitem(last=False)[1])
        if at is None or at > self._previous_at:
            return
        if self._backdated and self._backdated[-1][:2] == (self._index, job):
            at = min(at, self._backdated.pop()[2])
        self._backdated.append((self._index, job, at))
        if len(self._backdated) > MAX_LISTINGS:
            self.forget_before(self._backdated.popleft()[0])

    def forget_before(self, index: int) -> None:
        """A read before this index can no longer be compared with the present lists."""
        self._known_from = max(self._known_from, index)

    def has_any(self, job: str, after: int) -> bool:
        """Whether work may have been listed after the record with this index."""
        return after < max(self._known_from, self._last.get(job, 0))

    def has_backdated(self, job: str, after: int, until: int) -> bool:
        """Whether such work may have the time `until`, or an earlier one."""
        found = (name == job and index > after and at <= until for index, name, at in self._backdated)
        return after < self._known_from or (self.has_any(job, after) and any(found))
