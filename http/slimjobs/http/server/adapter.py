"""Serves HTTP/1 on a `ClientStream`, and runs the application on each request of either protocol.

Hypercorn's own `TCPServer` writes under a shield without a time limit, and drops a request when its client half-closes.
So its protocol classes are driven from here. They are not public API: pyproject.toml pins the version, and
tests/http/server/test_hypercorn_internals.py lists what is relied on.

An idle HTTP/1 connection has no parser and no Hypercorn objects. Each request gets a new `HTTPStream`, and runs in the
connection's task: the body is read from the socket only when the application asks for it.
"""

from __future__ import annotations

import re
import sys
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Final, NamedTuple

import structlog
import trio
from hypercorn.app_wrappers import ASGIWrapper
from hypercorn.config import Config
from hypercorn.protocol.events import Body, EndBody, Event, Request, Response
from hypercorn.protocol.http_stream import HTTPStream
from hypercorn.trio.task_group import TaskGroup
from hypercorn.trio.worker_context import WorkerContext
from hypercorn.typing import (
    AppWrapper,
    ASGIFramework,
    ASGIReceiveEvent,
    ASGISendEvent,
    ConnectionState,
    HTTPResponseStartEvent,
    Scope,
)

from slimjobs.core.node.stalls import StallDetector
from slimjobs.core.ports import OutputMissing
from slimjobs.http.problems import DETAILS
from slimjobs.http.server.budgets import SHORT_BYTES, ResponseBudget
from slimjobs.http.server.client_stream import CLIENT_STREAM, WRITE_BYTES, ClientStream
from slimjobs.http.server.request_body import body_of
from slimjobs.http.server.request_head import HEAD_BYTES, InvalidRequest, RequestHead, head_length, parse_head
from slimjobs.http.server.response_encoder import ResponseEncoder, closing_response, continue_response

HEAD_SECONDS: Final = 75.0  # from the first byte of a head to its last, however long the keep-alive timeout is
EVICTION_WRITE_SECONDS: Final = 0.5  # an evicted client that does not read must not keep its connection
SAFE_METHODS: Final = frozenset({"GET", "HEAD", "OPTIONS"})
_WITH_BODY: Final = frozenset({"POST", "PUT", "PATCH"})
# Short heads that are read even while memory is short. The application bounds how many of these it serves.
_ESSENTIAL: Final = re.compile(
    rb"(?:GET /(?:health|ready|metrics)[ ?]|DELETE /|POST /runs/(?:\w{16}/)?(?:cancel|delete)[ ?]).{0,1000}", re.DOTALL
)

IS_LATE: Final = "slimjobs.is_late"
"""The key of a function in the `state` of a request's ASGI scope. See `RequestContext.is_late`."""

HAS_WHOLE_BODY: Final = "slimjobs.has_whole_body"
"""The key there that says whether the whole body had arrived when the application was called."""

CONFIG: Final = Config.from_mapping(
    errorlog=None,
    include_server_header=False,
    keep_alive_max_requests=sys.maxsize,
    h2_max_concurrent_streams=100,
    h2_max_header_list_size=HEAD_BYTES,
)
WORKER: Final = WorkerContext(max_requests=None)
_STREAM_ID: Final = 1  # Hypercorn's events need one, although HTTP/1 has no streams
_END_OF_BODY: Final = EndBody(_STREAM_ID)

log: structlog.typing.FilteringBoundLogger = structlog.get_logger("slimjobs.http")


class ServerContext(NamedTuple):
    """What all connections share. Each HTTP/2 stream but a connection's first takes one of the `extra_streams`."""

    app: ASGIFramework
    responses: ResponseBudget
    extra_streams: trio.Semaphore
    refuse_for_memory: Callable[[ClientStream], Awaitable[bool]]
    stalls: StallDetector | None


