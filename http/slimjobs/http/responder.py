"""Sends the response to one request, whichever way it took, and adds the headers that every response has."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from contextlib import aclosing

from hypercorn.typing import ASGISendCallable, ASGISendEvent

from slimjobs.core.node.memory.reservations import current_reservation
from slimjobs.http.context import ApiContext, RequestContext
from slimjobs.http.middleware.proxies import with_prefix
from slimjobs.http.middleware.tracing import REQUEST_ID
from slimjobs.http.responses import Header, HttpResponse, StreamingResponse


class Responder:
    """Sends a response, and keeps its status, its log index and an error's body for the request log.

    A client may take long to read, so the request's reservation is released before each part.
    """

    def __init__(
        self, send: ASGISendCallable, api: ApiContext, context: RequestContext, added: Sequence[Header], prefix: bytes
    ) -> None:
        self._send = send
        self._api = api
        self._headers = (REQUEST_ID, context.trace.request.encode()), *added
        self._prefix = prefix
        self.error: HttpResponse | None = None
        self.status = 0
        self.index = 0
        self.problem = b""

    async def send_response(self, response: HttpResponse) -> None:
        """Send a complete response."""
        current_reservation().release()
        self.status, newest = response.status, self._api.newest_index
        self.index = newest if response.index is None else response.index
        self.problem = response.body if response.status >= 400 else b""
        self.error = response if self.problem else None
        headers = self._complete(response.header_list(newest))
        await self._send({"type": "http.response.start", "status": response.status, "headers": headers})
        await self._send({"type": "http.response.body", "body": response.body, "more_body": False})

    async def send_stream(self, response: StreamingResponse) -> None:
        """Send a response while it is produced."""
        async with aclosing(response.chunks) as chunks:
            headers = response.header_list(self._api.newest_index)
            await self.forward({"type": "http.response.start", "status": 200, "headers": headers})
            async for chunk in chunks:
                await self.forward({"type": "http.response.body", "body": chunk, "more_body": True})
                del chunk  # the server no longer counts it, and the next one may take long
        await self.forward({"type": "http.response.body", "body": b"", "more_body": False})

    async def forward(self, event: ASGISendEvent) -> None:
        """Send a part of a response."""
        current_reservation().release()
        if event["type"] == "http.response.start":
            self.status, self.index = event["status"], self._api.newest_index
            event = {**event, "headers": self._complete(event["headers"])}
        elif event["type"] == "http.response.body" and self.status >= 400 and not self.problem:
            self.problem = event["body"]
        await self._send(event)

    def _complete(self, headers: Iterable[Header]) -> list[Header]:
        return [*(with_prefix(headers, self._prefix) if self._prefix else headers), *self._headers]
