"""The HTTP server: Hypercorn's HTTP/1.1 and HTTP/2 protocols behind an accept loop that bounds what clients can hold.

It serves any ASGI application and knows no route. Reading order: `listener` (connection limits, shutdown), `tls`,
`client_stream` (timeouts), `strict_h11` (requests that are rejected as ambiguous), `adapter` and `adapter_http2` (the
only modules that use Hypercorn's internals), `budgets` (memory of bodies and responses).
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
