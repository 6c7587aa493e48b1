"""The attempts of a run, as its pods report them. Pure; `numbering.py` gives them their numbers in the run.

A pod is an attempt, and with `OnFailure` so is every restart of its main container and every failure of an init
container. Kubernetes reports only the latest two states of a container. Older ones leave a gap in the numbers, as do
pods that were never observed.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from datetime import datetime
from typing import Final

import msgspec

from slimjobs.core.orchestrators.image_digests import digest_in
from slimjobs.core.orchestrators.kubernetes import objects
from slimjobs.core.ports import ObservedAttempt

TERMINAL_PHASES: Final = frozenset({"Succeeded", "Failed"})
"""The phases of a pod of which nothing runs, or ever will."""

_NOT_FOUND: Final = "ContainerStatusUnknown"
"""The kubelet's reason for a container that it does not find. Such an end has no times, and a made-up exit code."""

_START_ERRORS: Final = ("no such file or directory", "executable file not found in $PATH", "permission denied")
"""The usual reasons in the message of a container that could not be started."""


class PodAttempts(msgspec.Struct, frozen=True, gc=False):
    """The attempts of one pod, numbered from 0 within the pod.

    `count` is how many attempt numbers the pod uses up: at least one, even if its container never started. `cause` says
    why the pod failed, if the reason and the exit code do not.
    """

    created_at_ms: int
    count: int
    attempts: tuple[ObservedAttempt, ...]
    cause: str = ""


class InitFailure(msgspec.Struct, frozen=True):
    """An attempt that ended in an init container. `previous`: the container has been restarted since."""

    attempt: ObservedAttempt
    container: str
    previous: bool


def ms(instant: datetime | None) -> int | None:
    """Unix ms."""
    return None if instant is None else round(instant.timestamp() * 1000)


class PodCounts(msgspec.Struct, frozen=True, gc=False):
    """How many pods a Job has had by its own counters, and how many of them have ended.

    They include deleted pods, but not those that the Job's `podFailurePolicy` ignores.
    """

    ever: int
    ended: int

    def lost(self, seen: int, terminated: int) -> int:
        """How many pods were deleted before we saw them. We know `seen` pods, of which `terminated` have ended.

        The watches of Jobs and pods may lag behind each other. A pod counts as lost only if both counters imply it.
        """
        return max(0, min(self.ever - seen, self.ended - terminated))


def pod_counts(job: objects.JobObject) -> PodCounts:
    """Count the pods of a Job."""
    status = job.status
    counted = status.succeeded + len(status.uncounted_terminated_pods.succeeded) + failed_pods(job)
    if job.spec.pod_replacement_policy == objects.REPLACE_TERMINATING:
        return PodCounts(counted + status.active, max(0, counted - status.terminating))
    # A Job that is about to fail ends its pods, and counts them as failed while they still run.
    return PodCounts(counted + status.active + (0 if is_failing(job) else status.terminating), counted)


def failed_pods(job: objects.JobObject) -> int:
    """How many pods a Job has counted as failed."""
    return job.status.failed + len(job.status.uncounted_terminated_pods.failed)


def is_failing(job: objects.JobObject) -> bool:
    """Whether a Job is about to fail: it ends its pods and creates no others."""
    return any(condition.type == "FailureTarget" for condition in job.status.conditions)


def attempts_of(pod: objects.PodObject) -> PodAttempts:
    """The attempts that a pod reports."""
    created = ms(pod.metadata.creation_timestamp) or 0
    container = _corrected_status(main_container(pod) or objects.ContainerStatus(""))
    main = tuple(_main_attempts(pod, container))
    init_count, failures = init_failures(pod)
    is_failed, count = pod.status.phase == "Failed", init_count + container.restart_count + 1
    is_deleted = pod.metadata.deletion_timestamp is not None and not termination_reason(pod)
    if not main and any(not failure.previous for failure in failures):
        count = init_count  # the pod has not got past its init containers
    elif not main and is_failed and not is_deleted:
        main = (_unstarted_attempt(pod, created),)
    attempts = [failure.attempt for failure in failures]
    attempts += (msgspec.structs.replace(each, number=init_count + each.number) for each in main)
    return PodAttempts(created, count, tuple(attempts), _cause(pod, container) if is_failed else "")


