"""The return types of handlers: a complete or a streamed response, independent of Quart."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Callable
from typing import Final

import msgspec

JSON: Final = b"application/json"
NDJSON: Final = b"application/x-ndjson"
EVENT_STREAM: Final = b"text/event-stream"

NO_CONTENT: Final = 204
NOT_MODIFIED: Final = 304
WITHOUT_CONTENT: Final = (NO_CONTENT, NOT_MODIFIED)
"""Such a response has neither Content-Type nor Content-Length (RFC 9110 §8.6)."""

Header = tuple[bytes, bytes]
"""A name and a value. A short route's names are sent as they are, so they must be in lower case like all others."""


_NO_STORE: Final = (b"cache-control", b"no-store")
"""The default of every response. It depends on the caller, whom a cache cannot tell from others."""

_NO_BUFFERING: Final = (b"x-accel-buffering", b"no")
"""Without it, nginx holds a stream back until its buffer is full."""

SCHEMA_NAME: Final = "__schema_name__"


def schema_name[Class: type](name: str) -> Callable[[Class], Class]:
    """A class decorator that gives a struct or enum its name in the OpenAPI document. Subclasses need their own.

    Client generators turn it into a class name, so a released one never changes.
    """

    def declare(cls: Class) -> Class:
        setattr(cls, SCHEMA_NAME, name)
        return cls

    return declare


class HttpResponse(msgspec.Struct, frozen=True):
    """A status, a body and additional headers. `index` is the log index that the response reflects."""

    status: int
    body: bytes
    content_type: bytes = JSON
    headers: tuple[Header, ...] = ()
    index: int | None = None
    hidden_cause: str = ""
    """Why the request was refused, if its caller must not learn that. It is never sent."""

    def header_list(self, newest: int) -> list[Header]:
        """All headers. A response that does not depend on the log carries `newest`, the newest index sent so far."""
        index = newest if self.index is None else self.index
        headers: list[Header] = [(b"x-slimfaas-index", str(index).encode()), *self.headers]
        if b"cache-control" not in dict(self.headers):
            headers.append(_NO_STORE)
        if self.status in WITHOUT_CONTENT:
            return headers
        length = str(len(self.body)).encode()
        return [(b"content-type", self.content_type), (b"content-length", length), *headers]


class StreamingResponse(msgspec.Struct, frozen=True):
    """A 200 whose body is produced while it is sent. If `chunks` raises, the response breaks off without its end."""

    chunks: AsyncGenerator[bytes]
    content_type: bytes
    headers: tuple[Header, ...]
    index: int

    def header_list(self, newest: int) -> list[Header]:
        """All headers."""
        index = (b"x-slimfaas-index", b"%d" % self.index)
        return [(b"content-type", self.content_type), index, _NO_STORE, _NO_BUFFERING, *self.headers]


def json_body(value: object) -> bytes:
    """The value as one line of JSON. It ends in a newline, so that `curl` leaves a clean prompt."""
    return msgspec.json.encode(value) + b"\n"


def json_response(status: int, value: object, index: int, headers: tuple[Header, ...] = ()) -> HttpResponse:
    """A response with this value as JSON."""
    return HttpResponse(status, json_body(value), JSON, headers, index)
