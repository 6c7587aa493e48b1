"""Says how long a job's next runs will take, from its latest successes. Durations are ms.

Say those took 50, 55, 60, 65 and 120 minutes. The forecast assumes that the next run takes 50 minutes, the one after it
55, and so on. It leaves the slowest out. One run may well be as quick as the quickest, but a hundred will not all be.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import cycle, repeat
from typing import Final

MIN_SUCCESSES: Final = 3

HUNG_PER_SLOWEST: Final = 2
"""A run that has lasted so many times as long as the job's slowest success probably hangs, and needs a fresh start."""


def at_best(sorted_ms: Sequence[int]) -> Iterator[int]:
    """A duration for each further run, which decides whether to warn.

    It leaves out the slowest quarter. Of more than ten, it also leaves out the quickest, which may have had no work.
    """
    count = len(sorted_ms)
    return cycle(sorted_ms[(count - 1) // 10 : count - count // 4]) if count else repeat(0)


def as_usual(sorted_ms: Sequence[int]) -> Iterator[int]:
    """The mean without the quickest and the slowest tenth, which gives the expected end in a warning."""
    outliers = (len(sorted_ms) + 5) // 10
    usual = sorted_ms[outliers : len(sorted_ms) - outliers]
    return repeat(sum(usual) // max(len(usual), 1))
