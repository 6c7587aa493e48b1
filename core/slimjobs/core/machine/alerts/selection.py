"""Picks the few faults that one list of a message names. The list only counts the others.

An outage can skip times of a thousand jobs while another job fails once. That failure must not be crowded out.
So the kinds of fault take turns. So do the jobs, one of which may have thousands of paused schedules.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterable
from typing import Final

from slimjobs.core.machine.alerts.sightings import AnyFault, Sighting

MAX_LISTED: Final = 10


def faults_to_name(
    faults: Iterable[AnyFault], doubled: Collection[str], importance: Callable[[AnyFault], float]
) -> list[AnyFault]:
    """At most `MAX_LISTED` faults, in the order in which the message shows them.

    Of each kind, those with a `doubled` key are picked first, then the important ones, and among equals the latest.
    """

    def priority(fault: AnyFault) -> tuple[bool, float]:
        return fault.key not in doubled, -importance(fault)

    def latest_first(fault: AnyFault) -> int:
        return -fault.at if isinstance(fault, Sighting) else 0

    by_priority = sorted(faults, key=lambda each: (*priority(each), latest_first(each)))
    picked = _kinds_in_turns(_jobs_in_turns(by_priority))[:MAX_LISTED]
    return sorted(picked, key=lambda each: (*priority(each), each.job))


def _jobs_in_turns(faults: Iterable[AnyFault]) -> list[AnyFault]:
    """The first fault of each job and kind, then the second ones, and so on. Faults without a job are all first."""
    seen = Counter[tuple[str, str]]()

    def turn(fault: AnyFault) -> int:
        seen[fault.kind, fault.job] += 1
        return seen[fault.kind, fault.job] if fault.job else 1

    return sorted(faults, key=turn)


def _kinds_in_turns(faults: Iterable[AnyFault]) -> list[AnyFault]:
    """The first fault of each kind, then the second ones, and so on. In each turn, those without a job come first."""
    seen = Counter[str]()

    def turn(fault: AnyFault) -> tuple[int, bool]:
        seen[fault.kind] += 1
        return seen[fault.kind], bool(fault.job)

    return sorted(faults, key=turn)
