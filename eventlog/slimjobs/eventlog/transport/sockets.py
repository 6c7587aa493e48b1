"""TCP between peers: listening, dialing, and detecting dead connections."""

from __future__ import annotations

import socket
from contextlib import suppress
from typing import Final

import msgspec
import trio

from slimjobs.eventlog.transport.limits import TransportLimits
from slimjobs.eventlog.transport.link import LinkClosed

BACKLOG: Final = 128
KEEPALIVE_SECONDS: Final = 1


class PeerAddress(msgspec.Struct, frozen=True):
    """Where the node of this name listens. The host is resolved at every dial."""

    name: str
    host: str
    port: int

    def __str__(self) -> str:
        return f"{self.name} at {self.host}:{self.port}"


class DialError(LinkClosed):
    """A dial failed. `refused`: every address refused the connection."""

    def __init__(self, reason: str, refused: bool = False) -> None:
        super().__init__(reason)
        self.refused = refused


async def listen(host: str | None, port: int, backlog: int = BACKLOG) -> list[trio.SocketListener]:
    """Returns listeners on every address of this host; None means all addresses of this machine, IPv4 and IPv6.

    Port 0 means any free port, on one address only, since a second one would get another port. Raises OSError.
    """
    listeners = await trio.open_tcp_listeners(port, host=host, backlog=backlog)
    if port:
        return listeners
    for listener in listeners[1:]:
        await listener.aclose()
    return listeners[:1]


async def dial(peer: PeerAddress, limits: TransportLimits) -> trio.SocketStream:
    """Connects to the peer, and resolves its host first. Raises `DialError`."""
    try:
        with trio.fail_after(limits.connect_seconds):
            stream = await trio.open_tcp_stream(peer.host, peer.port)
    except trio.TooSlowError:
        raise DialError(f"no connection within {limits.connect_seconds:g} s") from None
    except OSError as error:
        raise _dial_error(error) from error
    except UnicodeError as error:  # the resolver's error for a label that is empty or too long
        raise DialError(f"no host name: {error}") from error
    enable_keepalive(stream, limits)
    return stream


def _dial_error(error: OSError) -> DialError:
    """Trio tries all addresses of a host and raises one error, with the error of each address as its cause."""
    group = error.__cause__
    causes = group.exceptions if isinstance(group, BaseExceptionGroup) else (error,)
    reasons = {str(getattr(cause, "strerror", None) or cause) for cause in causes}
    return DialError(", ".join(sorted(reasons)), all(isinstance(cause, ConnectionRefusedError) for cause in causes))


def enable_keepalive(stream: trio.SocketStream, limits: TransportLimits) -> None:
    """Makes the kernel end the connection when the other side is silent, even if nothing is being sent (tcp(7)).

    Does nothing if the connection has already ended, which its reader is about to notice.
    """
    probes = max(1, round(limits.dead_after_seconds / KEEPALIVE_SECONDS) - 1)
    options = (
        (socket.IPPROTO_TCP, socket.TCP_NODELAY, 1),
        (socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1),
        (socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, KEEPALIVE_SECONDS),
        (socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, KEEPALIVE_SECONDS),
        (socket.IPPROTO_TCP, socket.TCP_KEEPCNT, probes),
        (socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, round(1000 * limits.dead_after_seconds)),
    )
    with suppress(OSError):
        for level, option, value in options:
            stream.setsockopt(level, option, value)


def remote_host(stream: trio.SocketStream) -> str:
    """The address of the other side without its port, by which warnings are counted."""
    try:
        return str(stream.socket.getpeername()[0])
    except OSError:
        return "an address that has gone"
