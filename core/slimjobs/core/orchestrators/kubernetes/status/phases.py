"""How a Job and its pods appear through the port: (Job, its pods) -> `ObservedJob`. Pure; `object_cache.py` calls it.

Objects are reduced to the parts that matter as soon as they are read: ten thousand ended Jobs must take little memory.

A pod runs 22 ms after its Job was created, but the Job says `Complete` a full second after its pod has succeeded. So
the pod's success ends the run. A failure ends it only when the Job says `Failed`. The earlier conditions
`FailureTarget` and `SuccessCriteriaMet` end nothing. The success of a pod that was stopped fails the run, unless the
Job replaces that pod (`counted_stops.py`).
"""

from __future__ import annotations

import sys
from collections.abc import Iterable, Iterator, Sequence
from functools import lru_cache
from typing import Final

import msgspec

from slimjobs.core.orchestrators.kubernetes import objects
from slimjobs.core.orchestrators.kubernetes.status import attempts as kubernetes_attempts
from slimjobs.core.orchestrators.kubernetes.status import counted_stops, interruptions, obstacles, stop_warnings
from slimjobs.core.orchestrators.kubernetes.status.duplicates import NO_DUPLICATES, RAN_TWICE, Duplicates, survivor
from slimjobs.core.orchestrators.kubernetes.status.interruptions import NO_ENDING, Ending, Verdict, judged_attempts
from slimjobs.core.orchestrators.kubernetes.status.numbering import NO_STARTS, AttemptStarts, number_attempts
from slimjobs.core.orchestrators.kubernetes.status.results import pod_result
from slimjobs.core.orchestrators.kubernetes.status.summaries import (
    ONLY_SIDECARS_FAILED,
    PENDING,
    JobSummary,
    Owner,
    PhaseStatus,
    PodSummary,
)
from slimjobs.core.ports import (
    END_NOT_OBSERVED,
    SIDECARS_TO_STOP,
    ObservedAttempt,
    ObservedGates,
    ObservedJob,
    ObservedPod,
    Phase,
    PodState,
)
from slimjobs.core.retries import (
    BACKOFF_LIMIT_EXCEEDED,
    FIRST_BACKOFF_SECONDS,
    backoff,
    describe_attempt,
    describe_backoff,
    describe_exhausted,
    describe_interruption,
    describe_restart_limit,
)
from slimjobs.eventlog.events.runs import INTERRUPTED, job_object_name, parse_run_id

FINAL: Final = frozenset({Phase.SUCCEEDED, Phase.FAILED})

IMAGE_REASONS: Final = frozenset(
    {
        "ErrImagePull",
        "ImagePullBackOff",
        "InvalidImageName",
        "ErrImageNeverPull",
        "ImageInspectError",
        "RegistryUnavailable",
        "SignatureValidationFailed",
    }
)
"""The reasons for which a container waits for its image (kubelet, pkg/kubelet/images)."""

MAX_CLOCK_SKEW_SECONDS: Final = 10
"""How far the clocks of a cluster's machines differ at most."""

_STARTING_REASONS: Final = frozenset({"", "ContainerCreating", "PodInitializing"})

_GATE: Final = objects.SchedulingGate(objects.GATE)
_GATED: Final = PhaseStatus(Phase.PENDING, "SchedulingGated", "its pod waits for the leader to lift its gate")


