"""The accept loop: limits, evicts and shuts down connections, and contains their failures.

Hypercorn's own (`hypercorn.trio.serve`) has no connection limit, and an error in one connection ends all of them.
"""

from __future__ import annotations

import errno
import os
import socket
from collections.abc import Callable, Sequence
from contextlib import suppress
from heapq import nsmallest
from typing import Final

import msgspec
import structlog
import trio
from hypercorn.typing import ASGIFramework

from slimjobs.core.addresses import is_local
from slimjobs.core.json.memory_cost import SMALL_COST
from slimjobs.core.machine.memory_gauge import REQUEST_REFUSED
from slimjobs.core.node.stalls import StallDetector
from slimjobs.eventlog.transport import sockets
from slimjobs.eventlog.transport.socket_owners import client_uid
from slimjobs.http.metrics.process import CONNECTIONS, CONNECTIONS_PER_ADDRESS, MEMORY, ProcessMetrics
from slimjobs.http.server.adapter import ServerContext, serve_http1
from slimjobs.http.server.budgets import MINIMUM_CONNECTIONS, RESPONSE_BUDGET_BYTES, ResponseBudget
from slimjobs.http.server.client_stream import ClientStream
from slimjobs.http.server.response_encoder import closing_response
from slimjobs.http.server.tls import ServerCertificate
lazy from slimjobs.http.server.adapter_http2 import Http2Connection

BACKLOG: Final = 1024
ACCEPT_BATCH: Final = 64  # bounded, so that a flood of connections does not hold up the open ones
GRACE_SECONDS: Final = 2.0  # for open requests at shutdown; a node stops within 5 s, plus its jobs' grace period
MAX_CONCURRENT_REFUSALS: Final = 64  # refused connections that stay open until the client has read its 503
EVICTION_GRACE_SECONDS: Final = 1.0  # a connection that was active this recently is not evicted for another of its host
TLS_HANDSHAKE: Final = b"\x16"  # the first byte of every TLS connection
TCP_NOTSENT_LOWAT: Final = 25  # from linux/tcp.h; some builds of Python, such as conda's, lack the name
UNSENT_BYTES: Final = 16 * 1024
UNREAD_BYTES: Final = 16 * 1024  # the kernel doubles it
OUT_OF_FILES_SECONDS: Final = 0.1
OUT_OF_FILES: Final = frozenset({errno.EMFILE, errno.ENFILE, errno.ENOMEM, errno.ENOBUFS})
REFUSALS: Final = {
    CONNECTIONS: "Too many connections are open (SlimFaas__MaxConnections). Try again later.",
    CONNECTIONS_PER_ADDRESS: "Too many connections are open from this address (SlimFaas__MaxConnectionsPerAddress). "
    "Try again later. To wait for many runs over one connection, use GET /runs/status.",
    MEMORY: REQUEST_REFUSED,
}

# An evicted long poll evicts another when it returns, and a few hundred would keep a small node busy with nothing else.
# So `Retry-After` spaces their returns, within these bounds.
RETURNS_PER_SECOND: Final = 10
MIN_RETURN_SECONDS, MAX_RETURN_SECONDS = 4, 30

log: structlog.typing.FilteringBoundLogger = structlog.get_logger("slimjobs.http")


class AddressUnavailable(Exception):
    """The server cannot listen on an address. The message is for the operator who configured it."""

    def __init__(self, host: str | None, port: int, reason: str) -> None:
        settings = "--http-host or SlimFaas__HttpHost, --http-port or SlimFaas__HttpPort"
        super().__init__(f"cannot listen on {host or '*'} port {port}: {reason} ({settings})")
        self.host = host
        self.port = port


class ConnectionLimits(msgspec.Struct, frozen=True):
    """How many connections may be open at once, and for how long without a request."""

    total: int = 1000
    per_address: int = 200
    keep_alive_seconds: float = 75.0


