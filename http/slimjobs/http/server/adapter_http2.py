"""Runs Hypercorn's HTTP/2 protocol on a `ClientStream`. Imported with the first HTTP/2 connection, to save memory.

It adds what Hypercorn lacks: a reset for a response that fails midway, and limits on streams, resets and header blocks.
A response also waits until each part is sent, so that a stalled stream holds one part, and not Hypercorn's 32 KiB more.
See `adapter` about the use of its internals.
"""

from __future__ import annotations

import re
from contextlib import suppress
from typing import Any, Final

import h2.events
import trio
from h2.connection import H2Connection
from h2.errors import ErrorCodes
from h2.exceptions import ProtocolError
from hypercorn.app_wrappers import ASGIWrapper
from hypercorn.events import Closed, Event, RawData
from hypercorn.protocol.h2 import H2Protocol
from hypercorn.trio.task_group import TaskGroup
from hypercorn.typing import ASGIReceiveEvent, ASGISendEvent, ConnectionState, HTTPResponseStartEvent

from slimjobs.http.server.adapter import CONFIG, SAFE_METHODS, WORKER, AsgiRequest, ServerContext
from slimjobs.http.server.client_stream import READ_BYTES, WRITE_SECONDS, ClientStream
from slimjobs.http.server.request_head import HEAD_BYTES

RESETS: Final = 200  # streams that may be reset or refused in a row; each complete response allows one more
PARSED_BYTES: Final = 4096  # other tasks run after this much input is parsed
UNPARSED_BYTES: Final = 2 * READ_BYTES  # h2 would collect 1 MiB of CONTINUATION frames before it checks their size
GOAWAY_SECONDS: Final = 0.25
PING_SECONDS: Final = 5.0

_REQUEST_LINE: Final = re.compile(rb"(?!(?i:CONNECT) )[A-Za-z-]+ [/*][!-~]*")


class _BoundedH2Connection(H2Connection):
    DEFAULT_MAX_HEADER_LIST_SIZE = HEAD_BYTES  # h2 enforces this one, whatever Hypercorn announces
    MAX_CLOSED_STREAMS = RESETS  # by default it remembers 65,536, in several MiB
    unparsed_bytes = 0

    # Called for each complete frame or header block, also if it yields no event, like DATA on a stream that we reset.
    def _receive_frame(self, frame: Any) -> list[h2.events.Event]:
        self.unparsed_bytes = 0
        return super()._receive_frame(frame)


