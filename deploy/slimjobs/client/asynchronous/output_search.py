"""Searches the output of many runs, with one request for each step."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Callable, Mapping
from email.message import Message
from typing import Final

from ..transport import JsonObject, with_query
from .transport import AsyncHttpTransport

STEP_TIMEOUT_SECONDS: Final = 60.0
"""A node waits half as long for a runner that hangs, and then goes on with the other runs."""


async def search_steps(
    transport: AsyncHttpTransport,
    text: str,
    filters: Mapping[str, object],
    on_headers: Callable[[Message], None],
    *,
    ignore_case: bool,
) -> AsyncGenerator[JsonObject]:
    """The bodies of `GET /logs`, to the end of the search. Each step may go to another node."""
    query = {"grep": text, "ignoreCase": "true" if ignore_case else None, **filters}
    timeout = max(transport.timeout, STEP_TIMEOUT_SECONDS)
    while True:
        response = await transport.request("GET", with_query("/logs", query), timeout=timeout)
        headers = Message()
        for name, value in response.headers.items():
            headers[name] = value
        on_headers(headers)
        yield response.body
        if response.body["Next"] is None:
            return
        query["continue"] = response.body["Next"]
