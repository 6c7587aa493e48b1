"""Tells an *obstacle*, which somebody must remove, from a wait that can end by itself. Pure.

    secret "db" not found                                   an obstacle
    pods "x" is forbidden: failed quota: q: must specify    an obstacle: no amount of room would help
    pods "x" is forbidden: exceeded quota: q                a wait

Kubernetes gives these causes only as text. A text that is not known here counts as a wait, so it raises no false alarm.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

from slimjobs.core.orchestrators.kubernetes import objects
from slimjobs.core.orchestrators.kubernetes.status.attempts import main_container, ms
from slimjobs.core.orchestrators.kubernetes.status.summaries import PhaseStatus
from slimjobs.core.ports import Obstacle, ObstacleKind, Phase
from slimjobs.core.retries import describe_attempt

MARGIN_MS: Final = 30_000
"""How late a repetition may be, for a busy kubelet and for clocks that differ."""

MAX_MOUNT_PAUSE_MS: Final = 122_000 + 300_000
"""The kubelet tries a mount at least every 122 s. After 25 warnings about a pod, it sends only one in five minutes."""

_EVENT_REASON: Final = "FailedCreate"
"""Also for a failed mount, since releases have this word in the failure of a missed start deadline."""

_Patterns = Mapping[ObstacleKind | None, str]

_MISSING: Final[_Patterns] = {  # kubernetes: pkg/kubelet/kubelet_pods.go, and pkg/volume/{secret,configmap,projected}
    ObstacleKind.SECRET: r'secrets? "[^"]*" not found|find key \S+ in Secret |non-existent secret key',
    ObstacleKind.CONFIG_MAP: r'configmaps? "[^"]*" not found|find key \S+ in ConfigMap |non-existent config key',
}

# The first match counts, since a policy's message may quote anything. Some quotas are enforced by webhooks.
_REFUSED: Final[_Patterns] = {  # kubernetes: plugin/pkg/admission, and the admission plugins of k8s.io/apiserver
    None: r"exceeded quota",
    ObstacleKind.POLICY: r'admission webhook "[^"]*" denied the request|ValidatingAdmissionPolicy .* denied request',
    ObstacleKind.POD_SECURITY: r"is forbidden: violates PodSecurity",
    ObstacleKind.SERVICE_ACCOUNT: r'serviceaccount "[^"]*" not found',
    ObstacleKind.MISSING_RESOURCES: r"is forbidden: failed quota: \S+ must specify",
    ObstacleKind.LIMIT_RANGE: (
        r"(?:usage|limit to request ratio) per (?:Container|Pod) is"
        r"|must be less than or equal to \S+ limit"  # the Job was valid, so this limit is a LimitRange's default
    ),
}


class WaitEvent(NamedTuple):
    """What an event says about a pod that is not created or not mounted. Times are Unix ms."""

    status: PhaseStatus
    expires_at_ms: int | None = None
    """None if it holds until a pod changes."""

    def has_expired(self, now_ms: int) -> bool:
        return self.expires_at_ms is not None and self.expires_at_ms <= now_ms


def refused_pod(message: str, first_ms: int, before: WaitEvent | None) -> WaitEvent:
    """For a `FailedCreate` event. If its text has a pod's random name, each repetition is an event of its own."""
    kind = _kind_of(message, _REFUSED)
    known = None if before is None else before.status.obstacle
    if known is not None and known.kind is kind:
        first_ms = min(first_ms, known.since_ms)
    obstacle = None if kind is None else Obstacle(kind, first_ms)
    return WaitEvent(PhaseStatus(Phase.PENDING, _EVENT_REASON, message, obstacle=obstacle))


def failed_mount(message: str, first_ms: int, last_ms: int) -> WaitEvent:
    """For a `FailedMount` event. Nothing reports a later success: the pod looks the same while its image is pulled.

    So the event expires unless it is repeated. The kubelet's pauses double, so the next is as long as all before it.
    """
    expires_at_ms = last_ms + min(last_ms - first_ms, MAX_MOUNT_PAUSE_MS) + MARGIN_MS
    kind = _kind_of(message, _MISSING)
    obstacle = None if kind is None else Obstacle(kind, first_ms, last_ms, expires_at_ms)
    status = PhaseStatus(Phase.PENDING, _EVENT_REASON, message, obstacle=obstacle)
    return WaitEvent(status, expires_at_ms)


def container_obstacle(pod: objects.PodObject, waiting: objects.ContainerWaiting) -> Obstacle | None:
    """The obstacle of a container whose variables refer to something that is missing."""
    kind = _kind_of(waiting.message, _MISSING) if waiting.reason == "CreateContainerConfigError" else None
    return None if kind is None else Obstacle(kind, _last_progress_ms(pod))


def crashed_sidecars(pod: objects.PodObject) -> Iterator[PhaseStatus]:
    """A status for each native sidecar that has ended, and has not started properly since.

    During its back-off, the kubelet mostly shows such a container as `terminated`, and only at times as `waiting`.
    """
    main = main_container(pod)
    if pod.metadata.deletion_timestamp is not None or (main is not None and main.state.terminated is not None):
        return  # the kubelet stops the sidecars
    for sidecar in pod.status.init_container_statuses:
        ended = sidecar.state.terminated or sidecar.last_state.terminated
        waiting = sidecar.state.waiting
        has_other_reason = waiting is not None and waiting.reason != "CrashLoopBackOff"
        if sidecar.name not in pod.spec.sidecars or ended is None or sidecar.started or has_other_reason:
            continue
        outcome = describe_attempt(ended.reason or "Error", ended.exit_code)
        remark = waiting.message if waiting else f"restarts of this sidecar: {sidecar.restart_count}"
        detail = f"container '{sidecar.name}': {outcome}; {remark or 'CrashLoopBackOff'}"
        yield PhaseStatus(Phase.PENDING, "CrashLoopBackOff", detail, obstacle=_sidecar_obstacle(pod, sidecar, ended))


def _sidecar_obstacle(
    pod: objects.PodObject, sidecar: objects.ContainerStatus, ended: objects.ContainerTerminated
) -> Obstacle | None:
    """It takes two crashes. A sidecar that then outlives its last try may only be slow to pass its startup probe."""
    running = sidecar.state.running
    crashes = sidecar.restart_count + (running is None)
    if crashes < 2:
        return None
    if running is None:
        return Obstacle(ObstacleKind.SIDECAR, _last_progress_ms(pod))
    restarted_at = ms(running.started_at) or 0
    crashed_at = ms(ended.finished_at) or 0
    lived_ms = crashed_at - (ms(ended.started_at) or crashed_at)
    return Obstacle(ObstacleKind.SIDECAR, crashed_at or restarted_at, restarted_at, restarted_at + lived_ms + MARGIN_MS)


def _last_progress_ms(pod: objects.PodObject) -> int:
    """When the pod was last scheduled, given its network or initialized. A waiting container has no time of its own."""
    times = (pod.metadata.creation_timestamp, *(each.last_transition_time for each in pod.status.conditions))
    return max(ms(each) or 0 for each in times)


def _kind_of(message: str, patterns: _Patterns) -> ObstacleKind | None:
    return next((kind for kind, pattern in patterns.items() if re.search(pattern, message)), None)
