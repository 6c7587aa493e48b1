"""How much data a node may keep before the kubelet evicts its pod, which erases that data. Pure.

The kubelet checks three limits (kubernetes: pkg/kubelet/eviction, `localStorageEviction`):

    an `emptyDir`  against its `sizeLimit`
    a container    its logs and its writable layer, against its `limits.ephemeral-storage`
    the pod        all of these, except an `emptyDir` in memory, against the sum of its containers' limits

A node can measure only its own data, so it leaves room for the rest. In a pod with one container and a limit of 250Mi,
the logs may take 50Mi. Of the other 200Mi, the data gets 150Mi.
"""

from __future__ import annotations

from typing import Final

from slimjobs.core.configuration.quantities import parse_quantity
from slimjobs.core.configuration.settings.settings import SMALLEST_VOLUME_BYTES
from slimjobs.core.orchestrators.kubernetes.discovery.own_pod import Container, Mount, PodLayout

LOG_BYTES: Final = 5 * (10 << 20)
"""By default, the kubelet keeps five files of 10Mi for each container."""

SPARE_SHARE: Final = 4
"""The data leaves this fraction (1/4) of its room to what has no known size, such as writable layers."""

LEAST_SHARE: Final = 4
"""The data gets at least this fraction (1/4) of a limit. Logs and other volumes rarely take all that they may."""


def data_limit(pod: PodLayout, container: Container, mount: Mount | None) -> int | None:
    """The bytes that the container may keep on this mount, or without one in its writable layer. None: no limit."""
    if mount is None:
        limits = [_room(_container_limit(container), LOG_BYTES), _room_in_pod(pod, "")]
    else:
        empty_dir = next((volume.empty_dir for volume in pod.volumes if volume.name == mount.name), None)
        if empty_dir is None:
            return None
        limits = [_bytes(empty_dir.size_limit), 0 if empty_dir.medium else _room_in_pod(pod, mount.name)]
    return min(filter(None, limits), default=None)


def _room_in_pod(pod: PodLayout, data_volume: str) -> int:
    running = len(pod.containers) + sum(container.is_sidecar for container in pod.init_containers)
    others = (volume.empty_dir for volume in pod.volumes if volume.name != data_volume)
    on_disk = sum(_bytes(other.size_limit) for other in others if other is not None and not other.medium)
    return _room(_pod_limit(pod), running * LOG_BYTES + on_disk)


def _room(limit: int, reserved: int) -> int:
    """The data's part of a limit, of which others may take `reserved`. As in Kubernetes, 0 means no limit."""
    if limit == 0:
        return 0
    free = limit - reserved
    return max(free - free // SPARE_SHARE, limit // LEAST_SHARE, SMALLEST_VOLUME_BYTES)


# A container without a limit adds nothing, so the limit of one sidecar can be that of the whole pod.
def _pod_limit(pod: PodLayout) -> int:
    """The largest sum of the containers that run together (k8s.io/component-helpers, `PodLimits`)."""
    sidecars = 0
    at_start = 0
    for container in pod.init_containers:
        at_start = max(at_start, sidecars + _container_limit(container))
        if container.is_sidecar:
            sidecars += _container_limit(container)
    return max(at_start, sidecars + sum(map(_container_limit, pod.containers)))


def _container_limit(container: Container) -> int:
    return _bytes(container.resources.limits.ephemeral_storage)


def _bytes(quantity: str) -> int:
    return int(parse_quantity(quantity).amount)
