"""Builds the list of what needs attention for one caller."""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial

from slimjobs.core.attention import AttentionEntry
from slimjobs.core.decide import access
from slimjobs.core.machine.attention.failures import Failures
from slimjobs.core.machine.attention.late_work import LateWork
from slimjobs.core.machine.attention.queues import job_entries, pool_entries
from slimjobs.core.machine.attention.remedies import Remedies
from slimjobs.core.machine.attention.schedules import lost_pauses, schedule_entries
from slimjobs.core.machine.attention.service import service_entries
from slimjobs.core.machine.requests.queries import AttentionList, Holdups, ShowAttention
from slimjobs.core.machine.requests.reads import ReadContext, visible_pools
from slimjobs.eventlog.events.roles import ADMINISTRATOR, Right
from slimjobs.projections.runs.listing import existing_definitions
from slimjobs.projections.state import State


def show_attention(query: ShowAttention, ctx: ReadContext, node: str, kept_since: int) -> AttentionList:
    """Faults come before notices. Among each, those of the service come first, and then the jobs by name.

    `kept_since`: the history has the runs that ended since then (Unix ms).
    """
    state, viewer, now_ms = ctx.state, query.rights, max(ctx.now_ms, ctx.state.at)
    jobs = set(filter(partial(access.may_use_job, state, viewer, Right.SEE), existing_definitions(state)))
    with_schedules = list(filter(partial(access.may_use_job, state, viewer, Right.READ), state.schedules.by_job))
    of_service = service_entries(ctx, query.findings, viewer, node)
    remedies = Remedies(state, viewer, kept_since)
    entries = [
        *(each for each in query.failures if not each.job),
        *Failures(state, viewer, kept_since).entries(jobs, query.failures),
        *(each for each in of_service if not each.job),
        *pool_entries(visible_pools(state, viewer, with_holders=False), viewer),
        *(entry for job in jobs for entry in job_entries(state, job, viewer, remedies)),
        *schedule_entries(state, with_schedules, remedies),
        *lost_pauses(state, with_schedules, now_ms),
        *(each for each in of_service if each.job),
    ]
    entries += list(LateWork(state, query.holdups or Holdups(), viewer, ctx.now_ms, kept_since).entries(entries))
    return AttentionList(tuple(sorted(entries, key=lambda each: (not each.is_fault, each.job))))


def count_late_jobs(state: State, holdups: Holdups, findings: Iterable[AttentionEntry], now_ms: int) -> int:
    """The number of jobs for which an administrator's list has the fault `WorkLate`."""
    remedies = Remedies(state, ADMINISTRATOR, 0)
    of_jobs = (
        entry for job in existing_definitions(state) for entry in job_entries(state, job, ADMINISTRATOR, remedies)
    )
    return sum(
        each.is_fault for each in LateWork(state, holdups, ADMINISTRATOR, now_ms, 0).by_job((*findings, *of_jobs))
    )
