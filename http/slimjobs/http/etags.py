"""Entity tags, and the 304 for a client whose copy is current (RFC 9110 §8.8.3, §13.1.2)."""

from __future__ import annotations

import hashlib

import msgspec

from slimjobs.http.responses import NOT_MODIFIED, HttpResponse


def with_etag(response: HttpResponse) -> HttpResponse:
    """The response with an `ETag`. It is a hash of the body, so it is the same on every node."""
    etag = b'"%b"' % hashlib.sha256(response.body).hexdigest()[:32].encode()
    return msgspec.structs.replace(response, headers=(*response.headers, (b"etag", etag)))


def unless_current(response: HttpResponse, if_none_match: bytes) -> HttpResponse:
    """The response, or a 304 with its headers if `If-None-Match` names its `ETag`."""
    if not if_none_match or (etag := dict(response.headers).get(b"etag")) is None:
        return response
    # The comparison is weak: a proxy that compresses a response puts `W/` before its ETag.
    if {etag, b"*"}.isdisjoint(each.strip().removeprefix(b"W/") for each in if_none_match.split(b",")):
        return response
    return msgspec.structs.replace(response, status=NOT_MODIFIED, body=b"")
