"""Finds out which volume of its pod holds a node's data, and how much that volume may take.

SlimFaas' StatefulSet declares an `emptyDir` with a `sizeLimit` of 10Mi, and does not mount it:

    as it is        each restart of the container erases the data    the fault `NoVolume`, with the mount to add
    with the mount  Kubernetes evicts the pod above 10Mi, although   the node keeps its data within 10Mi
                    the file system reports the machine's disk

Outside a StatefulSet, or if the pod cannot be read, the node only logs a warning if it finds no mount.
"""

from __future__ import annotations

import dataclasses
import json
import os
import re
from collections.abc import Collection, Mapping
from pathlib import Path
from typing import Final

import structlog

from slimjobs.core.attention import AttentionEntry, AttentionKind, AttentionSeverity
from slimjobs.core.configuration.settings.settings import SMALLEST_VOLUME_BYTES, Settings
from slimjobs.core.configuration.settings.stateful_set import parse_pod_name
from slimjobs.core.node.host import detect_environment
from slimjobs.core.orchestrators.kubernetes.api_server.access import PodAccess
from slimjobs.core.orchestrators.kubernetes.api_server.api import ApiError, NoResponse, open_api
from slimjobs.core.orchestrators.kubernetes.discovery.own_pod import Container, Mount, PodLayout, read_layout
from slimjobs.core.orchestrators.kubernetes.discovery.storage_limits import data_limit

MOUNT_INFO: Final = Path("/proc/self/mountinfo")

BACKUP_SHARE: Final = 4
"""The data leaves this fraction (1/4) of a volume to a backup directory beside it, which the limit does not count."""

_NEW_CLAIM: Final = "slimfaas-data"

_log: structlog.typing.FilteringBoundLogger = structlog.get_logger("slimjobs")


async def find_volume(
    settings: Settings, environment: Mapping[str, str], service_account: Path, mount_info: Path = MOUNT_INFO
) -> tuple[Settings, tuple[AttentionEntry, ...]]:
    """The settings of a node in a pod, with the limit of its volume unless they have one; and its fault, if any.

    The settings must have the peers already: a pod without any belongs to no StatefulSet.
    """
    directory = _resolved(settings.directory)
    mount_points = _mount_points(mount_info)
    found = await _own_pod(settings, environment, service_account)
    if found is None:
        if mount_points and not any(map(directory.is_relative_to, mount_points - {Path("/")})):
            _log.warning(
                "the data directory is not on a volume, so this node loses its log whenever the container restarts; "
                "mount a persistent volume at SlimData__Directory",
                directory=str(directory),
            )
        return settings, ()
    name, pod = found
    container = _own_container(pod, environment, mount_points)
    mount = _mount_of(directory, container)
    if settings.max_bytes is None:
        settings = dataclasses.replace(settings, max_bytes=_limit(settings, mount, container, pod))
    if mount is None:
        return settings, (_no_volume_fault(directory, container, pod, name),)
    return settings, ()


async def _own_pod(
    settings: Settings, environment: Mapping[str, str], service_account: Path
) -> tuple[str, PodLayout] | None:
    """The name and the layout of this pod, if it belongs to a StatefulSet and can be read."""
    host = detect_environment(environment, service_account)
    if not settings.peers or host.namespace is None:
        return None
    try:
        async with open_api(PodAccess(service_account, environment)) as api:
            for name in filter(parse_pod_name, dict.fromkeys((settings.node_name, host.host_name))):
                if (pod := await read_layout(api, host.namespace, name)) is not None:
                    return name, pod
    except (ApiError, NoResponse) as error:
        _log.warning(
            "cannot read this node's pod; if its data is on an emptyDir whose size is limited, set SlimData__MaxBytes",
            reason=str(error),
        )
    return None


# Kubernetes does not tell a process the name of its container, and a mesh may put its sidecar first.
def _own_container(pod: PodLayout, environment: Mapping[str, str], mount_points: Collection[Path]) -> Container:
    """The container of which this process has the most variables and mounts."""

    def matches(container: Container) -> int:
        variables = sum(variable.name in environment for variable in container.env)
        return variables + sum(_place(mount) in mount_points for mount in container.volume_mounts)

    return max(pod.containers, key=matches)


