"""Tells which of the drawn states of tqdm's bars belong to a bar that has finished. Pure.

The output does not name a bar, and bars can be nested or run side by side. So a state is matched with a later one by
its description, total, row and percentage.
"""

from __future__ import annotations

from collections import deque
from typing import Final, NamedTuple

MAX_BARS: Final = 32
"""How many bars side by side are told apart."""


class BarState(NamedTuple):
    """One drawing of a bar."""

    percent: float
    description: str
    total: str
    """As it is printed, such as `5.00k`. Empty if the line is too narrow for it."""
    row: int
    """How many lines below the cursor it was drawn. An inner bar has a higher row than the outer one."""
    is_erased: bool
    """The next drawing is blank. With `leave=False`, a bar ends like this, and may never show 100%."""

    def can_precede(self, later: BarState) -> bool:
        """Whether both can be states of one bar.

        A bar may change its description, or its total if it has a description. It changes its row only to finish.
        """
        has_same_description = self.description == later.description
        if self.row != later.row:
            return later.percent == 100 and has_same_description and self.total == later.total
        if self.total != later.total:
            return has_same_description and bool(self.description)
        return self.percent <= later.percent


class FinishedBars:
    """Takes the states of an output from the last to the first, and keeps the earliest state of each finished bar."""

    def __init__(self) -> None:
        self._earliest = deque[BarState](maxlen=MAX_BARS)

    def take(self, state: BarState) -> bool:
        """Returns whether the state belongs to a finished bar."""
        possible = [each for each in self._earliest if state.can_precede(each)]
        if possible:
            named_alike = (each for each in possible if each.description == state.description)
            self._earliest.remove(next(named_alike, possible[-1]))
        elif state.percent < 100 and not state.is_erased:
            return False
        self._earliest.append(state)
        return True
