"""Deadlines of runs: the image pull deadline, and the TTL of ended runs. Both take effect through events."""

from __future__ import annotations

from slimjobs.eventlog.events.runs import ImageGivenUp, RunId, RunsExpired
from slimjobs.projections.state import State

MAX_EXPIRIES_PER_RECORD = 1000


def give_up_overdue_pulls(state: State, at: int) -> tuple[ImageGivenUp, ...]:
    """The runs whose deadline has passed at this time."""
    due = [run for run in state.without_image if _deadline(state, run) <= at]
    return tuple(ImageGivenUp(run) for run in sorted(due))


def next_pull_deadline(state: State) -> int | None:
    """When the next run must be given up, in Unix ms; None if no run waits for an image."""
    return min((_deadline(state, run) for run in state.without_image), default=None)


def _deadline(state: State, run: RunId) -> int:
    definition = state.versions[state.active[run].definition].definition
    return state.without_image[run] + 1000 * definition.image_pull_deadline_seconds


def next_expiry(state: State) -> int | None:
    """When the next run must leave the lists, in Unix ms; None if none must."""
    return state.expiries[0][0] if state.expiries else None


def expire_due(state: State, at: int) -> tuple[RunsExpired, ...]:
    """The runs whose time to live is over at this time, at most `MAX_EXPIRIES_PER_RECORD`."""
    # `expiries` is a heap: if an entry is not due, neither are those below it.
    due: list[RunId] = []
    pending = [0]
    while pending and len(due) < MAX_EXPIRIES_PER_RECORD:
        node = pending.pop()
        if node < len(state.expiries) and state.expiries[node][0] <= at:
            run = state.expiries[node][1]
            if run in state.finished:
                due.append(run)
            pending += (2 * node + 1, 2 * node + 2)
    return (RunsExpired(tuple(sorted(due))),) if due else ()
