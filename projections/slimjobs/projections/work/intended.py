"""The pauses and permanent workers that an operator has marked as intended. Alerts no longer send them.

A mark is only the time of the dismissal, for one job and one kind of entry. It covers the pauses that were a day old
at that time. So it follows an edited schedule, which keeps the start of its pause, and it covers no later pause. The
mark of a worker also covers later runs, because a restarted worker is a new run. It ends when the job succeeds.
"""

from __future__ import annotations

from typing import Final

from slimjobs.eventlog.events.definitions import Source
from slimjobs.eventlog.events.schedules import JobDismissed, NoticesDismissed, ScheduleAdded
from slimjobs.projections.schedules.tables import NEVER
from slimjobs.projections.state import State
from slimjobs.projections.topic import mapping_table

MIN_AGE_MS: Final = 86_400_000
"""Younger entries are not marked, so marking an old pause cannot hide a run that has just begun to hang."""

_WORKER: Final = "WorkLate"
_PAUSED_SCHEDULE: Final = "SchedulePaused"

TABLE: Final = mapping_table(119, tuple[str, dict[str, int]], lambda state: state.intended)


def is_marked(state: State, job: str, kind: str, since: int) -> bool:
    """Whether the job's pause of this kind, which began at `since` (Unix ms), is intended."""
    marked_at = state.intended[job].get(kind) if job in state.intended else None
    return marked_at is not None and since + MIN_AGE_MS <= marked_at


def is_worker(state: State, job: str) -> bool:
    return _WORKER in state.intended.get(job, ())


def mark(state: State, event: JobDismissed | NoticesDismissed) -> None:
    if event.intended:
        _drop_unused_names(state)
        state.intended.setdefault(event.job, {}).update(dict.fromkeys(event.intended, state.at))


# A definition's marks are dropped with its queue. Names that fall back to Default have no such end.
def _drop_unused_names(state: State) -> None:
    for job in state.intended.keys() - state.queues.keys():
        if not (state.jobs.get(job) or state.schedules.by_job.get(job)):
            del state.intended[job]


def note_success(state: State, job: str) -> None:
    _unmark(state, job, _WORKER)


def note_addition(state: State, event: ScheduleAdded) -> None:
    """Ends a mark that would cover a schedule from a backup. Its pause is old, but the operator has not seen it."""
    is_paused_by_api = event.source is Source.API and event.paused_since != NEVER and not event.alias
    if is_paused_by_api and is_marked(state, event.job, _PAUSED_SCHEDULE, event.paused_since):
        _unmark(state, event.job, _PAUSED_SCHEDULE)


def _unmark(state: State, job: str, kind: str) -> None:
    marks = state.intended.get(job)
    if marks is not None:
        marks.pop(kind, None)
        if not marks:
            del state.intended[job]


def reset_clock(state: State, at: int) -> None:
    for marks in state.intended.values():
        marks.update({kind: min(marked_at, at) for kind, marked_at in marks.items()})
