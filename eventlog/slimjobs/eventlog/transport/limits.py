"""All limits of the transport: buffer sizes, connection counts and timeouts."""

from __future__ import annotations

from typing import Final

import msgspec

from slimjobs.eventlog.transport.frames import MAX_FRAME_BYTES

READ_BYTES: Final = 256 * 1024
"""The size of one read, whose messages are delivered together."""

MAX_HELLO_BYTES: Final = 2048
"""The longest frame before the handshake has finished."""


class TransportLimits(msgspec.Struct, frozen=True):
    """The defaults suit a cluster of a few nodes with round trips of milliseconds."""

    frame_bytes: int = MAX_FRAME_BYTES
    buffered_bytes: int = 8 * 1024 * 1024
    """The size of the send buffer for each peer. Further messages are dropped."""

    handshakes: int = 64
    """The number of accepted connections with an unfinished handshake."""

    connect_seconds: float = 2.0
    handshake_seconds: float = 5.0
    dead_after_seconds: float = 5.0
    """A connection is closed if the other side acknowledges nothing for this time."""

    initial_redial_seconds: float = 0.05
    max_redial_seconds: float = 1.0
    """The delay between two dials doubles from the first value to the last.

    After a connection that lasted longer than the last value, the next dial follows at once, and the delay is reset.
    """


DEFAULT_LIMITS: Final = TransportLimits()
