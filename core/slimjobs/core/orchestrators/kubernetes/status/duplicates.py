"""Recognises pods that the Job controller has created twice for one attempt. Pure; `phases.py` uses it.

If the controller gets no response to a creation, it creates another pod, and deletes one of them when it sees both.
It does not count the deleted one. So pods that ran side by side are one attempt here too, which ends as the surviving
pod does. A duplicate that never started is no attempt.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from itertools import combinations
from typing import Final, NamedTuple

from slimjobs.core.orchestrators.kubernetes.status.summaries import PodSummary

RAN_TWICE: Final = "Kubernetes started two pods for one attempt, so the job ran twice; SlimFaas__GatePods prevents this"


class Duplicates(NamedTuple):
    """Which pods of a Job the watch has seen at the same time.

    The pods' final states cannot show an overlap reliably, because their times are in whole seconds.
    """

    coexisted: frozenset[str] = frozenset()
    """The uids of pods that existed beside another, while neither had terminated."""
    overlapped: frozenset[frozenset[str]] = frozenset()
    """The pairs of those pods in which both had already started."""

    def updated(self, pods: Iterable[PodSummary]) -> Duplicates:
        """Add the overlaps among `pods`, which were all observed at the same moment."""
        active = [pod for pod in pods if not pod.terminated]
        if len(active) < 2:
            return self
        pairs = combinations((pod.uid for pod in active if pod.attempts.attempts), 2)
        return Duplicates(self.coexisted | {pod.uid for pod in active}, self.overlapped | set(map(frozenset, pairs)))

    def by_attempt(self, pods: Iterable[PodSummary], *, has_gate: bool) -> list[list[PodSummary]]:
        """Group the pods by attempt, oldest first.

        A duplicate that has run is in the same group as its original. One that was discarded before it started is left
        out.
        """

        def began_at_ms(pod: PodSummary) -> int:
            may_be_overtaken = has_gate or pod.uid in self.coexisted
            started = pod.attempts.attempts
            return started[0].started_at_ms if started and may_be_overtaken else pod.attempts.created_at_ms

        # Behind a gate, a pod can follow another at once, and clock skew would look like an overlap.
        def are_one_attempt(first: PodSummary, second: PodSummary) -> bool:
            was_seen = frozenset((first.uid, second.uid)) in self.overlapped
            repeats_success = first.is_complete and first.has_finished and bool(second.attempts.attempts)
            return was_seen or repeats_success or (not has_gate and _overlap(first, second))

        groups: list[list[PodSummary]] = []
        for pod in sorted(filter(self._takes_number, pods), key=began_at_ms):
            if groups and any(are_one_attempt(other, pod) for other in groups[-1]):
                groups[-1].append(pod)
            else:
                groups.append([pod])
        return groups

    # A pod that disappeared while nobody watched may have run, and so leaves a gap in the numbers.
    def _takes_number(self, pod: PodSummary) -> bool:
        is_discarded = pod.kill_at_ms is not None and bool(pod.gated_name or pod.uid in self.coexisted)
        return bool(pod.attempts.attempts) or (pod.terminated and not is_discarded)


NO_DUPLICATES: Final = Duplicates()


def survivor(pods: Collection[PodSummary]) -> PodSummary:
    """Choose the pod that represents an attempt. Prefer a running pod, then a finished one, then one not deleted."""
    return max(pods, key=lambda pod: (_runs(pod), pod.has_finished, pod.kill_at_ms is None))


def _runs(pod: PodSummary) -> bool:
    return any(attempt.ended_at_ms is None for attempt in pod.attempts.attempts)


def _overlap(first: PodSummary, second: PodSummary) -> bool:
    """Whether the times of two pods show that each started before the other exited."""
    return _started_before_exit(first, second) and _started_before_exit(second, first)


def _started_before_exit(pod: PodSummary, other: PodSummary) -> bool:
    if not (pod.attempts.attempts and other.attempts.attempts):
        return False
    start = max(pod.attempts.attempts[0].started_at_ms, pod.attempts.created_at_ms)  # its machine's clock may be slow
    last = other.attempts.attempts[-1]
    return last.ended_at_ms is None or (last.exit_code is not None and start < last.ended_at_ms)
