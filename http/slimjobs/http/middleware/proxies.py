"""Reads what reverse proxies add to a request: the client's address, a path prefix, and signs that there is a proxy.

`trust` decides whose headers count.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

from slimjobs.http.responses import Header

Headers = Mapping[bytes, bytes]

# Proxies name their client in these. From any peer but a trusted proxy, they only show that there is another client.
FORWARDING_HEADERS: Final = (b"forwarded", b"x-forwarded-for", b"x-real-ip")
PREFIX_HEADER: Final = b"x-forwarded-prefix"
PROXY_TOKEN_HEADER: Final = b"x-slimfaas-proxy-token"

HIDDEN_PROXY_SECONDS: Final = 3600.0
HIDDEN_PROXY: Final = (
    "In the last hour, a request from this machine looked like a proxy's (HTTP/1.0 with 'Connection: close'). It came "
    "from the node's own user, who is trusted by default, so every visitor of that proxy has that user's role. Run the "
    "proxy as another user, or set SlimFaas__TrustedNetworks to none"
)

_PREFIX: Final = re.compile(rb"(?=.{1,200}\Z)((?:/[A-Za-z0-9._~%@:+=-]+)+)/?")
_FORWARDED_PAIR: Final = re.compile(
    r"""[ \t]*(?P<name>[!#$%&'*+.^_`|~0-9A-Za-z-]+)[ \t]*=[ \t]*"""
    r"""(?:"(?P<quoted>(?:[^"\\]|\\.)*)"|(?P<token>[^;,"\s]*))[ \t]*(?P<end>[;,]|\Z)"""
)
_WITH_PORT: Final = re.compile(r"\[(?P<v6>[^\]]+)\](?::\w+)?|(?P<v4>[0-9.]+):\w+")


def mentions_proxy(headers: Headers) -> bool:
    """Whether a header shows that the request has passed a proxy, even if none names the client."""
    return b"via" in headers or PROXY_TOKEN_HEADER in headers or any(name[:12] == b"x-forwarded-" for name in headers)


def forwarded_for(headers: Headers) -> Sequence[str]:
    """The addresses that forwarding headers name, the client's first. Two kinds of header at once are ignored."""
    standard, legacy = headers.get(b"forwarded"), headers.get(b"x-forwarded-for")
    if legacy is not None and standard is None:
        return [without_port(hop.strip()) for hop in legacy.decode("latin-1").split(",")]
    return _parse_forwarded(standard.decode("latin-1")) if standard is not None and legacy is None else []


# A client can choose quoted parts of this header (`host`), so all of it is parsed by its grammar, or it is ignored.
def _parse_forwarded(forwarded: str) -> Sequence[str]:
    """The `for` of each element of `Forwarded` (RFC 7239 §4); empty for an element without one."""
    nodes: list[str] = []
    node, at = None, 0
    while (pair := _FORWARDED_PAIR.match(forwarded, at)) is not None:
        at = pair.end()
        if pair["name"].lower() == "for":
            if node is not None:
                return []
            node = without_port(pair["quoted"] or pair["token"] or "")
        if pair["end"] != ";":
            nodes.append(node or "")
            node = None
        if not pair["end"]:
            return nodes
    return []


def without_port(node: str) -> str:
    match = _WITH_PORT.fullmatch(node)
    return (match["v6"] or match["v4"]) if match else node


def forwarded_prefix(headers: Headers) -> bytes:
    """The path under which the proxy offers this service; empty if it names none, or anything but a plain path."""
    match = _PREFIX.fullmatch(headers.get(PREFIX_HEADER, b""))
    return match[1] if match else b""


def with_prefix(headers: Iterable[Header], prefix: bytes) -> Iterator[Header]:
    """The headers of a response, with the prefix before the paths in `Location` and `Link`."""
    for name, value in headers:
        if name == b"location":
            yield name, prefix + value
        elif name == b"link":
            # The Python client of every release appends the first link to its own URL, which has the prefix already.
            yield name, b'%b>; rel="urn:slimjobs:next-path", <%b%b' % (value.partition(b">")[0], prefix, value[1:])
        else:
            yield name, value


def looks_like_hidden_proxy(http_version: str, headers: Headers) -> bool:
    """Notices nginx before 1.29.7 with a bare `proxy_pass`, which adds no header but uses HTTP/1.0.

    Clients can look the same, so the node only warns. Later versions use HTTP/1.1, and look like any other client.
    """
    return http_version == "1.0" and headers.get(b"connection", b"").lower() == b"close"
