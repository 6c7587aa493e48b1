"""Drops or shrinks the Jobs and pods of other clusters as soon as they are read, to save memory. Pure.

After a lost log there may be ten thousand of them beside our own. Those of another installation are dropped. Of any
other cluster's finished Job, only its identity and its end are kept, and its pods are dropped from lists.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

import msgspec

from slimjobs.core.orchestrators.kubernetes.objects import JobObject, PodObject
from slimjobs.core.orchestrators.kubernetes.status import phases
from slimjobs.core.orchestrators.kubernetes.status.summaries import JobSummary, Owner, PodSummary
from slimjobs.core.ports import ObservedJob
from slimjobs.eventlog.events.runs import RunId


class Ownership(NamedTuple):
    """The observer's cluster and installation. Without a `cluster`, every object is kept whole.

    `has_finished` tells whether the end of a run is in the log. `chosen_pod` gives the uid of the pod that the log
    lets a run start. That is empty before the first choice, and None if the run is not active. `definition_of`
    names the definition of an active run, and `is_declared` tells whether that definition still exists.
    """

    cluster: str = ""
    installation: str = ""
    has_finished: Callable[[RunId], bool] = lambda _: False
    chosen_pod: Callable[[RunId], str | None] = lambda _: None
    definition_of: Callable[[RunId], str | None] = lambda _: None
    is_declared: Callable[[str], bool] = lambda _: True

    def job(self, job: JobObject) -> JobSummary | None:
        """Reduce a Job that has changed."""
        summary = phases.summarize_job(job)
        return None if summary is None or self._is_unrelated(summary.owner) else summary

    def pod(self, pod: PodObject) -> PodSummary | None:
        """Reduce a pod that has changed."""
        summary = phases.summarize_pod(pod)
        return None if summary is None or self._is_unrelated(summary.owner) else summary

    def listed_job(self, job: JobObject) -> JobSummary | ObservedJob | None:
        """Reduce a Job in a list. A finished Job of another cluster becomes an `ObservedJob` at once, without pods."""
        summary = self.job(job)
        if summary is None or not self._is_foreign(summary.owner):
            return summary
        if summary.end is None or job.status.active or job.status.terminating:
            return summary
        return msgspec.structs.replace(phases.observed(summary, (), 0), detail="")

    def listed_pod(self, pod: PodObject) -> PodSummary | None:
        """Reduce a pod in a list, and drop its result if the run's end is already in the log.

        The results of ten thousand finished runs would not fit into memory.
        """
        summary = self.pod(pod)
        if summary is not None and summary.result is not None and self.has_finished(summary.owner.run):
            summary = msgspec.structs.replace(summary, result=None)
        return None if summary is None or (summary.terminated and self._is_foreign(summary.owner)) else summary

    def has_not_chosen(self, pod: PodSummary) -> bool:
        """Whether this pod belongs to one of our active runs, and is not the one that may start."""
        return not self._is_foreign(pod.owner) and self.chosen_pod(pod.owner.run) not in (None, pod.uid)

    def _is_foreign(self, owner: Owner) -> bool:
        return self.cluster not in ("", owner.cluster)

    def _is_unrelated(self, owner: Owner) -> bool:
        return self._is_foreign(owner) and owner.installation not in ("", self.installation)
