"""Finds what renaming jobs and pools can break. To the service, a rename is a removal and an unrelated addition."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import Final

from slimjobs.core.machine.problems.kinds import ProblemKind
from slimjobs.core.machine.problems.problem import LISTED_PER_KIND, Problem
from slimjobs.eventlog.events.queues import POOL_OF_ALL
from slimjobs.eventlog.events.runs import RunId, run_id_text
from slimjobs.eventlog.plural import plural
from slimjobs.projections.state import Queue, State, queued_numbers, unpack_queued

REMOVAL_LISTED_MS: Final = 3_600_000
"""A pause ends with the last run of a removed job. It is still listed for this long after the removal."""


def void_pauses(state: State) -> list[Problem]:
    """The first pauses whose job or pool is no longer declared under that name, and the number of the others."""
    jobs = (
        Problem(
            f"Job '{name}' is paused, but no longer defined. If it was renamed, pause the new name. Its remaining runs "
            f"wait until you cancel them or use 'slimjobs queue resume {name}'",
            ProblemKind.REMOVED_JOB_PAUSED,
            name=name,
        )
        for name in sorted(state.restrictions.pauses)
        if name in state.queues and name not in state.current
    )
    pools = (
        Problem(
            f"The pool '{pool}' is paused, but no longer declared. If it was renamed, pause the new name. End the old "
            f"pause with 'slimjobs pool resume {pool}'",
            ProblemKind.REMOVED_POOL_PAUSED,
            name=pool,
        )
        for pool in sorted(state.pools.pauses.keys() - state.declared_pools().keys() - {POOL_OF_ALL})
    )
    pauses = [*jobs, *pools]
    if (more := len(pauses) - LISTED_PER_KIND) > 0:
        text = f"{more} more removed {plural(more, 'job or pool is', 'jobs or pools are')} paused"
        pauses[LISTED_PER_KIND:] = [Problem(text, ProblemKind.MORE_REMOVED_PAUSED, subject="more pauses")]
    return pauses


def lost_restrictions(state: State, now_ms: int) -> Iterator[Problem]:
    """The restricted jobs that were removed recently, unless they are in `void_pauses` or are back and restricted."""
    for name, at in sorted(state.removed_while_restricted.items()):
        remains = state.is_restricted(name) if name in state.current else name in state.restrictions.pauses
        if now_ms - at < REMOVAL_LISTED_MS and not remains:
            yield Problem(
                f"Job '{name}' was removed while it had a pause, a limit or a paused schedule. If it was renamed or "
                "added again, check whether you need to set that again",
                ProblemKind.RESTRICTION_LOST,
                name=name,
            )


def deadlocked_groups(state: State) -> list[Problem]:
    """The groups that cannot end, since an item of each needs a slot that only these groups can free.

    That takes queues with both groups and ordinary runs, as after a group and its job have swapped names.
    """
    if not state.groups:
        return []
    mixed = {each.name for each in state.versions.values() if each.takes_pool_slot and each.runs}
    queues = (queue for queue in state.waiting_queues() if queue.name in mixed)
    stuck = {run for queue in queues for run in queue.unpooled if state.groups[run].is_open}
    while len(stuck) > 1 and (free := {run for run in stuck if not _waits_for(state, run, stuck)}):
        stuck -= free
    return [
        Problem(
            f"The group {state.job_of(run)}/{run_id_text(run)} and others wait for each other's slots, since names of "
            "jobs were swapped. Cancel one of them, or raise the limits of their jobs",
            ProblemKind.GROUPS_DEADLOCKED,
            name=state.job_of(run) or "",
            job=state.job_of(run) or "",
        )
        for run in (sorted(stuck) if len(stuck) > 1 else ())
    ]


def _waits_for(state: State, group: RunId, others: Collection[RunId]) -> bool:
    for item in state.groups[group].queued_items(state.queued):
        packed = state.queued[item]
        queue = state.queue_of(queued_numbers(packed).definition)
        if queue.unpooled and _is_filled_by(queue, unpack_queued(packed).overrides.concurrency_key, others):
            return True
    return False


def _is_filled_by(queue: Queue, key: str | None, groups: Collection[RunId]) -> bool:
    """Whether these groups hold all slots that a run with this key could get."""
    keys = [queue.holders[run] for run in queue.unpooled if run in groups]
    is_key_full = key is not None and queue.keys.cap is not None and keys.count(key) >= queue.keys.cap
    return is_key_full or len(keys) >= queue.unpaused_cap
