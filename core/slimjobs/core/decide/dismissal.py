"""Decides an operator's request to settle a job's failures and owed times, and to mark its notices as intended."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from slimjobs.core.attention import AttentionEntry
from slimjobs.core.configuration.nearest import did_you_mean
from slimjobs.core.decide import access
from slimjobs.core.decide.commands import Dismissed, DismissJob
from slimjobs.core.decide.decision import Decision
from slimjobs.core.decide.errors import Forbidden, OutcomeUnknown, Refusal, UnknownQueue
from slimjobs.core.decide.runs.trigger import REPEATED_WITHIN_MS
from slimjobs.core.decide.validation import validate_text
from slimjobs.eventlog.events.names import is_job_name
from slimjobs.eventlog.events.queues import MAX_NOTE_CHARACTERS
from slimjobs.eventlog.events.roles import Right
from slimjobs.eventlog.events.schedules import JobDismissed
from slimjobs.projections.state import DEFAULT_DEFINITION, State

INTENDED_LEVEL: Final = 7

FindNotices = Callable[[DismissJob, int], tuple[AttentionEntry, ...]]
"""Returns the notices that a dismissal at this time (Unix ms) marks as intended."""


def validate_dismissal(command: DismissJob) -> str:
    """What is wrong with the form of a command that another node has sent; empty if nothing is."""
    if not is_job_name(command.job):
        return "a request with an invalid job name"
    return validate_text(command.note, "reason", MAX_NOTE_CHARACTERS)


def decide_dismissal(state: State, command: DismissJob, find_notices: FindNotices, wall_ms: int) -> Decision | Refusal:
    """Dismiss a job. It is recorded even if the state owes nothing, since an older failure is only in the history."""
    job, caller = command.job, command.rights
    if not caller.has_role:
        return Forbidden("Only internal callers may dismiss a job's faults.")
    if (forbidden := access.forbid_job(state, caller, Right.OPERATE, job)) is not None:
        return forbidden
    queue, at = state.queues.get(job), max(state.at, wall_ms)
    notices = find_notices(command, at) if state.level >= INTENDED_LEVEL else ()
    # A misspelt name must not dismiss the failures of Default.
    if not (notices or _is_known(state, job)):
        return UnknownQueue(job, did_you_mean(job, access.known_names(state, caller)))
    # A name without a definition shares its failures with Default, so the role must cover that too.
    if queue is None and (forbidden := access.forbid_new_runs(state, caller, Right.OPERATE, job)) is not None:
        return forbidden
    # An earlier delivery may have been applied, and a run may have failed since. Nobody has seen that failure yet.
    dismissed_at = state.work.of(DEFAULT_DEFINITION if queue is None else job).dismissed_at
    if command.repeated and dismissed_at is not None and dismissed_at > at - REPEATED_WITHIN_MS:
        return OutcomeUnknown()
    kinds = tuple(sorted({str(each.kind) for each in notices}))
    return Decision(Dismissed(notices), (JobDismissed(job, kinds, command.note),))


def _is_known(state: State, job: str) -> bool:
    """Whether the name has schedules, a queue in use, or one of the latest runs of Default."""
    if state.schedules.by_job.get(job):
        return True
    if (queue := state.queues.get(job)) is not None:
        return state.is_in_use(queue)
    return any(each.job == job for each in state.work.of(DEFAULT_DEFINITION).outcomes)
