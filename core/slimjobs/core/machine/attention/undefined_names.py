"""Finds which failures and pauses of `Default` concern a caller whose rights cover only some names.

Take a monitor with the role `read shop-*`:

    `shop-1` and `till-1` have failed                       it sees the failure of `shop-1`
    only `till-1` has failed                                it sees nothing
    so many names have failed that not all are kept         it learns that one of its own may be among them
    `Default` is paused, and a run of `shop-1` is queued    it sees the pause
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple

from slimjobs.core.attention import AttentionKind
from slimjobs.core.decide import access
from slimjobs.core.machine.stepping import StepBudget, Steps
from slimjobs.eventlog.events.roles import Right, Rights
from slimjobs.projections.state import DEFAULT_DEFINITION, State
from slimjobs.projections.work.identity import name_digest

RESTRICTIONS_OF_QUEUE: Final = AttentionKind.QUEUE_PAUSED, AttentionKind.QUEUE_LIMITED


class FailingNames(NamedTuple):
    digests: Mapping[str, bytes]
    """The names that have entries and that the caller may read."""
    may_have_more: bool
    """The list has failures whose names are unknown, and the caller's role could cover one."""


def failing_names(state: State, viewer: Rights) -> FailingNames | None:
    """None if the caller may read all names."""
    granted = viewer.within or (() if viewer.grant is None else viewer.grant.jobs)
    if viewer.sees_all_jobs or (not viewer.within and "*" in granted):
        return None
    row = state.failed_runs.get(DEFAULT_DEFINITION)
    if row is None:
        return FailingNames({}, may_have_more=False)
    # Below event level 12, no names are kept for the list. The latest ones are known elsewhere.
    of_outcomes = (each.job for each in state.work.of(DEFAULT_DEFINITION).outcomes)
    elsewhere = {DEFAULT_DEFINITION, *granted, *state.health.of(DEFAULT_DEFINITION).failing, *of_outcomes}
    known = {name: name_digest(name) for name in elsewhere} | state.failed_names
    listed = set(row.names())
    failing = (name for name, digest in known.items() if digest in listed)
    digests = {name: known[name] for name in access.usable_jobs(state, viewer, Right.READ, failing)}
    if viewer.role not in Right.READ.value:
        return FailingNames(digests, may_have_more=False)
    if row.counted:  # not even the digests of these are kept
        return FailingNames(digests, any(each == DEFAULT_DEFINITION or each not in state.current for each in granted))
    has_pattern = any("*" in each for each in granted)
    return FailingNames(digests, has_pattern and not listed.issubset(known.values()))


def waits_for_restricted_default(state: State, viewer: Rights, budget: StepBudget) -> Steps[bool]:
    """Whether a pause or a limit holds back a run of the caller's names, although it may not read `Default` itself."""
    queue = state.queues.get(DEFAULT_DEFINITION)
    if queue is None or not viewer.has_role or access.may_use_job(state, viewer, Right.READ, queue.name):
        return False
    is_restricted = queue.operator_limit is not None or any(pool in state.pools.pauses for pool in queue.pools)
    for name in list(state.jobs) if is_restricted and queue.order.length else ():
        runs = state.jobs.get(name)
        if runs and queue.name in runs.queued and access.may_use_job(state, viewer, Right.READ, name):
            return True
        yield from budget.spend()
    return False
