"""Jobs that count a pod as failed as soon as it is being deleted. Pure; `phases.py` uses it.

Such a Job creates a replacement however the pod exits, or fails if it has no retry left. The replacement waits behind
its gate, so the pod's own end still decides: if its work was done before the stop, the run succeeds and the gate stays.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from slimjobs.core.orchestrators.kubernetes import attempts, objects
from slimjobs.core.orchestrators.kubernetes.interruptions import Ending, Verdict, may_have_been_stopped
from slimjobs.core.orchestrators.kubernetes.summaries import JobSummary, PhaseStatus, PodSummary
from slimjobs.core.ports import Phase
from slimjobs.core.retries import BACKOFF_LIMIT_EXCEEDED, describe_interruption
from slimjobs.eventlog.events.runs import INTERRUPTED


def failed_pods(job: objects.JobObject) -> int:
    """See `JobSummary.failed_pods`."""
    return attempts.failed_pods(job) if job.spec.pod_replacement_policy == objects.REPLACE_TERMINATING else 0


def stops_its_pods(job: objects.JobObject) -> bool:
    """See `JobSummary.stops_its_pods`."""
    reasons = {each.reason for each in job.status.conditions if each.type in ("FailureTarget", "Failed")}
    is_exhausted = attempts.failed_pods(job) > job.spec.backoff_limit
    return bool(reasons) and not (is_exhausted and reasons == {BACKOFF_LIMIT_EXCEEDED})


def judged_pods(pods: Sequence[PodSummary], failed: int) -> list[PodSummary]:
    """The pods, oldest first, of which the Job has counted so many as failed."""
    ordered = sorted(pods, key=lambda pod: pod.attempts.created_at_ms)
    return [_judged(pod) if position < failed else pod for position, pod in enumerate(ordered)]


# A plain Job would repeat the pod in any case. So we do too, unless all of its containers are known to have finished.
def _judged(pod: PodSummary) -> PodSummary:
    stopped = next(filter(may_have_been_stopped, (pod.ending, pod.others)), None)
    if stopped is None or pod.ending.verdict in (Verdict.NONE, Verdict.STOPPING):
        return pod
    return replace(pod, ending=replace(stopped, verdict=Verdict.INTERRUPTED))


def result(job: JobSummary, pods: Sequence[PodSummary], lost: int, last: Ending) -> PhaseStatus | None:
    """The run's result where it differs from the Job's. `pods` have ended, and `last` is the latest one's ending."""
    unseen = job.failed_pods - lost - len(pods)
    if unseen < 0 or job.stops_its_pods:
        return None
    if any(pod.has_finished for pod in pods):
        return PhaseStatus(Phase.SUCCEEDED)
    if job.end is not None and not unseen and last.verdict is Verdict.INTERRUPTED:
        return PhaseStatus(Phase.FAILED, INTERRUPTED, describe_interruption(last.cause))
    return None