class AsgiRequest(TaskGroup, ABC):
    """One request, between Hypercorn and the application.

    Hypercorn is given it as the task group that starts the application. The body is buffered here until `receive`
    takes it. Hypercorn's own queue would block forever once the application stops reading.
    """

    def __init__(self, context: ServerContext, client: ClientStream, cancel_scope: trio.CancelScope) -> None:
        super().__init__()
        self._context, self._client = context, client
        self.cancel_scope = cancel_scope
        self._body = bytearray()
        self._is_reading = self._has_whole_body = self._body_delivered = self._is_disconnected = False
        self._is_last_part = self.is_responding = self.is_complete = False

    async def spawn_app(
        self, app: AppWrapper, config: Config, scope: Scope, send: Callable[[ASGISendEvent | None], Awaitable[None]]
    ) -> Callable[[ASGIReceiveEvent], Awaitable[None]]:
        """Hypercorn has made the scope. Returns the function to which it passes the body."""
        assert scope["type"] == "http"
        self._scope, self._send = scope, send
        scope["state"][CLIENT_STREAM] = self._client
        self._client.add_request(self)
        return self._put

    @property
    def is_safe_to_drop(self) -> bool:
        """True for methods that only read, and for a request whose handler still waits for the body."""
        waits_for_body = self._is_reading and not self._has_whole_body and not self.is_responding
        return self._scope["method"] in SAFE_METHODS or (self._scope["method"] in _WITH_BODY and waits_for_body)

    async def run_app(self) -> None:
        """Run the application and log its errors. `is_complete` then tells whether the response was sent whole."""
        self._scope["state"][IS_LATE] = partial(self._is_late, trio.current_time())
        self._scope["state"][HAS_WHOLE_BODY] = self._has_whole_body
        try:
            if not self._is_disconnected:
                await self._context.app(self._scope, self.receive, self.send)
        except* OutputMissing as group:
            error: BaseException = group
            while isinstance(error, BaseExceptionGroup):
                error = error.exceptions[0]
            log.info("an output was cut off", path=self._scope["path"], reason=str(error))
        except* Exception:
            log.exception("a request failed", path=self._scope["path"])
        finally:
            self._context.responses.release(self._abort)
            del self._send, self._scope["state"][IS_LATE]  # breaks reference cycles

    async def _is_late(self, read_at: float) -> bool:
        stalls = self._context.stalls
        return stalls is not None and stalls.may_have_delayed(read_at) and await self._has_input_ended()

    async def receive(self) -> ASGIReceiveEvent:
        """The body that has arrived since the last call. After all of it, waits for the client to disconnect."""
        self._is_reading = True
        while not self._is_disconnected:
            if self._body or self._has_whole_body != self._body_delivered:
                body, self._body_delivered = bytes(self._body), self._has_whole_body
                self._body.clear()
                return {"type": "http.request", "body": body, "more_body": not self._has_whole_body}
            await self._wait_for_input()
        return {"type": "http.disconnect"}

    async def send(self, event: ASGISendEvent) -> None:
        """Send a part of the response, and wait until the client has accepted it."""
        if self._is_disconnected:
            self.cancel_scope.cancel()
            await trio.lowlevel.checkpoint()
        elif event["type"] == "http.response.start":
            await self._start_response(event)
            self.is_responding = True
        elif event["type"] == "http.response.body":
            body, responses = event["body"], self._context.responses
            # Shorter chunks of a stream count too. They keep coming until the socket's buffer is full, and then one of
            # them is stuck.
            is_counted = len(body) > (SHORT_BYTES if event["more_body"] else WRITE_BYTES)
            for start in range(0, len(body) or 1, WRITE_BYTES):
                if is_counted:
                    responses.hold(self._abort, body, trio.current_time())
                self._is_last_part = not event["more_body"] and start + WRITE_BYTES >= len(body)
                part = body[start : start + WRITE_BYTES]
                await self._send_part({"type": "http.response.body", "body": part, "more_body": not self._is_last_part})
                if not self._is_last_part:
                    await trio.lowlevel.checkpoint()  # for HEAD nothing is written, so nothing else would yield
            await trio.lowlevel.checkpoint_if_cancelled()  # a failed write has cancelled the request
            responses.release(self._abort)
            self.is_complete = self._is_last_part

    # Hypercorn also reports a disconnect after the last part. Quart would then cancel the task that writes it.
    async def _put(self, event: ASGIReceiveEvent) -> None:
        if event["type"] == "http.request":
            self._body += event["body"]
            self._has_whole_body = not event["more_body"]
        elif not self._is_last_part:
            self._is_disconnected = True

    def _abort(self) -> None:
        log.info("aborted an unread response to free memory", address=self._client.peer[0])
        self.cancel_scope.cancel()

    @abstractmethod
    async def _start_response(self, event: HTTPResponseStartEvent) -> None:
        """Pass the head of the response to Hypercorn."""

    @abstractmethod
    async def _has_input_ended(self) -> bool:
        """Whether the client has given up on this request, or at least has closed the sending side."""

    @abstractmethod
    async def _wait_for_input(self) -> None:
        """Wait until `_put` may have been called."""

    @abstractmethod
    async def _send_part(self, event: ASGISendEvent) -> None:
        """Pass a part of the body to Hypercorn, and wait until it is written. On a timeout, cancel the request."""


async def serve_http1(context: ServerContext, client: ClientStream) -> None:
    """Serve one request after another, until the connection is to be closed.

    Other tasks run before each request, even if the request itself never waits: `fill` always yields.
    """
    try:
        while not client.is_closing:
            while not (length := head_length(client.buffer)):
                if client.buffer:
                    client.expect_request_within(HEAD_SECONDS)
                if not await client.fill():
                    return
                # Checked here, since all connections may send at once, long before any could be shed.
                if not _ESSENTIAL.fullmatch(client.buffer) and await context.refuse_for_memory(client):
                    return
            await trio.lowlevel.checkpoint_if_cancelled()  # an evicted client would never learn the outcome
            if not await _Http1Request(context, client, parse_head(client.take(length))).serve():
                return
            if client.buffer:  # a pipelined request needs no `fill`
                await trio.lowlevel.checkpoint()
    except InvalidRequest as error:
        await _reject(client, error.status, str(error))


