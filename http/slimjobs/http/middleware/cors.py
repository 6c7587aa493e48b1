"""CORS for the origins in SlimFaas__CorsAllowOrigin. Their pages may do what any external caller may, and no more."""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from slimjobs.http.middleware.caller import Caller
from slimjobs.http.responses import Header


def apply_cors(
    origins: tuple[str, ...], caller: Caller, method: str, headers: Mapping[bytes, bytes]
) -> tuple[Caller, list[Header]]:
    """Return the caller and the CORS headers for its response.

    An external caller whose page is of an allowed origin no longer counts as `cross_origin`.
    """
    # Only responses to external callers are shared, and `Vary` keeps a browser's cache from mixing them up with others.
    added: list[Header] = [(b"vary", b"Origin")]
    origin = headers.get(b"origin")
    if origin is None or caller.rights.has_role or not ("*" in origins or origin.decode("latin-1").lower() in origins):
        return caller, added
    added.append((b"access-control-allow-origin", b"*" if "*" in origins else origin))
    if method == "OPTIONS" and b"access-control-request-method" in headers:
        # The wildcard covers every header but Authorization (Fetch standard), which a gateway in front may need.
        added.append((b"access-control-allow-methods", b"GET, HEAD, POST, PUT, PATCH, DELETE"))
        added.append((b"access-control-allow-headers", b"*, Authorization"))
        added.append((b"access-control-max-age", b"600"))
    else:
        added.append((b"access-control-expose-headers", b"*"))
    return msgspec.structs.replace(caller, cross_origin=False), added