# Any client may remove a Job's labels. Those of its pod template stay, and the Job goes on creating pods.
def summarize_job(job: objects.JobObject) -> JobSummary | None:
    """Reduce a Job to what matters. None if it is not a run's."""
    meta, template_labels = job.metadata, job.spec.template.metadata.labels
    labels = template_labels if template_labels.cluster and template_labels.run else meta.labels
    owner = _owner(meta.name, meta.uid, labels.cluster, labels.run, labels.installation)
    if owner is None:
        return None
    pods = kubernetes_attempts.pod_counts(job)
    # Kueue adds its label where a default queue exists. It would undo our release and kill the pod, so we send none.
    suspended = job.spec.suspend and not (meta.annotations.released or meta.labels.kueue_queue)
    blocked = None if suspended else _blocked_status(job)
    final = _final_condition(job.status.conditions)
    end, ending = _final_status(final), meta.deletion_timestamp is not None
    retries, ttl = (
        0 if kubernetes_attempts.is_failing(job) else job.spec.backoff_limit,
        job.spec.ttl_seconds_after_finished,
    )
    ttl_if_set = ttl if ttl < objects.MAX_TTL_SECONDS else None
    ended_at_ms = (
        kubernetes_attempts.ms(final.last_transition_time) if final is not None and owner.installation else None
    )
    return JobSummary(
        owner=owner,
        ending=ending,
        suspended=suspended,
        end=end,
        pods=pods,
        retries=retries,
        blocked_reason=blocked,
        ttl_seconds=ttl_if_set,
        ended_at_ms=ended_at_ms,
        has_succeeded=bool(meta.annotations.succeeded),
        has_failure_policy=job.spec.pod_failure_policy is not None,
        wants_result=ttl_if_set is None and bool(job.spec.template.metadata.annotations.keep_result),
        finishes_on_stop=job.spec.template.metadata.annotations.finishes_on_stop == "true",
        has_gate=_GATE in job.spec.template.spec.scheduling_gates,
        max_starts=0 if end or suspended or blocked else _max_starts(job),
        counts_stops=job.spec.pod_replacement_policy == objects.REPLACE_TERMINATING,
        failed_pods=counted_stops.failed_pods(job),
        stops_its_pods=counted_stops.stops_its_pods(job),
        restart_limit=job.spec.backoff_limit if job.spec.template.spec.restart_policy == "OnFailure" else None,
    )


def _max_starts(job: objects.JobObject) -> int | None:
    has_succeeded = job.status.succeeded or job.status.uncounted_terminated_pods.succeeded
    if has_succeeded or job.metadata.annotations.succeeded or kubernetes_attempts.is_failing(job):
        return 0
    rules = () if job.spec.pod_failure_policy is None else job.spec.pod_failure_policy.rules
    return None if any(rule.action == "Ignore" for rule in rules) else job.spec.backoff_limit + 1


def summarize_pod(pod: objects.PodObject) -> PodSummary | None:
    """Reduce a pod to what matters. None if it is not a run's."""
    labels = pod.metadata.labels
    owner = _owner(labels.owner_name, labels.owner_uid, labels.cluster, labels.run, labels.installation)
    if owner is None:
        return None
    main = kubernetes_attempts.main_container(pod)
    status, attempts, ending = _pod_status(pod), kubernetes_attempts.attempts_of(pod), interruptions.ending_of(pod)
    containers = (*pod.status.init_container_statuses, *pod.status.container_statuses)
    return PodSummary(
        owner,
        pod.metadata.uid,
        pod.status.phase in kubernetes_attempts.TERMINAL_PHASES,
        status,
        attempts,
        pod_result(pod),
        ending,
        kubernetes_attempts.ms(pod.metadata.deletion_timestamp),
        gated_name=pod.metadata.name if _GATE in pod.spec.scheduling_gates else "",
        state=_pod_state(pod),
        is_complete=pod.status.phase == "Succeeded",
        others=interruptions.ending_of_others(pod),
        warning=stop_warnings.in_status(pod),
        running=(pod.metadata.name, sys.intern(main.name)) if main is not None and main.state.running else None,
        has_exited_first=status is ONLY_SIDECARS_FAILED or _has_exited_first(pod, attempts, ending),
        restarts=sum(each.restart_count for each in containers),
        is_set_up=any(each.state.running or each.state.terminated for each in containers)
        or any(each.type == "PodReadyToStartContainers" and each.status == "True" for each in pod.status.conditions),
        awaits_other_scheduler=not pod.spec.node_name and pod.spec.scheduler_name != objects.DEFAULT_SCHEDULER,
        waits_unexplained=_waits_unexplained(pod),
    )


def _waits_unexplained(pod: objects.PodObject) -> bool:
    if pod.spec.node_name or pod.metadata.deletion_timestamp is not None:
        return False
    return all(each.reason == "SchedulingGated" for each in pod.status.conditions if each.type == "PodScheduled")


