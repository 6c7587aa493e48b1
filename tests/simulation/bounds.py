"""Checks that nothing grows without bound: once all work has ended, every container of a node's machine is small.

Only runs that the lists still show may add to that. The state, which must remember them, is left out, and so is the log
in consensus, which snapshots bound.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from typing import Final

from slimjobs.core.machine.machine import Machine
from slimjobs.projections.state import State
from tests.simulation.checkers.invariants import CheckCounter, Invariant

MAX_IDLE_SIZE: Final = 100
"""The most that any container of an idle machine may hold, beside the runs that the state knows."""

_PACKAGES: Final = ("slimjobs.core.machine", "slimjobs.core.supervisor", "slimjobs.projections.runs.desired")


def check_bounds(machine: Machine, checked: CheckCounter) -> None:
    """Check every container that can be reached from the machine by its attributes."""
    state = machine.state
    limit = MAX_IDLE_SIZE + len(state.finished) + len(state.active) + len(state.queued) + len(state.deleted)
    for name, size in sizes(machine):
        checked.count(Invariant.BOUNDS)
        assert size <= limit, f"{name} holds {size} when idle, more than {limit}"


def sizes(machine: Machine) -> Iterator[tuple[str, int]]:
    """The size of every container, with the path of attributes that leads to it."""
    seen: set[int] = set()
    waiting: list[tuple[str, object]] = [("machine", machine)]
    while waiting:
        path, item = waiting.pop()
        if id(item) in seen or isinstance(item, State):
            continue
        seen.add(id(item))
        if isinstance(item, dict | list | set | deque):
            yield path, len(item)
        elif type(item).__module__.startswith(_PACKAGES):
            waiting.extend((f"{path}.{name}", each) for name, each in vars_of(item))


def vars_of(item: object) -> Iterator[tuple[str, object]]:
    """The attributes of a plain object or a struct."""
    yield from getattr(item, "__dict__", {}).items()
    for name in getattr(item, "__struct_fields__", ()):
        yield name, getattr(item, name)
