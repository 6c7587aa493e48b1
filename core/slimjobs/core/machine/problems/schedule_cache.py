"""Keeps the result of a search that reads every variable of every schedule, until a job or schedule changes."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from slimjobs.core.machine.problems.problem import Problem
from slimjobs.projections.state import State


class ScheduleProblems:
    """The problems that `find` yields. They must depend only on the definitions and the schedules' settings."""

    def __init__(self, find: Callable[[State], Iterable[Problem]]) -> None:
        self._find = find
        self._cache_key: object = None
        self._problems: tuple[Problem, ...] = ()

    def __call__(self, state: State) -> tuple[Problem, ...]:
        schedules = state.schedules.by_id
        newest = next(reversed(schedules), None)
        of_schedules = len(schedules), newest, state.schedules.replacements
        cache_key = state.restored_from, state.next_version, len(state.current), of_schedules
        if cache_key != self._cache_key:
            self._cache_key = cache_key
            self._problems = tuple(self._find(state))
        return self._problems
