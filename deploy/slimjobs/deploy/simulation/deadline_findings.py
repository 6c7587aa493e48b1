"""Says what a forecast has found about the jobs with `DoneBy`.

A job without a given duration takes one second, which meets any deadline. So a deadline counts as met only if the
durations are known of its job, of the jobs before it, of their items, and of all jobs that share a limited pool with
one of those.
"""

from __future__ import annotations

from collections.abc import Iterable, Set
from typing import NamedTuple

from slimjobs.deploy.simulation.engine import SimulationEngine
from slimjobs.deploy.simulation.findings import Finding, FindingKind
from slimjobs.projections.definitions.chains import Link
from slimjobs.projections.state import DEFAULT_DEFINITION, State


class DeadlineVerdict(NamedTuple):
    findings: list[Finding]
    untested: list[str]
    """The jobs with `DoneBy` that had no work."""


def judge_deadlines(engine: SimulationEngine, due: Set[str], assumed: Set[str], start_ms: int) -> DeadlineVerdict:
    """`due` has the names whose schedules were due in the period, and `assumed` those without a known duration."""
    state = engine.node.state
    findings = [
        Finding(FindingKind.WORK_LATE, job, late, deadline, f"DoneBy {_done_by(state, job)}")
        for deadline, job, late in engine.missed_deadlines()
    ]
    late_jobs = {each.job for each in findings}
    attempted = {each.job for each in engine.world.runner.attempts}
    with_work = _definitions_of(state, {*due, *attempted})
    for job in list(with_work):
        with_work.update(state.chains().after(job, Link.UNLESS_FAILED))
    for job in state.chains().with_deadline:
        if job in with_work and job not in late_jobs:
            relevant = _jobs_that_can_delay(state, job)
            unknown = sorted(name for name in attempted & assumed if _definition_of(state, name) in relevant)
            if unknown:
                detail = f"give --takes for {', '.join(unknown)}"
                findings.append(Finding(FindingKind.UNKNOWN_DURATION, job, 1, start_ms, detail))
    return DeadlineVerdict(findings, [job for job in state.chains().with_deadline if job not in with_work])


def _done_by(state: State, job: str) -> str | None:
    return state.versions[state.current[job]].definition.done_by


def _definition_of(state: State, name: str) -> str:
    return name if name in state.current else DEFAULT_DEFINITION


def _definitions_of(state: State, names: Iterable[str]) -> set[str]:
    return {_definition_of(state, name) for name in names}


def _jobs_that_can_delay(state: State, job: str) -> set[str]:
    chains = state.chains()
    chain = {job, *chains.before(job)}
    # An item need not wait for the other items of its group.
    awaited = {job, *(parent for each in chain for parent in chains.parents(each, Link.FOLLOW_UP))}
    chain.update(item for each in awaited for item in chains.children(each, Link.GROUP_OF))
    pools = {pool for each in chain for pool in state.queues[each].pools if pool in state.pools.slots}
    return chain | {name for name, queue in state.queues.items() if not pools.isdisjoint(queue.pools)}
