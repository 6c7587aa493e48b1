"""The problems of this node and the findings of all nodes, as far as one caller may see them."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, NamedTuple

from msgspec.structs import replace

from slimjobs.core.attention import AttentionEntry, AttentionKind, AttentionSeverity
from slimjobs.core.decide import access
from slimjobs.core.machine.problems.problem import ProblemKind, released_problems
from slimjobs.core.machine.requests.reads import ReadContext, may_see_run
from slimjobs.eventlog.events.roles import Right, Rights
from slimjobs.projections.state import State

_ASK_ADMINISTRATOR: Final = "ask an administrator to run 'slimjobs status'"

_ONLY_FOR_ADMINISTRATORS: Final = (AttentionKind.PROBLEM, AttentionKind.HARMLESS_PROBLEM, AttentionKind.JOB_OVERDUE)
"""The kinds that roles do not see: problems that stop no work or belong to another node, and overdue jobs.

For an overdue job, a role gets the job's own entry instead.
"""


class _RoleText(NamedTuple):
    """The text that a role gets for a problem.

    `{name}` stands for the problem's subject, and is filled in only for a role with the right `read`.
    """

    text: str
    right: Right = Right.SEE


_ROLE_TEXTS: Final[dict[str, _RoleText]] = {
    ProblemKind.NO_QUORUM: _RoleText("The service lacks a leader or enough nodes, so no run is accepted or started"),
    ProblemKind.CONFIGURATION: _RoleText("The service has not accepted its latest configuration"),
    ProblemKind.DISK_FULL: _RoleText("A disk of the service is full, so new work may be refused"),
    ProblemKind.MEMORY_SHORT: _RoleText("The service is short of memory, so new runs and schedules are refused"),
    ProblemKind.LOG_AHEAD: _RoleText("The service's time is ahead of its clock, so no schedule is due"),
    ProblemKind.RESTORE_PENDING: _RoleText("The schedules in the service's backup are not restored yet"),
    ProblemKind.QUEUES_FULL: _RoleText("The service's queue is full or nearly full, so triggers may be refused"),
    ProblemKind.JOBS_UNREADABLE: _RoleText("The service cannot reach its orchestrator, so runs may not start or end"),
    ProblemKind.CRON_JOBS_UNREADABLE: _RoleText("The service cannot read CronJobs, so their changes have no effect"),
    ProblemKind.DEPENDENCIES_UNREADABLE: _RoleText("The service cannot read dependencies, so runs that have one wait"),
    ProblemKind.WRITES_FAILING: _RoleText("Writes to the orchestrator are failing, so runs may not start or end"),
    ProblemKind.QUEUE_FULL: _RoleText("its queue is at its MaxQueuedJobs, so triggers are refused"),
    ProblemKind.DEPENDENCY: _RoleText("its runs wait for a dependency{name} that does not become ready"),
    ProblemKind.SCHEDULE_INVALID: _RoleText("one of its schedules{name} cannot fire", Right.READ),
    ProblemKind.TIME_ZONE: _RoleText("a node does not know the time zone of one of its schedules", Right.READ),
    ProblemKind.FOLLOW_UP_DROPPED: _RoleText("a follow-up run of it could not be enqueued", Right.READ),
    ProblemKind.GROUPS_DEADLOCKED: _RoleText("one of its groups and others wait for each other's slots", Right.READ),
    ProblemKind.CRON_JOB: _RoleText("its CronJob has an error or a warning, so it may not run as declared"),
    ProblemKind.RECEIVER_UNUSABLE: _RoleText("notifications cannot start it", Right.READ),
}
"""These texts are fixed, so that none can name a path, a node or another job."""


def service_entries(
    ctx: ReadContext, findings: Iterable[AttentionEntry], viewer: Rights, node: str
) -> list[AttentionEntry]:
    """The problems and findings that the viewer may see. `node` is the name of this node."""
    state = ctx.state
    if viewer.is_admin:
        return _for_administrator(state, ctx.problems(state), findings, node)
    problems = ctx.problems(state) if viewer.has_role else ()
    shown = (_for_others(state, each, viewer) for each in (*problems, *findings))
    return list(dict.fromkeys(each for each in shown if each is not None))


def _for_administrator(
    state: State, problems: Iterable[AttentionEntry], findings: Iterable[AttentionEntry], node: str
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


def _for_others(state: State, entry: AttentionEntry, viewer: Rights) -> AttentionEntry | None:
    """The entry as a role or an external caller gets it; None if it is hidden."""
    lacks_text = isinstance(entry.kind, ProblemKind) and entry.kind not in _ROLE_TEXTS
    if lacks_text or entry.kind in _ONLY_FOR_ADMINISTRATORS or not _may_see(state, entry, viewer):
        return None
    if (shown := _ROLE_TEXTS.get(entry.kind)) is not None:
        name = f" ({entry.subject})" if access.may_use_job(state, viewer, Right.READ, entry.job) else ""
        text = shown.text.format(name=name)
        return AttentionEntry(AttentionKind.PROBLEM, entry.severity, text, _ASK_ADMINISTRATOR, entry.job)
    if entry.job:
        return replace(entry, nodes=())
    text = f"The service has a fault of the kind {entry.kind}"  # its own text may name nodes and paths
    return AttentionEntry(entry.kind, entry.severity, text, _ASK_ADMINISTRATOR)


def _may_see(state: State, entry: AttentionEntry, viewer: Rights) -> bool:
    """Whether the viewer may see the run or job that the entry is about.

    An entry without a job concerns every job, so every role may see it.
    """
    if not entry.job:
        return viewer.has_role and (entry.is_fault or entry.kind in _ROLE_TEXTS)
    if entry.kind == AttentionKind.RUN_STUCK:
        return may_see_run(state, viewer, entry.subject)
    right = _ROLE_TEXTS[entry.kind].right if entry.kind in _ROLE_TEXTS else Right.READ
    return viewer.has_role and access.may_use_job(state, viewer, right, entry.job)
