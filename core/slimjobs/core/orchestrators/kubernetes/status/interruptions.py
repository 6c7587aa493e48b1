"""Whether a job's container exited with 0 because its work was done, or because its pod was stopped. Pure.

Kubernetes calls the pod `Succeeded` in both cases. Its last state does not tell them apart either: when the kubelet
completes a deletion, the API server overwrites the time at which that began (k8s.io/apiserver, `BeforeDelete`). So each
state of a pod is judged together with what the watch has reported before.
"""

from __future__ import annotations

import enum
from typing import Final

import msgspec
from msgspec.structs import replace

from slimjobs.core.orchestrators.kubernetes import objects
from slimjobs.core.orchestrators.kubernetes.status.attempts import (
    PodAttempts,
    main_container,
    main_container_name,
    ms,
    termination_reason,
)
from slimjobs.eventlog.events.runs import INTERRUPTED

ORDER_UNCERTAIN: Final = "the pod was deleted, and it is not known whether the job had finished its work before"

_BY_KUBELET: Final = "TerminationByKubelet"
"""The kubelet has stopped the pod without deleting it, because its machine shuts down or is short of resources."""


class Verdict(enum.Enum):
    """What is known of a container's exit with code 0."""

    NONE = enum.auto()  # it has not ended, or it or its pod has failed
    STOPPING = enum.auto()  # it has not ended, and its pod is being deleted
    EXITED = enum.auto()  # before any deletion, but the kubelet may still report that it has stopped the pod
    FINISHED = enum.auto()
    INTERRUPTED = enum.auto()
    REPORTED_LATE = enum.auto()  # during the deletion, but with an earlier time. That may also be a slow clock
    UNCERTAIN = enum.auto()  # only the completed deletion was seen


class Ending(msgspec.Struct, frozen=True, gc=False):
    """A verdict and its evidence. Times are Unix ms, but Kubernetes reports only whole seconds."""

    verdict: Verdict
    cause: str = ""  # why the pod was stopped; empty for a plain deletion
    deleted_at_ms: int = 0  # by the control plane's clock
    exited_at_ms: int = 0  # by the clock of the pod's machine


NO_ENDING: Final = Ending(Verdict.NONE)
_EXITED: Final = Ending(Verdict.EXITED)
_FINISHED: Final = Ending(Verdict.FINISHED)


def ending_of(pod: objects.PodObject) -> Ending:
    """The verdict on the main container, from one observed state of its pod."""
    main = main_container(pod)
    return _ending(pod, None if main is None else main.state.terminated)


def ending_of_others(pod: objects.PodObject) -> Ending:
    """Like `ending_of`, for whichever of the pod's other containers ended last. Sidecars do not count."""
    main = main_container_name(pod)
    ends = [each.state.terminated for each in pod.status.container_statuses if each.name != main]
    if not ends or pod.metadata.annotations.stop_sidecars == "true":
        return NO_ENDING
    return _ending(pod, None if None in ends else max(filter(None, ends), key=lambda each: ms(each.finished_at) or 0))


def _ending(pod: objects.PodObject, ended: objects.ContainerTerminated | None) -> Ending:
    meta, cause = pod.metadata, termination_reason(pod)
    if pod.status.phase == "Failed" or (ended is not None and ended.exit_code):
        return NO_ENDING
    if ended is None and pod.status.phase != "Succeeded":
        is_stopping = meta.deletion_timestamp is not None and meta.annotations.finishes_on_stop != "true"
        return Ending(Verdict.STOPPING, cause, _deleted_at_ms(pod)) if is_stopping else NO_ENDING
    if meta.annotations.finishes_on_stop == "true" or meta.annotations.sidecars_stopped:
        return _FINISHED
    if any(each.reason == _BY_KUBELET for each in pod.status.disruptions):
        return Ending(Verdict.INTERRUPTED, _BY_KUBELET)
    if meta.deletion_timestamp is None:
        statuses = *pod.status.container_statuses, *pod.status.init_container_statuses
        is_certain = pod.status.phase == "Succeeded" or any(each.state.running is not None for each in statuses)
        return _FINISHED if is_certain else _EXITED
    deleted_at, exited_at = _deleted_at_ms(pod), ms(None if ended is None else ended.finished_at) or 0
    # If the exit and the deletion fall into the same second, the grace period shows their order: only a pod that has
    # not ended yet gets one.
    is_later = exited_at >= deleted_at if meta.deletion_grace_period_seconds else exited_at > deleted_at
    if is_later:
        return Ending(Verdict.INTERRUPTED, cause, deleted_at, exited_at)
    knows_start = meta.deletion_grace_period_seconds or (pod.status.disruptions and exited_at < deleted_at)
    return Ending(Verdict.REPORTED_LATE if knows_start else Verdict.UNCERTAIN, cause, deleted_at, exited_at)


def combined(before: Ending, latest: Ending) -> Ending:
    """Combine the verdict from a pod's latest state with the verdict from its earlier states."""
    if latest.verdict in (Verdict.NONE, Verdict.FINISHED):
        return latest
    match before.verdict:
        case Verdict.FINISHED | Verdict.INTERRUPTED | Verdict.REPORTED_LATE:
            return before
        case Verdict.EXITED if latest.cause != _BY_KUBELET:
            return before
        case Verdict.STOPPING if latest.verdict is Verdict.STOPPING:
            return before
        case Verdict.STOPPING if latest.exited_at_ms >= before.deleted_at_ms:
            return replace(before, verdict=Verdict.INTERRUPTED)
        case Verdict.STOPPING if latest.verdict is Verdict.UNCERTAIN:
            return replace(before, verdict=Verdict.REPORTED_LATE)
    return latest


def may_have_been_stopped(ending: Ending) -> bool:
    """Whether the pod may have been stopped before the container had finished its work."""
    return ending.verdict in (Verdict.STOPPING, Verdict.INTERRUPTED, Verdict.UNCERTAIN)


def judged_attempts(pod: PodAttempts, ending: Ending) -> PodAttempts:
    """Add the verdict to the pod's last attempt, if it exited with 0: as `Interrupted`, or as a warning."""
    if not pod.attempts or (last := pod.attempts[-1]).exit_code != 0:
        return pod
    if ending.verdict is Verdict.INTERRUPTED:
        return replace(pod, attempts=(*pod.attempts[:-1], replace(last, reason=INTERRUPTED)))
    if ending.verdict in (Verdict.REPORTED_LATE, Verdict.UNCERTAIN):
        return replace(pod, attempts=(*pod.attempts[:-1], replace(last, warning=ORDER_UNCERTAIN)))
    return pod


# An eviction or preemption adds its condition right before the deletion, and that time is not overwritten.
def _deleted_at_ms(pod: objects.PodObject) -> int:
    """When the pod's deletion began, or a later time if it has been completed."""
    due_at = ms(pod.metadata.deletion_timestamp) or 0
    if grace_seconds := pod.metadata.deletion_grace_period_seconds:
        return due_at - 1000 * grace_seconds
    return min([due_at, *(ms(each.last_transition_time) or due_at for each in pod.status.disruptions)])