# The Job controller counts these restarts against `backoffLimit`, and deletes the pod at the limit. Their output can
# only be kept if they are reported while the pod exists.
def init_failures(pod: objects.PodObject) -> tuple[int, list[InitFailure]]:
    """How often the init containers of an `OnFailure` pod have failed, and the failures that the pod still reports."""
    count, failures = 0, list[InitFailure]()
    for status in map(_corrected_status, pod.status.init_container_statuses):
        if pod.spec.restart_policy != "OnFailure" or status.name in pod.spec.sidecars:
            continue
        last, current = status.last_state.terminated, status.state.terminated
        if status.state.waiting is not None:
            last, current = None, last
        # Init containers also run again after a success, when the pod's sandbox is recreated.
        count += max(0, status.restart_count - (last is not None and last.exit_code == 0))
        for ended, previous in ((last if status.restart_count else None, True), (current, False)):
            if ended is not None and ended.exit_code and ended.reason != _NOT_FOUND:
                count += not previous
                attempt = _ended_attempt(count - 1, ended, ended)
                reason = (not previous and termination_reason(pod)) or sys.intern(f"Init:{attempt.reason}")
                failures.append(InitFailure(msgspec.structs.replace(attempt, reason=reason), status.name, previous))
    return count, failures


# The kubelet reports an end for every container of an ended pod, also for one that never started. And it counts a
# restart when a running container has disappeared, though none may follow (kubernetes, pkg/kubelet: TerminatePod and
# convertToAPIContainerStatuses).
def _corrected_status(container: objects.ContainerStatus) -> objects.ContainerStatus:
    """The status without an end or a restart that did not happen. A container that is not found counts as waiting."""
    state, last, restarts = container.state, container.last_state, container.restart_count
    if _is_not_found(state):
        state, last = (
            objects.ContainerState(waiting=objects.ContainerWaiting()),
            state if restarts and last.terminated is None else last,
        )
    if state.waiting is not None and _is_not_found(last):
        restarts = max(0, restarts - 1)
    return objects.ContainerStatus(container.name, restarts, state, last, container.image_id)


def _is_not_found(state: objects.ContainerState) -> bool:
    return state.terminated is not None and state.terminated.reason == _NOT_FOUND


# A message about a container is never quoted: it may have a variable, or a command in which a secret was expanded.
def _cause(pod: objects.PodObject, main: objects.ContainerStatus) -> str:
    ended = main.state.terminated
    if ended is not None and ended.reason == "StartError":
        return next((reason for reason in _START_ERRORS if reason in ended.message), "")
    if own_result(pod) is not None:
        return ""
    name, failure = failed_init_container(pod)
    return pod.status.message.strip() or (f"its init container '{name}' failed" if failure is not None else "")


def failed_init_container(pod: objects.PodObject) -> tuple[str, objects.ContainerTerminated | None]:
    """The name and the end of the init container that has failed the pod, if one has. Sidecars never do."""
    sidecars = pod.spec.sidecars
    for status in pod.status.init_container_statuses:
        ended = status.state.terminated
        if ended is not None and ended.exit_code and status.name not in sidecars and not _is_not_found(status.state):
            return status.name, ended
    return "", None


def interrupted_attempts(attempts: PodAttempts, at_ms: int) -> PodAttempts:
    """The attempts of a pod that was removed at `at_ms`. An attempt that was still running ends as `PodDeleted`."""
    closed = tuple(
        each if each.ended_at_ms is not None else msgspec.structs.replace(each, ended_at_ms=at_ms, reason="PodDeleted")
        for each in attempts.attempts
    )
    return msgspec.structs.replace(attempts, attempts=closed)


# By default this is the first container of the template, but an admission webhook may have put a proxy before it.
def main_container_name(pod: objects.PodObject) -> str:
    """The name of the job's main container; empty for a pod without any."""
    return pod.metadata.annotations.own_container or next((each.name for each in pod.spec.containers), "")


def main_container(pod: objects.PodObject) -> objects.ContainerStatus | None:
    """The status of the job's main container. None before the kubelet has reported it."""
    name = main_container_name(pod)
    return next((status for status in pod.status.container_statuses if status.name == name), None)


def own_result(pod: objects.PodObject) -> objects.ContainerTerminated | None:
    """How the main container ended, if that alone decides the attempt (`StopSidecars`).

    None for other pods, while the container runs, and if the pod was stopped from outside.
    """
    meta, main = pod.metadata, main_container(pod)
    if meta.annotations.stop_sidecars != "true" or pod.spec.restart_policy != "Never" or main is None:
        return None
    is_interrupted = meta.deletion_timestamp is not None or termination_reason(pod) or _is_not_found(main.state)
    return None if is_interrupted and not meta.annotations.sidecars_stopped else main.state.terminated


def termination_reason(pod: objects.PodObject) -> str:
    """Why a pod as a whole was ended, in one word (Evicted, NodeLost, ...). Empty if there is no such reason."""
    if pod.metadata.annotations.sidecars_stopped:
        return ""  # its attempt had ended before
    return pod.status.reason or next((each.reason for each in pod.status.disruptions), "")


