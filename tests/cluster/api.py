"""The Kubernetes API as tests call it: the one on loopback with a user's token, or any other by its kubeconfig."""

from __future__ import annotations

import http.client
import json
import ssl
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any, NamedTuple

from slimjobs.core.orchestrators.kubernetes.api_server.access import KubeconfigAccess, authorization_header

SECONDS = 15.0
JSON = "application/json"
MERGE_PATCH = "application/merge-patch+json"

Exchange = Callable[[str, str, str | None, dict[str, str]], tuple[int, str, bytes]]
"""Sends method, path, body and headers. Returns status, content type and body."""


class AdminResponse(NamedTuple):
    """A status and a body: an object, or text if the API responds with text."""

    status: int
    body: Any


class AdminApi:
    """Calls an API server."""

    def __init__(self, exchange: Exchange) -> None:
        self._exchange = exchange

    def get(self, path: str) -> AdminResponse:
        return self.request("GET", path)

    def post(self, path: str, given: Mapping[str, object]) -> AdminResponse:
        return self.request("POST", path, given)

    def request(self, method: str, path: str, given: Mapping[str, object] | None = None) -> AdminResponse:
        """Send a request. A PATCH is a merge patch (RFC 7386)."""
        headers = {"Content-Type": MERGE_PATCH if method == "PATCH" else JSON}
        status, kind, body = self._exchange(method, path, None if given is None else json.dumps(given), headers)
        return AdminResponse(status, json.loads(body) if kind.startswith(JSON) else body.decode())


def on_loopback(address: str, port: int, certificate: Path, user: str) -> AdminApi:
    """The server with this certificate, as this user. Calls raise OSError or HTTPException if there is no response."""

    def exchange(method: str, path: str, body: str | None, headers: dict[str, str]) -> tuple[int, str, bytes]:
        trust = ssl.create_default_context(cafile=certificate)
        with closing(http.client.HTTPSConnection(address, port, timeout=SECONDS, context=trust)) as connection:
            connection.request(method, path, body, {**headers, "Authorization": f"Bearer {user}"})
            response = connection.getresponse()
            return response.status, response.headers.get_content_type(), response.read()

    return AdminApi(exchange)


@contextmanager
def by_kubeconfig(kubeconfig: Path) -> Iterator[AdminApi]:
    """The server and the user of its current context, through the connections of the official client."""
    configuration = KubeconfigAccess(str(kubeconfig)).load()
    from kubernetes.client.rest import RESTClientObject

    with RESTClientObject(configuration).pool_manager as pool:

        def exchange(method: str, path: str, body: str | None, headers: dict[str, str]) -> tuple[int, str, bytes]:
            if bearer := authorization_header(configuration):
                headers = {**headers, "Authorization": bearer}
            response = pool.request(method, configuration.host + path, body=body, headers=headers, timeout=SECONDS)
            return response.status, response.headers.get("Content-Type", ""), response.data

        yield AdminApi(exchange)