# With `FinishesOnStop`, the verdict ignores a deletion. That is right for an eviction, but a deletion without a cause
# may be our own stop. Then only the pod's earlier states can tell.
def _has_exited_first(pod: objects.PodObject, attempts: kubernetes_attempts.PodAttempts, ending: Ending) -> bool | None:
    if pod.metadata.deletion_timestamp is not None and not kubernetes_attempts.termination_reason(pod):
        return None
    has_exited = bool(attempts.attempts) and attempts.attempts[-1].exit_code == 0
    return has_exited and ending.verdict in (Verdict.EXITED, Verdict.FINISHED)


# If a pod's end also ends its Job, the controller deletes the other pods before it removes the finalizer.
def _pod_state(pod: objects.PodObject) -> PodState | None:
    if pod.metadata.deletion_timestamp is not None and not pod.spec.node_name:
        return PodState.UNUSED  # the API server binds no pod that is being deleted
    if pod.status.phase in kubernetes_attempts.TERMINAL_PHASES:
        return PodState.ACTIVE if objects.TRACKING_FINALIZER in pod.metadata.finalizers else None
    return PodState.GATED if _GATE in pod.spec.scheduling_gates else PodState.ACTIVE


def removed(pod: PodSummary, at_ms: int) -> PodSummary:
    """The last state of a pod that was removed at this time: nothing of it runs any more."""
    status = pod.status if pod.status.phase is Phase.SUCCEEDED else PENDING
    attempts = kubernetes_attempts.interrupted_attempts(pod.attempts, at_ms)
    state = pod.state if pod.state is PodState.UNUSED else None
    return msgspec.structs.replace(pod, terminated=True, status=status, attempts=attempts, state=state)


def observed(
    job: JobSummary | None,
    pods: Sequence[PodSummary],
    lost: int,
    blocked_reason: PhaseStatus | None = None,
    starts: AttemptStarts = NO_STARTS,
    duplicates: Duplicates = NO_DUPLICATES,
) -> ObservedJob:
    """The object as the port shows it. Needs the Job or a pod: if the Job is gone, its pods are enough.

    `lost` is the number of its pods before the first of these, `blocked_reason` says why the next one is not created
    or mounted. `starts` are its attempts in the log.
    """
    owner = job.owner if job is not None else pods[0].owner
    if job is not None and job.counts_stops:
        pods = counted_stops.judged_pods(job, pods, lost)
    groups = duplicates.by_attempt(pods, has_gate=job is not None and job.has_gate)
    numbered = [survivor(group) for group in groups]
    status = _combined_status(job, pods, lost, numbered[-1].ending if numbered else NO_ENDING)
    attempts = number_attempts([judged_attempts(pod.attempts, pod.ending) for pod in numbered], lost, starts)
    gates = None if job is None else _gates(job, pods)
    if status is PENDING and job is not None and job.blocked_reason is not None:
        status = job.blocked_reason
    elif status is PENDING and gates is not None:
        status = _GATED
    elif status is PENDING and blocked_reason is not None:
        status = blocked_reason
    elif status is PENDING and job is not None and attempts and all(pod.terminated for pod in pods):
        status = _backoff_status(attempts[-1], lost + len(numbered), job)
    elif status.reason == BACKOFF_LIMIT_EXCEEDED and attempts:
        last, cause = attempts[-1], numbered[-1].attempts.cause
        detail = describe_exhausted(last.number, last.reason, last.exit_code)
        status = PhaseStatus(Phase.FAILED, BACKOFF_LIMIT_EXCEEDED, f"{detail} ({cause})" if cause else detail)
    warnings = [RAN_TWICE] if any(len(group) > 1 for group in groups) else []
    if status.phase is Phase.SUCCEEDED and numbered:
        warnings += stop_warnings.of_success(numbered[-1])
    if status.reason == BACKOFF_LIMIT_EXCEEDED and job is not None:
        warnings += _restart_warnings(job, pods)
    has_finished = _has_finished(numbered)
    may_have_finished = has_finished or (has_finished is None and bool(attempts) and attempts[-1].exit_code == 0)
    has_result = numbered and (status.phase in FINAL or may_have_finished) and (job is None or job.wants_result)
    return ObservedJob(
        name=owner.name,
        uid=owner.uid,
        cluster=owner.cluster,
        run=owner.run,
        phase=status.phase,
        ending=job is None or job.ending,
        attempts=attempts,
        reason=status.reason,
        detail=status.detail,
        ttl_seconds=job.ttl_seconds if job is not None else None,
        installation=owner.installation,
        ended_at_ms=job.ended_at_ms if job is not None else None,
        result=numbered[-1].result if has_result else None,
        next_attempt_at_ms=status.next_attempt_at_ms,
        kill_at_ms=min((pod.kill_at_ms for pod in pods if pod.kill_at_ms and not pod.terminated), default=None),
        gates=gates,
        warning="\n".join(warnings),
        has_finished=has_finished,
        obstacle=obstacles.NO_ROOM if status is PENDING and _awaits_other_scheduler(pods) else status.obstacle,
    )


