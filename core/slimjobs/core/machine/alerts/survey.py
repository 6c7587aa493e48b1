"""Groups the faults and notices that exist now (the *sightings*), before they are compared with the reported ones.

There may be 10,000 sightings, so they are read once, and most are only counted. Say an outage has made 5,000 jobs fail.
40 of these faults were reported before, and have a *row* in the state:

    40 sightings with a row       all are kept, for `known_faults`
    4,960 sightings without one   all are counted, and a *shortlist* of 100 is kept, for `new_faults`
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Mapping
from heapq import heappush, heappushpop
from math import inf
from typing import Final, NamedTuple

import msgspec

from slimjobs.core.machine.alerts.sightings import Sighting, is_missing_work
from slimjobs.core.machine.alerts.steps import Comparison
from slimjobs.core.machine.stepping import Steps
from slimjobs.eventlog.events.faults import ReportedFault
from slimjobs.projections.notifications.faults import ReportedFaults

MAX_ROWS_PER_KIND: Final = 100
"""The most faults of one kind that the state tracks one by one. Further ones are only counted."""


class Shortlist(NamedTuple):
    """The sightings that most deserve to be named in a message, and the count of all from which they were picked."""

    kept: tuple[Sighting, ...] = ()
    """At most `MAX_ROWS_PER_KIND`. New ones come first, then those that wait longest for a run that may end them."""
    total: int = 0
    """The number of all sightings, kept or not."""
    total_new: int = 0
    """How many of the `total` are new since the last message."""


class Survey(msgspec.Struct, frozen=True):
    """The sightings, grouped by what a comparison does with them."""

    with_row: Mapping[str, Sighting]
    """The faults that have a row, by key."""
    without_row: Counter[str]
    """The number of faults without a row, by kind. It includes those that may not be sent yet."""
    due: Mapping[str, Shortlist]
    """The faults without a row that may be sent now, by kind."""
    failing: Collection[str]
    """The jobs that have missing work without a row, and a failure in `state.faults.failures`."""
    notices: Shortlist
    """The notices that may be sent now."""
    has_new_notice: bool
    next_due_at: float
    """When the next sighting becomes due (Unix ms)."""


def survey_of(
    comparison: Comparison, rows: Mapping[str, ReportedFault], sightings: Iterable[Sighting | None]
) -> Steps[Survey]:
    """Reads the sightings once, among which None ends a step. `rows` has the reported faults by key."""
    reported = comparison.state.faults
    with_row: dict[str, Sighting] = {}
    without_row = Counter[str]()
    due = defaultdict[str, _ShortlistBuilder](_ShortlistBuilder)
    failing = set[str]()
    notices = _ShortlistBuilder()
    has_new_notice = False
    next_due_at = inf

    for sighting in sightings:
        if sighting is None:
            yield
            continue
        is_due = comparison.is_due(sighting)
        if not is_due and sighting.due_at is not None:
            next_due_at = min(next_due_at, sighting.due_at)

        if sighting.is_notice:
            is_open_fault = sighting.key in rows and rows[sighting.key].awaits_end
            if is_due and not is_open_fault:  # a message does not list the same thing as a fault and as a notice
                is_new = _is_new_notice(reported, sighting)
                notices.add(sighting, is_new)
                has_new_notice |= is_new
            continue

        if sighting.key in rows:
            with_row.setdefault(sighting.key, sighting.described_now())
            continue

        without_row[sighting.kind] += 1
        if is_due:
            due[sighting.kind].add(sighting, is_newer_than_last_message(reported, sighting))
        if is_due and is_missing_work(sighting) and sighting.job in reported.failures:
            failing.add(sighting.job)

    shortlists = {kind: builder.build() for kind, builder in due.items()}
    return Survey(with_row, without_row, shortlists, failing, notices.build(), has_new_notice, next_due_at)


def is_newer_than_last_message(reported: ReportedFaults, fault: Sighting) -> bool:
    """Without a row, only the time of a fault hints at whether a message has reported it."""
    return fault.at > reported.written_at


def _is_new_notice(reported: ReportedFaults, notice: Sighting) -> bool:
    """Whether the last daily message has not listed this notice, or the notice has become due since."""
    are_all_keys_known = len(reported.noticed) < MAX_ROWS_PER_KIND  # the state has only the keys of one shortlist
    is_unsent = are_all_keys_known and notice.key not in reported.noticed
    return is_unsent or (notice.due_at or 0) > reported.reminded_at


class _ShortlistBuilder:
    """Keeps the `MAX_ROWS_PER_KIND` sightings with the highest rank in a heap, and counts all."""

    def __init__(self) -> None:
        self._count = 0
        self._new_count = 0
        self._heap: list[tuple[bool, float, int, int, Sighting]] = []

    def add(self, sighting: Sighting, is_new: bool) -> None:
        self._count += 1
        self._new_count += is_new
        # Among equals, the sighting that was added first wins. So the heap never compares two sightings themselves.
        rank = is_new, sighting.next_run_at, sighting.at, -self._count
        if len(self._heap) < MAX_ROWS_PER_KIND:
            heappush(self._heap, (*rank, sighting.described_now()))
        elif rank > self._heap[0][:-1]:
            heappushpop(self._heap, (*rank, sighting.described_now()))  # drops the one with the lowest rank

    def build(self) -> Shortlist:
        kept = tuple(ranked[-1] for ranked in sorted(self._heap, reverse=True))
        return Shortlist(kept, self._count, self._new_count)
