"""Requests to the nodes: plain blocking HTTP in a thread, as any client would send them."""

from __future__ import annotations

import time
import uuid
from collections.abc import Callable
from http import HTTPStatus
from typing import Final, Unpack

import trio

from slimjobs.client import ClientResponse, RequestRefused, ResponseLost, ServiceUnreachable
from slimjobs.deploy.cli.client import connect

TIMEOUT_SECONDS: Final = 60.0
POLL_SECONDS: Final = 0.2
TRANSIENT_STATUSES: Final = frozenset({HTTPStatus.SERVICE_UNAVAILABLE, HTTPStatus.GATEWAY_TIMEOUT})


async def request(url: str, method: str, path: str, body: object = None) -> ClientResponse:
    """The response of the first node at these URLs that responds. An idempotency key makes repetitions harmless."""
    headers = {} if method == "GET" else {"Idempotency-Key": uuid.uuid4().hex}
    return await _with_retries(connect(url, waits_for_outages=False).request, method, path, body, headers)


async def leader_of(url: str) -> str:
    """The name of the leader, according to the first node at these URLs that responds."""
    leader: str = (await request(url, "GET", "/cluster")).body["Leader"]
    return leader


async def read_output(url: str, path: str) -> str:
    """The complete body of a GET response, as text."""

    def read() -> bytes:
        return b"".join(connect(url, waits_for_outages=False).stream(path))

    return (await _with_retries(read)).decode(errors="replace").strip()


async def _with_retries[*Args, Result](call: Callable[[Unpack[Args]], Result], *arguments: *Args) -> Result:
    """Retry a call while the nodes are unreachable or unavailable, or if the connection breaks.

    After `TIMEOUT_SECONDS`, the last such error is raised. Any other error of `Client` is raised at once.
    """
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while True:
        try:
            return await in_thread(call, *arguments)
        except (RequestRefused, ServiceUnreachable, ResponseLost) as error:
            if (
                isinstance(error, RequestRefused) and error.status not in TRANSIENT_STATUSES
            ) or time.monotonic() >= deadline:
                raise
        await trio.sleep(POLL_SECONDS)


async def in_thread[*Args, Result](call: Callable[[Unpack[Args]], Result], *arguments: *Args) -> Result:
    """Run a blocking call in a thread. If the task is cancelled, the thread is abandoned."""
    return await trio.to_thread.run_sync(call, *arguments, abandon_on_cancel=True)
