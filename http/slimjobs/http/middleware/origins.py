"""Recognises requests that a browser sent for a web page of another origin.

Unless `cors` allows its origin, such a page can read no response, and the preflight of a token or a DELETE fails.
But a POST needs no preflight, whether it has no body or one that is labelled as text (Fetch standard, "CORS-safelisted
request-header"). It arrives from the address of the page's visitor, so that address must not make it internal.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

OPEN_TO_OTHER_ORIGINS: Final = frozenset(
    {
        ("POST", "/job/{name}"),
        ("POST", "/job/{name}/{id}"),
        ("POST", "/job/{name}/{id}/logs"),
        ("POST", "/jobs"),
        ("POST", "/hooks/{name}"),  # a trigger too; through a tunnel, its sender looks like DNS rebinding
        ("POST", "/dry-run/{name}"),  # it changes nothing, and must predict the trigger
        ("POST", "/dry-run/{name}/{id}"),
        ("DELETE", "/job/{name}/{id}"),
        ("POST", "/job-schedules/{name}"),
        ("POST", "/job-schedules/{name}/{id}/pause"),
        ("POST", "/job-schedules/{name}/{id}/resume"),
        ("POST", "/job-schedules/{name}/{id}/run"),
        ("DELETE", "/job-schedules/{name}/{id}"),
    }
)
"""The writing routes that pages of other origins may use, as external callers. All others refuse such pages.

Release 0.1.0 allows this, for example through a gateway that adds CORS headers.
"""


def is_cross_origin(headers: Mapping[bytes, bytes], scheme: str) -> bool:
    """Whether a page of another origin caused this request.

    `Sec-Fetch-Site` is the browser's own verdict, so it holds behind a proxy that changes `Host` or ends TLS. Browsers
    send it only to HTTPS and localhost. Elsewhere `Origin`, which comes with every POST, must match `Host`.
    """
    site, origin = headers.get(b"sec-fetch-site"), headers.get(b"origin")
    if site == b"same-origin":
        return False
    if site == b"same-site":  # another port or subdomain, whose links its user may follow
        return origin is not None or headers.get(b"sec-fetch-mode", b"navigate") != b"navigate"
    if site == b"cross-site" or origin is None:
        return site == b"cross-site"
    origin_scheme, _, host = origin.lower().partition(b"://")
    # Port 80 of the same host is another origin, and easy to forge.
    return host != headers.get(b"host", b"").lower() or (scheme, origin_scheme) == ("https", b"http")
