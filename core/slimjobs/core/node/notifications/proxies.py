"""Chooses the proxy for a webhook from the node's variables, as Go and curl do.

With `HTTPS_PROXY=http://proxy:3128` and `NO_PROXY=.corp.example`:

    https://hooks.slack.com/...      through the proxy
    https://chat.corp.example/...    directly
    https://10.0.0.5/...             directly, like every `is_internal_host`
    http://example.com/...           directly, since `HTTP_PROXY` is not set

A proxy's URL may have a password, so messages name only its variable.
"""

from __future__ import annotations

import socket
from collections.abc import Mapping
from contextlib import suppress
from ipaddress import ip_network
from pathlib import Path
from typing import Final
from urllib.parse import SplitResult

from slimjobs.core.addresses import is_internal_host, parse_address
from slimjobs.core.configuration.fields.webhooks import parse_url
from slimjobs.core.node.notifications.endpoints import Endpoint, Proxy, WebhookError, basic_authorization

RESOLVER_FILE: Final = Path("/etc/resolv.conf")


def proxy_for(endpoint: Endpoint, environment: Mapping[str, str]) -> Proxy | None:
    """None if the node connects directly. Raises `WebhookError` if the proxy's URL cannot be used."""
    variable, text = _variable("HTTPS_PROXY" if endpoint.is_tls else "HTTP_PROXY", environment)
    _, exceptions = _variable("NO_PROXY", environment)
    host = endpoint.host.removesuffix(".")
    entries = exceptions.lower().replace(",", " ").split()
    if not text or is_internal_host(host) or any(_matches(entry, host, endpoint.port) for entry in entries):
        return None
    with suppress(ValueError):
        url = parse_url(text if "://" in text else f"http://{text}")
        # A `/`, `?` or `#` in a password ends the host, which would then be the user's name.
        if isinstance(url, SplitResult) and url.netloc.count("@") == text.count("@"):
            is_tls = url.scheme == "https"
            port = url.port or (443 if is_tls else 80)
            return Proxy(variable, is_tls, url.hostname or "", port, basic_authorization(url))
    raise WebhookError(
        f"{variable} must have the form http://[USER:PASSWORD@]HOST:PORT, or that with https; percent-encode special "
        "characters in the user and the password"
    )


def _variable(name: str, environment: Mapping[str, str]) -> tuple[str, str]:
    """The name and the value of the variable that counts. The lower-case one comes first."""
    if environment.get(name.lower()):
        name = name.lower()
    return name, environment.get(name, "").strip()


# The matcher of `urllib.request` knows neither networks nor `*.`, and that module would take 1 MiB of a node.
def _matches(entry: str, host: str, port: int) -> bool:
    """Whether an entry of `NO_PROXY` covers this host: `*`, a network, or a domain or address with an optional port."""
    if (address := parse_address(host)) is not None:
        with suppress(ValueError):
            return address in ip_network(entry, strict=False)
    name = entry.removesuffix(f":{port}").strip("*.[]")
    return entry == "*" or host == name or host.endswith(f".{name}")


def is_cluster_name(host: str) -> bool:
    """Whether this node is in a pod, and the name is a Service's, such as `alertmanager.monitoring`.

    Such a name looks like any domain, so only the cluster's DNS can tell. Blocks, and raises `socket.gaierror`.
    """
    words = []
    with suppress(OSError):
        words = RESOLVER_FILE.read_text(errors="replace").split()
    services = next((each.removesuffix(".") for each in words if each.startswith("svc.")), None)
    if services is None:
        return False
    name = host.removesuffix(".").removesuffix(f".{services}")
    try:
        socket.getaddrinfo(f"{name}.{services}.".encode(), None)
    except socket.gaierror as error:
        if error.errno == socket.EAI_AGAIN:
            raise
        return False
    return True
