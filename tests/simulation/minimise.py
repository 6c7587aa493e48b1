"""Reduces a failing scenario to an earlier end, fewer kinds of faults and fewer callers, as long as it still fails."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from time import monotonic

import msgspec

from tests.simulation.scenario import Scenario, ScenarioResult

MIN_SECONDS = 5


def minimised(
    result: ScenarioResult, within_seconds: float, play: Callable[[Scenario], ScenarioResult]
) -> ScenarioResult:
    """The smallest failing scenario that is found within this time, or the original one.

    It may violate another rule than the original. That is accepted: a failure with less around it is understood sooner.
    """
    until = monotonic() + within_seconds
    smallest = result
    shrinks = True
    while shrinks:
        shrinks = False
        for candidate in smaller(smallest):
            if monotonic() > until:
                return smallest
            outcome = play(candidate)
            if outcome.failure:
                smallest, shrinks = outcome, True
                break
    return smallest


def smaller(result: ScenarioResult) -> Iterator[Scenario]:
    """Smaller scenarios that may fail too, the greatest reductions first."""
    scenario = result.scenario
    failed_after = int(result.simulated_seconds) + 1
    for seconds in (failed_after, scenario.seconds // 2, scenario.seconds * 9 // 10):
        if MIN_SECONDS <= seconds < scenario.seconds:
            yield msgspec.structs.replace(scenario, seconds=seconds)
    faults = tuple(sorted(name for name, count in result.faults.items() if count))
    if scenario.faults is None or len(faults) < len(scenario.faults):
        yield msgspec.structs.replace(scenario, faults=faults)
    for kept in without_parts(faults):
        yield msgspec.structs.replace(scenario, faults=kept)
    for calls in (result.calls // 2, result.calls * 9 // 10, result.calls - 1):
        if 0 <= calls < (result.calls if scenario.calls is None else min(scenario.calls, result.calls)):
            yield msgspec.structs.replace(scenario, calls=calls)


def without_parts(names: tuple[str, ...]) -> Iterator[tuple[str, ...]]:
    """Each half alone, then all but one."""
    if len(names) > 2:
        yield names[: len(names) // 2]
        yield names[len(names) // 2 :]
    for name in names:
        yield tuple(each for each in names if each != name)
