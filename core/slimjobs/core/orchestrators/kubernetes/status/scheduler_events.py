"""Keeps what a scheduler says about a pod only in a `FailedScheduling` event. Pure; `object_cache.py` uses it.

The default scheduler also writes its message into the pod's status. That of EKS Fargate does not, and may send its
event only once: "Pod not supported on Fargate: volumes not supported". So the latest message holds until the pod is
placed.

It counts as a wait for room whatever its text, since Fargate may call a claim missing and then start the pod.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from slimjobs.core.orchestrators.kubernetes.status import obstacles
from slimjobs.core.orchestrators.kubernetes.status.summaries import PhaseStatus
from slimjobs.core.ports import Phase

FAILED_SCHEDULING: Final = "FailedScheduling"

MAX_EARLY_EVENTS: Final = 100


class SchedulerEvent(NamedTuple):
    """Why the pod with this uid was not placed at this time (Unix ms)."""

    pod: str
    at_ms: int
    message: str

    @property
    def status(self) -> PhaseStatus:
        return PhaseStatus(Phase.PENDING, FAILED_SCHEDULING, self.message, obstacle=obstacles.NO_ROOM)


class EarlyEvents:
    """The last events about unknown pods. The watch of events can overtake that of pods."""

    def __init__(self) -> None:
        self._by_pod: dict[str, SchedulerEvent] = {}

    def add(self, event: SchedulerEvent) -> None:
        self._by_pod[event.pod] = event
        if len(self._by_pod) > MAX_EARLY_EVENTS:
            del self._by_pod[next(iter(self._by_pod))]

    def take(self, pod: str) -> SchedulerEvent | None:
        return self._by_pod.pop(pod, None)
