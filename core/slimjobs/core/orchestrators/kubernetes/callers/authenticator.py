"""The port `Authenticator` for a namespace: watches its pods, and reviews its tokens. Runs on every node."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import aclosing, asynccontextmanager
from typing import Final

import structlog
import trio

from slimjobs.core.orchestrators.kubernetes.api_server import watch
from slimjobs.core.orchestrators.kubernetes.api_server.api import Api
from slimjobs.core.orchestrators.kubernetes.callers.namespace_pods import (
    FIELD_SELECTOR,
    NamespacePods,
    Pod,
    namespace_pod,
)
from slimjobs.core.orchestrators.kubernetes.callers.tokens import TokenReviewer, claims_of
from slimjobs.core.orchestrators.kubernetes.objects import pods_path
from slimjobs.core.ports import UNKNOWN_IDENTITY, CallerIdentity

PAGE_SIZE: Final = 100
"""Every node lists all pods. Small pages keep its peak low."""

_log: structlog.typing.FilteringBoundLogger = structlog.get_logger("slimjobs.kubernetes")


class KubernetesAuthenticator:
    """The port `Authenticator` for a namespace. Made by `open_authenticator`."""

    def __init__(self, namespace_pods: NamespacePods, reviewer: TokenReviewer) -> None:
        self._namespace_pods = namespace_pods
        self._reviewer = reviewer

    def has_address(self, address: str) -> bool:
        """Whether a trusted pod has this address. See the port."""
        return self._namespace_pods.trusts(address, trio.current_time())

    def is_address_of(self, pod: str, address: str) -> bool:
        """Whether the pod of this name has this address. See the port."""
        return self._namespace_pods.is_address_of(pod, address, trio.current_time())

    def address_of(self, pod: str) -> str:
        """An address of the pod of this name. See the port."""
        return self._namespace_pods.address_of(pod, trio.current_time())

    def is_missing(self, pod: str) -> bool:
        """Whether no pod of this name runs. See the port."""
        return self._namespace_pods.is_missing(pod, trio.current_time())

    async def has_token(self, token: str, address: str) -> bool:
        """Whether this token is for us, and of a service account of the namespace. See the port."""
        return await self._reviewer.accept(token, address)

    async def reviews_tokens(self) -> bool:
        """Whether `has_token` can accept any token. That needs a ClusterRole, which most installations lack."""
        return await self._reviewer.has_right()

    def workload_at(self, address: str) -> CallerIdentity:
        """The pod that has this address. See the port."""
        pod = self._namespace_pods.holder(address, trio.current_time())
        if pod is None:
            return UNKNOWN_IDENTITY
        return CallerIdentity(pod.name, pod.service_account, makes_backups=pod.backup_uid is not None)

    def workload_of(self, token: str) -> CallerIdentity:
        """The service account of a reviewed token, and the pod that it is bound to, if any. See the port."""
        claims = claims_of(token)
        pod = claims.kubernetes.pod
        makes_backups = self._namespace_pods.makes_backups(pod.name, pod.uid, trio.current_time())
        return CallerIdentity(pod.name, claims.sub.rpartition(":")[2], makes_backups=makes_backups)


async def _watch(api: Api, namespace: str, namespace_pods: NamespacePods) -> None:
    """Keep the pods as the API server reports them, for ever."""
    pods = watch.ResourceKind(pods_path(namespace), Pod, fields=FIELD_SELECTOR, page=PAGE_SIZE)
    list_started_at, are_listed, logged = trio.current_time(), True, ""
    async with aclosing(
        watch.list_and_watch_reduced(api, pods, namespace_pod, lambda: namespace_pods.confirm(trio.current_time()))
    ) as events:
        async for event in events:
            match event:
                case watch.Relisting(detail):
                    if not are_listed and detail != logged:
                        _log.warning("cannot watch pods; callers from pods count as external", reason=detail)
                        logged = detail
                    list_started_at, are_listed = trio.current_time(), False
                case watch.FullList():
                    namespace_pods.replace_all(event.items)
                    namespace_pods.confirm(list_started_at)  # pods may have changed since the list began
                    are_listed, logged = True, ""
                case watch.Put():
                    namespace_pods.put(event.item)
                case watch.Removal():
                    namespace_pods.remove(event.item.name)
            del event  # may be a whole list: freed before waiting


@asynccontextmanager
async def open_authenticator(api: Api, namespace: str) -> AsyncIterator[KubernetesAuthenticator]:
    """Open the port for this namespace. The API server need not be reachable yet."""
    namespace_pods = NamespacePods()
    async with trio.open_nursery() as nursery:
        nursery.start_soon(_watch, api, namespace, namespace_pods)
        yield KubernetesAuthenticator(namespace_pods, TokenReviewer(api, namespace, nursery))
        nursery.cancel_scope.cancel()
