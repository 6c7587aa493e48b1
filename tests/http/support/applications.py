"""Small ASGI applications behind the real server."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import trio
import trio.testing
from hypercorn.typing import ASGIFramework, ASGIReceiveCallable, ASGISendCallable, Scope

from slimjobs.http.server import ConnectionLimits, listen, port_of, serve
from tests.http.support.client import Client

HELLO = b"hello"
DEFAULT_LIMITS = ConnectionLimits()
TIMEOUT_SECONDS = 300.0  # more than any limit that a test waits for; most tests take milliseconds


async def hello(scope: Scope, receive: ASGIReceiveCallable, send: ASGISendCallable) -> None:
    """Read the whole request, then respond."""
    while (event := await receive())["type"] == "http.request" and event["more_body"]:
        pass
    await respond(send, HELLO)


async def respond(send: ASGISendCallable, body: bytes, *headers: tuple[bytes, bytes]) -> None:
    length = (b"content-length", str(len(body)).encode())
    await send({"type": "http.response.start", "status": 200, "headers": [length, *headers]})
    await send({"type": "http.response.body", "body": body, "more_body": False})


@asynccontextmanager
async def serving(app: ASGIFramework, limits: ConnectionLimits = DEFAULT_LIMITS) -> AsyncIterator[Client]:
    stop = trio.Event()
    listeners = await listen("127.0.0.1", 0)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(serve, app, listeners, limits, stop)
        try:
            with trio.fail_after(TIMEOUT_SECONDS):
                yield Client(port_of(listeners), stop)
        finally:
            stop.set()


async def fails_midway(scope: Scope, receive: ASGIReceiveCallable, send: ASGISendCallable) -> None:
    """Stream one part. Then fail, unless the path is /whole."""
    await send({"type": "http.response.start", "status": 200, "headers": []})
    await send({"type": "http.response.body", "body": HELLO, "more_body": True})
    if scope["path"] != "/whole":
        raise RuntimeError("midway")
    await send({"type": "http.response.body", "body": b"", "more_body": False})


async def endless(scope: Scope, receive: ASGIReceiveCallable, send: ASGISendCallable) -> None:
    await send({"type": "http.response.start", "status": 200, "headers": []})
    while True:
        await send({"type": "http.response.body", "body": bytes(65536), "more_body": True})
