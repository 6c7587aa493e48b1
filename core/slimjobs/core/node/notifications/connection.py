"""One connection to a receiver: HTTP/1.1 by h11, in the event loop, so that a cancellation ends it at once.

A receiver is not trusted. A node uses only the status and `Retry-After` of its response, and reads at most
`MAX_RESPONSE_BYTES`. A redirect is a status like any other.

Through a proxy, HTTPS takes a tunnel, so the proxy learns only the host and the certificate is still the receiver's.
Plain HTTP is sent to the proxy with the whole URL, since proxies usually allow tunnels only to port 443.

Mail shares the way to connect, the trusted certificates and the texts of failures.
"""

from __future__ import annotations

import math
import os
import re
import socket
import ssl
from contextlib import suppress
from functools import cache
from typing import Final

import h11
import trio

from slimjobs.core.node.notifications.endpoints import Endpoint, Proxy, WebhookError
from slimjobs.core.node.notifications.proxies import is_cluster_name

MAX_RESPONSE_BYTES: Final = 32 << 10
_READ_BYTES: Final = 4 << 10
_KEPT_BODY_BYTES: Final = 1 << 10

BODY_SECONDS: Final = 0.25
"""How long to wait for the rest of a response, which is read so that the connection can be used again."""

ADDRESS_SECONDS: Final = 2.0
"""How long to wait for a connection to one address, if the host has further addresses to try."""

MIN_HASHED_CERTIFICATES: Final = 50
"""A directory with fewer certificates probably lacks the public authorities, so the system's bundle is loaded too."""

PROXY_LOGIN_STATUS: Final = 407

CONNECTION_ERRORS: Final = (OSError, ValueError, trio.BrokenResourceError, h11.ProtocolError)


class ReceiverConnection:
    """Takes one request after another, while it `is_reusable`. `forwarder` is the proxy that reads them, if any."""

    def __init__(self, stream: trio.abc.Stream, tcp: trio.socket.SocketType, forwarder: Proxy | None = None) -> None:
        self.forwarder = forwarder
        self._stream = stream
        self._tcp = tcp
        self._http = h11.Connection(h11.CLIENT)
        self._received = 0
        self.body = b""
        """The beginning of the last response's body, once `is_reusable` has read it."""

    async def post(self, endpoint: Endpoint, headers: list[tuple[str, str]], body: bytes) -> h11.Response:
        """Returns the head of the response. Raises `CONNECTION_ERRORS`."""
        own = [("Host", endpoint.authority), ("Content-Length", str(len(body))), *endpoint.headers]
        target = endpoint.target
        if self.forwarder is not None:
            target = f"http://{endpoint.authority}{target}"
            own += self.forwarder.headers
        return await self.exchange(h11.Request(method="POST", target=target, headers=own + headers), h11.Data(body))

    async def exchange(self, *request: h11.Request | h11.Data) -> h11.Response:
        """Send a request and its body. Returns the head of the response. Raises `CONNECTION_ERRORS`."""
        events = (*request, h11.EndOfMessage())
        self._received, self.body = 0, b""
        await self._stream.send_all(b"".join(self._http.send(event) or b"" for event in events))
        while not isinstance(event := await self._next_event(), h11.Response):
            pass
        return event

    async def is_reusable(self) -> bool:
        """Read the body of the response. False if it is long or slow, or if the receiver closes the connection."""
        with trio.move_on_after(BODY_SECONDS), suppress(*CONNECTION_ERRORS):
            while self._http.their_state is h11.SEND_BODY:
                if isinstance(event := await self._next_event(), h11.Data):
                    self.body = (self.body + event.data)[:_KEPT_BODY_BYTES]
        if self._http.states != {h11.CLIENT: h11.DONE, h11.SERVER: h11.DONE} or self._http.trailing_data[0]:
            return False
        self._http.start_next_cycle()
        return True

    def close(self) -> None:
        """Close it without waiting for the receiver."""
        self._tcp.close()

    async def _next_event(self) -> object:
        while (event := self._http.next_event()) is h11.NEED_DATA:
            if self._received >= MAX_RESPONSE_BYTES:
                raise h11.RemoteProtocolError("too long")
            content = await self._stream.receive_some(_READ_BYTES)
            if not content:
                raise trio.BrokenResourceError
            self._received += len(content)
            self._http.receive_data(bytes(content))
        return event


async def connect(endpoint: Endpoint, thread: trio.CapacityLimiter) -> ReceiverConnection:
    """Raises `CONNECTION_ERRORS`, and `WebhookError` if the proxy is the cause."""
    proxy = endpoint.proxy
    if proxy is None or await trio.to_thread.run_sync(
        is_cluster_name, endpoint.host, abandon_on_cancel=True, limiter=thread
    ):
        tcp, tls = await open_socket(endpoint.host, endpoint.port, endpoint.is_tls, thread)
        return ReceiverConnection(_secured(trio.SocketStream(tcp), tls, endpoint.host), tcp)
    try:
        return await _connect_through(proxy, endpoint, thread)
    except CONNECTION_ERRORS as error:
        raise WebhookError(f"{proxy} cannot be used: {describe_failure(error)}") from None


