"""Lists the current reasons why a run has not started.

A queued run waits for its `NotBefore`, and then for dependencies, for startable runs before it, or for a slot of
its job, its key or a pool.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator
from heapq import merge
from itertools import chain, islice

from slimjobs.eventlog.events.definitions import Definition
from slimjobs.eventlog.events.runs import RunId, run_id_text
from slimjobs.eventlog.plural import plural
from slimjobs.eventlog.utc import utc_offset_millis, utc_offset_seconds
from slimjobs.projections.queues import slots
from slimjobs.projections.queues.holds import count_holds
from slimjobs.projections.queues.order import ORDINAL_BITS, place_of
from slimjobs.projections.queues.restrictions import describe_restriction, why_restricted
from slimjobs.projections.state import Queue, QueuedRun, Run, State, queued_numbers, unpack_queued, waiting_since
from slimjobs.projections.views import Why, WhyKind

MAX_IDS = 10

GROUP_NOT_STARTED = "Its group has not started yet."

_NOT_IN_LINE = frozenset({WhyKind.NOT_BEFORE, WhyKind.KEY, WhyKind.GROUP, WhyKind.STOPPING})
"""A queued run with one of these reasons does not compete for a slot, so no count of runs ahead applies to it."""

_POOL_NAME = re.compile(r"pool '[^']*'")


def not_ready(state: State, depends_on: Collection[str], observed: Collection[str]) -> list[str]:
    """The dependencies that hold a run back: not ready, unknown, or not yet observed by this leader."""
    known = state.dependencies
    return [name for name in depends_on if not (name in observed and name in known and known[name].ready)]


def why_queued(state: State, run: RunId, observed: Collection[str]) -> tuple[Why, ...]:
    """The reasons why a queued run has not been admitted."""
    packed = state.queued[run]
    numbers, queued = queued_numbers(packed), unpack_queued(packed)
    queue, since = state.queue_of(numbers.definition), waiting_since(numbers, queued)
    if state.groups.is_held(run, queued.group):
        return (_held_reason(state, queued.group, since),)
    if queued.is_delayed:
        return (_delay_reason(state.versions[numbers.definition].definition, queued, since),)
    waits_for = not_ready(state, state.depends_on(numbers.definition, queued.overrides), observed)
    reasons = [_dependency_reason(state, name, since, name in observed) for name in waits_for]
    if not waits_for:
        reasons += _ahead_reason(state, queue, place_of(numbers.ordinal, queued.overrides), since, observed)
    if queue.free <= 0:
        cap = _cap_reason(state, queue)
        reasons[:0] = why_restricted(state, queue, since, cap.ids)
        if queue.taken >= queue.cap:
            reasons.append(cap)
    if queue.keys.is_full(key := queued.overrides.concurrency_key):
        reasons.append(_key_reason(state, queue, key, place_of(numbers.ordinal, queued.overrides), since))
    if slots.waits_for_pools(state, state.versions[numbers.definition]):
        reasons += _pool_reasons(state, queue, since)
    return tuple(reasons)


def _held_reason(state: State, group: RunId | None, since: int) -> Why:
    if group is None:
        return Why(WhyKind.STOPPING, "It was cancelled, and ends after its items.")
    if state.groups[group].is_stopping:
        return Why(
            WhyKind.GROUP, "Its group was cancelled or deleted, so it will not start.", -1, (run_id_text(group),)
        )
    return Why(WhyKind.GROUP, GROUP_NOT_STARTED, since, (run_id_text(group),))


def _delay_reason(definition: Definition, queued: QueuedRun, since: int) -> Why:
    detail = delay_detail(queued.overrides.not_before or 0)
    if queued.requeues and queued.retry_of is not None and definition.requeue is not None:
        tries = f"This is try {queued.requeues + 1} of {definition.requeue.times + 1}, after a failure."
        return Why(WhyKind.NOT_BEFORE, f"{tries} {detail}", since, (run_id_text(queued.retry_of),))
    if queued.debounce_until is not None:
        detail += " A new run with the same concurrency key replaces it."
    return Why(WhyKind.NOT_BEFORE, detail, since)


def delay_detail(not_before: int) -> str:
    """Describes the wait for this instant (Unix ms)."""
    instant = utc_offset_millis(not_before) if not_before % 1000 else utc_offset_seconds(not_before)
    return f"It is not due before {instant}."


def _dependency_reason(state: State, name: str, enqueued_at: int, observed: bool) -> Why:
    dependency = state.dependencies.get(name)
    if dependency is None:
        return Why(WhyKind.DEPENDENCY, f"'{name}' does not exist.", enqueued_at)
    if not observed:
        return Why(WhyKind.DEPENDENCY, f"'{name}' has not been observed yet since the leader changed.", enqueued_at)
    return Why(WhyKind.DEPENDENCY, f"'{name}' is not ready: {dependency.reason}", max(dependency.since, enqueued_at))


def _ahead_reason(state: State, queue: Queue, place: int, at: int, observed: Collection[str]) -> list[Why]:
    lanes = [names for names in queue.lanes if not not_ready(state, names, observed)]

    def startable_before(end: int) -> int:
        return sum(queue.lanes[names].before(end) for names in lanes) - queue.keys.blocked(lanes, end)

    is_any_blocked = queue.keys.blocked(lanes, place) > 0
    if len(lanes) == len(queue.lanes) and not (queue.delays or queue.held or is_any_blocked):
        count, ahead = queue.order.position(place) - 1, queue.order.after(-1)
    else:
        shown = queue.keys.candidates if is_any_blocked else queue.lanes
        count, ahead = startable_before(place), merge(*(shown[names].after(-1) for names in lanes if names in shown))
    if not count:
        return []
    urgent = startable_before(place >> ORDINAL_BITS << ORDINAL_BITS) if len(queue.order.bands) > 1 else 0
    ids = (run_id_text(queue.order.run_at(each)) for each in islice(ahead, MAX_IDS) if each < place)
    return [Why(WhyKind.AHEAD, ahead_detail(count, urgent), at, tuple(ids))]


def ahead_detail(count: int, urgent: int) -> str:
    """Describes the runs that are ahead, of which `urgent` have a higher priority. It begins with the count."""
    runs = "1 run is" if count == 1 else f"{count} runs are"
    return f"{runs} ahead in the queue{f', {urgent} with a higher priority' if urgent else ''}."


# In the peer protocol, a `Why` has the count only within its text.
def runs_ahead(reasons: Iterable[Why]) -> int | None:
    """How many startable runs are ahead of a queued run with these reasons; None unless it is due and its key is free.

    The items of a group that has not started are not due.
    """
    count = 0
    for why in reasons:
        if why.kind in _NOT_IN_LINE:
            return None
        if why.kind is WhyKind.AHEAD:
            count = int(why.detail.partition(" ")[0])
    return count


def _cap_reason(state: State, queue: Queue) -> Why:
    ending = [run for run in state.deleted if run in queue.holders]
    others = (run for run in queue.holders if run in state.active)  # in the order of their admission
    latest = next((state.active[run].admitted_at for run in reversed(queue.holders) if run in state.active), -1)
    held = cap_detail(queue.name, queue.taken, queue.cap)
    detail = f"{held}{_by_deleted(len(ending))}{_by_predecessors(queue.predecessors)}."
    return Why(WhyKind.CAP, detail, latest, tuple(map(run_id_text, islice(chain(ending, others), MAX_IDS))))


def _key_reason(state: State, queue: Queue, key: str | None, place: int, since: int) -> Why:
    holders = [run for run, each in queue.holders.items() if each == key]
    holders.sort(key=lambda run: (state.active[run].admission if run in state.active else 0, run))
    others = _by_deleted(_count_deleted(state, holders)) + _by_predecessors(queue.predecessors)
    detail = f"{key_detail(len(holders) + queue.predecessors, queue.keys.cap or 0)}{others}."
    if ahead := queue.keys.blocked(queue.lanes, place, key):
        detail += f" Runs with this key ahead in the queue: {ahead}."
    return Why(WhyKind.KEY, detail, since, tuple(map(run_id_text, holders[:MAX_IDS])))


def _pool_reasons(state: State, queue: Queue, since: int) -> Iterator[Why]:
    for pool in queue.pools:
        if (pause := state.pools.pauses.get(pool)) is not None:
            yield Why(WhyKind.PAUSED, describe_restriction(pool, pause, "The pool"), max(pause.since, since))
        if slots.is_pool_full(state, pool):
            holders, holds = list(slots.pool_holders(state, pool)), count_holds(state, pool)
            taken = slots.taken_slots(state, pool)
            others = _by_deleted(_count_deleted(state, holders)) + _by_predecessors(taken - holds - len(holders))
            detail = f"{pool_detail(pool, taken, state.pools.slots[pool], holds)}{others}."
            if holds:
                detail += f" The next hold ends at {utc_offset_seconds(state.pool_holds[pool].releases[0] + 999)}."
            yield Why(WhyKind.POOL, detail, since, tuple(map(run_id_text, holders[:MAX_IDS])))


def _count_deleted(state: State, runs: Iterable[RunId]) -> int:
    return sum(run in state.deleted for run in runs)


def _held(taken: int, size: int, whose: str) -> str:
    if taken == size == 1:
        return f"The only slot {whose} is held"
    return f"{taken} of {size} {plural(size, 'slot')} {whose} {plural(taken, 'is', 'are')} held"


def cap_detail(job: str, taken: int, cap: int) -> str:
    return _held(taken, cap, f"of '{job}'")


# The key may be confidential, so the text does not contain it.
def key_detail(taken: int, cap: int) -> str:
    return _held(taken, cap, "for its ConcurrencyKey")


def pool_detail(pool: str, taken: int, size: int, holds: int) -> str:
    by_ended = f", {holds} by {'an ended run' if holds == 1 else 'ended runs'} for MinHoldSeconds" if holds else ""
    return _held(taken, size, f"of the pool '{pool}'") + by_ended


# In the peer protocol, a `Why` has the pool's name only within its text.
def without_pool_counts(detail: str) -> str:
    """The text of a wait for a pool, without the number of its holders: they may be runs of other jobs."""
    named = _POOL_NAME.search(detail)
    return f"The {named[0] if named else 'pool'} has no free slot."


def why_stopping(run: Run) -> tuple[Why, ...]:
    """Why a run that is being stopped has not ended yet; nothing for any other."""
    if run.stop is None or run.ended_at >= 0:
        return ()
    since = next((each.at for each in run.events if each.event == run.stop), -1)
    detail = f"It is being stopped ({run.stop.reason}), and holds its slot until nothing of it runs."
    return (Why(WhyKind.STOPPING, detail, since),)


def why_held_back(queue: Queue, predecessors: int) -> Why:
    """Why an admitted run gets no Job yet: this number of Jobs of earlier clusters hold slots."""
    return Why(WhyKind.CAP, f"All slots of '{queue.name}' are held{_by_predecessors(predecessors)}.")


def why_held_back_by_pool(pool: str, predecessors: int) -> Why:
    """The same as `why_held_back`, for the slots of a pool."""
    return Why(WhyKind.POOL, f"All slots of the pool '{pool}' are held{_by_predecessors(predecessors)}.")


def why_held_back_by_key(predecessors: int) -> Why:
    """The same as `why_held_back`, for the slots of a concurrency key."""
    return Why(WhyKind.KEY, f"All slots for its ConcurrencyKey are held{_by_predecessors(predecessors)}.")


def _by_predecessors(count: int) -> str:
    jobs = "a running Job" if count == 1 else "running Jobs"
    return f", {count} by {jobs} from before the log was lost or recovered" if count else ""


def _by_deleted(count: int) -> str:
    """Mentions deleted runs among the holders of slots, because requests for those get a 404."""
    match count:
        case 0:
            return ""
        case 1:
            return ", 1 by a run that was deleted and is still ending"
        case _:
            return f", {count} by runs that were deleted and are still ending"
