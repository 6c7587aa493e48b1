"""One connection to the API server: HTTP by h11, in the node's only thread. `client.py` pools them.

The official client, which uses urllib3 in threads, takes twice the processor time for a request.
"""

from __future__ import annotations

import ssl
from typing import Final, NamedTuple

import h11
import trio

from slimjobs.core.orchestrators.kubernetes.api_server.tls import TlsStream

Headers = list[tuple[str, str]]

CHUNK_BYTES: Final = 96 << 10
"""The most that is read from the socket at once."""

CONNECTION_ERRORS: Final = (OSError, trio.BrokenResourceError, trio.ClosedResourceError, h11.ProtocolError)
"""The errors that mean that a connection cannot be made, or cannot be used any more."""


class Target(NamedTuple):
    """The destination of a connection. Uses TLS if there is a context for it, and a proxy if one is named.

    `prefix` precedes every path there.
    """

    host: str
    port: int
    prefix: str
    tls: ssl.SSLContext | None
    tls_name: str
    proxy: tuple[str, int] | None = None
    proxy_headers: tuple[tuple[str, str], ...] = ()

    @property
    def authority(self) -> str:
        """Host and port, as in a header."""
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


class ApiConnection:
    """An HTTP connection that sends one request after another.

    Every method may raise `CONNECTION_ERRORS`. After such an error, or a cancellation, the caller must close it.
    """

    def __init__(self, stream: trio.SocketStream | TlsStream, socket: trio.SocketStream) -> None:
        self._stream = stream
        self._socket = socket.socket
        self._http = h11.Connection(h11.CLIENT)

    async def request(self, method: str, target: str, headers: Headers, body: bytes = b"") -> h11.Response:
        """Send a request, and return the head of its response."""
        content = self._http.send(h11.Request(method=method, target=target, headers=headers)) or b""
        if body:
            content += self._http.send(h11.Data(body)) or b""
        content += self._http.send(h11.EndOfMessage()) or b""
        await self._stream.send_all(content)
        while not isinstance(event := self._http.next_event(), h11.Response):
            if event is h11.NEED_DATA:
                await self._receive()
        return event

    async def read(self, max_bytes: int = CHUNK_BYTES) -> bytes:
        """The part of the response's body that has arrived, as soon as there is some. Empty at the end.

        `max_bytes` limits each read from the socket.
        """
        chunks: list[bytes] = []
        while self._http.their_state is h11.SEND_BODY:
            event = self._http.next_event()
            if isinstance(event, h11.Data):
                chunks.append(event.data)
            elif event is h11.NEED_DATA and chunks:
                break
            elif event is h11.NEED_DATA:
                await self._receive(max_bytes)
        return b"".join(chunks)

    @property
    def is_reusable(self) -> bool:
        """Whether it can take another request: the previous response was complete, and the connection is still open."""
        if self._http.states == {h11.CLIENT: h11.DONE, h11.SERVER: h11.DONE}:
            self._http.start_next_cycle()
        is_idle = self._http.states == {h11.CLIENT: h11.IDLE, h11.SERVER: h11.IDLE}
        is_idle &= not self._http.trailing_data[0]  # unsolicited data would be mistaken for the next response
        return is_idle and self._socket.fileno() >= 0 and not self._socket.is_readable()

    def close(self) -> None:
        """Close it at once. A task that waits for data gets `ClosedResourceError`."""
        self._socket.close()

    async def _receive(self, max_bytes: int = CHUNK_BYTES) -> None:
        self._http.receive_data(bytes(await self._stream.receive_some(max_bytes)))


async def connect(target: Target) -> ApiConnection:
    """Make a connection, including its handshakes. Raises `CONNECTION_ERRORS`."""
    host, port = target.proxy or (target.host, target.port)
    socket = await trio.open_tcp_stream(host, port)
    try:
        if target.proxy is not None:
            await _open_tunnel(socket, target)
        if target.tls is None:
            return ApiConnection(socket, socket)
        stream = TlsStream(socket, target.tls, target.tls_name)
        await stream.do_handshake()
        return ApiConnection(stream, socket)
    except BaseException:
        socket.socket.close()
        raise


async def _open_tunnel(socket: trio.SocketStream, target: Target) -> None:
    """Ask the proxy for a tunnel (RFC 9110 §9.3.6)."""
    headers = [("Host", target.authority), *target.proxy_headers]
    response = await ApiConnection(socket, socket).request("CONNECT", target.authority, headers)
    if not 200 <= response.status_code < 300:
        raise ConnectionRefusedError(f"the proxy responded with status {response.status_code}")
