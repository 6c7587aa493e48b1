"""An HTTP server that follows a script, byte by byte. It can do whatever a real API server should not.

Unlike `ApiServer`, it runs in the event loop of the test, so a script can wait on the test's clock.
"""

from __future__ import annotations

import json
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from typing import Any, Final

import trio

from slimjobs.core.orchestrators.kubernetes.api_server.api import Api, open_api
from tests.core.orchestrators.kubernetes.support.clients import access_to

CHUNKED: Final = b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nTransfer-Encoding: chunked\r\n\r\n"
SECONDS: Final = 20.0


class Exchange:
    """A request, and the connection for its response. `path` includes the query, `headers` have lower-case names."""

    def __init__(self, stream: trio.SocketStream, head: bytes) -> None:
        first, *others = head.decode().split("\r\n")
        self.method, self.path, _ = first.split(" ")
        self.headers = {name.lower(): value.strip() for name, _, value in (line.partition(":") for line in others)}
        self._stream = stream

    @property
    def connection(self) -> object:
        """An object that is the same for all requests on one connection."""
        return self._stream

    @property
    def watches(self) -> bool:
        return "watch=1" in self.path

    async def send(self, content: bytes) -> None:
        await self._stream.send_all(content)

    async def respond(self, status: int, body: object, *headers: str) -> None:
        """Send a complete response, with a JSON body unless it is bytes."""
        content = body if isinstance(body, bytes) else json.dumps(body).encode()
        lines = (f"HTTP/1.1 {status} Said", f"Content-Length: {len(content)}", *headers, "", "")
        await self._stream.send_all("\r\n".join(lines).encode() + content)

    async def chunk(self, content: bytes) -> None:
        """Send a chunk of a chunked body."""
        await self._stream.send_all(b"%x\r\n%s\r\n" % (len(content), content))

    async def send_event(self, kind: str, version: int, **more: Any) -> None:
        """Send a change of an object in a watch."""
        event = {"type": kind, "object": {"metadata": {"resourceVersion": str(version)}, **more}}
        await self.chunk(json.dumps(event).encode() + b"\n")

    async def until_closed(self) -> None:
        """Wait until the client closes the connection."""
        with trio.fail_after(SECONDS):
            while await self._stream.receive_some():
                pass


Script = Callable[[Exchange], Awaitable[None]]


class ScriptedServer:
    """The server. `requests`: all requests, in order. `open`: the number of connections."""

    def __init__(self, script: Script) -> None:
        self.script = script
        self.requests: list[Exchange] = []
        self.open = 0
        self._changed = trio.Event()

    async def serve(self, stream: trio.SocketStream) -> None:
        """Follow the script on one connection."""
        self.open += 1
        self._notify()
        try:
            while exchange := await self._next(stream):
                self.requests.append(exchange)
                self._notify()
                await self.script(self.requests[-1])
        except trio.BrokenResourceError, trio.ClosedResourceError:
            pass
        finally:
            self.open -= 1
            with trio.CancelScope(shield=True):
                await stream.aclose()
            self._notify()

    def _notify(self) -> None:
        self._changed.set()
        self._changed = trio.Event()

    async def _next(self, stream: trio.SocketStream) -> Exchange | None:
        """The next request; None at the end of the connection. Its body is read, but ignored."""
        received = b""
        while b"\r\n\r\n" not in received:
            chunk = await stream.receive_some()
            if not chunk:
                return None
            received += chunk
        head, _, body = received.partition(b"\r\n\r\n")
        exchange = Exchange(stream, head)
        while len(body) < int(exchange.headers.get("content-length", "0")):
            body += await stream.receive_some()
        return exchange

    async def until(self, holds: Callable[[], bool]) -> None:
        """Wait until this holds. It is checked whenever a connection begins or ends, and at every request."""
        with trio.fail_after(SECONDS):
            while not holds():
                await self._changed.wait()


@asynccontextmanager
async def scripted_server(script: Script) -> AsyncIterator[tuple[ScriptedServer, str]]:
    """Run the server while the block runs. Yields it and its address."""
    served = ScriptedServer(script)
    async with trio.open_nursery() as nursery:
        listeners = await nursery.start(partial(trio.serve_tcp, served.serve, 0, host="127.0.0.1"))
        port = listeners[0].socket.getsockname()[1]
        yield served, f"http://127.0.0.1:{port}"
        nursery.cancel_scope.cancel()


@asynccontextmanager
async def client_of(script: Script, directory: Path) -> AsyncIterator[tuple[ScriptedServer, Api]]:
    """The server, and a client that is connected to it."""
    async with scripted_server(script) as (served, address), open_api(access_to(address, directory)) as api:
        yield served, api
