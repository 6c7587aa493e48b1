"""The parser of release 0.8.0, as the reference for today's. Do not adapt it to the server.

It is h11, and rules that reject what a proxy may read differently: lines that end without CR, folded lines, and two
lengths at once. `Upgrade` is removed.
"""

from __future__ import annotations

import re
from typing import Final

import h11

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
