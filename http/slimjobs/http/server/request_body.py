"""Finds the content and the end of an HTTP/1 request's body, in bytes that arrive in any portions."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Final

from slimjobs.http.server.request_head import HEAD_BYTES, InvalidRequest, RequestHead, parse_fields

CHUNKED_BYTES: Final = 1024  # other tasks run after this much of a chunked body is parsed: 170 chunks at most

_SIZE_LINE: Final = re.compile(rb"([0-9A-Fa-f]{1,20})(?:;.*|[ \t]*)\r\n")


class SizedBody:
    """A body with a `Content-Length`. `decode` may be given at most `max_input` bytes: the rest is the next request."""

    def __init__(self, length: int) -> None:
        self.max_input = length
        self.is_complete = length == 0

    def decode(self, data: bytes) -> bytes:
        """The content in these further bytes."""
        self.max_input -= len(data)
        self.is_complete = self.max_input == 0
        return data


class ChunkedBody:
    """A chunked body (RFC 9112 §7.1). Extensions and trailers are discarded, and so is whatever follows the body.

    The line before a chunk may have `HEAD_BYTES`, and so may all trailers together.
    """

    max_input: Final = CHUNKED_BYTES

    def __init__(self) -> None:
        self.is_complete = False
        self._unparsed = bytearray()
        self._content = bytearray()
        self._trailers = bytearray()
        self._chunk_bytes_left = 0
        self._trailer_bytes_left = HEAD_BYTES
        # Each step consumes input and chooses the next step. It returns False if it needs more input first. The steps
        # are unbound, since a reference cycle would keep the buffers of an evicted request in memory.
        self._step: Callable[[ChunkedBody], bool] = ChunkedBody._read_size

    def decode(self, data: bytes) -> bytes:
        """The content in these further bytes. Raises `InvalidRequest`."""
        self._unparsed += data
        while self._unparsed and not self.is_complete:
            if not self._step(self):
                break
        content = bytes(self._content)
        self._content.clear()
        return content

    def _read_size(self) -> bool:
        line = self._take_line(HEAD_BYTES)
        if not line:
            return False
        size = _SIZE_LINE.fullmatch(line)
        if size is None:
            raise InvalidRequest("A chunk of the body must begin with a line that has its hexadecimal size.")
        self._chunk_bytes_left = int(size[1], 16)
        self._step = ChunkedBody._read_content if self._chunk_bytes_left else ChunkedBody._read_trailer
        return True

    def _read_content(self) -> bool:
        content = self._take(min(self._chunk_bytes_left, len(self._unparsed)))
        self._content += content
        self._chunk_bytes_left -= len(content)
        if not self._chunk_bytes_left:
            self._step = ChunkedBody._read_chunk_end
        return True

    def _read_chunk_end(self) -> bool:
        if self._unparsed == b"\r":
            return False
        if self._take(2) != b"\r\n":
            raise InvalidRequest("A chunk of the body is longer than its size, or does not end with CRLF.")
        self._step = ChunkedBody._read_size
        return True

    def _read_trailer(self) -> bool:
        line = self._take_line(self._trailer_bytes_left)
        if not line:
            return False
        if line.startswith((b" ", b"\t")):
            raise InvalidRequest("A trailer is folded: its line begins with a space or a tab.")
        self._trailer_bytes_left -= len(line)
        field = line.removesuffix(b"\n").removesuffix(b"\r")
        self._trailers += field + b"\r\n"
        if not field:
            parse_fields(b"\r\n" + self._trailers)  # only to reject malformed ones
            self._trailers.clear()
            self.is_complete = True
        return True

    def _take_line(self, max_bytes: int) -> bytearray:
        """Remove the next line, with its end. Empty if it has not wholly arrived."""
        length = self._unparsed.find(b"\n", 0, max_bytes) + 1
        if not length and len(self._unparsed) >= max_bytes:
            raise InvalidRequest(f"The extensions of a chunk or the trailers exceed {HEAD_BYTES // 1024} KiB.", 431)
        return self._take(length)

    def _take(self, length: int) -> bytearray:
        taken = self._unparsed[:length]
        del self._unparsed[:length]
        return taken


def body_of(head: RequestHead) -> SizedBody | ChunkedBody:
    """The decoder for the body that follows this head."""
    return ChunkedBody() if head.body_length is None else SizedBody(head.body_length)
