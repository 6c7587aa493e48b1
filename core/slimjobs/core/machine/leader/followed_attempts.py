"""Decides which attempts the node follows: those whose pod is being deleted, since their output disappears with it.

    its pod is being deleted -> followed -> its outcome is known -> its read is queued -> committed or skipped
                                FollowOutput                        ReadOutput            StopFollowing

The node holds the end of a followed output, so that the read still finds it when the pod is gone.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

import msgspec

from slimjobs.core.machine.outbox import Outbox
from slimjobs.core.ports import ObservedJob
from slimjobs.core.supervisor.output_reads import FollowOutput, StopFollowing
from slimjobs.eventlog.events.runs import RunId

MAX_FOLLOWED_ATTEMPTS: Final = 200
"""Further attempts wait for a place. By default, a machine has at most 110 pods."""


class FollowedAttempt(msgspec.Struct):
    """An attempt whose output the node holds."""

    job: ObservedJob
    """Its object, as it was when the following began."""
    number: int
    is_queued: bool = False
    """Its read has been queued."""


class FollowedAttempts:
    """The followed attempt of each run, and the runs that wait for a place."""

    def __init__(self, outbox: Outbox) -> None:
        self._outbox = outbox
        self._followed: dict[RunId, FollowedAttempt] = {}
        self._waiting: dict[RunId, None] = {}

    def get(self, run: RunId) -> FollowedAttempt | None:
        """The run's followed attempt, if it has one."""
        return self._followed.get(run)

    def start(self, job: ObservedJob, max_bytes: int) -> None:
        """Follow the last attempt of this object, or let its run wait for a place."""
        if len(self._followed) >= MAX_FOLLOWED_ATTEMPTS:
            self._waiting[job.run] = None
            return
        number = job.attempts[-1].number
        self._followed[job.run] = FollowedAttempt(job, number)
        self._outbox.outputs.append(FollowOutput(job.run, job.name, job.uid, number, max_bytes))

    def stop(self, run: RunId) -> None:
        """Let the node drop what it holds of this run."""
        del self._followed[run]
        self._outbox.outputs.append(StopFollowing(run))

    def take_waiting(self) -> Iterator[RunId]:
        """The runs that have waited longest, while there is a place. Start each one before you take the next."""
        while self._waiting and len(self._followed) < MAX_FOLLOWED_ATTEMPTS:
            run = next(iter(self._waiting))
            del self._waiting[run]
            yield run

    def clear(self) -> None:
        """Stop leading. The next leader follows the pods that are still being deleted."""
        self._waiting.clear()
        for run in list(self._followed):
            self.stop(run)
