"""Pauses and limits of queues: their events, and what they mean for waiting runs and their dependencies.

They belong to a queue's name, so they outlast changes of its definition. Admission sees them only in `Queue.free`.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import Final

from slimjobs.eventlog.events.queues import PoolPaused, QueueLimitChanged, QueuePaused, QueueResumed, RestrictionEvent
from slimjobs.eventlog.utc import utc_offset_seconds
from slimjobs.projections.queues.lanes import count_names
from slimjobs.projections.state import Queue, State
from slimjobs.projections.views import Restriction, Why, WhyKind

NOTE_PREFIX: Final = " Reason: "
"""Separates an operator's note from the rest of a `Why`. History stores have it."""


def restriction_of(event: RestrictionEvent, since: int) -> Restriction | None:
    """The restriction that an event sets; None if it ends one."""
    if isinstance(event, QueuePaused):
        return Restriction(0, since, event.until_ms, event.note)
    if isinstance(event, QueueResumed) or event.limit is None:
        return None
    return Restriction(event.limit, since, event.until_ms, event.note)


def event_of(job: str, restriction: Restriction) -> QueuePaused | QueueLimitChanged:
    """The event that sets a restriction."""
    if restriction.slots:
        return QueueLimitChanged(job, restriction.slots, restriction.until, restriction.note)
    return QueuePaused(job, restriction.until, restriction.note)


def kind_of(event: RestrictionEvent) -> WhyKind:
    """Whether an event is about the pause or the limit."""
    return WhyKind.LIMIT if isinstance(event, QueueLimitChanged) else WhyKind.PAUSED


def update_operator_limit(state: State, name: str) -> None:
    """Copies the strictest restriction of this name to its queue, if that exists."""
    if (queue := state.queues.get(name)) is not None:
        strictest = state.restrictions.pauses.get(name) or state.restrictions.limits.get(name)
        queue.operator_limit = None if strictest is None else strictest.slots
        state.note_change(queue)


def is_halted(state: State, queue: Queue) -> bool:
    """Whether the queue or one of its pools is paused."""
    return queue.is_paused or not state.pools.pauses.keys().isdisjoint(queue.pools)


def needed_now(state: State) -> Collection[str]:
    """The dependencies that runs need, except those for which only the runs in paused queues or pools wait."""
    if not state.needed or not (state.restrictions.pauses or state.pools.pauses):
        return state.needed
    needed = dict(state.needed)
    for queue in state.queues.values():
        for names in queue.lanes if queue.lanes and is_halted(state, queue) else ():
            count_names(needed, names, -1)
    return needed


def why_restricted(state: State, queue: Queue, enqueued_at: int, holders: tuple[str, ...]) -> Iterator[Why]:
    """Yields the queue's pause and limit as reasons to wait, if they hold its runs back.

    The reason for a limit names the `holders` of the slots.
    """
    for kind, table in ((WhyKind.PAUSED, state.restrictions.pauses), (WhyKind.LIMIT, state.restrictions.limits)):
        if (each := table.get(queue.name)) is not None and each.slots <= queue.taken and each.slots < queue.cap:
            ids = holders if kind is WhyKind.LIMIT else ()
            yield Why(kind, describe_restriction(queue.name, each), max(each.since, enqueued_at), ids)


def describe_restriction(name: str, restriction: Restriction, subject: str = "The queue of") -> str:
    """A restriction as a sentence, followed by its note."""
    slots = "1 run" if restriction.slots == 1 else f"{restriction.slots} runs"
    text = f"{subject} '{name}' is {f'limited to {slots} at a time' if restriction.slots else 'paused'}"
    if restriction.until is not None:
        text += f" until {utc_offset_seconds(restriction.until)}"
    return f"{text}.{NOTE_PREFIX}{restriction.note}" if restriction.note else f"{text}."


def describe_pool_pause(event: PoolPaused) -> str:
    return describe_restriction(event.pool, Restriction(0, 0, event.until_ms, event.note), "The pool")


# In the peer protocol, a `Why` has the note only within its text.
def without_note(detail: str) -> str:
    """Removes the operator's note from a text of `describe_restriction`, for external callers."""
    return detail.partition(NOTE_PREFIX)[0]