async def _reject(client: ClientStream, status: int, reason: str) -> None:
    log.info("received an invalid request", status=status, reason=reason, address=client.peer[0])
    await client.write(closing_response(status, reason))


class _Http1Request(AsgiRequest):
    """Passes one request to Hypercorn's `HTTPStream`, and writes the response that the stream passes back."""

    def __init__(self, context: ServerContext, client: ClientStream, head: RequestHead) -> None:
        super().__init__(context, client, client.scope)
        self._head = head
        self._decoder = body_of(head)
        self._rejection: tuple[int, str] | None = None  # the status and the reason, if the body is invalid
        self._output: list[bytes] = []
        self._stream = HTTPStream(
            ASGIWrapper(context.app),
            CONFIG,
            WORKER,
            self,
            client.is_secure,
            client.peer,
            client.local,
            self._on_event,
            _STREAM_ID,
        )

    async def serve(self) -> bool:
        """Serve the request. Returns whether another may follow."""
        client, head = self._client, self._head
        try:
            await self._begin()
            await self.run_app()
            if self.is_complete:
                if head.version == "1.0":
                    client.reset_on_close(False)
            elif self._rejection and not self.is_responding:
                await _reject(client, *self._rejection)
            elif not (self.is_responding or self._is_disconnected):
                await client.write(closing_response(500, DETAILS[500]))
            elif head.version == "1.0":
                client.abort()
            return self.is_complete and head.keeps_alive
        finally:
            if client.requests:
                client.remove_request(self)
                if client.eviction_response and head.method == "GET" and not self.is_responding:
                    with trio.move_on_after(EVICTION_WRITE_SECONDS, shield=True):
                        await client.write(client.eviction_response)
            del self._stream  # a reference cycle, which would keep evicted requests in memory

    async def _begin(self) -> None:
        """Pass the head to Hypercorn, with the part of the body that has already arrived."""
        head = self._head
        await self._stream.handle(
            Request(_STREAM_ID, head.headers, head.version, head.method, head.target, ConnectionState({}))
        )
        if head.expects_continue:
            await self._client.write(continue_response())
        if self._decoder.is_complete:
            await self._stream.handle(_END_OF_BODY)
        elif self._client.buffer:
            await self._parse_body()  # so that the connection survives a response that ignores a short body

    async def _has_input_ended(self) -> bool:
        return self._client.has_input_ended()

    async def _wait_for_input(self) -> None:
        if self._has_whole_body or self._is_last_part:  # after the response, the rest of the body is of no use
            await self._client.wait_disconnected()
            self._is_disconnected = True
            return
        if self._client.buffer:
            await trio.lowlevel.checkpoint()
        else:
            await self._client.fill()
        await self._parse_body()

    async def _parse_body(self) -> None:
        """Pass buffered bytes of the body to Hypercorn. An empty buffer means that the client has closed."""
        try:
            if not self._client.buffer:
                raise InvalidRequest("The client has closed the connection before the end of the body.")
            content = self._decoder.decode(self._client.take(self._decoder.max_input))
        except InvalidRequest as error:
            self._rejection = error.status, str(error)
            self._is_disconnected = True
            return
        if content:
            await self._stream.handle(Body(_STREAM_ID, content))
        if self._decoder.is_complete:
            await self._stream.handle(_END_OF_BODY)

    async def _on_event(self, event: Event) -> None:
        """Encode a part of the response. `_flush` writes it."""
        if type(event) is Response:
            self._encoder = ResponseEncoder(self._head, event.status_code, event.headers)
            # No request may follow a chunked one, since proxies disagree on where it ends; nor a streamed response,
            # since it would hide that the client has left.
            if self._encoder.is_stream or self._head.body_length is None or not self._has_whole_body:
                self._client.close_when_idle()
            self._output.append(self._encoder.head(closes=self._client.is_closing or not self._head.keeps_alive))
        elif type(event) is Body:
            self._output.append(self._encoder.part(event.data))
        elif type(event) is EndBody:
            self._output.append(self._encoder.end())

    async def _start_response(self, event: HTTPResponseStartEvent) -> None:
        await self._send(event)
        if self._encoder.is_stream:  # its first part may take long; other heads are written together with their body
            # In HTTP/1.0 closing ends a stream, so only a reset marks it as incomplete.
            self._client.reset_on_close(self._head.version == "1.0")
            await self._flush()

    async def _send_part(self, event: ASGISendEvent) -> None:
        await self._send(event)
        await self._flush()

    async def _flush(self) -> None:
        data = b"".join(self._output)
        self._output.clear()
        if data:
            await self._client.write(data)
