"""The format on the wire: a frame is a length (4 bytes, big-endian) and a body, which is one MessagePack value.

Pure: bytes in, bodies out. The codec interprets bodies. A frame that is too long is rejected by its length alone,
without waiting for its bytes.
"""

from __future__ import annotations

import struct
from typing import Final

MAX_FRAME_BYTES: Final = 8 * 1024 * 1024

_LENGTH: Final = struct.Struct(">I")


class ProtocolError(Exception):
    """The received bytes are invalid; the message says why. The connection cannot continue."""


class FrameTooLarge(ProtocolError):
    """A frame announces more than the maximum length. HTTP and TLS look like this too."""


def frame(body: bytes) -> bytes:
    """Adds the length to a body."""
    return _LENGTH.pack(len(body)) + body


class FrameReader:
    """Splits a stream into bodies: `feed` the bytes received, then `take` until it returns None.

    If the caller takes all bodies after each feed, at most one frame and one feed are buffered.
    """

    def __init__(self, max_bytes: int = MAX_FRAME_BYTES) -> None:
        self.max_bytes = max_bytes
        """The maximum length of the next body. It may change between two bodies."""
        self._bytes: bytes | bytearray = b""
        self._position = 0

    def feed(self, chunk: bytes) -> None:
        """Adds received bytes."""
        if self._position == len(self._bytes):
            self._bytes = chunk  # the usual case, whole frames, needs no copy
        else:
            rest = self._bytes if isinstance(self._bytes, bytearray) else bytearray(self._bytes)
            del rest[: self._position]
            rest += chunk
            self._bytes = rest
        self._position = 0

    def take(self) -> bytes | None:
        """The next body; None if incomplete. Raises `FrameTooLarge` or `ProtocolError`, as does every later call."""
        begin = self._position + _LENGTH.size
        if len(self._bytes) < begin:
            return None
        (length,) = _LENGTH.unpack_from(self._bytes, self._position)
        if length == 0:
            raise ProtocolError("an empty frame")
        if length > self.max_bytes:
            raise FrameTooLarge(f"a frame of {length:,} bytes, where {self.max_bytes:,} are the limit")
        if len(self._bytes) < begin + length:
            return None
        self._position = begin + length
        if isinstance(self._bytes, bytes):
            body = self._bytes[begin : self._position]
            if self._position == len(self._bytes):  # an idle connection must not keep its last chunk
                self._bytes, self._position = b"", 0
            return body
        body = bytes(memoryview(self._bytes)[begin : self._position])
        del self._bytes[: self._position]  # a long frame is not kept while its message is handled
        self._position = 0
        return body

    def take_all(self) -> list[bytes]:
        """All complete bodies. Raises like `take`."""
        bodies = []
        while (body := self.take()) is not None:
            bodies.append(body)
        return bodies

    @property
    def buffered_bytes(self) -> int:
        """The number of bytes that wait for the rest of their frame."""
        return len(self._bytes) - self._position
