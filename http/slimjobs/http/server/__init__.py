"""The HTTP server: HTTP/1.1 and HTTP/2 on Hypercorn, behind an accept loop that bounds what clients can hold.

It serves any ASGI application. No client, however slow, may keep others out or exhaust a small pod, so it has limits:

- on connections (`listener`). At the limit, a new connection may evict one that is idle or only reads. A request that
  may change something is never evicted, since its caller would not learn the outcome.
- on the time that a client may take to send or to read (`client_stream`).
- on the memory of request bodies and unread responses, over all connections together (`budgets`).

`adapter` and `adapter_http2` drive Hypercorn, and are the only modules that use its internals. For HTTP/1,
`request_head` and `request_body` parse a request, and `response_encoder` makes the bytes of its response. `tls` reloads
a renewed certificate.
"""

from slimjobs.http.server.listener import AddressUnavailable, ConnectionLimits, listen, port_of, serve
from slimjobs.http.server.tls import CertificateUnusable, ServerCertificate

__all__ = [
    "AddressUnavailable",
    "CertificateUnusable",
    "ConnectionLimits",
    "ServerCertificate",
    "listen",
    "port_of",
    "serve",
]
