"""Counts who holds the slots of a queue. Every change is noted in `State.changed_queues`, for admission."""

from __future__ import annotations

from slimjobs.eventlog.events.runs import RunId
from slimjobs.projections.state import Queue, State


def take_slot(state: State, queue: Queue, run: RunId, key: str | None, *, pooled: bool = True) -> None:
    """Gives a slot to a run with this concurrency key, unless it has one. `pooled`: it counts towards pools."""
    if run in queue.holders:
        return
    queue.holders[run] = key
    if not pooled:
        queue.unpooled[run] = None
    state.changed_queues.add(queue.name)


def release_slot(state: State, queue: Queue, run: RunId) -> None:
    """Frees the slot that a run holds."""
    del queue.holders[run]
    queue.unpooled.pop(run, None)
    state.changed_queues.add(queue.name)


def set_predecessors(state: State, queue: Queue, slots: int) -> None:
    """Sets the number of slots that Jobs of earlier clusters hold."""
    queue.predecessors = slots
    state.changed_queues.add(queue.name)
