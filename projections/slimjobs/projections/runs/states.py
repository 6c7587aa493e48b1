"""The states of a run and the events that may follow in each, as a table. The fold checks it, and tests draw it."""

from __future__ import annotations

import enum
from collections.abc import Mapping
from typing import Final

from slimjobs.eventlog.events import runs
from slimjobs.eventlog.events.record import Event


class RunState(enum.StrEnum):
    """The state of a run. `DELETED`: its object may still exist. `LEFT`: it is in no list and has no object."""

    QUEUED = "Queued"
    ADMITTED = "Admitted"
    BOUND = "Bound"
    ENDED = "Ended"
    DELETED = "Deleted"
    LEFT = "Left"


RUN_STATES: Final[Mapping[RunState, frozenset[type[Event]]]] = {
    RunState.QUEUED: frozenset({runs.RunDue, runs.RunAdmitted, runs.RunFailed, runs.RunDeleted}),
    RunState.ADMITTED: frozenset({runs.RunBound, runs.RunFailed, runs.RunDeleted}),
    RunState.BOUND: frozenset(
        {
            runs.PodChosen,
            runs.AttemptStarted,
            runs.AttemptEnded,
            runs.ImageNotPulled,
            runs.ImageWaitEnded,
            runs.ImageGivenUp,
            runs.RunWarned,
            runs.RunStopping,
            runs.RunSucceeded,
            runs.RunFailed,
            runs.RunDeleted,
        },
    ),
    RunState.ENDED: frozenset(
        {
            runs.FollowUpEnqueued,
            runs.FollowUpDropped,
            runs.RequeueDropped,
            runs.RunWarned,
            runs.RunDeleted,
            runs.RunsExpired,
        }
    ),
    RunState.DELETED: frozenset({runs.RunGone}),
    RunState.LEFT: frozenset(),
}

ACTIVE_GROUP_EVENTS: Final = frozenset({runs.RunStopping, runs.RunSucceeded, runs.RunFailed, runs.RunDeleted})
"""The events that may follow for an admitted group, which is never bound. `groups` shows all events of a group."""