# A status names only the image of its latest container. Each restart may have pulled another one.
def _main_attempts(pod: objects.PodObject, container: objects.ContainerStatus) -> Iterator[ObservedAttempt]:
    for attempt in (*_previous_attempt(pod, container), *_current_attempt(pod, container)):
        is_latest = attempt.number == container.restart_count
        yield msgspec.structs.replace(attempt, image_digest=digest_in(container.image_id)) if is_latest else attempt


# While a container waits for its restart, `restart_count` is still the number of the attempt that ended.
def _previous_attempt(pod: objects.PodObject, container: objects.ContainerStatus) -> Iterator[ObservedAttempt]:
    ended = container.last_state.terminated
    number = container.restart_count - (container.state.waiting is None)
    is_interrupted = container.state.waiting is not None and ended is not None and bool(termination_reason(pod))
    if (is_interrupted or _is_not_found(container.last_state)) and number >= 0:
        yield ObservedAttempt(
            number, _started_at(pod), _ended_at(pod, _started_at(pod)), None, termination_reason(pod) or _NOT_FOUND
        )
    elif ended is not None and number >= 0:
        yield _ended_attempt(number, ended, ended)


def _current_attempt(pod: objects.PodObject, container: objects.ContainerStatus) -> Iterator[ObservedAttempt]:
    number, state, is_terminal = container.restart_count, container.state, pod.status.phase in TERMINAL_PHASES
    if state.terminated is not None and (is_terminal or _has_ended(pod, state.terminated)):
        ended = _ended_attempt(number, state.terminated, _deciding_exit(pod, state.terminated))
        yield msgspec.structs.replace(ended, reason=termination_reason(pod) or ended.reason)
    elif (started_state := state.running or state.terminated) is not None:
        started = ms(started_state.started_at) or _started_at(pod)
        if is_terminal:  # the kubelet never reported how the container ended
            yield ObservedAttempt(number, started, _ended_at(pod, started), None, termination_reason(pod) or "Error")
        else:
            yield ObservedAttempt(number, started)


# A container may end before others of its pod. The attempt is the whole pod, unless the container is restarted, or
# decides alone. An exit with 0 is reported only when no other container can fail the pod any more.
def _has_ended(pod: objects.PodObject, terminated: objects.ContainerTerminated) -> bool:
    states = [status.state for status in pod.status.container_statuses]
    if terminated.exit_code != 0:
        return pod.spec.restart_policy == "OnFailure" or all(each.running is None for each in states)
    have_all_succeeded = all(each.terminated is not None and each.terminated.exit_code == 0 for each in states)
    return have_all_succeeded or own_result(pod) is not None


def _deciding_exit(pod: objects.PodObject, main: objects.ContainerTerminated) -> objects.ContainerTerminated:
    """The container exit that decides the attempt: the main container's, or that of another that failed the pod."""
    if pod.status.phase != "Failed" or main.exit_code != 0 or own_result(pod) is not None:
        return main
    ends = (status.state.terminated for status in pod.status.container_statuses)
    return next((end for end in ends if end is not None and end.exit_code != 0), main)


def _ended_attempt(
    number: int, times: objects.ContainerTerminated, deciding: objects.ContainerTerminated
) -> ObservedAttempt:
    ended = ms(deciding.finished_at) or ms(times.finished_at) or 0
    started = ms(times.started_at) or ended
    reason = sys.intern(deciding.reason or ("Error" if deciding.exit_code else "Completed"))
    return ObservedAttempt(number, started, max(started, ended), deciding.exit_code, reason)


# The pod was rejected by its node, evicted before its image was there, or failed by an init container. It still counts
# against `backoffLimit`.
def _unstarted_attempt(pod: objects.PodObject, created: int) -> ObservedAttempt:
    started, (_, failure) = ms(pod.status.start_time) or created, failed_init_container(pod)
    if failure is not None and not termination_reason(pod):
        reason = sys.intern(f"Init:{failure.reason or 'Error'}")
        return ObservedAttempt(0, started, _ended_at(pod, started), failure.exit_code, reason)
    return ObservedAttempt(0, started, _ended_at(pod, started), None, termination_reason(pod) or "Error")


def _started_at(pod: objects.PodObject) -> int:
    return ms(pod.status.start_time) or ms(pod.metadata.creation_timestamp) or 0


def _ended_at(pod: objects.PodObject, started: int) -> int:
    """Estimate when a pod ended, if its container does not say: at the time of its latest condition."""
    return max([started, *(ms(condition.last_transition_time) or 0 for condition in pod.status.conditions)])
