"""Numbers the attempts of a run across its pods. Pure; `phases.py` and `outputs.py` use it.

Pods do not know their place in the run, and earlier ones may be gone. The Job's counters only give a lower bound for
those: they leave out pods that a `podFailurePolicy` ignores, and pods that were ended by suspending the Job.

So the log decides. It has the number and the start time of each attempt that a leader has seen. A pod that ran at such
a time keeps that number, and a pod that was created later gets a higher one.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Final

import msgspec

from slimjobs.core.orchestrators.kubernetes.status.attempts import PodAttempts
from slimjobs.core.ports import ObservedAttempt
from slimjobs.eventlog.events.runs import RunId

KEPT_ATTEMPTS: Final = 10
"""How many attempts of a run are reported: the latest ones."""

AttemptStarts = Mapping[int, int]
"""When the attempts of a run started (Unix ms), by their numbers in the log."""

AttemptLookup = Callable[[RunId], AttemptStarts]

NO_STARTS: Final[AttemptStarts] = frozendict()


def without_log(_: RunId) -> AttemptStarts:
    """The `AttemptLookup` of a caller that has no log."""
    return NO_STARTS


def number_attempts(pods: Sequence[PodAttempts], lost: int, starts: AttemptStarts) -> tuple[ObservedAttempt, ...]:
    """Number the attempts of a run's pods, and return the latest `KEPT_ATTEMPTS`.

    Pods and attempts are ordered oldest first. `lost` is how many other pods are gone, according to the Job's counters.
    """
    attempts: list[ObservedAttempt] = []
    for pod, first in zip(pods, first_numbers(pods, lost, starts), strict=True):
        attempts += (msgspec.structs.replace(each, number=first + each.number) for each in pod.attempts)
    return tuple(attempts[-KEPT_ATTEMPTS:])


# Kubernetes' times have whole seconds, so several attempts in the log may match a pod. Take the one whose number is
# closest to what counting the pods gives.
def first_numbers(pods: Iterable[PodAttempts], lost: int, starts: AttemptStarts) -> Iterator[int]:
    """The number of each pod's first attempt. The pods must be in order, oldest first."""
    free, counted = 1, lost + 1
    for pod in pods:
        earlier = max((number for number, start in starts.items() if start < pod.created_at_ms), default=0)
        expected = max(free, counted, earlier + 1)
        fitting = [(abs(number - expected), number) for number in _logged_first_numbers(pod, starts) if number >= free]
        first = min(fitting)[1] if fitting else expected
        yield first
        free, counted = first + pod.count, counted + pod.count


# Match a range of times: if its container was lost, a pod reports its own start, which precedes the logged one.
def _logged_first_numbers(pod: PodAttempts, starts: AttemptStarts) -> Iterator[int]:
    """Candidates for the pod's first number: one for each logged start that falls within an attempt of the pod."""
    for attempt in pod.attempts:
        end = math.inf if attempt.ended_at_ms is None else attempt.ended_at_ms
        yield from (number - attempt.number for number, at in starts.items() if attempt.started_at_ms <= at <= end)
