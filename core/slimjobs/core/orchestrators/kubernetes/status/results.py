"""A run's result on Kubernetes: the termination message of its main container. Pure."""

from __future__ import annotations

from typing import Final

from slimjobs.core.orchestrators.kubernetes.objects import PodObject
from slimjobs.core.orchestrators.kubernetes.status.attempts import main_container
from slimjobs.core.ports import MAX_RESULT_BYTES, ObservedResult

DEFAULT_RESULT_PATH: Final = "/dev/termination-log"

_POD_MESSAGE_BYTES: Final = 12 * 1024
"""The kubelet divides this evenly among a pod's containers (kubernetes, pkg/kubelet/status, normalizeStatus)."""

_OWN_EXITS: Final = frozenset({"", "Completed", "Error", "OOMKilled"})
"""With any other reason the message is the runtime's, and may quote a command in which a secret was expanded."""


def pod_result(pod: PodObject) -> ObservedResult | None:
    """What the main container's last attempt wrote, if its job keeps results."""
    if not pod.metadata.annotations.keep_result or (main := main_container(pod)) is None:
        return None
    ended = main.state.terminated if main.state.waiting is None else main.last_state.terminated
    if ended is None or ended.reason not in _OWN_EXITS:
        return None
    # The kubelet cuts a message without saying so. One that fills its limit therefore counts as cut.
    content, containers = ended.message.encode(), len(pod.spec.containers) + len(pod.spec.init_containers)
    limit = min(MAX_RESULT_BYTES, _POD_MESSAGE_BYTES // max(1, containers))
    return ObservedResult.of(content, truncated=len(content) >= limit)
