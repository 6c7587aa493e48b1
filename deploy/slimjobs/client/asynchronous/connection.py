"""One HTTP/1.1 connection, on h11 and AnyIO.

The transport must know whether a request may have been sent, and must choose which requests get a new connection. So
this uses h11 itself, and not a client library with its own pool.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from email.message import Message

import anyio
import h11
from anyio.abc import ByteStream, SocketAttribute
from anyio.streams.tls import TLSStream

from ..connector import Connector, tls_context, token_headers
from ..errors import InvalidArgument
from ..transport import BLOCK_BYTES, NodeAddress, OutgoingRequest, is_open_and_silent


class AsyncConnection:
    """A connection to a node. Its methods raise `OSError`."""

    def __init__(self, node: NodeAddress, connector: Connector) -> None:
        self.node, self._connector = node, connector
        self._http = h11.Connection(h11.CLIENT, max_incomplete_event_size=BLOCK_BYTES)
        self._stream: ByteStream | None = None
        self._timeout: float | None = None

    async def connect(self, timeout: float) -> None:
        with _within(timeout):
            try:
                self._stream = await anyio.connect_tcp(self.node.host, self.node.port)
            except OSError as error:
                raise _connect_error(error) from None
        if self.node.secure:
            context = tls_context(self._connector)
            with _within(timeout):
                self._stream = await TLSStream.wrap(
                    self._stream, hostname=self.node.host, ssl_context=context, standard_compatible=False
                )

    def credentials(self) -> Mapping[str, str]:
        return token_headers(self._connector)

    async def send(self, request: OutgoingRequest, headers: Mapping[str, str]) -> tuple[int, Message]:
        """Send a request, and return the status and the headers of its response."""
        assert self._stream is not None
        if self._http.our_state is h11.DONE:
            self._http.start_next_cycle()
        self._timeout = request.timeout
        # A proxy may refuse a large body and close the connection before all is sent. Its response says why.
        with suppress(ConnectionError), _within(self._timeout):
            await self._stream.send(self._encode(request, headers))
        while not isinstance(response := await self._next_event(), h11.Response):
            pass  # such as 100 Continue
        received = Message()
        for name, value in response.headers.raw_items():
            received[name.decode("latin-1")] = value.decode("latin-1")
        return response.status_code, received

    async def read(self) -> bytes:
        """The next block of the response's body; empty at its end."""
        if self._http.their_state is h11.SEND_BODY and isinstance(event := await self._next_event(), h11.Data):
            return bytes(event.data)
        return b""

    def remove_timeout(self) -> None:
        """Let the rest of this response be silent for any time."""
        self._timeout = None

    def is_reusable(self) -> bool:
        if self._stream is None or self._http.their_state is not h11.DONE or any(self._http.trailing_data):
            return False
        return is_open_and_silent(self._stream.extra(SocketAttribute.raw_socket))

    async def aclose(self) -> None:
        if self._stream is not None:
            await anyio.aclose_forcefully(self._stream)

    def _encode(self, request: OutgoingRequest, headers: Mapping[str, str]) -> bytes:
        """The request, with the headers that `http.client` would add."""
        node, content = self.node, request.content or b""
        host = f"[{node.host.partition('%')[0]}]" if ":" in node.host else node.host.encode("idna").decode()
        added = {
            "Host": host if node.port == node.default_port else f"{host}:{node.port}",
            "Accept-Encoding": "identity",
        }
        if content or request.method in ("POST", "PUT", "PATCH"):
            added["Content-Length"] = str(len(content))
        fields = {name.lower(): (name, value.strip()) for name, value in (*added.items(), *headers.items())}
        try:
            head = h11.Request(
                method=request.method, target=node.path + request.path or "/", headers=[*fields.values()]
            )
            return self._http.send(head) + self._http.send(h11.Data(content)) + self._http.send(h11.EndOfMessage())
        except h11.LocalProtocolError as error:
            raise InvalidArgument("the request", f"is not valid HTTP: {error}") from None

    async def _next_event(self) -> object:
        assert self._stream is not None
        with _within(self._timeout):
            while (event := self._http.next_event()) is h11.NEED_DATA:
                data = await anext(self._stream, b"")
                if not data and self._http.their_state is h11.SEND_RESPONSE:
                    raise ConnectionError("the connection was closed without a response")
                self._http.receive_data(data)
        return event


@contextmanager
def _within(seconds: float | None) -> Iterator[None]:
    """Limit the time of a block, and raise the libraries' errors as `OSError`."""
    try:
        with anyio.fail_after(seconds):
            yield
    except TimeoutError:
        raise TimeoutError("timed out") from None
    except (anyio.BrokenResourceError, anyio.ClosedResourceError, anyio.EndOfStream, h11.RemoteProtocolError) as error:
        raise ConnectionError(str(error) or str(error.__cause__ or "the connection was closed")) from error


def _connect_error(error: OSError) -> OSError:
    """Why the host's last address failed. AnyIO's own error says only that all of them did."""
    cause = error.__cause__
    last = cause.exceptions[-1] if isinstance(cause, ExceptionGroup) else cause
    return OSError(last.errno, os.strerror(last.errno)) if isinstance(last, OSError) and last.errno else error
