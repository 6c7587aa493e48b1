"""Guards a node in a pod against a lost log: names its installation, and warns if it has no volume."""

from __future__ import annotations

import dataclasses
import hashlib
import os
import re
from pathlib import Path
from typing import Final

import structlog

from slimjobs.core.configuration.settings.host import Environment
from slimjobs.core.configuration.settings.settings import Settings
from slimjobs.core.configuration.settings.stateful_set import parse_pod_name
from slimjobs.deploy.server.peer_discovery import OwnPod

MOUNT_INFO: Final = Path("/proc/self/mountinfo")

_LABEL_LENGTH: Final = 63

_log: structlog.typing.FilteringBoundLogger = structlog.get_logger("slimjobs")


def with_installation(settings: Settings, environment: Environment, pod: OwnPod | None) -> Settings:
    """The settings of a node in a pod, with the name of its StatefulSet as the installation unless one is set."""
    name = pod.stateful_set.name if pod is not None else _stateful_set_of_peers(settings, environment)
    if settings.installation or not name:
        return settings
    # StatefulSets of the same name in several namespaces may all run their jobs in the same namespace.
    if environment.namespace not in (None, settings.namespace):
        name = f"{name}_{environment.namespace}"
    if len(name) > _LABEL_LENGTH:
        digest = hashlib.blake2b(name.encode(), digest_size=8).hexdigest()
        name = f"{name[: _LABEL_LENGTH - len(digest) - 1]}_{digest}"
    return dataclasses.replace(settings, installation=name)


# With SlimData__Peers the API server is not queried. The pods of a StatefulSet might then form several clusters, but
# only one of these has pod 0.
def _stateful_set_of_peers(settings: Settings, environment: Environment) -> str:
    own = parse_pod_name(environment.host_name)
    names = {name for peer in settings.peers for name in (peer.name, peer.host.partition(".")[0])}
    return own.name if own is not None and f"{own.name}-0" in names else ""


def warn_without_volume(directory: Path, mount_info: Path = MOUNT_INFO) -> None:
    """Warn if the directory is on the container's root file system, which every restart discards."""
    try:
        lines = mount_info.read_bytes().splitlines()
    except OSError:
        return
    # The fifth field is the mount point, with white space and backslashes in octal (proc_pid_mountinfo(5)).
    points = (re.sub(rb"\\([0-7]{3})", lambda code: bytes([int(code[1], 8)]), line.split(b" ")[4]) for line in lines)
    resolved = Path(os.path.realpath(directory))
    if not any(point != b"/" and resolved.is_relative_to(os.fsdecode(point)) for point in points):
        _log.warning(
            "the data directory is not on a volume, so this node loses its log whenever the container restarts; "
            "mount a persistent volume at SlimData__Directory",
            directory=str(resolved),
        )
