"""Reduces the Jobs and pods of other clusters further than our own, as soon as they are read. Pure.

After a lost log there may be ten thousand of them beside our own. Those of another installation are dropped. Of any
other cluster's finished Job, only its identity and its end are kept, and its pods are dropped from lists.
"""

from __future__ import annotations

from typing import NamedTuple

import msgspec

from slimjobs.core.orchestrators.kubernetes import phases
from slimjobs.core.orchestrators.kubernetes.objects import JobObject, PodObject
from slimjobs.core.ports import ObservedJob


class Ownership(NamedTuple):
    """The observer's cluster and installation. Without a `cluster`, every object is kept whole."""

    cluster: str = ""
    installation: str = ""

    def job(self, job: JobObject) -> phases.JobSummary | None:
        """Reduce a Job that has changed."""
        summary = phases.summarize_job(job)
        return None if summary is None or self._is_unrelated(summary.owner) else summary

    def pod(self, pod: PodObject) -> phases.PodSummary | None:
        """Reduce a pod that has changed."""
        summary = phases.summarize_pod(pod)
        return None if summary is None or self._is_unrelated(summary.owner) else summary

    def listed_job(self, job: JobObject) -> phases.JobSummary | ObservedJob | None:
        """Reduce a Job in a list. Another cluster's finished one needs no pods, and gets its final form."""
        summary = self.job(job)
        if summary is None or not self._is_foreign(summary.owner):
            return summary
        if summary.end is None or job.status.active or job.status.terminating:
            return summary
        return msgspec.structs.replace(phases.observed(summary, (), 0), detail="")

    def listed_pod(self, pod: PodObject) -> phases.PodSummary | None:
        """Reduce a pod in a list."""
        summary = self.pod(pod)
        return None if summary is None or (summary.terminated and self._is_foreign(summary.owner)) else summary

    def _is_foreign(self, owner: phases.Owner) -> bool:
        return self.cluster not in ("", owner.cluster)

    def _is_unrelated(self, owner: phases.Owner) -> bool:
        return self._is_foreign(owner) and owner.installation not in ("", self.installation)
