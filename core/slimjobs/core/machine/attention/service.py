"""The problems of this node and the findings of all nodes, as far as one caller may see them."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from msgspec.structs import replace

from slimjobs.core.attention import AttentionEntry, AttentionKind, AttentionSeverity
from slimjobs.core.decide import access
from slimjobs.core.machine.problems.problem import Problem, released_problems
from slimjobs.core.machine.requests.reads import ReadContext, may_see_run
from slimjobs.eventlog.events.roles import Right, Rights
from slimjobs.projections.state import State

_ASK_ADMINISTRATOR: Final = "ask an administrator to run 'slimjobs status'"


def service_entries(
    ctx: ReadContext, findings: Iterable[AttentionEntry], viewer: Rights, node: str
) -> list[AttentionEntry]:
    """The problems and findings that the viewer may see. `node` is the name of this node."""
    state = ctx.state
    if viewer.is_admin and not viewer.within:
        return _for_administrator(state, ctx.problems(state), findings, node)
    problems = ctx.problems(state) if viewer.has_role else ()
    shown = (
        *(_problem_for_role(state, each, viewer) for each in problems),
        *(_finding_for_others(state, each, viewer) for each in findings),
    )
    return list(dict.fromkeys(each for each in shown if each is not None))


def _for_administrator(
    state: State, problems: Iterable[Problem], findings: Iterable[AttentionEntry], node: str
) -> list[AttentionEntry]:
    # An overdue job has an entry of its own.
    own = [replace(each, subject="") for each in released_problems(problems) if each.kind != AttentionKind.JOB_OVERDUE]
    own_texts, others = {each.text for each in own}, []
    for entry in (each for each in findings if each.text not in own_texts):
        if entry.kind != AttentionKind.PROBLEM:
            others.append(entry if len(state.members) > 1 else replace(entry, nodes=()))
        # This node's own problems are already listed, and are newer than its report.
        elif node not in entry.nodes:
            # Another node's problem is only a notice, since no release lets `status` fail because of one.
            others.append(replace(entry, severity=AttentionSeverity.NOTICE))
    return [*own, *dict.fromkeys(others)]


def _problem_for_role(state: State, problem: Problem, viewer: Rights) -> AttentionEntry | None:
    """None if the problem is hidden. One without a job concerns every job, so it needs no right."""
    row = problem.kind.value
    if row.role_text is None or (problem.job and not access.may_use_job(state, viewer, row.right, problem.job)):
        return None
    name = f" ({problem.name})" if access.may_use_job(state, viewer, Right.READ, problem.job) else ""
    severity = AttentionSeverity.NOTICE if problem.by_stranger else AttentionSeverity.FAULT
    text = row.role_text.format(name=name)
    return AttentionEntry(
        row.public_kind, severity, text, _ASK_ADMINISTRATOR, problem.job, similar_count=problem.schedules_of_job
    )


def _finding_for_others(state: State, entry: AttentionEntry, viewer: Rights) -> AttentionEntry | None:
    """The finding as a role or an external caller gets it; None if it is hidden, as the problems of other nodes are."""
    if entry.kind == AttentionKind.PROBLEM or not _may_see(state, entry, viewer):
        return None
    if entry.job:
        return replace(entry, nodes=())
    text = f"The service has a fault of the kind {entry.kind}"  # its own text may name nodes and paths
    return AttentionEntry(entry.kind, entry.severity, text, _ASK_ADMINISTRATOR)


def _may_see(state: State, entry: AttentionEntry, viewer: Rights) -> bool:
    """Whether the viewer may see the run or job that the entry is about.

    An entry without a job concerns every job, so every role may see it.
    """
    if not entry.job:
        return viewer.has_role and entry.is_fault
    if entry.kind in (AttentionKind.RUN_STUCK, AttentionKind.RUN_BLOCKED):
        return may_see_run(state, viewer, entry.subject)
    return viewer.has_role and access.may_use_job(state, viewer, Right.READ, entry.job)