def _mount_of(directory: Path, container: Container) -> Mount | None:
    """The innermost mount that contains the directory."""
    containing = [mount for mount in container.volume_mounts if directory.is_relative_to(_place(mount))]
    return max(containing, key=lambda mount: len(_place(mount).parts), default=None)


def _limit(settings: Settings, mount: Mount | None, container: Container, pod: PodLayout) -> int | None:
    """What the data may take; None if Kubernetes sets no limit that a node can keep to."""
    size = data_limit(pod, container, mount)
    if size is None:
        return None
    volume = _volume_name(mount)
    if size < SMALLEST_VOLUME_BYTES:
        _log.warning("the volume's sizeLimit is below 4Mi, so the data will outgrow it", volume=volume)
        return None
    if settings.backup_directory is not None:
        backups = _resolved(settings.backup_directory)
        shares_volume = _volume_name(_mount_of(backups, container)) == volume
        if shares_volume and not backups.is_relative_to(_resolved(settings.directory)):
            size = max(SMALLEST_VOLUME_BYTES, size - size // BACKUP_SHARE)
    _log.info("keeping the data within the pod's sizeLimit and ephemeral-storage", volume=volume, max_bytes=size)
    return size


def _volume_name(mount: Mount | None) -> str:
    """Empty for the container's writable layer."""
    return "" if mount is None else mount.name


def _no_volume_fault(directory: Path, container: Container, pod: PodLayout, pod_name: str) -> AttentionEntry:
    """The fault, with the lines to add. It is the same on all nodes, so that the leader lists it once."""
    path = json.dumps(str(directory))
    volume = _unused_volume(pod, pod_name)
    lines = [
        f"to the container {container.name}, `volumeMounts: [{{name: {volume or _NEW_CLAIM}, mountPath: {path}}}]`"
    ]
    if pod.security_context.fs_group is None and not any(each.empty_dir for each in pod.volumes if each.name == volume):
        lines.append(f"to the pod's spec, `securityContext: {{fsGroup: {os.getgid()}}}`")  # a new disk belongs to root
    if not volume:
        claim = "{accessModes: [ReadWriteOnce], resources: {requests: {storage: 2Gi}}}"
        lines.append(
            "to its own spec (delete it and create it again), "
            f"`volumeClaimTemplates: [{{metadata: {{name: {_NEW_CLAIM}}}, spec: {claim}}}]`"
        )
    return AttentionEntry(
        AttentionKind.NO_VOLUME,
        AttentionSeverity.FAULT,
        "The data directory is on no volume, so a restart of a node's container erases its queue and schedules",
        f"back them up, and then add to the StatefulSet: {'; '.join(lines)}",
    )


def _unused_volume(pod: PodLayout, pod_name: str) -> str:
    """A volume for the data that no container mounts: this pod's own claim, or else an `emptyDir` on disk."""
    mounted = {mount.name for each in (*pod.containers, *pod.init_containers) for mount in each.volume_mounts}
    unused = [volume for volume in pod.volumes if volume.name not in mounted]
    for volume in unused:
        claim = volume.persistent_volume_claim
        if claim is not None and claim.claim_name == f"{volume.name}-{pod_name}":
            return volume.name
    return next((volume.name for volume in unused if volume.empty_dir and not volume.empty_dir.medium), "")


def _mount_points(mount_info: Path) -> set[Path]:
    """Where this process has mounts; empty if that is unknown."""
    try:
        lines = mount_info.read_bytes().splitlines()
    except OSError:
        return set()
    # The fifth field is the mount point, with white space and backslashes in octal (proc_pid_mountinfo(5)).
    points = (re.sub(rb"\\([0-7]{3})", lambda code: bytes([int(code[1], 8)]), line.split(b" ")[4]) for line in lines)
    return {Path(os.fsdecode(point)) for point in points}


def _place(mount: Mount) -> Path:
    """Where a mount really is. The runtime takes a relative path from the root, and follows symbolic links."""
    return _resolved(Path("/", mount.mount_path))


def _resolved(path: Path) -> Path:
    return Path(os.path.realpath(path))
