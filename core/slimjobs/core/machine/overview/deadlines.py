"""Finds the deadlines of a job's undone work, for its row and its lane. The history adds those of ended runs.

Such work may have no bar in the lane: it is queued, or waits for a job before it.
"""

from __future__ import annotations

from typing import Final

from slimjobs.core.decide import access
from slimjobs.core.machine.attention.due_work import due_work
from slimjobs.core.machine.stepping import StepBudget, Steps
from slimjobs.eventlog.events.roles import Right, Rights
from slimjobs.projections.state import DEFAULT_DEFINITION, State

MAX_READ: Final = 1000
"""So many pieces of work are read for one lane. Thousands of customers usually share a few deadlines."""


def open_deadlines(state: State, viewer: Rights, job: str) -> Steps[list[int]]:
    """Only for a role that may read all runs of the definition."""
    if not viewer.has_role or not access.may_use_job(state, viewer, Right.READ, job):
        return []
    if job == DEFAULT_DEFINITION and not viewer.sees_all_jobs:
        return []
    deadlines: list[int] = []
    for work in due_work(state, job, StepBudget()):
        if work is None:
            yield
            continue
        deadlines.append(work.deadline)
        if len(deadlines) == MAX_READ:
            break
    return deadlines
