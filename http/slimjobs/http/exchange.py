"""One request and its answer on a connection, as ASGI's `receive` and `send`.

The application runs in the task that reads the connection, so nothing is buffered in between: what it does not read
stays with the client. An answer's head is sent with its body, but a stream's at once: its first piece may take long.
"""

from __future__ import annotations

from typing import Final, Protocol

import h11
import trio
from hypercorn.typing import ASGIReceiveEvent, ASGISendEvent

from slimjobs.http.answers import Header
from slimjobs.http.http1 import DATE, refusal

PIECES_AT_ONCE: Final = 64  # chunks of a body that are read before other tasks get a turn

ONLY_ASK: Final = frozenset({b"GET", b"HEAD", b"OPTIONS"})
GONE: Final[ASGIReceiveEvent] = {"type": "http.disconnect"}
CLOSE: Final[Header] = (b"connection", b"close")
NOT_HTTP: Final = "The request is not valid HTTP/1.1."
UNANSWERED: Final = "Internal error; the log of this node has the cause."


class Line(Protocol):
    """The connection, as far as an exchange needs it."""

    @property
    def ending(self) -> bool:
        """Whether no further request will be taken."""

    def take_no_more(self) -> None:
        """Make the current request the last one."""

    async def receive(self) -> bytes:
        """The next bytes; empty once the client has closed."""

    async def until_gone(self) -> None:
        """Wait until the client has closed."""

    async def write(self, *pieces: bytes) -> None:
        """Send these pieces in order."""


class Exchange:
    """A request whose head has been read, until the end of its answer."""

    def __init__(self, line: Line, protocol: h11.Connection, request: h11.Request) -> None:
        self._line = line
        self._protocol = protocol
        self._is_for_head = request.method == b"HEAD"
        self._only_asks = request.method.upper() in ONLY_ASK
        self._is_post = request.method.upper() == b"POST"
        # A proxy may disagree on where a chunked body ends, so no request may follow it: see `http1`.
        self._is_last = any(name == b"transfer-encoding" for name, _ in request.headers)
        self._is_read = False
        self._is_complete = False
        self._is_gone = False
        self._broken = 0
        self._head = b""

    @property
    def changes_nothing(self) -> bool:
        """Whether nothing half done is lost if the exchange ends now.

        That holds for methods that only read, and for a POST whose body is still arriving. Other requests are passed on
        to the service before their body is complete.
        """
        lacks_body = self._is_read and not self._is_complete and self._protocol.our_state is h11.SEND_RESPONSE
        return self._only_asks or lacks_body

    @property
    def is_answering(self) -> bool:
        """Whether the client has received a part of its answer, but not all of it."""
        return self._protocol.our_state is h11.SEND_BODY

    async def receive(self) -> ASGIReceiveEvent:
        """The next piece of the body. After the last one, wait until the client has gone and report that."""
        self._is_read = self._is_post
        if self._is_complete:
            await self._line.until_gone()
            self._is_gone = True
            return GONE
        try:
            piece = self._arrived()
            while not piece and not self._is_complete:
                self._protocol.receive_data(await self._line.receive())
                piece = self._arrived()
        except h11.RemoteProtocolError as error:
            self._broken = error.error_status_hint
            return GONE
        if not self._is_complete:
            await trio.lowlevel.checkpoint()
        return {"type": "http.request", "body": piece, "more_body": not self._is_complete}

    async def send(self, event: ASGISendEvent) -> None:
        """Send a part of the answer."""
        if event["type"] == "http.response.start":
            await self._begin(event["status"], list(event["headers"]))
        elif event["type"] == "http.response.body":
            pieces, self._head = [self._head], b""
            if event["body"] and not self._is_for_head:
                pieces += self._protocol.send_with_data_passthrough(h11.Data(data=event["body"])) or ()
            if not event["more_body"]:
                pieces += self._protocol.send_with_data_passthrough(h11.EndOfMessage()) or ()
            if any(pieces):
                await self._line.write(*pieces)

    async def finish(self) -> bool:
        """Answer if the application did not. Returns whether another request may follow."""
        if self._protocol.our_state is h11.SEND_RESPONSE and not self._is_gone:
            status, detail = (self._broken, NOT_HTTP) if self._broken else (500, UNANSWERED)
            await self._line.write(refusal(self._protocol, status, detail))
        return self._protocol.our_state is h11.DONE

    def left_over(self) -> bytes:
        """The bytes received after the end of the request."""
        return self._protocol.trailing_data[0]

    # An answer without a length may never end, so the server must notice when its client leaves. A pipelined request
    # would hide that (`Connection.until_gone`), so a stream is always a connection's last answer.
    async def _begin(self, status: int, headers: list[Header]) -> None:
        self._let_go_of_body()
        is_stream = status not in (204, 304) and all(name.lower() != b"content-length" for name, _ in headers)
        if is_stream or self._is_last or not self._is_complete or self._line.ending:
            self._line.take_no_more()
            headers.append(CLOSE)
        headers.append(DATE.header())
        self._head = self._protocol.send(h11.Response(status_code=status, headers=headers)) or b""
        if is_stream:
            head, self._head = self._head, b""
            await self._line.write(head)

    def _arrived(self) -> bytes:
        """The part of the body that has arrived and was not returned yet."""
        pieces: list[bytes] = []
        while len(pieces) < PIECES_AT_ONCE:
            event = self._protocol.next_event()
            if not isinstance(event, h11.Data):
                self._is_complete = isinstance(event, h11.EndOfMessage)
                break
            pieces.append(bytes(event.data))
        return b"".join(pieces)

    def _let_go_of_body(self) -> None:
        """Read the rest of the body if it has already arrived, so that the connection can go on."""
        if not self._is_complete and not self._broken:
            try:
                self._arrived()
            except h11.RemoteProtocolError as error:
                self._broken = error.error_status_hint
