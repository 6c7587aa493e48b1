"""Finds the runs that external callers may not see, and those that they may see but not touch.

A private run is one that a private definition accepted. It stays hidden when its job becomes public. Whether the job is
public now is decided in `core.decide.access`.

The operator's run of a public job is in everybody's lists. But only callers with a role get what it wrote, or end it.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator, Sequence
from itertools import chain, takewhile

from slimjobs.eventlog.events.roles import Grant, Rights
from slimjobs.eventlog.events.runs import RunId
from slimjobs.projections.queues.order import ORDINAL_BITS, PlaceSet, QueueOrder
from slimjobs.projections.state import Queue, State, queued_numbers, unpack_queued, unpack_tombstone


def is_private_run(state: State, run: RunId) -> bool:
    """Whether a run is private. False if the state does not know it."""
    if (packed := state.queued.get(run)) is not None:
        return state.versions[queued_numbers(packed).definition].is_private
    if (admitted := state.active_or_finished(run)) is not None:
        return state.versions[admitted.definition].is_private
    tombstone = state.tombstones.get(run)
    return run in state.deleted if tombstone is None else unpack_tombstone(tombstone).private


def may_touch(caller: Rights, external: bool | None) -> bool:
    """Whether a caller that sees a run may also read its output and result, and end it.

    `external` is that of the run's `RunEnqueued`. A run that does not record it is open to all who see it.
    """
    return caller.has_role or external is not False


def external_of(state: State, run: RunId) -> bool | None:
    """The field `external` of a run. None if the state does not know the run."""
    if (packed := state.queued.get(run)) is not None:
        return unpack_queued(packed).external
    if (admitted := state.active_or_finished(run)) is not None:
        return admitted.external
    tombstone = state.tombstones.get(run)
    return None if tombstone is None else unpack_tombstone(tombstone).external


def owner_of(state: State, run: RunId) -> str:
    """The owner of a run in the lists; empty for any other."""
    if (packed := state.queued.get(run)) is not None:
        return unpack_queued(packed).owner
    admitted = state.active_or_finished(run)
    return "" if admitted is None else admitted.owner


def covers_items(state: State, grant: Grant, run: RunId) -> bool:
    """Whether a role covers the jobs of the unfinished items of a group, which end with it. True for any other run."""
    if not grant.jobs or run not in state.groups:
        return True
    group = state.groups[run]
    jobs = set(map(state.job_of, chain(group.running, group.queued_items(state.queued))))
    return all(job is None or grant.covers(job) for job in jobs)


# A queue may have tens of thousands of private runs, and a request of an external caller must not visit them all.
# Within a band, the versions only increase. So a binary search finds the last run of each.
def private_places(state: State, queue: Queue) -> list[range]:
    """The places of a queue's private runs, as sorted ranges. Each begins and ends with the place of a run."""
    ranges, after = [], -1
    while (first := next(queue.order.after(after), None)) is not None:
        version, band = state.versions[_version_at(state, queue, first)], first >> ORDINAL_BITS
        places = range(first, band << ORDINAL_BITS | queue.order.bands[band].next_ordinal)
        if version.is_private or state.current.get(queue.name) != version.number:
            places = _of_first_version(state, queue, places)
        if version.is_private:
            ranges.append(places)
        after = places[-1]
    return ranges


def _version_at(state: State, queue: Queue, place: int) -> int:
    return queued_numbers(state.queued[queue.order.run_at(place)]).definition


def _of_first_version(state: State, queue: Queue, places: range) -> range:
    """Cuts a range of one band's places after the last run that has the same version as the first run."""
    version = _version_at(state, queue, places.start)

    def is_past(place: int) -> bool:
        following = next(queue.order.after(place - 1), places.stop)
        return following >= places.stop or _version_at(state, queue, following) != version

    return places[: bisect_left(places, True, key=is_past)]


def count_runs(queue: Queue, ranges: Sequence[range]) -> int:
    """The number of runs in the result of `private_places`."""
    return sum(queue.order.position(each[-1]) - queue.order.position(each[0]) + 1 for each in ranges)


def places_outside(places: PlaceSet | QueueOrder, after: int, hidden: Sequence[range]) -> Iterator[int]:
    """The higher places in order, without those in the result of `private_places`."""
    for each in hidden:
        yield from takewhile(each.start.__gt__, places.after(after))
        after = max(after, each[-1])
    yield from places.after(after)