async def listen(host: str | None, port: int) -> list[trio.SocketListener]:
    """Listeners for clients, as `sockets.listen` makes them. Raises `AddressUnavailable`."""
    try:
        return await sockets.listen(host, port, BACKLOG)
    except OSError as error:
        raise AddressUnavailable(host, port, error.strerror or str(error)) from error


def port_of(listeners: Sequence[trio.SocketListener]) -> int:
    """The port of the listeners."""
    port: int = listeners[0].socket.getsockname()[1]
    return port


async def serve(
    app: ASGIFramework,
    listeners: Sequence[trio.SocketListener],
    limits: ConnectionLimits,
    stop: trio.Event,
    metrics: ProcessMetrics | None = None,
    certificate: ServerCertificate | None = None,
    stalls: StallDetector | None = None,
    finds_users: bool = True,
) -> None:
    """Serve until `stop` is set. Then accept nothing more, finish what is in flight, and end within GRACE_SECONDS.

    `metrics` count the open connections and those refused. With a `certificate` it serves HTTPS only. Without
    `stalls`, no request counts as late. `finds_users` asks the kernel for the user of each local connection.
    """
    server = Server(app, limits, metrics or ProcessMetrics(), certificate, stalls, finds_users)
    async with trio.open_nursery() as connections:
        async with trio.open_nursery() as acceptors:
            for listener in listeners:
                acceptors.start_soon(server.accept, listener, connections)
            acceptors.start_soon(server.arm_idle_timeouts)
            await stop.wait()
            acceptors.cancel_scope.cancel()
        await server.finish()


def _accept_waiting(listener: trio.SocketListener) -> list[trio.SocketStream]:
    """Accept connections that are already waiting, without yielding.

    trio accepts one in each pass of the event loop. Passes are long under load, so a probe would wait for seconds
    behind a burst of clients. An error ends the batch; if it lasts, trio's next `accept` reports it.
    """
    streams: list[trio.SocketStream] = []
    with suppress(OSError), socket.socket(fileno=os.dup(listener.socket.fileno())) as duplicate:
        duplicate.setblocking(False)
        while len(streams) < ACCEPT_BATCH:
            streams.append(trio.SocketStream(trio.socket.from_stdlib_socket(duplicate.accept()[0])))
    return streams


