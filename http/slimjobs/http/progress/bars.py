"""Tells which of the drawn states of tqdm's bars belong to a bar that has finished. Pure.

The output does not name a bar, and bars can be nested or run side by side. So a state is matched with a later one by
its description, total, row and percentage.
"""

from __future__ import annotations

import math
from collections import deque
from typing import Final, NamedTuple

MAX_BARS: Final = 32
"""The most bars side by side that are tracked separately."""


class BarState(NamedTuple):
    """One drawing of a bar."""

    percent: float
    description: str
    done: str
    total: str
    """Both as they are printed, such as `5.00k`. Empty if the line is too narrow for them."""
    row: int
    """How many lines below the cursor it was drawn. An inner bar has a higher row than the outer one."""
    is_erased: bool
    """The next drawing is blank. With `leave=False`, a bar ends like this, and may never show 100%."""

    @property
    def is_full(self) -> bool:
        """Whether it has reached its total. The percentage is rounded, so 996/1000 also shows 100%."""
        if self.percent < 100:
            return False
        try:
            return math.isclose(float(self.done), float(self.total))  # steps of 0.1 end at 0.9999999999999999/1
        except ValueError:
            return self.done == self.total

    def can_precede(self, later: BarState) -> bool:
        """Whether both can be states of one bar.

        A bar may change its description, or its total if it has a description. It changes its row only to finish.
        """
        has_same_description = self.description == later.description
        if self.row != later.row:
            return later.is_full and has_same_description and self.total == later.total
        if self.total != later.total:
            return has_same_description and bool(self.description)
        return self.percent <= later.percent


class _FinishedBar(NamedTuple):
    earliest: BarState
    is_renamed: bool
    """Its description changes after that state."""

    def can_include(self, state: BarState, previous: BarState | None) -> bool:
        """Whether the state can be an earlier one of this bar. `previous` was drawn before that state.

        `files: 0/4` and then `weights: 0/4` can be two bars, or one that is renamed. They count as one only if the
        description changes at another time too, or if there was none at first.
        """
        if not state.can_precede(self.earliest):
            return False
        if self.earliest.percent > 0 or state.description in ("", self.earliest.description):
            return True
        was_renamed = previous is not None and previous.can_precede(state) and previous.description != state.description
        return self.is_renamed or was_renamed


class FinishedBars:
    """Takes the states of an output from the last to the first, and keeps the earliest state of each finished bar."""

    def __init__(self) -> None:
        self._bars = deque[_FinishedBar](maxlen=MAX_BARS)

    def take(self, state: BarState, previous: BarState | None) -> bool:
        """Returns whether the state belongs to a finished bar. `previous` is the state that will be taken next."""
        nearest_first = [each for each in reversed(self._bars) if each.can_include(state, previous)]
        is_renamed = False
        if nearest_first:
            named_alike = (each for each in nearest_first if each.earliest.description == state.description)
            bar = next(named_alike, nearest_first[0])
            self._bars.remove(bar)
            is_renamed = bar.is_renamed or bar.earliest.description != state.description
        elif not (state.is_full or state.is_erased):
            return False
        self._bars.append(_FinishedBar(state, is_renamed))
        return True
