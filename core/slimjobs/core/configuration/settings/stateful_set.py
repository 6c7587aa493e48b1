"""Derives the peers of a node from its pod's StatefulSet.

Pure: `orchestrators/kubernetes/` queries the API server, and `deploy/server/peer_discovery.py` combines the two. Pods
of a StatefulSet have its name and a number, and its headless service gives each a stable DNS name (Kubernetes,
"StatefulSets").
"""

from __future__ import annotations

import re
from typing import Final, NamedTuple

import msgspec

from slimjobs.core.configuration.settings.setting_types import Peer

# Kubernetes draws the random parts of names from these characters: no vowels, and no digits that look like one.
_RANDOM_CHARACTER: Final = "[bcdfghjklmnpqrstvwxz2456789]"
_DEPLOYMENT_POD: Final = re.compile(rf".+-{_RANDOM_CHARACTER}{{1,10}}-{_RANDOM_CHARACTER}{{5}}")
_STATEFUL_SET_POD: Final = re.compile(r"(?P<of>.+)-(?P<ordinal>0|[1-9][0-9]{0,8})")


class StatefulSet(msgspec.Struct, frozen=True):
    """The fields of a StatefulSet that name its pods: the headless service, the replicas, and the first ordinal.

    `is_ordered`: its `podManagementPolicy` is `OrderedReady`, so a pod is created only when all before it are ready.
    """

    name: str
    namespace: str
    service: str
    replicas: int
    first: int = 0
    is_ordered: bool = False


class PodOrdinal(NamedTuple):
    """The StatefulSet to which a pod's name points, and the pod's ordinal."""

    name: str
    ordinal: int


def parse_pod_name(pod: str) -> PodOrdinal | None:
    """The StatefulSet to which a pod of this name could belong; None if it surely belongs to none.

    The random suffix of a Deployment's pod is all digits once in five hundred times, and then looks like an ordinal.
    Such a name is recognised by the template hash before the suffix.
    """
    match = None if _DEPLOYMENT_POD.fullmatch(pod) else _STATEFUL_SET_POD.fullmatch(pod)
    return None if match is None else PodOrdinal(match["of"], int(match["ordinal"]))


def why_no_peers(stateful_set: StatefulSet) -> str:
    """Why the peers cannot be derived; empty if they can."""
    if not stateful_set.service:
        return f"the StatefulSet {stateful_set.name} has no serviceName, so its pods have no stable DNS names"
    if stateful_set.replicas < 1:
        # With no replicas the pod would seem to be alone, and would found a new cluster if its disk were empty.
        return f"the StatefulSet {stateful_set.name} has 0 replicas, so this pod is about to be removed"
    return ""


def is_scaled_away(stateful_set: StatefulSet, ordinal: int) -> bool:
    """Whether the StatefulSet still has replicas, but this ordinal is no longer one of them."""
    first, replicas = stateful_set.first, stateful_set.replicas
    return replicas > 0 and ordinal not in range(first, first + replicas)


def pods_after(stateful_set: StatefulSet, ordinal: int) -> tuple[str, ...]:
    """The pods that Kubernetes does not create while the pod of this ordinal is unready."""
    later = range(ordinal + 1, stateful_set.first + stateful_set.replicas) if stateful_set.is_ordered else ()
    return tuple(f"{stateful_set.name}-{each}" for each in later)


def peers_of(stateful_set: StatefulSet, ordinal: int, port: int) -> tuple[Peer, ...]:
    """The nodes that the pod with this ordinal expects, including itself.

    After a scale-down from 5 to 3, pods 0 to 2 expect 0 to 2, but pod 4 expects 0 to 4 until Kubernetes removes it. So
    pod 4 never takes itself for the lowest pod, which may found a cluster, and it waits for the same majority as
    before. If it leads, it does not remove pod 3, which outlives it.
    """
    first = min(stateful_set.first, ordinal)
    end = max(stateful_set.first + stateful_set.replicas, ordinal + 1)
    domain = f"{stateful_set.service}.{stateful_set.namespace}.svc"
    names = (f"{stateful_set.name}-{each}" for each in range(first, end))
    return tuple(Peer(name, f"{name}.{domain}", port) for name in names)
