"""Deletes a run, in any state."""

from __future__ import annotations

from collections.abc import Collection
from datetime import UTC, datetime

from slimjobs.core.decide.commands import Deleted, DeleteRun
from slimjobs.core.decide.decision import Decision
from slimjobs.core.decide.errors import Refusal, UnknownRun
from slimjobs.core.decide.runs.admission import admit_next
from slimjobs.core.decide.runs.trigger import forbid_if_private
from slimjobs.eventlog.events.record import Event
from slimjobs.eventlog.events.runs import RunDeleted, RunId
from slimjobs.projections.runs.listing import departure_of
from slimjobs.projections.runs.visibility import is_private_run
from slimjobs.projections.state import State


def decide_deletion(state: State, command: DeleteRun, observed: Collection[str]) -> Decision | Refusal:
    """Delete a run. `promised` is false while its bound object has yet to be deleted by the orchestrator."""
    if (forbidden := forbid_if_private(state, command.job, command.internal)) is not None:
        return forbidden
    if not command.internal and is_private_run(state, command.run):
        return UnknownRun(command.job, command.run)
    if state.job_of(command.run) != command.job:
        # An earlier delivery of this command may have deleted the run, and its response was lost.
        departure = departure_of(state, command.run) if command.repeated else None
        if departure is not None and departure.job == command.job and departure.deleted:
            return Decision(Deleted(promised=command.run not in state.deleted))
        return unknown_run(state, command.job, command.run)
    events: tuple[Event, ...] = (RunDeleted(command.run),)
    active = state.active.get(command.run)
    if active is not None and not active.uid:
        queue = state.queue_of(active.definition)
        events += admit_next(state, queue, observed, queue.free + 1)
    admitted = state.left_queue(command.run)
    return Decision(Deleted(promised=admitted is None or not admitted.uid), events)


def unknown_run(state: State, job: str, run: RunId) -> UnknownRun:
    """The refusal for a run that is not in the lists, with when and why it left them if that is still known."""
    departure = departure_of(state, run)
    if departure is None or departure.job != job:
        return UnknownRun(job, run)
    when = datetime.fromtimestamp(departure.at / 1000, UTC).isoformat(timespec="milliseconds")
    if departure.deleted:
        return UnknownRun(job, run, f"It was deleted at {when}.")
    reason = "its time to live was over, or newer runs replaced it"
    return UnknownRun(job, run, f"It ended and was removed from the lists at {when}: {reason}.")
