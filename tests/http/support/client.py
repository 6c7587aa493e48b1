"""A minimal client over a real socket: it sends bytes and parses one response."""

from __future__ import annotations

import json
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from ipaddress import ip_network
from itertools import count
from typing import Any, Final

import h11
import trio

from slimjobs.core.node.service import NodeService
from slimjobs.core.node.stalls import StallDetector
from slimjobs.core.ports import Authenticator
from slimjobs.http.application import create_app
from slimjobs.http.context import ApiSettings
from slimjobs.http.metrics.process import ProcessMetrics
from slimjobs.http.server import listen, port_of, serve
from tests.http.openapi.support.conformance import check_response

NONE: Final[Mapping[str, str]] = {}
LOOPBACK = (ip_network("127.0.0.0/8"),)
TRUSTING = ApiSettings(trusted_networks=(ip_network("127.0.0.1/32"),))

_numbers = count()


def unshared():
    """Headers that make a read differ from all others, so that it gets a response of its own."""
    return {"accept": f"application/json, x/{next(_numbers)}"}


@dataclass
class Response:
    """A response. Header names are lower case, except in `names_as_sent`."""

    status: int
    headers: Mapping[str, str]
    body: bytes
    names_as_sent: tuple[bytes, ...] = field(default=(), compare=False)

    @property
    def json(self) -> Any:
        return json.loads(self.body)


class Client:
    """Sends requests to one server, each on its own connection, from a loopback address.

    If it is `validated`, every response must conform to the OpenAPI document.
    """

    def __init__(self, port: int, stop: trio.Event, *, validated: bool = False, address: str = "127.0.0.1") -> None:
        self.validated = validated
        self.address = address
        self.port = port
        self.stop = stop

    async def connect(self) -> trio.SocketStream:
        return await trio.open_tcp_stream("127.0.0.1", self.port, local_address=self.address)

    async def request(
        self, method: str, target: str, body: bytes = b"", *, chunked: bool = False, headers: Mapping[str, str] = NONE
    ) -> Response:
        async with await self.connect() as stream:
            response = await exchange(stream, method, target, body, chunked=chunked, headers=headers)
        if self.validated:
            check_response(method, target, response.status, response.headers, response.body)
        return response

    async def get(self, target: str, headers: Mapping[str, str] = NONE) -> Response:
        return await self.request("GET", target, headers=headers)

    async def post(
        self, target: str, body: bytes | Any = b"", *, chunked: bool = False, headers: Mapping[str, str] = NONE
    ) -> Response:
        content = body if isinstance(body, bytes) else json.dumps(body).encode()
        return await self.request("POST", target, content, chunked=chunked, headers=headers)

    async def delete(self, target: str, headers: Mapping[str, str] = NONE) -> Response:
        return await self.request("DELETE", target, headers=headers)


async def exchange(
    stream: trio.SocketStream,
    method: str,
    target: str,
    body: bytes = b"",
    *,
    chunked: bool = False,
    headers: Mapping[str, str] = NONE,
) -> Response:
    """Send a request on a connection that stays open. Returns its response."""
    connection = h11.Connection(h11.CLIENT)
    framing = (b"transfer-encoding", b"chunked") if chunked else (b"content-length", str(len(body)).encode())
    named = [(name.encode(), value.encode("latin-1")) for name, value in headers.items()]
    request = h11.Request(method=method, target=target, headers=[(b"host", b"test"), framing, *named])
    await stream.send_all(connection.send(request) or b"")
    if body:
        await stream.send_all(connection.send(h11.Data(data=body)) or b"")
    await stream.send_all(connection.send(h11.EndOfMessage()) or b"")
    return await read_response(stream, connection)


async def read_response(stream: trio.SocketStream, connection: h11.Connection) -> Response:
    head, content = None, b""
    while True:
        event = connection.next_event()
        if event is h11.NEED_DATA:
            connection.receive_data(await stream.receive_some(65536))
        elif isinstance(event, h11.Response):
            head = event
        elif isinstance(event, h11.Data):
            content += bytes(event.data)
        elif isinstance(event, h11.EndOfMessage):
            assert head is not None
            names = tuple(name for name, _ in head.headers.raw_items())
            return Response(head.status_code, {n.decode(): v.decode() for n, v in head.headers}, content, names)
        else:
            assert isinstance(event, h11.InformationalResponse), event


async def until_closed(stream: trio.SocketStream) -> bytes:
    """Everything that the server sends before the connection ends."""
    received = b""
    try:
        while chunk := await stream.receive_some():
            received += chunk
    except trio.BrokenResourceError:
        pass
    return received


@asynccontextmanager
async def running(
    service: NodeService,
    settings: ApiSettings,
    metrics: ProcessMetrics | None = None,
    authenticator: Authenticator | None = None,
    stalls: StallDetector | None = None,
) -> AsyncIterator[Client]:
    """The real server on a free loopback port, with the real application in front of this service."""
    stop = trio.Event()
    listeners = await listen("127.0.0.1", 0)
    async with trio.open_nursery() as nursery:
        metrics = metrics or ProcessMetrics()
        app = create_app(service, settings, stop, metrics, authenticator)
        nursery.start_soon(serve, app, listeners, settings.connections, stop, metrics, None, stalls)
        try:
            yield Client(port_of(listeners), stop, validated=True)
        finally:
            stop.set()
