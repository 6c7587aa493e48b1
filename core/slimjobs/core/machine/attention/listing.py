"""Builds the list of what needs attention for one caller."""

from __future__ import annotations

from functools import partial

from slimjobs.core.decide import access
from slimjobs.core.machine.attention.queues import job_entries, pool_entries
from slimjobs.core.machine.attention.schedules import schedule_entries
from slimjobs.core.machine.attention.service import service_entries
from slimjobs.core.machine.requests.queries import AttentionList, ShowAttention
from slimjobs.core.machine.requests.reads import ReadContext, visible_pools
from slimjobs.eventlog.events.roles import Right
from slimjobs.projections.runs.listing import existing_definitions


def show_attention(query: ShowAttention, ctx: ReadContext, node: str) -> AttentionList:
    """Faults come before notices. Among each, those of the service come first, and then the jobs by name."""
    state, viewer = ctx.state, query.rights
    jobs = set(filter(partial(access.may_use_job, state, viewer, Right.SEE), existing_definitions(state)))
    with_schedules = filter(partial(access.may_use_job, state, viewer, Right.READ), state.schedules.by_job)
    of_service = service_entries(ctx, query.findings, viewer, node)
    entries = [
        *(each for each in query.failures if not each.job or each.job in jobs),
        *(each for each in of_service if not each.job),
        *pool_entries(visible_pools(state, viewer, with_holders=False), viewer),
        *(entry for job in jobs for entry in job_entries(state, job, viewer)),
        *schedule_entries(schedule for job in with_schedules for schedule in state.schedules.of(job)),
        *(each for each in of_service if each.job),
    ]
    return AttentionList(tuple(sorted(entries, key=lambda each: (not each.is_fault, each.job))))
