"""Remembers the expected peers that belong to another cluster, and tells the operator how to end that.

It happens when the first node loses its data and starts without peers: it founds a new cluster. Both clusters then
accept requests and fire schedules. Logs cannot be merged, so only an operator can decide which one to give up.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from slimjobs.eventlog.transport.hello import Hello

REMEMBER_MS: Final = 10_000
"""A rejected peer dials again within a second. One that has not done so for this long has stopped."""

REMEDY: Final = (
    "Choose the cluster to keep. Stop each node of the other, remove its data directory (on Kubernetes, its claim of "
    "slimfaas-volume), and start it again. What only that cluster has accepted is lost"
)


class OtherClusters:
    """The cluster that each such peer named in its last handshake, and when (Unix ms)."""

    def __init__(self, own_name: str) -> None:
        self._own_name = own_name
        self._peers: dict[str, tuple[str, int]] = {}

    def check(self, own_cluster: str, hello: Hello, wall_ms: int) -> str:
        """Why a peer is rejected for its cluster; empty if it is not."""
        if not own_cluster or hello.cluster in ("", own_cluster):
            self._peers.pop(hello.name, None)
            return ""
        self._peers[hello.name] = hello.cluster, wall_ms
        return (
            f"it belongs to another cluster, {hello.cluster}, not to {own_cluster}, so there are two clusters. {REMEDY}"
        )

    def expire(self, wall_ms: int) -> None:
        """Forget the peers that no longer dial this node."""
        if self._peers:
            self._peers = {name: seen for name, seen in self._peers.items() if abs(wall_ms - seen[1]) < REMEMBER_MS}

    def problems(self, own_cluster: str) -> Iterator[str]:
        """One problem for each other cluster."""
        for other in sorted({cluster for cluster, _ in self._peers.values()} - {own_cluster}):
            names = " and ".join(sorted(name for name, (cluster, _) in self._peers.items() if cluster == other))
            yield f"There are two clusters: {self._own_name} belongs to {own_cluster}, but {names} to {other}. {REMEDY}"
