"""The entries of jobs that have missing work, or whose last run has a warning."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from functools import partial

from slimjobs.core.attention import AttentionEntry, AttentionKind, AttentionSeverity
from slimjobs.core.decide import access
from slimjobs.core.machine.attention.item import AttentionItem, item_of
from slimjobs.core.machine.attention.missing_fault import kind_of, last_run_text, missing_entry
from slimjobs.core.machine.attention.missing_work import MissingWork
from slimjobs.core.machine.attention.remedies import Remedies
from slimjobs.core.machine.stepping import VISITS_PER_JOB, StepBudget
from slimjobs.eventlog.events.roles import Right, Rights
from slimjobs.eventlog.events.runs import run_id_text
from slimjobs.projections.state import State
from slimjobs.projections.work.outcomes import Outcome


def failure_entry(job: str, run: str, ended_at: int) -> AttentionEntry:
    """The entry of a failed last run that only the history knows, since it is from before event level 6."""
    text = last_run_text(ended_at)
    return AttentionEntry(
        AttentionKind.RUN_FAILED, AttentionSeverity.FAULT, text, f"slimjobs show {run}", job, run, ended_at
    )


def unknown_jobs(state: State, jobs: Iterable[str]) -> set[str]:
    """The jobs whose last run only the history knows."""
    return {job for job in jobs if not state.work.of(job).is_known}


def failure_items(
    remedies: Remedies, jobs: Collection[str], from_history: Iterable[AttentionEntry], budget: StepBudget
) -> Iterator[AttentionItem | None]:
    """One fault for each job with missing work, and then the warnings. `jobs`: the definitions that the caller sees.

    A job whose items are all paused gets an item that is no entry, for the message about its fault's end.
    """
    state, viewer, kept_since = remedies
    failing = set()
    for found in MissingWork(state, viewer, budget).summaries():
        if found is None:
            yield None
            continue
        job, summary = found
        if summary.total:
            failing.add(job)
        describe = partial(missing_entry, job, summary, remedies, with_details=True)
        at = summary.since if summary.newest is None else summary.newest.at
        yield AttentionItem(kind_of(summary), True, job, at, describe, missing=summary)
    only_in_history = unknown_jobs(state, jobs) - failing
    yield from (item_of(each) for each in from_history if each.job in only_in_history)
    for job in jobs if viewer.has_role else ():
        last = state.work.of(job).ended_last
        is_shown = last is not None and last.warning and last.at >= kept_since and job not in failing
        if last is not None and is_shown and access.may_use_job(state, viewer, Right.READ, last.job):
            yield item_of(_warning(job, last, viewer))
        yield from budget.spend(VISITS_PER_JOB)


def _warning(job: str, outcome: Outcome, viewer: Rights) -> AttentionEntry:
    """A warning can name mounts and variables, so only administrators get its text."""
    run = run_id_text(outcome.run)
    text = "its last run has a warning"
    remedy = f"slimjobs show {outcome.job}/{run}"
    if viewer.is_admin:
        text += f": {outcome.warning.rstrip('.')}"
    else:
        remedy = f"ask an administrator to run '{remedy}'"
    return AttentionEntry(AttentionKind.RUN_WARNED, AttentionSeverity.NOTICE, text, remedy, job=job, subject=run)
