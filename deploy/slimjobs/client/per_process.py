"""State that a forked process must not share with its parent: connections, locks, and lists of waiting threads."""

from __future__ import annotations

import os
from collections.abc import Callable


class PerProcess[T]:
    """A value that each process creates for itself. A copy, or a pickled one, also starts afresh."""

    def __init__(self, create: Callable[[], T]) -> None:
        self._create = create
        self._values: dict[int, T] = {}

    def __reduce__(self) -> tuple[object, ...]:
        return PerProcess, (self._create,)

    # This takes no lock, since another thread may hold it at the moment of a fork.
    def get(self) -> T:
        if (pid := os.getpid()) not in self._values:
            self._values.setdefault(pid, self._create())
            for ancestor in set(self._values) - {pid}:
                self._values.pop(ancestor, None)
        return self._values[pid]
