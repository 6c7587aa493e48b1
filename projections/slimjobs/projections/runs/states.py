"""The states of a run and the events that may follow in each, as a table. The fold checks it, and tests draw it."""

from __future__ import annotations

import enum
from collections.abc import Mapping
from typing import Final

from slimjobs.eventlog.events.record import Event
from slimjobs.eventlog.events.runs import (
    AttemptEnded,
    AttemptStarted,
    FollowUpDropped,
    FollowUpEnqueued,
    ImageGivenUp,
    ImageNotPulled,
    ImageWaitEnded,
    RunAdmitted,
    RunBound,
    RunDeleted,
    RunDue,
    RunFailed,
    RunGone,
    RunsExpired,
    RunStopping,
    RunSucceeded,
)


class RunState(enum.StrEnum):
    """The state of a run. `DELETED`: its object may still exist. `LEFT`: it is in no list and has no object."""

    QUEUED = "Queued"
    ADMITTED = "Admitted"
    BOUND = "Bound"
    ENDED = "Ended"
    DELETED = "Deleted"
    LEFT = "Left"


RUN_STATES: Final[Mapping[RunState, frozenset[type[Event]]]] = {
    RunState.QUEUED: frozenset({RunDue, RunAdmitted, RunFailed, RunDeleted}),
    RunState.ADMITTED: frozenset({RunBound, RunFailed, RunDeleted}),
    RunState.BOUND: frozenset(
        {
            AttemptStarted,
            AttemptEnded,
            ImageNotPulled,
            ImageWaitEnded,
            ImageGivenUp,
            RunStopping,
            RunSucceeded,
            RunFailed,
            RunDeleted,
        },
    ),
    RunState.ENDED: frozenset({FollowUpEnqueued, FollowUpDropped, RunDeleted, RunsExpired}),
    RunState.DELETED: frozenset({RunGone}),
    RunState.LEFT: frozenset(),
}
