"""Adapts the cluster when its StatefulSet is scaled.

The nodes learn of new peers. A node that is scaled away exits once it is no longer a voter.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import Final

import structlog
import trio

from slimjobs.core.configuration.settings.setting_types import Peer
from slimjobs.core.configuration.settings.settings import Settings
from slimjobs.core.configuration.settings.stateful_set import StatefulSet, is_scaled_away, pods_after, why_no_peers
from slimjobs.core.machine.requests.queries import ClusterView, ShowCluster
from slimjobs.core.node.service import NodeService
from slimjobs.core.orchestrators.kubernetes.api_server.api import Api
from slimjobs.core.orchestrators.kubernetes.discovery.stateful_sets import (
    LookupTimeout,
    Timeouts,
    find_stateful_set,
    follow_stateful_set,
)
from slimjobs.core.ports import Authenticator
from slimjobs.deploy.server.peer_discovery import OwnPod, peers_in

REMOVAL_TIMEOUT_SECONDS: Final = 3.0
POLL_SECONDS: Final = 0.05
SHORT_TIMEOUTS: Final = Timeouts(total_seconds=1.0, attempt_seconds=1.0, pause_seconds=0.1)
"""The timeouts for the API server during shutdown."""

_log: structlog.typing.FilteringBoundLogger = structlog.get_logger("slimjobs")


class StatefulSetPeers:
    """The pods of this node's own StatefulSet."""

    def __init__(self, pod: OwnPod, settings: Settings, api: Api) -> None:
        self._pod, self._settings, self._api = pod, settings, api

    def holds_back_pods(self, pods: Authenticator) -> bool:
        """Whether a pod is missing that Kubernetes creates only when this one is ready."""
        return any(map(pods.is_missing, pods_after(self._pod.stateful_set, self._pod.ordinal)))

    async def watch(self, on_change: Callable[[tuple[Peer, ...]], None]) -> None:
        """Call `on_change` with the new peers whenever the StatefulSet was scaled, until cancelled.

        Scaling to 0 changes no peers: all pods end, and come back when it is scaled up again.
        """
        known = self._settings.peers

        def on_update(stateful_set: StatefulSet) -> None:
            nonlocal known
            self._pod = self._pod._replace(stateful_set=stateful_set)
            peers = peers_in(OwnPod(stateful_set, self._pod.ordinal), self._settings)
            if peers != known and not why_no_peers(stateful_set):
                known = peers
                _log.info("the StatefulSet was scaled", name=stateful_set.name, peers=[peer.name for peer in peers])
                on_change(peers)

        await follow_stateful_set(self._api, self._pod.stateful_set.namespace, self._pod.stateful_set.name, on_update)

    async def wait_until_removed(self, service: NodeService) -> None:
        """If this pod is scaled away, wait until it is no longer a voter, for `REMOVAL_TIMEOUT_SECONDS` at most.

        If most nodes leave at once, those that stay need the votes of the others to remove them.
        """
        with trio.move_on_after(REMOVAL_TIMEOUT_SECONDS), suppress(LookupTimeout):
            stateful_set = await find_stateful_set(
                self._api, self._pod.stateful_set.namespace, self._pod.stateful_set.name, SHORT_TIMEOUTS
            )
            if stateful_set is not None and is_scaled_away(stateful_set, self._pod.ordinal):
                while await self._is_voter(service):  # noqa: ASYNC110 - nothing notifies a removed node
                    await trio.sleep(POLL_SECONDS)

    async def _is_voter(self, service: NodeService) -> bool:
        """Whether this node is still a voter. True if the query fails."""
        view = (await service.query(ShowCluster())).value
        own = self._settings.node_name
        return not isinstance(view, ClusterView) or any(row.voter for row in view.members if row.name == own)