class Server:
    """The open connections of one node, and their limits."""

    def __init__(
        self,
        app: ASGIFramework,
        limits: ConnectionLimits,
        metrics: ProcessMetrics,
        certificate: ServerCertificate | None,
        stalls: StallDetector | None,
        finds_users: bool,
    ) -> None:
        metrics.responses = ResponseBudget(
            RESPONSE_BUDGET_BYTES, lambda limit: metrics.refusals.update([limit]), metrics.memory
        )
        extra_streams = trio.Semaphore(limits.total)
        self._context = ServerContext(app, metrics.responses, extra_streams, self._refuse_for_memory, stalls)
        self._limits = limits
        self._certificate = certificate
        self._finds_users = finds_users
        self._connections: set[ClientStream] = set()
        self._by_host = metrics.connections
        self._refusals = metrics.refusals
        self._memory = metrics.memory
        self._memory.connections, self._memory.shed = self._connections.__len__, self._shed
        self._refusing = 0
        self._last_return_at = 0.0
        self._all_closed = trio.Event()

    async def accept(self, listener: trio.SocketListener, nursery: trio.Nursery) -> None:
        """Accept connections into the nursery until cancelled. If file descriptors run out, wait and try again."""
        if self._memory.counts_sockets:
            # Connections inherit this. By default each brings 128 KiB, and one batch of them exceeds the reserve.
            listener.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, UNREAD_BYTES)
        async with listener:
            while True:
                try:
                    stream = await listener.accept()
                except OSError as error:
                    if error.errno not in OUT_OF_FILES:
                        raise
                    log.error("cannot accept connections", cause=error.strerror)
                    await trio.sleep(OUT_OF_FILES_SECONDS)
                else:
                    for each in (stream, *_accept_waiting(listener)):
                        self._start(each, nursery)

    async def arm_idle_timeouts(self) -> None:
        """Start the timer of each idle connection before its timeout is due, until cancelled.

        Starting and stopping a timer for each request would cost more. This way a busy connection rarely has one.
        """
        while True:
            await trio.sleep(self._limits.keep_alive_seconds / 2)
            for connection in self._connections:
                connection.arm_idle_timeout()

    async def finish(self) -> None:
        """End every connection: idle ones at once, others after their responses, and all after the grace period."""
        for connection in self._connections:
            connection.close_when_idle()
        self._all_closed = trio.Event()
        with trio.move_on_after(GRACE_SECONDS):
            if self._connections:
                await self._all_closed.wait()
        for connection in self._connections:
            connection.abort()

    def _start(self, stream: trio.SocketStream, nursery: trio.Nursery) -> None:
        try:
            client = ClientStream(stream, self._limits.keep_alive_seconds)
            # TCP keepalive notices a client that vanished while it waits for a slow response (tcp(7)).
            for option, value in ((socket.TCP_KEEPIDLE, 60), (socket.TCP_KEEPINTVL, 15), (socket.TCP_KEEPCNT, 4)):
                stream.setsockopt(socket.IPPROTO_TCP, option, value)
            stream.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
            # Otherwise the kernel takes megabytes for a client that does not read, and no budget counts them.
            with suppress(OSError):  # a sandbox may not have the option
                stream.setsockopt(socket.IPPROTO_TCP, TCP_NOTSENT_LOWAT, UNSENT_BYTES)
        except OSError:  # the client has already gone
            stream.socket.close()
            return
        if not (limit := self._admit(client.host)):
            # Asked now, since the client may have closed its socket by the time that its request is read.
            if self._finds_users and is_local(client.peer[0], client.local[0]):
                client.uid = client_uid(client.socket)
            self._connections.add(client)
            self._by_host[client.host] += 1
            nursery.start_soon(self._serve, client, name="connection")
        elif self._certificate is not None:  # a 503 is not worth a handshake
            stream.socket.close()
        elif self._refusing < MAX_CONCURRENT_REFUSALS:
            self._refusing += 1
            nursery.start_soon(self._refuse, client, REFUSALS[limit])
        else:
            with suppress(OSError):  # closing may reset the connection, but most clients still get the response
                os.write(stream.socket.fileno(), closing_response(503, REFUSALS[limit]))
            stream.socket.close()

    # Clients that send nothing, send half a request, or wait for a slow response must not shut out others, such as
    # health probes: behind a NAT, those may have the same address.
    def _admit(self, host: str) -> str:
        """The limit that refuses a new connection from this host; empty if there is room, or an eviction made room."""
        cutoff, own = trio.current_time() - EVICTION_GRACE_SECONDS, self._by_host.get(host, 0)
        if own >= self._limits.per_address:
            # Recently active ones stay, or the clients behind one proxy would keep cutting off each other.
            limit = CONNECTIONS_PER_ADDRESS
            evicted = self._evict(
                limit, lambda each: each.host == host and each.unchanged_since <= cutoff and not each.is_responding
            )
        elif len(self._connections) >= self._limits.total or self._lacks_memory():
            limit = CONNECTIONS if len(self._connections) >= self._limits.total else MEMORY
            evicted = self._evict(
                limit,
                lambda each: (each.is_idle and each.unchanged_since <= cutoff) or self._by_host[each.host] > own + 1,
            )
            if not evicted and limit == MEMORY:  # this limit is low enough for a few event streams to fill it
                evicted = self._evict(limit, lambda each: each.unchanged_since <= cutoff)
        else:
            return ""
        if not evicted or limit == MEMORY:
            self._refusals[limit] += 1
        return "" if evicted else limit

    def _lacks_memory(self) -> bool:
        return len(self._connections) >= MINIMUM_CONNECTIONS and not self._memory.allows(SMALL_COST)

    async def _refuse_for_memory(self, client: ClientStream) -> bool:
        """End an open connection instead of reading its request, if memory is short. Returns whether it did."""
        if len(self._connections) <= MINIMUM_CONNECTIONS or self._memory.allows(SMALL_COST):
            return False
        self._refusals[MEMORY] += 1
        client.buffer.clear()
        if self._refusing < MAX_CONCURRENT_REFUSALS:  # a response takes memory too
            self._refusing += 1
            await self._refuse(client, REQUEST_REFUSED)
        client.abort()
        return True

    def _shed(self, excess: int) -> None:
        """End connections to free this many bytes, in the order of eviction, down to the minimum."""
        surplus = min(len(self._connections) - MINIMUM_CONNECTIONS, 1 + excess // SMALL_COST)
        found = (each for each in self._connections if each.is_evictable)
        for each in nsmallest(surplus, found, key=self._eviction_order):
            self._refusals[MEMORY] += 1
            self._close_for(MEMORY, each)

    def _evict(self, limit: str, is_candidate: Callable[[ClientStream], bool]) -> bool:
        """Close one candidate, but never one whose request may change something. Returns whether there was one."""
        found = [each for each in self._connections if is_candidate(each) and each.is_evictable]
        if found:
            self._close_for(limit, min(found, key=self._eviction_order))
        return bool(found)

    def _close_for(self, limit: str, client: ClientStream) -> None:
        """Evict a connection. A request that waits learns the limit, and when to return."""
        if not client.is_idle:
            client.eviction_response = closing_response(503, REFUSALS[limit], self._seconds_to_next_return())
        client.abort()

    def _seconds_to_next_return(self) -> int:
        now = trio.current_time()
        seconds = self._last_return_at + 1 / RETURNS_PER_SECOND - now
        seconds = min(max(seconds, MIN_RETURN_SECONDS), MAX_RETURN_SECONDS)
        self._last_return_at = now + seconds
        return round(seconds)

    def _eviction_order(self, client: ClientStream) -> tuple[int, bool, float]:
        """The host with the most connections first; of its connections the idle ones, and then the oldest."""
        return -self._by_host[client.host], not client.is_idle, client.unchanged_since

    async def _serve(self, client: ClientStream) -> None:
        try:
            with client.scope:
                if self._certificate is None:
                    await serve_http1(self._context, client)
                else:
                    await self._serve_https(client, self._certificate)
                await client.linger()
        except* Exception:
            log.exception("a connection failed", client=client.peer[0])
        finally:
            client.socket.close()
            self._connections.remove(client)
            self._by_host[client.host] -= 1
            if not self._by_host[client.host]:
                del self._by_host[client.host]
            if not self._connections:
                self._all_closed.set()

    async def _serve_https(self, client: ClientStream, certificate: ServerCertificate) -> None:
        try:
            # Until its first byte, a connection takes none of OpenSSL's memory. TCP probes send none.
            if (first := await client.socket.recv(1, socket.MSG_PEEK)) != TLS_HANDSHAKE:
                if first:
                    await client.write(closing_response(400, "This port serves HTTPS; use an https:// URL."))
                return
            protocol = await client.start_tls(certificate.context())
        except (OSError, trio.BrokenResourceError) as error:
            log.info("a TLS handshake failed", address=client.peer[0], reason=str(error.__cause__ or error))
            client.abort()
            return
        if protocol == "h2":
            await Http2Connection(self._context, client).serve()
        else:
            await serve_http1(self._context, client)

    async def _refuse(self, client: ClientStream, detail: str) -> None:
        try:
            await client.write(closing_response(503, detail))
            await client.linger()
        finally:
            client.socket.close()
            self._refusing -= 1
