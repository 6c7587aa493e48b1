"""Divides a long read of the state into steps, between which the node does its other work.

Such a read is a generator, which yields None at the end of a step. Take one that visits 10,000 schedules:

    for schedule in remaining_schedules(state, job):
        ...
        yield from budget.spend()

It yields after every 1,000 schedules, so a small state is read in one step. The state may change whenever it yields.
After `spend`, a read must therefore look up again what it needs, and expect that to be gone.

A read that produces many values yields them too. Its caller must use each value at once, and pass each None on.
"""

from __future__ import annotations

import math
from collections.abc import Generator, Iterable, Iterator, Mapping
from typing import Final

from slimjobs.projections.schedules.tables import Schedule
from slimjobs.projections.state import State

VISITS_PER_STEP: Final = 1000
"""A *visit* is a look at one schedule, which takes a few microseconds."""

VISITS_PER_JOB: Final = 3
"""A look at a job, or at its entry, counts as so many visits."""


type Steps[T] = Generator[None, None, T]


class StepBudget:
    """Counts the work of one read, across all its loops."""

    def __init__(self, visits_per_step: float = VISITS_PER_STEP) -> None:
        self._visits_per_step = visits_per_step
        self._left = visits_per_step

    def spend(self, visits: int = 1) -> Iterable[None]:
        """Count work that has been done. The result has one None if the step must end."""
        self._left -= visits
        if self._left > 0:
            return ()
        self._left = self._visits_per_step
        return (None,)

    def paced[T](self, pieces: Steps[T], visits: int) -> Steps[T]:
        """Joins into steps the work of a generator that knows no budget. Each of its pieces counts as `visits`."""
        try:
            while True:
                next(pieces)
                yield from self.spend(visits)
        except StopIteration as end:
            result: T = end.value
            return result


UNLIMITED: Final = StepBudget(math.inf)
"""For a decision of the machine, which needs a single state."""


def at_once[T](steps: Steps[T]) -> T:
    """The result of all steps, with no other work between them."""
    try:
        while True:
            next(steps)
    except StopIteration as end:
        result: T = end.value
        return result


def still_in[K, T](table: Mapping[K, T], keys: Iterable[K]) -> Iterator[T]:
    """The rows of these keys. The keys are copied now, and each row is looked up when its turn comes."""
    return (row for row in map(table.get, list(keys)) if row is not None)


def remaining_schedules(state: State, job: str) -> Iterator[Schedule]:
    """The schedules that a job has now, except those that are removed before their turn."""
    return still_in(state.schedules.by_id, state.schedules.by_job.get(job, ()))
