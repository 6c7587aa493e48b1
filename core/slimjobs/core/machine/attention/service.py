"""The problems of this node and the findings of all nodes, as far as one caller may see them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from msgspec.structs import replace

from slimjobs.core.attention import AttentionEntry, AttentionKind, AttentionSeverity
from slimjobs.core.decide import access
from slimjobs.core.machine.requests.reads import ReadContext, may_see_run
from slimjobs.eventlog.events.roles import Right, Rights
from slimjobs.projections.state import State

_ASK_ADMINISTRATOR: Final = "ask an administrator to run 'slimjobs status'"


def service_entries(
    ctx: ReadContext, findings: Iterable[AttentionEntry], viewer: Rights, node: str
) -> list[AttentionEntry]:
    """`node` is the name of this node."""
    own = list(_own_problems(ctx) if viewer.is_admin else _unreachable_orchestrator(ctx.state, viewer))
    own_texts = {each.text for each in own}
    others = (each for each in findings if each.text not in own_texts)
    return [*own, *dict.fromkeys(_visible_findings(ctx.state, others, viewer, node))]


def _own_problems(ctx: ReadContext) -> Iterator[AttentionEntry]:
    for problem in ctx.problems(ctx.state):
        if problem.kind is not AttentionKind.JOB_OVERDUE:  # the job has an entry of its own
            yield AttentionEntry(problem.kind, AttentionSeverity.FAULT, problem.text, "")


def _unreachable_orchestrator(state: State, viewer: Rights) -> Iterator[AttentionEntry]:
    """This problem stops every job, so roles learn of it too. Its cause may name paths and addresses."""
    if viewer.has_role and (condition := state.conditions.get("Jobs")) is not None and condition.detail:
        text = "The service cannot reach its orchestrator, so runs may not start or end"
        yield AttentionEntry(AttentionKind.PROBLEM, AttentionSeverity.FAULT, text, _ASK_ADMINISTRATOR)


def _visible_findings(
    state: State, findings: Iterable[AttentionEntry], viewer: Rights, node: str
) -> Iterator[AttentionEntry]:
    for entry in findings:
        if entry.kind == AttentionKind.PROBLEM:
            if viewer.is_admin and node not in entry.nodes:  # its own problems are newer than its report
                yield replace(entry, severity=AttentionSeverity.NOTICE)  # no release's `status` fails for another node
        elif viewer.is_admin:
            yield entry if len(state.members) > 1 else replace(entry, nodes=())
        elif entry.job:
            if _may_see(state, entry, viewer):
                yield replace(entry, nodes=())
        elif entry.is_fault and viewer.has_role:  # its text may name nodes and paths, but it affects every job
            text = f"The service has a fault of the kind {entry.kind}"
            yield AttentionEntry(entry.kind, entry.severity, text, _ASK_ADMINISTRATOR)


def _may_see(state: State, entry: AttentionEntry, viewer: Rights) -> bool:
    if entry.kind == AttentionKind.RUN_STUCK:
        return may_see_run(state, viewer, entry.subject)
    return viewer.has_role and access.may_use_job(state, viewer, Right.READ, entry.job)
