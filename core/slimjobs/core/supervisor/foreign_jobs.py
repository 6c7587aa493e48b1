"""The Jobs of other clusters that concern this one. `JobCache` has the cluster's own.

    installation label      whose it is                     what is done
    the same as ours        a predecessor's                 reported; holds a slot while it runs; expires
    none                    unknown (0.1.0 set no label)    reported
    another                 another installation's          nothing

A predecessor is a cluster whose log was lost, or from which this one was recovered. It may still be alive and need the
outcome of a Job. So nothing is deleted, and a Job gets a TTL only if it still has none an hour after its end.

The objects of a shared runner have no labels. There, predecessors are known by their ids, and others are ignored.
"""

from __future__ import annotations

from collections import Counter, deque
from itertools import islice
from typing import Final

import msgspec

from slimjobs.core import ports
from slimjobs.eventlog.events.foreign_jobs import ForeignCluster
from slimjobs.eventlog.events.runs import job_object_name

ABANDONED_AFTER_SECONDS: Final = 3600
"""A Job without a TTL counts as abandoned this long after its end. A live cluster sets the TTL within a minute."""

ABANDONED_TTL_SECONDS: Final = 24 * 3600
"""The TTL for an abandoned Job, counted from its end. Until then, its own cluster can return and read the outcome."""

MAX_LISTED_CLUSTERS: Final = 5
"""Clusters beyond this number are summed up in one row. A pod without a volume founds a new one at every start."""

SCAN_INTERVAL_NS: Final = 60_000_000_000
EXPIRIES_PER_SCAN: Final = 100

_RUNNER_LABEL: Final = "runner"

_FINAL: Final = frozenset({ports.Phase.SUCCEEDED, ports.Phase.FAILED})

_HOLD_NO_SLOT: Final = _FINAL | {ports.Phase.SUSPENDED, ports.Phase.WAITING_FOR_IMAGE}
"""A predecessor's Job in these phases holds no slot. Only its own cluster would release it or give up on its image, so
it could otherwise block a queue for ever.
"""


