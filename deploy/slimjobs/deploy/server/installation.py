"""Names the installation of a node in a pod, by which a cluster recognises its Jobs after it has lost its log."""

from __future__ import annotations

import dataclasses
import hashlib
from typing import Final

from slimjobs.core.configuration.settings.host import Environment
from slimjobs.core.configuration.settings.settings import Settings
from slimjobs.core.configuration.settings.stateful_set import parse_pod_name
from slimjobs.deploy.server.peer_discovery import OwnPod

_LABEL_LENGTH: Final = 63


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