def _awaits_other_scheduler(pods: Sequence[PodSummary]) -> bool:
    return any(pod.awaits_other_scheduler and not pod.terminated for pod in pods)


# The stopped pod counts as failed, so the Job's counters may also show too many pods. Then only the pod can tell.
def _restart_warnings(job: JobSummary, pods: Sequence[PodSummary]) -> Iterator[str]:
    """The warning for a Job that has exceeded its `backoffLimit`, if restarts did that rather than failed pods."""
    if job.restart_limit is None:
        return
    if job.stops_its_pods or any(pod.restarts >= max(1, job.restart_limit) for pod in pods):
        yield describe_restart_limit(job.restart_limit)


def _has_finished(pods: Sequence[PodSummary]) -> bool | None:
    """See `ObservedJob.has_finished`. `pods` has one for each attempt, oldest first."""
    last = next((pod for pod in reversed(pods) if pod.state not in (PodState.GATED, PodState.UNUSED)), None)
    if last is None or last.ending.verdict in (Verdict.REPORTED_LATE, Verdict.UNCERTAIN):
        return None
    return False if last.ending.verdict is Verdict.INTERRUPTED else last.has_exited_first


def _gates(job: JobSummary, pods: Sequence[PodSummary]) -> ObservedGates | None:
    wants_pod = job.max_starts != 0 and not job.ending and not any(pod.has_finished for pod in pods)
    if not wants_pod or all(pod.state is not PodState.GATED for pod in pods):
        return None
    shown = (ObservedPod(pod.uid, pod.state, pod.gated_name) for pod in pods if pod.state is not None)
    return ObservedGates(tuple(shown), job.max_starts)


# The name is checked too, because a copy of a run's Job has the same labels.
#
# With the cache, all updates of a run's Job and pod share one set of strings. `sys.intern` would take 50 bytes more for
# each string.
@lru_cache(maxsize=128)
def _owner(name: str, uid: str, cluster: str, run: str, installation: str) -> Owner | None:
    run_id = parse_run_id(run)
    if run_id is None or not (uid and cluster) or not name.endswith(job_object_name("", run_id)):
        return None
    return Owner(name, uid, sys.intern(cluster), run_id, sys.intern(installation))


def _final_condition(conditions: Iterable[objects.StatusCondition]) -> objects.StatusCondition | None:
    return next((each for each in conditions if each.status == "True" and each.type in ("Complete", "Failed")), None)


def _final_status(final: objects.StatusCondition | None) -> PhaseStatus | None:
    if final is None:
        return None
    if final.type == "Complete":
        return PhaseStatus(Phase.SUCCEEDED)
    return PhaseStatus(Phase.FAILED, sys.intern(final.reason), final.message)


def _blocked_status(job: objects.JobObject) -> PhaseStatus | None:
    if job.metadata.deletion_timestamp is not None:
        return PhaseStatus(Phase.PENDING, "Deleted", "its Job is being deleted")
    if job.spec.suspend and (queue := job.metadata.labels.kueue_queue):
        detail = f"its Job waits in Kueue's queue '{queue}'"
        return PhaseStatus(Phase.PENDING, "Suspended", detail, obstacle=obstacles.NO_ROOM)
    if job.spec.suspend:
        return PhaseStatus(Phase.PENDING, "Suspended", "its Job was suspended from outside")
    if job.spec.parallelism == 0:
        return PhaseStatus(Phase.PENDING, "Suspended", "the parallelism of its Job was set to 0 from outside")
    return None


