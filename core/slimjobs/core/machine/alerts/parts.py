"""Lists of faults that name only some, and count the rest."""

from __future__ import annotations

from collections.abc import Iterable
from heapq import heappush, heappushpop
from typing import Final

from slimjobs.core.machine.alerts.sightings import Sighting
from slimjobs.eventlog.events.faults import ReportedFault

REMEMBERED: Final = 100


class Part:
    """One list of a message, before it is shortened."""

    def __init__(self) -> None:
        self.named: list[Sighting | ReportedFault] = []
        self.others = 0

    def __len__(self) -> int:
        return len(self.named) + self.others

    def add(self, named: Iterable[Sighting], count: int) -> None:
        """Add so many faults, and name those that are given."""
        first = list(named)[:count]
        self.named += first
        self.others += count - len(first)


class Foremost:
    """Counts sightings, and keeps `REMEMBERED` of them: first the new ones, then those that no run will mend soon."""

    def __init__(self) -> None:
        self.count = 0
        self._heap: list[tuple[bool, float, int, int, Sighting]] = []

    def add(self, sighting: Sighting, is_new: bool) -> None:
        self.count += 1
        push = heappush if len(self._heap) < REMEMBERED else heappushpop
        push(self._heap, (is_new, sighting.mended_at, sighting.at, -self.count, sighting))

    def kept(self) -> list[Sighting]:
        return [each[-1] for each in sorted(self._heap, reverse=True)]
