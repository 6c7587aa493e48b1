"""Values that are derived from the state, and computed again only after a record has changed it.

A leader with followers makes some twenty passes a second even when idle. These must not scan the definitions.
"""

from __future__ import annotations

from collections.abc import Callable

from slimjobs.projections.state import State


def state_key(state: State) -> object:
    """A cache key that changes with every record.

    Runs that join the leader's open record change it only once that record is sealed.
    """
    return state.index, state.chain


class StateCache[T]:
    """Caches the result of a function that reads nothing but the state."""

    def __init__(self, derive: Callable[[State], T]) -> None:
        self._derive = derive
        self._cached: tuple[object, T] | None = None

    def __call__(self, state: State) -> T:
        key = state_key(state)
        if self._cached is None or self._cached[0] != key:
            self._cached = key, self._derive(state)
        return self._cached[1]