def _backoff_status(last: ObservedAttempt, failures: int, job: JobSummary) -> PhaseStatus:
    counted = job.pods.ended if job.has_failure_policy else failures  # the Job's counters lag behind its pods
    if counted > job.retries or (last.exit_code == 0 and job.failed_pods < failures):
        return PENDING  # the Job is about to report its end
    seconds = backoff(failures, FIRST_BACKOFF_SECONDS)
    due_at_ms = None if last.ended_at_ms is None else last.ended_at_ms + round(seconds * 1000)
    return PhaseStatus(Phase.PENDING, "BackOff", describe_backoff(last, seconds), due_at_ms)


# Before Kubernetes 1.31, a Job says `Failed` while its pods are still terminating. So a running pod takes precedence.
def _combined_status(job: JobSummary | None, all_pods: Sequence[PodSummary], lost: int, last: Ending) -> PhaseStatus:
    """The status of the latest active pod, or else the Job's result.

    A pod reports its success before the Job does, so that counts as the result until the Job has one. A gated pod is
    not active: nobody would delete one that was created after its Job had ended.
    """
    pods = [pod for pod in all_pods if pod.state is not PodState.GATED]
    active = [pod for pod in pods if not pod.terminated]
    if active:
        return max(active, key=lambda pod: (pod.status.phase is Phase.RUNNING, pod.attempts.created_at_ms)).status
    if job is not None and job.has_succeeded:
        return PhaseStatus(Phase.SUCCEEDED)
    if any(pod.status is ONLY_SIDECARS_FAILED for pod in pods):
        return PhaseStatus(Phase.SUCCEEDED) if job is None or job.end is not None else ONLY_SIDECARS_FAILED
    if job is not None and (result := counted_stops.result(job, pods, lost, last)) is not None:
        return result
    if job is not None and job.end is not None:
        return _completion_status(job, pods, lost, last) if job.end.phase is Phase.SUCCEEDED else job.end
    for pod in pods:
        if pod.status.phase is Phase.SUCCEEDED and pod.ending.verdict is not Verdict.INTERRUPTED:
            return pod.status
    # The Job does not count a pod that it has deleted as a duplicate, and would wait for the gated one for ever.
    if len(pods) < len(all_pods) and any(pod.has_finished and pod.state is None for pod in pods):
        return PhaseStatus(Phase.SUCCEEDED)
    return PhaseStatus(Phase.SUSPENDED) if job is not None and job.suspended and not pods else PENDING


def _completion_status(job: JobSummary, pods: Sequence[PodSummary], lost: int, last: Ending) -> PhaseStatus:
    """The result of a Job that says `Complete`, which it also does if its pod exited with 0 on SIGTERM."""
    if job.finishes_on_stop or any(pod.ending.verdict in (Verdict.EXITED, Verdict.FINISHED) for pod in pods):
        return PhaseStatus(Phase.SUCCEEDED)
    ending = last if lost + len(pods) >= job.pods.ever else NO_ENDING
    if ending.verdict in (Verdict.STOPPING, Verdict.INTERRUPTED):
        return PhaseStatus(Phase.FAILED, INTERRUPTED, describe_interruption(ending.cause))
    return PhaseStatus(Phase.SUCCEEDED, END_NOT_OBSERVED if ending.verdict is Verdict.NONE else "")


def _pod_status(pod: objects.PodObject) -> PhaseStatus:
    if (result := kubernetes_attempts.own_result(pod)) is not None:
        if pod.status.phase == "Failed" and result.exit_code == 0:
            return ONLY_SIDECARS_FAILED
        if has_sidecars_left(pod):
            ended = describe_attempt(result.reason or "Completed", result.exit_code)
            reason = "StoppingSidecars" if pod.metadata.annotations.sidecars_stopped else SIDECARS_TO_STOP
            return PhaseStatus(Phase.RUNNING, reason, f"its own container has ended: {ended}; its sidecars are stopped")
    if pod.status.phase in kubernetes_attempts.TERMINAL_PHASES:
        return PhaseStatus(Phase.SUCCEEDED) if pod.status.phase == "Succeeded" and _ended_by_itself(pod) else PENDING
    container = kubernetes_attempts.main_container(pod)
    waiting = sorted(_waiting_reasons(pod), key=lambda each: each.obstacle is None)
    first = next(iter(waiting), PENDING)
    # While the job's main container runs, others may start later. If it does not run, a missing image holds up the pod.
    if container is not None and container.state.running is not None:
        return PhaseStatus(Phase.RUNNING, first.reason, first.detail)
    for status in waiting:
        if status.reason in IMAGE_REASONS:
            return PhaseStatus(Phase.WAITING_FOR_IMAGE, status.reason, status.detail or status.reason)
    if pod.status.phase == "Running" and not (container is not None and container.state.waiting is not None):
        return _running_status(pod, container)
    return first


