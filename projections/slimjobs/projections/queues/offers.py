"""Remembers which run each queue would start next, so that a free slot of a pool need not be offered to every queue.

This is a cache that admission fills. Folds only say which queues have changed, and no snapshot contains it.
"""

from __future__ import annotations

from bisect import insort
from collections.abc import Callable, Iterator
from functools import cmp_to_key
from typing import NamedTuple

from slimjobs.eventlog.events.runs import RunId

PoolNames = tuple[str, ...]


class Offer(NamedTuple):
    """The run that a queue would start next. It waits only for a slot in each of `pools`."""

    band: int
    age: int
    """The index of the record in which it got its place."""
    run: RunId
    queue: str
    pools: PoolNames


class Offers:
    """The offers of all queues except the `outdated` ones. `compare` orders two queued runs by their arrival.

    `readiness` says which of the needed dependencies were ready when the offers were found.
    """

    def __init__(self, compare: Callable[[RunId, RunId], int]) -> None:
        self.outdated: set[str] = set()
        self.readiness: dict[str, bool] = {}
        self._by_arrival = cmp_to_key(compare)
        self._by_queue: dict[str, Offer] = {}
        self._by_pools: dict[PoolNames, list[Offer]] = {}

    def rank(self, offer: Offer) -> tuple[int, int, object]:
        """Sorts by priority, then by age, and within one record by arrival. The run must still be queued."""
        return offer.band, offer.age, self._by_arrival(offer.run)

    def firsts(self) -> Iterator[Offer]:
        """The best offer for each combination of pools. No other offer for the same pools can start before it."""
        return (offers[0] for offers in self._by_pools.values())

    def update(self, find: Callable[[str], Offer | None]) -> None:
        """Asks each outdated queue for its offer."""
        for name in self.outdated:  # first, since the rank of a run that has left its queue is unknown
            self._remove(name)
        for offer in filter(None, map(find, self.outdated)):
            self._by_queue[offer.queue] = offer
            insort(self._by_pools.setdefault(offer.pools, []), offer, key=self.rank)
        self.outdated.clear()

    def forget(self, name: str) -> None:
        """Removes a queue that no longer exists from the cache."""
        self._remove(name)
        self.outdated.discard(name)

    def _remove(self, name: str) -> None:
        if (offer := self._by_queue.pop(name, None)) is not None:
            self._by_pools[offer.pools].remove(offer)
            if not self._by_pools[offer.pools]:
                del self._by_pools[offer.pools]
