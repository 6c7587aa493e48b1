"""A histogram that all packages count durations in. It is here because every other package imports this one.

It is plain data, so that the state can keep it and a snapshot can contain it. Readers convert it to the form they need.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Sequence

import msgspec


class Histogram(msgspec.Struct, array_like=True):
    """Counts of values by bucket.

    `counts[i]` counts the values above `bounds[i - 1]` and up to `bounds[i]`. The last bucket has those above all
    bounds. Values are integers in a unit that the caller chooses. `total` is their sum.
    """

    bounds: tuple[int, ...]
    counts: list[int]
    total: int = 0

    def add(self, value: int) -> None:
        self.counts[bisect_left(self.bounds, value)] += 1
        self.total += value

    def add_all(self, other: Histogram, times: int = 1) -> None:
        """Adds the counts of a histogram with the same bounds; with `times=-1`, subtracts them."""
        self.counts = [own + times * more for own, more in zip(self.counts, other.counts, strict=True)]
        self.total += times * other.total


def histogram(bounds: Sequence[int]) -> Histogram:
    """An empty histogram with these bounds, in ascending order."""
    return Histogram(tuple(bounds), [0] * (len(bounds) + 1))
