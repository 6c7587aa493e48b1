"""A minimal HTTP/2 client over TLS, whose frames and flow control a test controls."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass, field

import h2.events
from h2.config import H2Configuration
from h2.connection import H2Connection


@dataclass
class StreamResult:
    """What has arrived on a stream. `reset` is the error code of RST_STREAM."""

    headers: dict = field(default_factory=dict)
    body: bytes = b""
    ended: bool = False
    reset: int | None = None

    @property
    def status(self):
        return int(self.headers[":status"])


class Http2Client:
    """`goaway` is the error code of the server's first GOAWAY. Unless `acknowledges`, no window is ever reopened."""

    def __init__(self, stream):
        self.stream = stream
        self.h2 = H2Connection(H2Configuration(header_encoding="latin-1", validate_outbound_headers=False))
        self.h2.initiate_connection()
        self.results = defaultdict(StreamResult)
        self.goaway = None
        self.acknowledges = True

    def start(self, method="GET", path="/", headers=(), *, authority="localhost", end=True):
        """Queue the head of a request. Returns its stream's id."""
        stream_id = self.h2.get_next_available_stream_id()
        pseudo = [(":method", method), (":path", path), (":scheme", "https"), (":authority", authority)]
        self.h2.send_headers(stream_id, [*pseudo, *headers], end_stream=end)
        return stream_id

    async def flush(self):
        if data := self.h2.data_to_send():
            await self.stream.send_all(data)

    async def read(self):
        """Send what is queued, and handle one read. False at the end of the connection."""
        await self.flush()
        data = await self.stream.receive_some()
        for event in self.h2.receive_data(data):
            match event:
                case h2.events.ResponseReceived():
                    self.results[event.stream_id].headers = dict(event.headers)
                case h2.events.DataReceived():
                    self.results[event.stream_id].body += event.data
                    if self.acknowledges:
                        self.h2.acknowledge_received_data(event.flow_controlled_length, event.stream_id)
                case h2.events.StreamEnded():
                    self.results[event.stream_id].ended = True
                case h2.events.StreamReset():
                    self.results[event.stream_id].reset = event.error_code
                case h2.events.ConnectionTerminated() if self.goaway is None:
                    self.goaway = event.error_code
        return bool(data)

    async def result(self, stream_id):
        """Wait until the stream has ended or was reset."""
        result = self.results[stream_id]
        while not result.ended and result.reset is None:
            assert await self.read(), f"the connection ended with {self.goaway!r}"
        return result

    async def send_body(self, stream_id, body):
        while body:
            size = min(self.h2.local_flow_control_window(stream_id), self.h2.max_outbound_frame_size)
            if size:
                self.h2.send_data(stream_id, body[:size])
                body = body[size:]
            else:
                assert await self.read()
        self.h2.end_stream(stream_id)

    async def request(self, method="GET", path="/", body=b"", headers=(), **options):
        stream_id = self.start(method, path, headers, end=not body, **options)
        if body:
            await self.send_body(stream_id, body)
        return await self.result(stream_id)

    async def until_goaway(self):
        while self.goaway is None and await self.read():
            pass
        return self.goaway
