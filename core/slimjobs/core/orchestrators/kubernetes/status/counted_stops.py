"""Jobs that count a pod as failed as soon as it is being deleted. Pure; `phases.py` uses it.

Such a Job creates a replacement however the pod exits, or fails if it has no retry left. The replacement waits behind
its scheduling gate, so the deleted pod can still decide the outcome. If that pod had finished its work before it was
stopped, the run succeeds, and the replacement's gate is never lifted.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from slimjobs.core.orchestrators.kubernetes import objects
from slimjobs.core.orchestrators.kubernetes.status import attempts
from slimjobs.core.orchestrators.kubernetes.status.interruptions import Ending, Verdict, may_have_been_stopped
from slimjobs.core.orchestrators.kubernetes.status.summaries import PENDING, JobSummary, PhaseStatus, PodSummary
from slimjobs.core.ports import Phase, PodState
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


# The Job's count of failed pods alone is not enough. The watch of Jobs may lag, and the count leaves out duplicates and
# the pods of a suspended Job.
def judged_pods(job: JobSummary, pods: Sequence[PodSummary], lost: int) -> list[PodSummary]:
    """Sort the pods, oldest first, and mark as interrupted those that were stopped and that the Job has given up.

    A Job has given up the pods that it has counted as failed or replaced. A failed Job has given up all of them.
    """
    ordered = sorted(pods, key=lambda pod: (pod.state is PodState.GATED, pod.attempts.created_at_ms))
    replaced = max((position for position, pod in enumerate(ordered) if pod.state is not PodState.UNUSED), default=0)
    given_up = len(pods) if _has_failed(job) else max(job.failed_pods - lost, replaced)
    return [_judged(pod, is_given_up=position < given_up) for position, pod in enumerate(ordered)]


# A plain Job would repeat the pod in any case. So we do too, unless all of its containers are known to have finished.
def _judged(pod: PodSummary, *, is_given_up: bool) -> PodSummary:
    stopped = next(filter(may_have_been_stopped, (pod.ending, pod.others)), None)
    if stopped is None or pod.ending.verdict in (Verdict.NONE, Verdict.STOPPING):
        return pod
    if is_given_up:
        return replace(pod, ending=replace(stopped, verdict=Verdict.INTERRUPTED))
    return replace(pod, status=PENDING) if pod.terminated else pod  # the Job has yet to say how it counts the pod


def result(job: JobSummary, pods: Sequence[PodSummary], lost: int, last: Ending) -> PhaseStatus | None:
    """The run's result where it differs from the Job's. `pods` have ended, and `last` is the latest one's ending."""
    if not job.failed_pods or job.stops_its_pods:
        return None
    unseen = job.failed_pods - lost - len(pods)
    if (unseen >= 0 or _has_failed(job)) and any(pod.has_finished for pod in pods):
        return PhaseStatus(Phase.SUCCEEDED)
    if unseen <= 0 and _has_failed(job) and last.verdict is Verdict.INTERRUPTED:
        return PhaseStatus(Phase.FAILED, INTERRUPTED, describe_interruption(last.cause))
    return None


def _has_failed(job: JobSummary) -> bool:
    return job.end is not None and job.end.phase is Phase.FAILED
