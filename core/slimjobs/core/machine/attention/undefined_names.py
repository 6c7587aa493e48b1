"""Finds which failures in the list of `Default` a caller may see, if its rights cover only some names.

Take a monitor with the role `read shop-*`:

    `shop-1` and `till-1` have failed                       it sees the failure of `shop-1`
    only `till-1` has failed                                it sees nothing
    so many names have failed that not all are kept         it learns that one of its own may be among them
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from slimjobs.core.decide import access
from slimjobs.eventlog.events.roles import Right, Rights
from slimjobs.projections.state import DEFAULT_DEFINITION, State
from slimjobs.projections.work.identity import name_digest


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
