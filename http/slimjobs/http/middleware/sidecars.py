"""Recognises connections that may come through a service mesh's sidecar in the node's own pod.

A sidecar connects to the node on behalf of any caller, and passes the caller's headers on unchanged. So neither the
source address of such a connection nor its forwarding headers say who is calling.
"""

from __future__ import annotations

from ipaddress import ip_address
from typing import Final

from slimjobs.core.addresses import parse_address

LOCAL_TOKEN_HEADER: Final = "X-SlimFaas-Local-Token"
"""Carries the secret from the data directory, by which a command proves that it runs in the node's container.

It is not sent as a bearer token, since the command may also have a named token.
"""

_ISTIO: Final = frozenset({ip_address("127.0.0.6"), ip_address("::6")})
_LOCALHOST: Final = frozenset({ip_address("127.0.0.1"), ip_address("::1")})


# Linkerd connects to the pod's address from that same address. Port forwarding connects from localhost to localhost,
# which the operator may have chosen to trust.
def may_be_sidecar(peer: str, local: str) -> bool:
    """Whether a connection from `peer` to the `local` address of a pod looks like a sidecar's."""
    source = parse_address(peer)
    return source in _ISTIO or (source is not None and source not in _LOCALHOST and source == parse_address(local))
