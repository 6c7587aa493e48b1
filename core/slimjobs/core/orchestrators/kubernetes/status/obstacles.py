"""Says what keeps a pod from starting, from Kubernetes' messages. Pure.

A pod that is refused, or whose container or volume cannot be set up, has an *obstacle*. Kubernetes gives the cause only
as text. The patterns here find the waits that can end by themselves, and otherwise only choose the wording:

    pods "x" is forbidden: exceeded quota: q, ...      a wait for room, if the quota as a whole is large enough
    failed calling webhook "a"                         an obstacle that often passes
    secret "db" not found                              an obstacle with a name
    any other text                                     an obstacle without one
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Final

from slimjobs.core.configuration.quantities import QuantityError, parse_quantity
from slimjobs.core.orchestrators.kubernetes import objects
from slimjobs.core.orchestrators.kubernetes.status.attempts import main_container, ms
from slimjobs.core.orchestrators.kubernetes.status.summaries import PhaseStatus
from slimjobs.core.ports import Obstacle, ObstacleKind, Phase
from slimjobs.core.retries import describe_attempt

MARGIN_MS: Final = 30_000
"""How late a repetition may be, for a busy kubelet and for clocks that differ."""

NO_ROOM: Final = Obstacle(ObstacleKind.NO_ROOM, 0)

_Patterns = Mapping[ObstacleKind, str]
"""The first match counts, since a policy's message may quote anything."""

_MISSING_CLAIM: Final = r'claims? "[^"]*" (?:not found|is being deleted)|could not find ResourceClaim'

_NOT_SET_UP: Final[_Patterns] = {  # kubernetes: pkg/kubelet/{kubelet_pods.go,kuberuntime}, and pkg/volume
    ObstacleKind.SECRET: r'secrets? "[^"]*" not found|find key \S+ in Secret |non-existent secret key',
    ObstacleKind.CONFIG_MAP: r'configmaps? "[^"]*" not found|find key \S+ in ConfigMap |non-existent config key',
    ObstacleKind.CLAIM: _MISSING_CLAIM,
    ObstacleKind.HOST_PATH: r"hostPath type check failed",
    ObstacleKind.ROOT_USER: r"container has runAsNonRoot|breaks non-root policy",
}

_NOT_MOUNTED: Final[_Patterns] = {
    **_NOT_SET_UP,
    ObstacleKind.ATTACHMENT: (  # the volume is busy, slow or new, or so is its driver
        r"Unable to attach or mount volumes|WaitForAttach|in use|already mounted|code = (?:Aborted|DeadlineExceeded)"
        r"|context deadline exceeded|list of registered CSI drivers|not registered|failed to sync \w+ cache"
    ),
}

_REFUSED: Final[_Patterns] = {  # kubernetes: plugin/pkg/admission, and the admission plugins of k8s.io/apiserver
    ObstacleKind.NO_ROOM: (  # some quotas are enforced by webhooks; pods that compete for room get conflicts
        r"exceeded quota|status unknown for quota|cannot be fulfilled on \S*resourcequotas|quota evaluation timed out"
    ),
    ObstacleKind.POLICY: r"""admission webhook "[^"]*" denied the request|(?i:policy) '[^']*' .*denied request""",
    ObstacleKind.WEBHOOK: r"failed calling webhook|etcdserver: |Timeout: |[Tt]oo many requests|deadline exceeded",
    ObstacleKind.POD_SECURITY: r"is forbidden: violates PodSecurity",
    ObstacleKind.SECURITY_CONSTRAINT: r"unable to validate against any security context constraint",
    ObstacleKind.SERVICE_ACCOUNT: r'serviceaccount "[^"]*" not found',
    ObstacleKind.PRIORITY_CLASS: r"no PriorityClass with name",
    ObstacleKind.RUNTIME_CLASS: r'RuntimeClass "[^"]*" not found',
    ObstacleKind.MISSING_RESOURCES: r"is forbidden: failed quota: \S+ must specify",
    ObstacleKind.LIMIT_RANGE: (
        r"(?:usage|limit to request ratio) per (?:Container|Pod) is"
        r"|must be less than or equal to \S+ limit"  # the Job was valid, so this limit is a LimitRange's default
    ),
}


def kind_of_refusal(message: str) -> ObstacleKind:
    kind = _kind_of(message, _REFUSED, ObstacleKind.REFUSED)
    return ObstacleKind.QUOTA if kind is ObstacleKind.NO_ROOM and _exceeds_whole_quota(message) else kind


def _exceeds_whole_quota(message: str) -> bool:
    amounts = re.search(r"requested: (\S+), used: \S*, limited: (\S+)", message)
    if amounts is None:
        return False
    requested, limits = (dict(re.findall(r"([^=,]+)=([^,]+)", each)) for each in amounts.groups())
    with suppress(QuantityError):
        names = requested.keys() & limits.keys()
        return any(parse_quantity(requested[each]).nanos > parse_quantity(limits[each]).nanos for each in names)
    return False


def kind_of_failed_mount(message: str) -> ObstacleKind:
    return _kind_of(message, _NOT_MOUNTED, ObstacleKind.SETUP)


def container_obstacle(pod: objects.PodObject, waiting: objects.ContainerWaiting) -> Obstacle:
    """The obstacle of a container that waits neither for its image nor for a restart."""
    return Obstacle(_kind_of(waiting.message, _NOT_SET_UP, ObstacleKind.SETUP), _last_progress_ms(pod))


def scheduling_obstacle(pod: objects.PodObject, condition: objects.StatusCondition) -> Obstacle | None:
    """The obstacle of a pod that has no machine. An autoscaler may add one, but no claim."""
    if re.search(_MISSING_CLAIM, condition.message):
        return Obstacle(ObstacleKind.CLAIM, _last_progress_ms(pod))
    return NO_ROOM if condition.reason == "Unschedulable" else None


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


def _kind_of(message: str, patterns: _Patterns, unknown: ObstacleKind) -> ObstacleKind:
    return next((kind for kind, pattern in patterns.items() if re.search(pattern, message)), unknown)