class ForeignJobs:
    """The leader's view. It shares the observed objects with the orchestrator's watch, and adds only counters.

    `running`: the number of predecessors' running Jobs, by job name. `next_scan_ns`: when to scan for abandoned Jobs.
    """

    def __init__(self, installation: str | None) -> None:
        self.installation = installation
        self.running: Counter[str] = Counter()
        self.next_scan_ns: int | None = None
        self.is_left_alone = False
        """Whether no Job gets a TTL. A paused copy changes nothing of its original."""
        self._by_uid: dict[str, ports.ObservedJob] = {}
        self._counts: dict[tuple[bool, str], tuple[int, int]] = {}
        self._clusters: tuple[ForeignCluster, ...] | None = ()
        self._to_expire: deque[str] = deque()
        self._has_more = False

    def observe(self, cluster: str, observation: ports.Observation, predecessors: tuple[str, ...]) -> None:
        """Apply an observation. `cluster` is this cluster's id. While the watch is down, the last view stays.

        The objects of `predecessors` count as this installation's, although they have no label.
        """
        match observation:
            case ports.Listed(jobs):
                self._by_uid, self._counts, self._clusters = {}, {}, None
                self.running.clear()
                for job in jobs:
                    self._put(cluster, job, predecessors)
            case ports.Changed(job):
                self._put(cluster, job, predecessors)
            case ports.Vanished(job):
                self._remove(job.uid)

    def _put(self, cluster: str, job: ports.ObservedJob, predecessors: tuple[str, ...]) -> None:
        self._remove(job.uid)
        if job.cluster in predecessors:
            job = msgspec.structs.replace(job, installation=_RUNNER_LABEL)
        elif self.installation is None or job.installation not in ("", self.installation):
            return
        if job.cluster != cluster:
            self._by_uid[job.uid] = job
            self._count(job, 1)
            if self.next_scan_ns is None and _end_without_ttl(job) is not None:
                self.next_scan_ns = 0

    def _remove(self, uid: str) -> None:
        if (job := self._by_uid.pop(uid, None)) is not None:
            self._count(job, -1)

    def _count(self, job: ports.ObservedJob, step: int) -> None:
        key, runs = (bool(job.installation), job.cluster), _holds_slot(job)
        jobs, running = self._counts.pop(key, (0, 0))
        if jobs + step:
            self._counts[key] = jobs + step, running + step * runs
        if runs and job.installation:
            name = job.name.removesuffix(job_object_name("", job.run))
            self.running[name] += step
            if not self.running[name]:
                del self.running[name]
        self._clusters = None

    @property
    def clusters(self) -> tuple[ForeignCluster, ...]:
        """The Jobs by cluster: predecessors first, and of each kind those with most running Jobs."""
        if self._clusters is None:
            self._clusters = (*self._summary(predecessor=True), *self._summary(predecessor=False))
        return self._clusters

    def _summary(self, *, predecessor: bool) -> list[ForeignCluster]:
        rows = [
            ForeignCluster(cluster, kind, *counts)
            for (kind, cluster), counts in self._counts.items()
            if kind == predecessor
        ]
        rows.sort(key=lambda row: (-row.running, row.cluster))
        if rest := rows[MAX_LISTED_CLUSTERS:]:
            total = ForeignCluster("", predecessor, sum(row.jobs for row in rest), sum(row.running for row in rest))
            rows[MAX_LISTED_CLUSTERS:] = [total]
        return rows

    def next_expiry(self, now_ns: int, now_ms: int) -> ports.Expire | None:
        """The next TTL to set. Report its outcome to `expiry_ended` before the next call."""
        while True:
            is_due = self.next_scan_ns is not None and self.next_scan_ns <= now_ns
            if not self._to_expire and (is_due or self._has_more):
                self._scan(now_ns, now_ms)
            if not self._to_expire:
                return None
            job = self._by_uid.get(self._to_expire.popleft())
            if job is not None and _end_without_ttl(job) is not None:
                return ports.Expire(job.run, job.name, job.uid, ABANDONED_TTL_SECONDS)

    def _scan(self, now_ns: int, now_ms: int) -> None:
        before_ms = now_ms - ABANDONED_AFTER_SECONDS * 1000
        ends = ((uid, _end_without_ttl(job)) for uid, job in self._by_uid.items())
        abandoned = (uid for uid, at in ends if at is not None and at <= before_ms)
        self._to_expire.extend(islice(abandoned, EXPIRIES_PER_SCAN))
        self._has_more = len(self._to_expire) == EXPIRIES_PER_SCAN
        any_left = any(_end_without_ttl(job) is not None for job in self._by_uid.values())
        self.next_scan_ns = now_ns + SCAN_INTERVAL_NS if any_left else None

    def expiry_ended(self, effect: ports.Expire, outcome: ports.Outcome) -> None:
        """Handle the outcome of an expiry. One that failed is tried again after the others, in a later scan."""
        job = self._by_uid.pop(effect.uid, None)
        if not isinstance(outcome, ports.Accepted | ports.Missing):
            self._has_more = False
        elif job is not None and job.ttl_seconds is None:
            job = msgspec.structs.replace(job, ttl_seconds=effect.ttl_seconds)
        if job is not None:
            self._by_uid[job.uid] = job


# A Job whose pods are all gated holds no slot either, because only its own cluster would lift a gate.
def _holds_slot(job: ports.ObservedJob) -> bool:
    is_gated = job.gates is not None and all(pod.state is not ports.PodState.ACTIVE for pod in job.gates.pods)
    return job.phase not in _HOLD_NO_SLOT and not is_gated


def _end_without_ttl(job: ports.ObservedJob) -> int | None:
    """The end time of a predecessor's Job that has finished and has no TTL. None for any other Job."""
    if not job.installation or job.phase not in _FINAL or job.ending or job.ttl_seconds is not None:
        return None
    if job.ended_at_ms is None and job.attempts:  # its pod has succeeded, which the Job reports a second later
        return job.attempts[-1].ended_at_ms
    return job.ended_at_ms
