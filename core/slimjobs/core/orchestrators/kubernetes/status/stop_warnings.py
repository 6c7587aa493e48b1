"""Warnings for a pod that Kubernetes calls `Succeeded`, although some of its processes were stopped. Pure.

The pod's status shows some such stops. Others show only in an event of the kubelet, which can arrive after the run has
ended. None of them proves that the work is undone, so the run succeeds.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

import msgspec

from slimjobs.core.orchestrators.kubernetes import objects
from slimjobs.core.orchestrators.kubernetes.status.attempts import main_container_name
from slimjobs.core.orchestrators.kubernetes.status.interruptions import may_have_been_stopped
from slimjobs.core.orchestrators.kubernetes.status.summaries import PodSummary
from slimjobs.core.ports import ObservedJob, Phase

_EVICTED: Final = "Evicted"

_KILLING: Final = re.compile(r"Stopping container (?P<stopped>\S+)|Container (?P<probed>\S+) failed \w+ probe")
"""The message of a `Killing` event (kubernetes, pkg/kubelet/kuberuntime). It names a failed probe only if the pod goes
on. An `Unhealthy` event would not do, since a probe must fail several times in a row before its container is stopped.
"""

_DOUBT: Final = "so the job may not have finished its work"


def in_status(pod: objects.PodObject) -> str:
    """The warning to show if the pod succeeds, when its status shows an OOM kill or an eviction. Otherwise empty."""
    for each in (*pod.status.init_container_statuses, *pod.status.container_statuses):
        ended = each.state.terminated
        if ended is not None and (ended.reason, ended.exit_code) == ("OOMKilled", 0) and _does_work(pod, each.name):
            return f"a process in the container '{each.name}' was killed for lack of memory, {_DOUBT}"
    return _eviction_warning(pod) if pod.status.reason == _EVICTED else ""


def of_success(pod: PodSummary) -> Iterator[str]:
    """The warnings for a run that has succeeded with this pod."""
    if pod.warning:
        yield pod.warning
    if may_have_been_stopped(pod.others) and not may_have_been_stopped(pod.ending):
        yield f"the pod was stopped while a second container still ran, {_DOUBT}"


def reports_stop(event: objects.WarningEvent) -> bool:
    """Whether the kubelet reports in this event that it evicts a pod, or stops a container other than a sidecar."""
    is_killing = event.reason == "Killing" and not event.involved_object.field_path.startswith("spec.initContainers")
    return event.reason == _EVICTED or (is_killing and _KILLING.match(event.message) is not None)


def in_event(event: objects.WarningEvent, pod: objects.PodObject) -> str:
    """The warning to show if the pod succeeds, given an event for which `reports_stop` is true. May be empty."""
    killing = _KILLING.match(event.message)
    # `interruptions.py` judges deletions. Karpenter reports its own as `Evicted`.
    if pod.metadata.deletion_timestamp is not None and not (killing and killing["probed"]):
        return ""
    if killing is None:
        return _eviction_warning(pod)
    container = killing["stopped"] or killing["probed"]
    if _finishes_on_stop(pod) or not _does_work(pod, container):
        return ""
    return f"the kubelet stopped the container '{container}', as it does after a failed liveness probe, {_DOUBT}"


def with_stop(job: ObservedJob, warning: str, at_ms: int) -> ObservedJob:
    """Add an event's warning to a succeeded object, unless the stop at `at_ms` concerned an earlier attempt.

    One stop causes several events, of which the first is the most exact.
    """
    is_of_earlier_attempt = any(each.number > 1 and each.started_at_ms >= at_ms for each in job.attempts)
    if job.phase is not Phase.SUCCEEDED or is_of_earlier_attempt or _DOUBT in job.warning:
        return job
    return msgspec.structs.replace(job, warning=f"{job.warning}\n{warning}".lstrip())


def _eviction_warning(pod: objects.PodObject) -> str:
    return "" if _finishes_on_stop(pod) else f"the pod was evicted for its use of disk space or memory, {_DOUBT}"


def _finishes_on_stop(pod: objects.PodObject) -> bool:
    return pod.metadata.annotations.finishes_on_stop == "true"


def _does_work(pod: objects.PodObject, container: str) -> bool:
    """Whether a container does part of the job's work. Sidecars do not, nor does one that `kubectl debug` has added."""
    if any(each.name == container for each in pod.spec.containers):
        return container == main_container_name(pod) or pod.metadata.annotations.stop_sidecars != "true"
    return any(each.name == container for each in pod.spec.init_containers) and container not in pod.spec.sidecars
