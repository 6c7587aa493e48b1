"""Rejects HTTP/1 requests that h11 accepts although a proxy may read them differently (request smuggling).

These are the ones that RFC 9112 allows a server to reject (§2.2, §5.2, §6.1): lines that end without CR, folded lines,
and two lengths at once. `Upgrade` is removed, so that Hypercorn switches neither to WebSocket nor to cleartext HTTP/2.
"""

from __future__ import annotations

import re
from time import time
from typing import Final
from wsgiref.handlers import format_date_time

import h11

from slimjobs.http.problems import PROBLEM_JSON, problem_body

HEAD_BYTES: Final = 12 * 1024  # a thousand connections with unfinished heads take 12 MiB
HEAD_LINES: Final = 128  # each costs time before the caller is known

_END: Final = b"\r\n\r\n"
_ORIGIN: Final = re.compile(rb"https?://[^/?]*/?", re.IGNORECASE)


def head_length(buffer: bytearray) -> int:
    """The length of the request head that the buffer begins with; 0 if incomplete. Raises `h11.RemoteProtocolError`."""
    while buffer.startswith(b"\r\n"):  # RFC 9112 §2.2: ignore empty lines before a request
        del buffer[:2]
    end = buffer.find(_END, 0, HEAD_BYTES)
    head = buffer[: end + len(_END)] if end >= 0 else buffer
    lines = head.count(b"\n")
    if head[:1] <= b" " < head or lines != head.count(b"\r\n") or b"\n " in head or b"\n\t" in head:
        raise h11.RemoteProtocolError("malformed line")
    if lines > HEAD_LINES or (end < 0 and len(head) >= HEAD_BYTES):
        raise h11.RemoteProtocolError("head too long", 431)
    return len(head) if end >= 0 else 0


class StrictParser(h11.Connection):
    """Parses one request. `body_length` is None for a chunked body."""

    def __init__(self) -> None:
        super().__init__(h11.SERVER, HEAD_BYTES)
        self.body_length: int | None = 0
        self._has_ended = False

    def next_event(self) -> h11.Event | type[h11.NEED_DATA] | type[h11.PAUSED]:
        """See `h11.Connection`. Whatever follows the request is ignored."""
        event = h11.NEED_DATA if self._has_ended else super().next_event()
        self._has_ended |= type(event) is h11.EndOfMessage
        return self._checked(event) if type(event) is h11.Request else event

    def _checked(self, request: h11.Request) -> h11.Request:
        headers, target = {name.lower(): value for name, value in request.headers.raw_items()}, request.target
        if not request.http_version.startswith(b"1."):
            raise h11.RemoteProtocolError("unsupported version", 505)
        is_chunked = b"transfer-encoding" in headers
        if is_chunked and (b"content-length" in headers or request.http_version == b"1.0"):
            raise h11.RemoteProtocolError("ambiguous length")
        self.body_length = None if is_chunked else int(headers.get(b"content-length", 0))
        if origin := _ORIGIN.match(target):  # an absolute URL, as sent to proxies, is valid too (RFC 9112 §3.2.2)
            target = b"/" + target[origin.end() :]
        elif not target.startswith((b"/", b"*")):
            raise h11.RemoteProtocolError("no path")
        elif b"upgrade" not in headers:
            return request
        kept = [header for header in request.headers if header[0] != b"upgrade"]
        return h11.Request(method=request.method, target=target, headers=kept, http_version=request.http_version)


def closing_response(status: int, detail: str = "The request is not valid HTTP/1.1.", retry_seconds: int = 1) -> bytes:
    """A complete response with a problem document, after which the connection ends. Hypercorn's have no body."""
    body = problem_body(status, detail)
    return b"HTTP/1.1 %d \r\ncontent-type: %s\r\ncontent-length: %d\r\n%sconnection: close\r\ndate: %s\r\n\r\n%s" % (
        status,
        PROBLEM_JSON,
        len(body),
        b"cache-control: no-store\r\n" + (b"retry-after: %d\r\n" % retry_seconds if status == 503 else b""),
        format_date_time(time()).encode(),
        body,
    )
