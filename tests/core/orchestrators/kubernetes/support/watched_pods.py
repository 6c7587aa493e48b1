"""An API server with a watch on pods, and an authenticator that follows it."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any, Final
from urllib.parse import parse_qs, urlsplit

import trio
import trio.testing

from slimjobs.core.orchestrators.kubernetes.callers.authenticator import KubernetesAuthenticator, open_authenticator
from slimjobs.core.orchestrators.kubernetes.callers.namespace_pods import FIELD_SELECTOR
from tests.core.orchestrators.kubernetes.support.scripted_server import CHUNKED, Exchange, client_of

ADDRESS: Final = "10.1.1.1"


def pod(name: str, address: str = ADDRESS, version: int = 1, **metadata: object) -> dict[str, Any]:
    status = {"phase": "Running", "podIP": address, "podIPs": [{"ip": address}]}
    return {"metadata": {"name": name, "resourceVersion": str(version), **metadata}, "spec": {}, "status": status}


class ApiServer:
    """An API server that lists `pods`. Its watch sends what the test tells it to."""

    def __init__(self, *pods: dict[str, Any]) -> None:
        self.pods = list(pods)
        self.may_list = True
        self.refusals = 0
        self.refused_twice = trio.Event()
        self._watch: Exchange | None = None
        self._watched = trio.Event()

    async def respond(self, exchange: Exchange) -> None:
        where = urlsplit(exchange.path)
        assert where.path == "/api/v1/namespaces/demo/pods"
        assert parse_qs(where.query)["fieldSelector"] == [FIELD_SELECTOR]
        if exchange.watches:
            await exchange.send(CHUNKED)
            self._watch = exchange
            self._watched.set()
            await trio.sleep_forever()
        elif self.may_list:
            await exchange.respond(200, {"metadata": {"resourceVersion": "1"}, "items": self.pods})
        else:
            await exchange.respond(403, {"message": "pods is forbidden"})
            self.refusals += 1
            if self.refusals == 2:
                self.refused_twice.set()

    async def send_event(self, kind: str, version: int, **changed: Any) -> None:
        """Send this in the watch, as soon as there is one."""
        with trio.fail_after(20):
            await self._watched.wait()
        assert self._watch is not None
        await self._watch.send_event(kind, version, **changed)


@asynccontextmanager
async def authenticator_for(server: ApiServer, directory: Path) -> AsyncIterator[KubernetesAuthenticator]:
    async with client_of(server.respond, directory) as (_, api), open_authenticator(api, "demo") as authenticator:
        yield authenticator


async def until(authenticator: KubernetesAuthenticator, address: str, is_inside: bool) -> None:
    """Wait until the address is trusted, or is not."""
    with trio.fail_after(20):
        while True:
            if authenticator.has_address(address) is is_inside:
                return
            await trio.sleep(0.01)


async def until_watching(authenticator: KubernetesAuthenticator, server: ApiServer) -> None:
    """Wait until a change has come through the watch. Before that, a jump of the clock would time its request out."""
    await server.send_event("ADDED", 2, **pod("first-change", "10.9.9.9"))
    await until(authenticator, "10.9.9.9", True)
