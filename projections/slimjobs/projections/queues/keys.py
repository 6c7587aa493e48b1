"""The due runs of a queue by their concurrency key, in 15 bytes a run, and which of them may start next.

A key is *full* while its runs hold `NumberParallelPerKey` slots. The *candidates* of a lane are its runs without a key,
and the first run of each key that is not full. So the next run to start is the first candidate, and when a key becomes
full, one run leaves the candidates, however many wait behind it.

The key of a predecessor's Job is unknown, so each such Job holds a slot of every key.

Keys are known by a digest of 64 bits. Two keys with the same digest would share their cap.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Mapping
from itertools import groupby
from operator import itemgetter
from typing import Final

from slimjobs.projections.queues.order import END_PLACE, PlaceSet, add_place, remove_place
from slimjobs.projections.queues.sorted_pairs import SortedPairs

DIGEST_BYTES: Final = 8

Lane = tuple[str, ...]


class KeyIndex:
    """The concurrency keys of one queue.

    `lanes` is the queue's own mapping. Call `add` or `remove` before a run enters or leaves it.
    """

    __slots__ = ("_candidates", "_lanes", "_predecessors", "_queued", "_taken", "cap")

    def __init__(self, lanes: Mapping[Lane, PlaceSet]) -> None:
        self.cap: int | None = None
        self._lanes = lanes
        self._predecessors = 0
        self._candidates: dict[Lane, PlaceSet] | None = None  # created for the first run with a key
        self._queued: dict[Lane, SortedPairs] = {}
        self._taken: dict[int, int] = {}

    @property
    def candidates(self) -> Mapping[Lane, PlaceSet]:
        """The candidates of each lane that has any."""
        return self._lanes if self._candidates is None else self._candidates

    @property
    def has_queued_runs(self) -> bool:
        """Whether any run in the lanes has a key."""
        return bool(self._queued)

    def is_full(self, key: str | None) -> bool:
        return key is not None and self._is_full(digest_of(key))

    def blocked(self, lanes: Iterable[Lane], before: int = END_PLACE, only_key: str | None = None) -> int:
        """How many runs of these lanes, before this place, have a key that is full."""
        if only_key is None and self._are_all_full:  # only the runs without a key are candidates
            free = self.candidates
            return sum(
                self._lanes[each].before(before) - (free[each].before(before) if each in free else 0) for each in lanes
            )
        full = list(filter(self._is_full, self._taken if only_key is None else (digest_of(only_key),)))
        sets = (self._queued[lane] for lane in lanes if lane in self._queued)
        return sum(pairs.before(digest, before, from_number=digest) for pairs in sets for digest in full)

    # Queued runs ----------------------------------------------------------------------------------------------------

    def add(self, lane: Lane, place: int, key: str | None) -> None:
        if key is None:
            if self._candidates is not None:
                add_place(self._candidates, lane, place)
            return
        if self._candidates is None:
            self._candidates = {names: places.copy() for names, places in self._lanes.items()}
        if lane not in self._queued:
            self._queued[lane] = SortedPairs(DIGEST_BYTES)
        before = self._candidate(lane, digest := digest_of(key))
        self._queued[lane].add(digest, place)
        if not self._is_full(digest) and (before is None or place < before):
            self._replace(lane, before, place)

    def remove(self, lane: Lane, place: int, key: str | None) -> None:
        if key is None:
            self._replace(lane, place, None)
            return
        before = self._candidate(lane, digest := digest_of(key))
        self._queued[lane].remove(digest, place)
        if before == place:
            self._replace(lane, place, self._candidate(lane, digest))
        if not self._queued[lane]:
            del self._queued[lane]

    # Slots ----------------------------------------------------------------------------------------------------------

    def count_slots(self, key: str, change: int) -> None:
        """Adds to the number of slots that runs with this key hold."""
        was_full = self._is_full(digest := digest_of(key))
        if taken := self._taken.pop(digest, 0) + change:
            self._taken[digest] = taken
        self._update_candidates(digest, was_full)

    def set_cap(self, cap: int | None, predecessors: int) -> None:
        """Sets the slots of each key, and how many of them the Jobs of earlier clusters hold."""
        were_full, were_all_full = {digest: self._is_full(digest) for digest in self._taken}, self._are_all_full
        self.cap, self._predecessors = cap, predecessors
        for digest, was_full in were_full.items():
            self._update_candidates(digest, was_full)
        for lane, pairs in self._queued.items() if were_all_full != self._are_all_full else ():
            for digest, of_key in groupby(pairs, key=itemgetter(0)):
                if digest not in were_full:
                    _, first = next(of_key)
                    self._replace(lane, None if were_all_full else first, first if were_all_full else None)

    @property
    def _are_all_full(self) -> bool:
        return self.cap is not None and self.cap <= self._predecessors

    def _update_candidates(self, digest: int, was_full: bool) -> None:
        if was_full != self._is_full(digest):
            for lane, pairs in self._queued.items():
                first = next(pairs.places_of(digest), None)
                self._replace(lane, None if was_full else first, first if was_full else None)

    def _is_full(self, digest: int) -> bool:
        return self.cap is not None and self._taken.get(digest, 0) + self._predecessors >= self.cap

    def _candidate(self, lane: Lane, digest: int) -> int | None:
        return None if self._is_full(digest) else next(self._queued[lane].places_of(digest), None)

    def _replace(self, lane: Lane, old: int | None, new: int | None) -> None:
        if self._candidates is None:
            return
        if new is not None:
            add_place(self._candidates, lane, new)
        if old is not None:
            remove_place(self._candidates, lane, old)


def digest_of(key: str) -> int:
    return int.from_bytes(hashlib.blake2b(key.encode(), digest_size=DIGEST_BYTES).digest())