class Http2Connection(H2Protocol):
    """One task reads frames, Hypercorn's `send_task` writes response bodies, and each request has its own task."""

    def __init__(self, context: ServerContext, client: ClientStream) -> None:
        self._tasks = TaskGroup()
        super().__init__(
            ASGIWrapper(context.app),
            CONFIG,
            WORKER,
            self._tasks,
            ConnectionState({}),
            True,
            client.peer,
            client.local,
            self._on_event,
        )
        settings = self.connection.local_settings
        self.connection = self._h2 = _BoundedH2Connection(self.connection.config)
        self.connection.local_settings = settings
        self._server, self._client = context, client
        self._requests: dict[int, _Http2Request] = {}
        self._write_lock = trio.StrictFIFOLock()
        self._resets_left = RESETS
        self._pings: dict[bytes, trio.Event] = {}

    async def serve(self) -> None:
        """Serve until the connection ends, for whatever reason; then send GOAWAY and close the socket."""
        client, code = self._client, ErrorCodes.NO_ERROR
        async with self._tasks:
            try:
                await self.initiate()
                while client.buffer or await client.fill():
                    data = client.take(PARSED_BYTES)
                    self._h2.unparsed_bytes += len(data)
                    await self.handle(RawData(data))
                    if self._resets_left < 0 or self._h2.unparsed_bytes > UNPARSED_BYTES:
                        code = ErrorCodes.ENHANCE_YOUR_CALM
                        break
                    await trio.lowlevel.checkpoint()
            finally:
                client.abort()
                with trio.move_on_after(GOAWAY_SECONDS, shield=True):
                    async with self._write_lock:
                        if not self.closed:
                            self.connection.close_connection(code)
                            await client.write(self.connection.data_to_send())
                        await client.linger()
                client.socket.close()  # wakes shielded writers

    async def ping(self, stream_id: int) -> bool:
        """Whether the client answers a PING for this stream. All that it had sent before has then been read."""
        payload = stream_id.to_bytes(8)
        answered = self._pings[payload] = trio.Event()
        try:
            with trio.move_on_after(PING_SECONDS), suppress(ProtocolError):  # raised if the connection has ended
                self.connection.ping(payload)
                await self._flush()
                await answered.wait()
        finally:
            del self._pings[payload]
        return answered.is_set()

    # Shielded: cancelling one request must not leave half a frame. `serve` ends the write by closing the socket.
    async def _on_event(self, event: Event) -> None:
        if isinstance(event, RawData):
            with trio.CancelScope(shield=True):
                async with self._write_lock:
                    await self._client.write(event.data)
        elif isinstance(event, Closed):
            self.closed = True
            self._client.abort()

    async def _handle_events(self, events: list[h2.events.Event]) -> None:
        for event in events:
            if isinstance(event, h2.events.RequestReceived):
                await self._accept(event)
            elif isinstance(event, h2.events.PingAckReceived) and event.ping_data in self._pings:
                self._pings[event.ping_data].set()
            elif not isinstance(event, h2.events.PriorityUpdated):  # deprecated (RFC 9113 §5.3), and costly to follow
                self._resets_left -= isinstance(event, h2.events.StreamReset)
                await super()._handle_events([event])
        await self._flush()

    # A request counts until its task has ended, also if the client has reset its stream (CVE-2023-44487).
    async def _accept(self, event: h2.events.RequestReceived) -> None:
        headers = dict(event.headers)
        lengths = [value for name, value in event.headers if name == b"content-length"]
        line = headers[b":method"] + b" " + headers.get(b":path", b"")
        is_extra = bool(self._requests)
        if not _REQUEST_LINE.fullmatch(line) or (lengths and not b",".join(lengths).isdigit()):
            self._reset(event.stream_id, ErrorCodes.PROTOCOL_ERROR)
        elif (
            self._client.is_closing
            or self._client.scope.cancel_called
            or len(self._requests) >= CONFIG.h2_max_concurrent_streams
            or (is_extra and not self._server.extra_streams.value)
        ):
            self._reset(event.stream_id, ErrorCodes.REFUSED_STREAM)
        else:
            if is_extra:
                self._server.extra_streams.acquire_nowait()
            request = _Http2Request(self._server, self._client, self, event.stream_id)
            self.task_group = self._requests[event.stream_id] = request
            await self._create_stream(event)
            self._tasks.spawn(self._run, request, event.stream_id)

    async def _run(self, request: _Http2Request, stream_id: int) -> None:
        try:
            with request.cancel_scope:
                await request.run_app()
        finally:
            del self._requests[stream_id]
            self._client.remove_request(request)
            if self._requests:
                self._server.extra_streams.release()
        request.release()
        await self._close_stream(stream_id)
        if request.is_complete:
            self._resets_left = min(RESETS, self._resets_left + 1)
        elif stream_id in self.stream_buffers:
            self._reset(stream_id, ErrorCodes.INTERNAL_ERROR)
            await self._close_stream_buffer(stream_id)
            await self._flush()
        if self._client.is_closing:
            self._client.close_when_idle()

    def _reset(self, stream_id: int, code: ErrorCodes) -> None:
        with suppress(ProtocolError):  # the client has reset it already
            self.connection.reset_stream(stream_id, code)
            self._resets_left -= 1

    # After a reset, Hypercorn drops the unsent data, and the response would go on as if the client had received it.
    async def _close_stream_buffer(self, stream_id: int) -> None:
        request = self._requests.get(stream_id)
        if request is not None and request.is_responding:
            request.cancel_scope.cancel()
        await super()._close_stream_buffer(stream_id)

    async def _send_data(self, stream_id: int) -> None:
        await super()._send_data(stream_id)
        if (request := self._requests.get(stream_id)) is not None:
            request.changed.unpark_all()


class _Http2Request(AsgiRequest):
    def __init__(self, context: ServerContext, client: ClientStream, protocol: Http2Connection, stream_id: int) -> None:
        super().__init__(context, client, trio.CancelScope())
        self._protocol = protocol
        self._buffers, self._stream_id = protocol.stream_buffers, stream_id
        self.changed = trio.lowlevel.ParkingLot()

    def release(self) -> None:
        """The application has ended: the connection must not wait for it to read."""
        self._is_disconnected = True
        self.changed.unpark_all()

    async def receive(self) -> ASGIReceiveEvent:
        """See `AsgiRequest`."""
        event = await super().receive()
        self.changed.unpark_all()
        return event

    # Hypercorn returns flow-control credit as soon as this returns, so waiting here is what bounds the body in memory.
    # It blocks the connection's only reader, so the wait ends with the start of the response, which may need a
    # WINDOW_UPDATE. The rest of the body is then dropped.
    async def _put(self, event: ASGIReceiveEvent) -> None:
        is_body = event["type"] == "http.request"
        if is_body and self.is_responding:
            return
        await super()._put(event)
        if self._is_disconnected and self._scope["method"] in SAFE_METHODS:
            self.cancel_scope.cancel()  # nobody wants the result, and the application may not be watching
        self.changed.unpark_all()
        while is_body and len(self._body) > READ_BYTES and not (self._is_disconnected or self.is_responding):
            await self.changed.park()

    async def _start_response(self, event: HTTPResponseStartEvent) -> None:
        self.is_responding = True
        self.changed.unpark_all()
        await self._send(event)

    # A client gives up by resetting the stream, and that frame may be far behind the request in unread input.
    async def _has_input_ended(self) -> bool:
        return not await self._protocol.ping(self._stream_id) or self._is_disconnected

    async def _wait_for_input(self) -> None:
        await self.changed.park()

    async def _send_part(self, event: ASGISendEvent) -> None:
        self.cancel_scope.relative_deadline = WRITE_SECONDS
        await self._send(event)  # for the last part, Hypercorn itself waits for the window
        while (buffer := self._buffers.get(self._stream_id)) is not None and (buffer.buffer or buffer.complete):
            await self.changed.park()
        self.cancel_scope.relative_deadline = float("inf")
