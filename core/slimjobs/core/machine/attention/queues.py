"""The entries of jobs and pools. Scripts match these texts in the output of `slimjobs status`: do not reword them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import partial

from slimjobs.core.attention import AttentionEntry, AttentionKind, AttentionSeverity
from slimjobs.core.decide import access
from slimjobs.core.machine.attention.remedies import Remedies
from slimjobs.core.machine.stepping import StepBudget, Steps
from slimjobs.core.versions import restriction_text, restriction_version
from slimjobs.eventlog.events.queues import POOL_OF_ALL
from slimjobs.eventlog.events.roles import Right, Rights
from slimjobs.eventlog.events.runs import run_id_text
from slimjobs.eventlog.utc import utc_offset_seconds
from slimjobs.projections.state import State
from slimjobs.projections.views import Restriction, RunStatus


def job_entries(
    state: State, job: str, viewer: Rights, remedies: Remedies, budget: StepBudget
) -> Steps[list[AttentionEntry]]:
    """The entries for a definition that cannot pull its image, or is overdue, paused or limited."""
    fault = partial(AttentionEntry, severity=AttentionSeverity.FAULT, job=job)
    entries = []
    if run := next(_runs_without_image(state, job, viewer), ""):
        text = "its image cannot be pulled"
        entries.append(fault(AttentionKind.IMAGE_NOT_PULLED, text=text, remedy=f"slimjobs show {run}", subject=run))
    if (since := state.health.of(job).overdue_since) >= 0:
        text = f"overdue since {utc_offset_seconds(since)}"
        remedy = yield from remedies.for_overdue(job, budget)
        entries.append(fault(AttentionKind.JOB_OVERDUE, text=text, remedy=remedy, at=since))
    if (pause := state.restrictions.pauses.get(job)) is not None:
        text = restriction_text(pause, with_reason=viewer.has_role)
        entries.append(
            fault(
                AttentionKind.QUEUE_PAUSED,
                text=text,
                remedy=f"slimjobs queue resume {job}",
                at=pause.until,
                version=_version(pause, viewer),
            )
        )
    if (limit := state.restrictions.limits.get(job)) is not None:
        text, remedy = restriction_text(limit, with_reason=viewer.has_role), f"slimjobs queue limit {job} --remove"
        entries.append(
            fault(
                AttentionKind.QUEUE_LIMITED, text=text, remedy=remedy, at=limit.until, version=_version(limit, viewer)
            )
        )
    return entries


def pool_entries(state: State, pools: Iterable[str], viewer: Rights) -> Iterator[AttentionEntry]:
    """An entry for each of these pools that is paused."""
    for pool in pools:
        if (pause := state.pools.pauses.get(pool)) is not None:
            text = f"The pool '{pool}' is {restriction_text(pause, with_reason=viewer.has_role)}"
            remedy = f"slimjobs pool resume {pool}"
            if pool == POOL_OF_ALL and state.pools.is_paused_copy:
                text += f". No run starts and no notification is sent. To resume both: {remedy}"
            yield AttentionEntry(
                AttentionKind.POOL_PAUSED,
                AttentionSeverity.FAULT,
                text,
                remedy,
                subject=pool,
                at=pause.until,
                version=_version(pause, viewer),
            )


def _runs_without_image(state: State, job: str, viewer: Rights) -> Iterator[str]:
    for run in filter(None, map(state.active.get, state.queues[job].holders)):
        if run.status is RunStatus.IMAGE_PULL_BACK_OFF and access.may_use_run(state, viewer, Right.SEE, run.run):
            yield run_id_text(run.run)


def _version(restriction: Restriction, viewer: Rights) -> str:
    return restriction_version(restriction) if viewer.has_role else ""
