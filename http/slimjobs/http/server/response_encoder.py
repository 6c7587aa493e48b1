"""Turns a response into the bytes of HTTP/1.1, and checks that a client will find its end where the server means it.

A header with a line break, or a body longer than its `Content-Length`, would let a client read a part of this response
as the next one. Both raise `InvalidResponse`.
"""

from __future__ import annotations

import re
from functools import lru_cache
from time import time
from typing import Final
from wsgiref.handlers import format_date_time

from slimjobs.http.problems import PROBLEM_JSON, problem_body
from slimjobs.http.server.request_head import TOKEN, Headers, RequestHead

_NAME: Final = re.compile(TOKEN)
_NOT_IN_A_VALUE: Final = re.compile(rb"[\0\n\v\f\r]")
_SET_BY_THE_SERVER: Final = frozenset({b"connection", b"transfer-encoding"})


class InvalidResponse(Exception):
    """The application has made a response that cannot be sent."""


class ResponseEncoder:
    """Encodes the response to one request. `is_stream` tells whether its length is unknown when it begins."""

    def __init__(self, request: RequestHead, status: int, headers: Headers) -> None:
        if not 200 <= status <= 999:
            raise InvalidResponse(f"{status} is not the status of a final response")
        length = _checked_length(headers)
        has_content = status not in (204, 304)
        self.is_stream = has_content and length is None
        self._status = status
        self._headers = headers
        self._announces_chunks = self.is_stream and request.version != "1.0"
        sends_content = has_content and request.method != "HEAD"
        self._sends_chunks = sends_content and self._announces_chunks
        self._bytes_left = length if sends_content else 0

    def head(self, *, closes: bool) -> bytes:
        """The status line and the headers. `closes` tells the client that the connection ends after this response."""
        return b"HTTP/1.1 %d \r\n%b%bdate: %b\r\n%b\r\n" % (
            self._status,
            b"".join([b"%b: %b\r\n" % header for header in self._headers]),
            b"connection: close\r\n" if closes else b"",
            _date(),
            b"Transfer-Encoding: chunked\r\n" if self._announces_chunks else b"",
        )

    def part(self, content: bytes) -> bytes:
        """A part of the body."""
        if self._bytes_left is not None:
            self._bytes_left -= len(content)
            if self._bytes_left < 0:
                raise InvalidResponse("the body is longer than its Content-Length")
        if self._sends_chunks and content:  # an empty chunk would end the body
            return b"%x\r\n%b\r\n" % (len(content), content)
        return content

    def end(self) -> bytes:
        """What follows the last part of a complete body."""
        if self._bytes_left:
            raise InvalidResponse("the body is shorter than its Content-Length")
        return b"0\r\n\r\n" if self._sends_chunks else b""


def _checked_length(headers: Headers) -> int | None:
    """Check every header, and return the `Content-Length` if there is one."""
    length = None
    for raw_name, value in headers:
        name = raw_name.lower()
        if not _is_allowed_name(name) or _NOT_IN_A_VALUE.search(value):
            raise InvalidResponse(f"the header {raw_name!r} is malformed, or is the server's to set")
        if name == b"content-length":
            if not value.isdigit() or length not in (None, int(value)):
                raise InvalidResponse("the Content-Length is invalid")
            length = int(value)
    return length


@lru_cache(maxsize=64)
def _is_allowed_name(name: bytes) -> bool:
    return _NAME.fullmatch(name) is not None and name not in _SET_BY_THE_SERVER


def continue_response() -> bytes:
    """The interim response to `Expect: 100-continue`."""
    return b"HTTP/1.1 100 \r\ndate: %b\r\n\r\n" % _date()


def closing_response(status: int, detail: str, retry_seconds: int = 1) -> bytes:
    """A complete response with a problem document, after which the connection ends.

    It reflects no entry of the log. But without the header of the index, clients would take it for a gateway's.
    """
    body = problem_body(status, detail)
    return b"HTTP/1.1 %d \r\ncontent-type: %s\r\ncontent-length: %d\r\n%sconnection: close\r\ndate: %s\r\n\r\n%s" % (
        status,
        PROBLEM_JSON,
        len(body),
        b"x-slimfaas-index: 0\r\ncache-control: no-store\r\n"
        + (b"retry-after: %d\r\n" % retry_seconds if status == 503 else b""),
        _date(),
        body,
    )


def _date() -> bytes:
    return _format_date(int(time()))


@lru_cache(maxsize=1)
def _format_date(second: int) -> bytes:
    return format_date_time(second).encode()
