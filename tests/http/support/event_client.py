"""A client of server-sent events, which reads them frame by frame."""

from __future__ import annotations

import json
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from typing import Any

import h11
import trio

from tests.http.support.client import NONE, Client

TIMEOUT_SECONDS = 10.0


class Frame:
    """The text between two empty lines: its fields by name, without comments."""

    def __init__(self, text: str) -> None:
        lines = [line.partition(":") for line in text.split("\n")]
        self.fields = {name: value.removeprefix(" ") for name, _, value in lines if name}

    @property
    def id(self) -> str | None:
        return self.fields.get("id")

    @property
    def event(self) -> Any:
        """The event in the frame, or None if it contains none."""
        return json.loads(self.fields["data"]) if "data" in self.fields else None


class EventStream:
    """A response that continues. `last_id` is what a browser would send when it reconnects."""

    def __init__(self, stream: trio.SocketStream, connection: h11.Connection) -> None:
        self._stream, self._connection = stream, connection
        self._text = ""
        self.last_id = ""

    async def begin(self) -> h11.Response:
        head = await self._next_event()
        assert isinstance(head, h11.Response), head
        return head

    async def frame(self) -> Frame | None:
        """The next frame. None if the server has ended the stream properly."""
        while "\n\n" not in self._text:
            event = await self._next_event()
            if isinstance(event, h11.EndOfMessage):
                assert not self._text
                return None
            assert isinstance(event, h11.Data), event
            self._text += bytes(event.data).decode()
        text, _, self._text = self._text.partition("\n\n")
        frame = Frame(text)
        self.last_id = frame.id or self.last_id
        return frame

    async def event(self) -> Any:
        """The next event. Frames without one are skipped."""
        while (frame := await self.frame()) is not None:
            if frame.event is not None:
                return frame.event
        return None

    async def _next_event(self) -> h11.Event | type[h11.NEED_DATA] | type[h11.PAUSED]:
        with trio.fail_after(TIMEOUT_SECONDS):
            while (event := self._connection.next_event()) is h11.NEED_DATA:
                self._connection.receive_data(await self._stream.receive_some(65536))
        return event


@asynccontextmanager
async def open_event_stream(
    client: Client, target: str = "/events", headers: Mapping[str, str] = NONE
) -> AsyncIterator[EventStream]:
    """A stream of events whose head has arrived."""
    named = [(b"host", b"test"), (b"accept", b"text/event-stream")]
    named += [(name.encode(), value.encode()) for name, value in headers.items()]
    async with await client.connect() as stream:
        connection = h11.Connection(h11.CLIENT)
        request = h11.Request(method="GET", target=target, headers=named)
        await stream.send_all((connection.send(request) or b"") + (connection.send(h11.EndOfMessage()) or b""))
        followed = EventStream(stream, connection)
        head = await followed.begin()
        assert (head.status_code, dict(head.headers)[b"content-type"]) == (200, b"text/event-stream")
        yield followed