def has_sidecars_left(pod: objects.PodObject) -> bool:
    """Whether a container of a pod whose main container has ended still runs, or waits to start."""
    is_alive = pod.status.phase not in kubernetes_attempts.TERMINAL_PHASES
    return is_alive and any(status.state.terminated is None for status in pod.status.container_statuses)


# A proxy that was injected at admission may never end, and then, without `StopSidecars`, the run never does.
def _running_status(pod: objects.PodObject, main: objects.ContainerStatus | None) -> PhaseStatus:
    """The status of a running pod whose main container has ended, or is unknown yet."""
    others = [f"'{status.name}'" for status in pod.status.container_statuses if status.state.running is not None]
    if main is None or main.state.terminated is None or not others:
        return PhaseStatus(Phase.RUNNING)
    ended = describe_attempt(main.state.terminated.reason or "Completed", main.state.terminated.exit_code)
    detail = f"its own container has ended: {ended}; its pod goes on until {' and '.join(others)} ends"
    return PhaseStatus(Phase.RUNNING, "ContainersBeside", detail)


# A container that is stopped by a deletion or a deadline may exit with code 0, although its work is not done. So it
# must have ended before the deletion, by more than the clock skew. Otherwise the Job's own result decides.
def _ended_by_itself(pod: objects.PodObject) -> bool:
    meta, container = pod.metadata, kubernetes_attempts.main_container(pod)
    if meta.deletion_timestamp is None:
        return True
    ended = container.state.terminated.finished_at if container is not None and container.state.terminated else None
    deleted_at = meta.deletion_timestamp.timestamp() - (meta.deletion_grace_period_seconds or 0)
    return ended is not None and ended.timestamp() + MAX_CLOCK_SKEW_SECONDS < deleted_at


def _waiting_reasons(pod: objects.PodObject) -> Iterator[PhaseStatus]:
    """Why a pod does not proceed: the reasons of its containers, or why it is not scheduled."""
    status, main = pod.status, kubernetes_attempts.main_container_name(pod)
    for container in (*status.container_statuses, *status.init_container_statuses):
        waiting = container.state.waiting
        if waiting is not None and waiting.reason not in _STARTING_REASONS:
            detail, ended = waiting.message, container.last_state.terminated
            if waiting.reason == "CrashLoopBackOff" and ended is not None:
                detail = f"{describe_attempt(ended.reason or 'Error', ended.exit_code)}; {detail or waiting.reason}"
            if container.name != main:
                detail = f"container '{container.name}': {detail or waiting.reason}"
            is_only_waiting = waiting.reason in IMAGE_REASONS or waiting.reason == "CrashLoopBackOff"
            obstacle = None if is_only_waiting else obstacles.container_obstacle(pod, waiting)
            yield PhaseStatus(Phase.PENDING, waiting.reason, detail, obstacle=obstacle)
    yield from obstacles.crashed_sidecars(pod)
    for container in status.init_container_statuses:
        if container.state.running is not None and container.name not in pod.spec.sidecars:
            detail = f"its init container '{container.name}' has not ended yet"
            yield PhaseStatus(Phase.PENDING, "PodInitializing", detail)
    for condition in status.conditions:
        is_outdated = condition.reason == "SchedulingGated" and not pod.spec.scheduling_gates  # until a scheduler acts
        if condition.type == "PodScheduled" and condition.status == "False" and not is_outdated:
            obstacle = obstacles.scheduling_obstacle(pod, condition)
            yield PhaseStatus(Phase.PENDING, condition.reason, condition.message, obstacle=obstacle)