async def _connect_through(proxy: Proxy, endpoint: Endpoint, thread: trio.CapacityLimiter) -> ReceiverConnection:
    tcp, tls = await open_socket(proxy.host, proxy.port, proxy.is_tls or endpoint.is_tls, thread)
    try:
        stream = _secured(trio.SocketStream(tcp), tls if proxy.is_tls else None, proxy.host)
        if isinstance(stream, trio.SSLStream):
            await stream.do_handshake()
        if not endpoint.is_tls:
            return ReceiverConnection(stream, tcp, proxy)
        host = f"[{endpoint.host}]" if ":" in endpoint.host else endpoint.host
        target = f"{host}:{endpoint.port}"
        request = h11.Request(method="CONNECT", target=target, headers=[("Host", target), *proxy.headers])
        response = await ReceiverConnection(stream, tcp).exchange(request)
        if not 200 <= response.status_code < 300:
            raise WebhookError(describe_refusal(proxy, response.status_code))
        return ReceiverConnection(_secured(stream, tls, endpoint.host), tcp)
    except BaseException:
        tcp.close()
        raise


def _secured(stream: trio.abc.Stream, tls: ssl.SSLContext | None, host: str) -> trio.abc.Stream:
    """The first request makes the handshake."""
    return stream if tls is None else trio.SSLStream(stream, tls, server_hostname=host.encode(), https_compatible=True)


def describe_refusal(proxy: Proxy, status: int) -> str:
    """Describe a status that is the proxy's own."""
    if status in (401, PROXY_LOGIN_STATUS):
        hint = "it does not accept the user and password" if proxy.authorization else "it needs a user and password"
    else:
        hint = "it cannot reach the webhook's host" if status >= 500 else "let it allow the webhook's host and port"
    return f"{proxy} refused the request with status {status}; {hint}"


async def open_socket(
    host: str, port: int, needs_tls: bool, thread: trio.CapacityLimiter
) -> tuple[trio.socket.SocketType, ssl.SSLContext | None]:
    """A connected socket, and if needed the context that verifies servers. Raises `CONNECTION_ERRORS`.

    Resolving the name and loading certificates block. They run in this webhook's own `thread`, so they delay no other
    webhook.
    """

    def prepare() -> tuple[list[tuple[int, tuple[object, ...]]], ssl.SSLContext | None]:
        found = socket.getaddrinfo(host.encode(), port, type=socket.SOCK_STREAM)  # text would load the IDNA codec
        return [(each[0], each[4]) for each in found], _tls_context() if needs_tls else None

    addresses, tls = await trio.to_thread.run_sync(prepare, abandon_on_cancel=True, limiter=thread)
    while True:
        family, address = addresses.pop(0)
        tcp = None
        try:
            tcp = trio.socket.socket(family, socket.SOCK_STREAM)
            with trio.fail_after(ADDRESS_SECONDS if addresses else math.inf):
                await tcp.connect(address)
            return tcp, tls
        except BaseException as error:
            if tcp is not None:
                tcp.close()
            if not addresses or not isinstance(error, OSError | trio.TooSlowError):
                raise


# OpenSSL parses all certificates of a bundle, but of a hashed directory only those that a handshake needs.
@cache
def _tls_context() -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    paths = ssl.get_default_verify_paths()
    names = os.listdir(paths.capath) if paths.capath else []
    if sum(name.endswith(".0") for name in names) < MIN_HASHED_CERTIFICATES:
        context.load_default_certs()
    else:
        is_own_file = paths.openssl_cafile_env in os.environ
        context.load_verify_locations(paths.cafile if is_own_file else None, paths.capath)
    return context


def describe_failure(error: BaseException) -> str:
    """Describe one of `CONNECTION_ERRORS` in fixed words. Its own text may quote the URL or the response."""
    cause = error.__cause__ if isinstance(error, trio.BrokenResourceError) else error
    if isinstance(cause, ssl.SSLCertVerificationError):
        reason = re.sub(r",? [^,]*'.*", "", cause.verify_message)  # a mismatch quotes the host
        return f"its certificate was rejected: {reason}"
    if isinstance(cause, ssl.SSLError):
        return f"TLS failed: {getattr(cause, 'reason', None) or 'the connection was closed'}"
    if isinstance(cause, socket.gaierror | ValueError):
        return "its host name cannot be resolved"
    if isinstance(cause, OSError) and cause.errno:
        return f"the connection failed: {os.strerror(cause.errno)}"
    if isinstance(cause, h11.ProtocolError):
        return "its response is not valid HTTP, or has too many headers"
    return "it closed the connection without a response"
