"""Reads the faults and notices that exist now (the *sightings*), before they are compared with the reported ones.

Every fault is kept. A job may have 10,000 notices, so each webhook counts its own, and keeps a *shortlist* of 100.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from heapq import heappush, heappushpop
from math import inf
from typing import Final, NamedTuple

from slimjobs.core.machine.alerts.audience import Audience
from slimjobs.core.machine.alerts.sightings import Sighting
from slimjobs.core.machine.alerts.steps import VISITS_PER_TEXT, Comparison
from slimjobs.core.machine.stepping import Steps
from slimjobs.projections.notifications.faults import ReportedFaults

MAX_KEPT_NOTICES: Final = 100


class Shortlist:
    """Counts the notices that one webhook may get now, and keeps the new and the latest ones in a heap."""

    def __init__(self) -> None:
        self.total = 0
        self.has_new = False
        self._heap: list[tuple[bool, int, int, Sighting]] = []

    @property
    def kept(self) -> list[Sighting]:
        return [ranked[-1] for ranked in sorted(self._heap, reverse=True)]

    def would_keep(self, notice: Sighting, is_new: bool) -> bool:
        return len(self._heap) < MAX_KEPT_NOTICES or (is_new, notice.at) > self._heap[0][:2]

    def add(self, notice: Sighting, is_new: bool) -> None:
        self.total += 1
        self.has_new |= is_new
        # Among equals, the notice that was added first wins. So the heap never compares two sightings themselves.
        push = heappush if len(self._heap) < MAX_KEPT_NOTICES else heappushpop
        push(self._heap, (is_new, notice.at, -self.total, notice))


class Survey(NamedTuple):
    faults: Mapping[str, Sighting]
    """By key. It includes those that may not be sent yet."""
    notices: Mapping[str, Shortlist]
    """By webhook."""
    next_due_at: float
    """When the next sighting becomes due (Unix ms)."""

    def noticed(self, webhooks: Collection[str]) -> tuple[str, ...]:
        """The keys that the state remembers after a daily message to these webhooks."""
        keys = dict.fromkeys(each.key for name in webhooks for each in self.notices[name].kept)
        return tuple(keys)[:MAX_KEPT_NOTICES]


def survey_of(comparison: Comparison, audience: Audience, sightings: Iterable[Sighting | None]) -> Steps[Survey]:
    """Reads the sightings once, among which None ends a step."""
    reported = comparison.state.faults
    faults: dict[str, Sighting] = {}
    notices = {name: Shortlist() for name in audience.subscribers}
    next_due_at = inf

    for sighting in sightings:
        if sighting is None:
            yield
            continue
        is_due = comparison.is_due(sighting)
        if not is_due and sighting.due_at is not None:
            next_due_at = min(next_due_at, sighting.due_at)
        row = reported.by_key.get(sighting.key)
        visits = 0
        if not sighting.is_notice:
            faults.setdefault(sighting.key, sighting if sighting.is_abridged else sighting.described_now())
            visits = 1 if sighting.is_abridged else VISITS_PER_TEXT
        elif is_due and not (row and row.awaits_end):  # a message does not list one thing as a fault and as a notice
            is_new = _is_new_notice(reported, sighting)
            lists = [notices[name] for name in audience.of(sighting)]
            is_kept = any(each.would_keep(sighting, is_new) for each in lists)
            notice = sighting.described_now() if is_kept else sighting
            for shortlist in lists:
                shortlist.add(notice, is_new)
            visits = audience.visits_per_fault + is_kept * VISITS_PER_TEXT
        yield from comparison.budget.spend(visits)
    return Survey(faults, notices, next_due_at)


def _is_new_notice(reported: ReportedFaults, notice: Sighting) -> bool:
    """Whether the last daily message has not listed this notice, or the notice has become due since."""
    are_all_keys_known = len(reported.noticed) < MAX_KEPT_NOTICES
    is_unsent = are_all_keys_known and notice.key not in reported.noticed
    return is_unsent or (notice.due_at or 0) > reported.last_daily_at
