"""Sorts the queued runs by what they wait for, so that admission never visits a run that cannot start.

    delayed   not due yet                      in `Queue.delayed_lanes` and `Queue.delays`
    held      due, but in `Queue.held`         in `Queue.held_lanes`
    others    wait for dependencies or slots   in `Queue.lanes`

A run keeps its place when it moves between these. Only the runs in `Queue.lanes` wake their dependencies.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from slimjobs.eventlog.events.runs import RunId
from slimjobs.projections.queues.keys import digest_of
from slimjobs.projections.queues.order import add_place, place_of, remove_place
from slimjobs.projections.state import Queue, QueuedRun, State, queued_numbers, unpack_queued


def enter_lane(state: State, queue: Queue, place: int, definition: int, queued: QueuedRun) -> None:
    """Adds the run at this place to the lane that it belongs to."""
    names, key = state.depends_on(definition, queued.overrides), queued.overrides.concurrency_key
    state.offers.outdated.add(queue.name)
    if queued.debounce_until is not None:
        queue.replaceable.add(_subject(queued.job, key), place)
    if (instant := queued.overrides.not_before) is not None and queued.due is None:
        add_place(queue.delayed_lanes, names, place)
        queue.delays.add(instant, place)
        state.delaying.add(queue.name)
    elif place in queue.held:
        add_place(queue.held_lanes, names, place)
    else:
        queue.keys.add(names, place, key)
        if add_place(queue.lanes, names, place):
            count_names(state.needed, names, 1)
        if queue.free > 0:
            state.changed_queues.add(queue.name)


def leave_lane(state: State, queue: Queue, place: int, definition: int, queued: QueuedRun) -> None:
    """Reverts `enter_lane`."""
    names, key = state.depends_on(definition, queued.overrides), queued.overrides.concurrency_key
    state.offers.outdated.add(queue.name)
    if queued.debounce_until is not None:
        queue.replaceable.remove(_subject(queued.job, key), place)
    if (instant := queued.overrides.not_before) is not None and queued.due is None:
        remove_place(queue.delayed_lanes, names, place)
        queue.delays.remove(instant, place)
        if not queue.delays:
            state.delaying.remove(queue.name)
    elif place in queue.held:
        remove_place(queue.held_lanes, names, place)
    else:
        queue.keys.remove(names, place, key)
        if remove_place(queue.lanes, names, place):
            count_names(state.needed, names, -1)


def set_held(state: State, run: RunId, is_held: bool) -> None:
    """Holds a queued run back from admission, or releases it.

    Snapshots do not store which runs are held, so the caller must set that again on a restore.
    """
    packed = state.queued[run]
    numbers, queued = queued_numbers(packed), unpack_queued(packed)
    queue, place = state.queue_of(numbers.definition), place_of(numbers.ordinal, queued.overrides)
    if is_held != (place in queue.held):
        leave_lane(state, queue, place, numbers.definition, queued)
        (queue.held.add if is_held else queue.held.remove)(place)
        enter_lane(state, queue, place, numbers.definition, queued)


# Replaceable runs have their own index, because a key may also have any number of queued runs that cannot be replaced.
def replaceable_runs(queue: Queue, job: str, key: str) -> Iterator[RunId]:
    """The queued runs that a run of this job and concurrency key may replace.

    They are found by a digest, so the result may include runs of another job or key.
    """
    return map(queue.order.run_at, queue.replaceable.places_of(_subject(job, key)))


def _subject(job: str, key: str | None) -> int:
    return digest_of(f"{job}/{key}")


def count_names(counts: dict[str, int], names: Iterable[str], delta: int) -> None:
    """Adds `delta` to the count of each name, and removes names whose count becomes zero."""
    for name in names:
        count = counts.get(name, 0) + delta
        if count:
            counts[name] = count
        else:
            del counts[name]
