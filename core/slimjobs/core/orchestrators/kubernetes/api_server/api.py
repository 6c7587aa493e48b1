"""Requests to the API server. Calls are limited in concurrency and rate; callers must limit streams themselves.

Every HTTP status is returned for the caller to interpret. `NoResponse` is raised if no response arrives.
"""

from __future__ import annotations

import io
import math
import random
from collections import Counter
from collections.abc import AsyncIterator, Iterator, Mapping
from contextlib import AsyncExitStack, asynccontextmanager, contextmanager
from typing import Final, NamedTuple

import msgspec
import trio

from slimjobs.core.orchestrators.kubernetes.api_server.access import Access
from slimjobs.core.orchestrators.kubernetes.api_server.client import ApiClient, ApiRequest, NoResponse, StreamedResponse
from slimjobs.core.orchestrators.kubernetes.api_server.connection import CHUNK_BYTES
from slimjobs.core.orchestrators.kubernetes.api_server.html_escapes import without_html_escapes
from slimjobs.core.orchestrators.kubernetes.api_server.server_messages import WithMessage
from slimjobs.core.rate_limit import RateLimiter
from slimjobs.eventlog.histogram import Histogram, histogram

__all__ = ["MERGE_PATCH", "Api", "ApiError", "ApiResponse", "NoResponse", "ResponseTooLarge", "api_error", "open_api"]

MERGE_PATCH: Final = "application/merge-patch+json"
MAX_CONCURRENT_CALLS: Final = 8
# A run takes four calls, so this allows 50 runs a second. A control plane on two processors completes fewer.
CALLS_PER_SECOND, CALL_BURST = 200.0, 400
INITIAL_BACKOFF_SECONDS, MAX_BACKOFF_SECONDS = 0.1, 5.0

MAX_BYTES: Final = 32 << 20
"""The default limit of a response. (etcd stores no object above 1.5 MiB.)"""

LONG_BYTES: Final = 32 << 10
"""Longer responses are read one at a time, since no memory is reserved for them.

Even a small patch returns the whole Job, with all its arguments.
"""

READ_SECONDS: Final = 10.0
WRITE_SECONDS: Final = 35.0
"""The API server aborts a write after 34 s (apiserver, requestTimeoutUpperBound), or as soon as the client leaves. A
webhook that does not respond takes 10 s of that.
"""

HEAD_SECONDS: Final = 10.0
"""The timeout for the response headers of a stream. Its body has a separate idle timeout."""

BOUNDS_US: Final = (5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 1_000_000, 5_000_000, 10_000_000)
NO_RESPONSE: Final = "NoAnswer"

_OK, _TOO_MANY, _SERVER_ERROR = 200, 429, 500
_SUBRESOURCES: Final = frozenset({"log", "scale", "status"})


class ApiResponse(NamedTuple):
    """A status and a body. `retry_after` is the requested pause before a retry in seconds, if there was one."""

    status: int
    body: bytes
    retry_after: float | None = None


class ResponseTooLarge(NoResponse):
    """The response is longer than the caller accepts. Repeating the same request cannot help."""


class ApiError(Exception):
    """The API server refused the request with this `Status`."""

    def __init__(self, status: int, reason: str, message: str, retry_after: float | None = None) -> None:
        super().__init__(message or reason or f"the API server responded with status {status}")
        self.status = status
        self.reason = reason
        self.message = message
        self.retry_after = retry_after


class _Status(WithMessage, frozen=True):
    reason: str = ""


def api_error(response: ApiResponse) -> ApiError:
    """The error for a failed response, even if its body is not a `Status`."""
    try:
        status = msgspec.json.decode(response.body, type=_Status)
    except msgspec.MsgspecError, UnicodeDecodeError:
        status = _Status()
    return ApiError(response.status, status.reason, status.message, response.retry_after)


class Api:
    """Calls and streams of the API server, with their counts and durations. Made by `open_api`."""

    def __init__(self, client: ApiClient, rate: RateLimiter) -> None:
        self._client = client
        self._rate = rate
        self._calls = trio.Semaphore(MAX_CONCURRENT_CALLS)
        self._long_response = trio.Lock()
        self._counts: Counter[tuple[str, str]] = Counter()
        self.durations: dict[tuple[str, str], Histogram] = {}
        """The time until the response head arrived (us), by verb and outcome: a class of status such as `2xx`, or
        `NO_RESPONSE`.
        """

    @property
    def counts(self) -> Mapping[tuple[str, str], int]:
        """The number of requests by RBAC verb and kind of object."""
        return self._counts

    async def call(
        self,
        method: str,
        path: str,
        body: object | None = None,
        *,
        content_type: str = "application/json",
        timeout_seconds: float = WRITE_SECONDS,
        max_bytes: int = MAX_BYTES,
    ) -> ApiResponse:
        """Send a request once. Raises `NoResponse`; the request may have been carried out even so."""
        content = b"" if body is None else msgspec.json.encode(body)
        with _timeout(timeout_seconds):
            await self._rate.acquire()
            async with self._calls:
                response = await self._send(ApiRequest(method, path, content, content_type))
                try:
                    return await self._read_all(response, max_bytes)
                finally:
                    response.end()

    async def get(self, path: str, *, timeout_seconds: float = READ_SECONDS, max_bytes: int = MAX_BYTES) -> ApiResponse:
        """GET, retried after 429, 5xx or `NoResponse` until the time is over. The last result is returned or raised."""
        deadline, pause = trio.current_time() + timeout_seconds, INITIAL_BACKOFF_SECONDS
        while True:
            remaining = max(0.0, deadline - trio.current_time())
            try:
                response: ApiResponse | NoResponse = await self.call(
                    "GET", path, timeout_seconds=remaining, max_bytes=max_bytes
                )
            except ResponseTooLarge:
                raise
            except NoResponse as error:
                response = error
            wait = pause * random.uniform(0.5, 1)
            if isinstance(response, ApiResponse):
                if response.status != _TOO_MANY and response.status < _SERVER_ERROR:
                    return response
                wait = max(wait, response.retry_after or 0.0)
            if trio.current_time() + wait >= deadline:
                break
            await trio.sleep(wait)
            pause = min(2 * pause, MAX_BACKOFF_SECONDS)
        if isinstance(response, NoResponse):
            raise response
        return response

    @asynccontextmanager
    async def stream(
        self, path: str, *, idle_seconds: float | None, chunk_bytes: int = CHUNK_BYTES
    ) -> AsyncIterator[AsyncIterator[bytes]]:
        """Stream a response in chunks. `idle_seconds` is the longest silence between two; None: no limit.

        Raises `ApiError`, and `NoResponse`, also during iteration.
        """
        with _timeout(min(idle_seconds or HEAD_SECONDS, HEAD_SECONDS)):
            response = await self._send(ApiRequest("GET", path))
        try:
            if response.status != _OK:
                with _timeout(HEAD_SECONDS):
                    raise api_error(await self._read_all(response, MAX_BYTES))
            yield _Chunks(response, math.inf if idle_seconds is None else idle_seconds, chunk_bytes)
        finally:
            response.end()

    async def _read_all(self, response: StreamedResponse, max_bytes: int) -> ApiResponse:
        """Read all of a response. Raises `ResponseTooLarge` as soon as it exceeds the limit."""
        body = io.BytesIO()  # `getvalue` shares the buffer
        async with AsyncExitStack() as turn:
            while size := body.write(without_html_escapes(await response.read(LONG_BYTES))):
                if body.tell() > max_bytes:
                    raise ResponseTooLarge(f"the response has more than {max_bytes} bytes")
                if body.tell() - size <= LONG_BYTES < body.tell():  # this chunk has made it long
                    await turn.enter_async_context(self._long_response)
        return ApiResponse(response.status, body.getvalue(), response.retry_after)

    async def _send(self, request: ApiRequest) -> StreamedResponse:
        """Send a request and return the head of its response. Counts it and measures the time, whatever the outcome."""
        verb, began, outcome = _verb(request.method, request.path), trio.current_time(), NO_RESPONSE
        self._counts[verb, _kind(request.path)] += 1
        try:
            response = await self._client.send(request)
            outcome = f"{response.status // 100}xx"
            return response
        finally:
            durations = self.durations.setdefault((verb, outcome), histogram(BOUNDS_US))
            durations.add(round((trio.current_time() - began) * 1e6))


class _Chunks(AsyncIterator[bytes]):
    def __init__(self, response: StreamedResponse, idle_seconds: float, chunk_bytes: int) -> None:
        self._response = response
        self._chunk_bytes = chunk_bytes
        self._idle_seconds = idle_seconds

    async def __anext__(self) -> bytes:
        with trio.move_on_after(self._idle_seconds) as scope:
            chunk = await self._response.read(self._chunk_bytes)
        if scope.cancelled_caught:
            raise NoResponse(f"no data received for {self._idle_seconds:g} s")
        if not chunk:
            raise StopAsyncIteration
        return chunk


@contextmanager
def _timeout(seconds: float) -> Iterator[None]:
    """Raises `NoResponse` if the block takes longer."""
    with trio.move_on_after(seconds) as scope:
        yield
    if scope.cancelled_caught:
        raise NoResponse(f"no complete response within {seconds:g} s")


def _verb(method: str, path: str) -> str:
    """The RBAC verb of a request (Kubernetes, "Determine the request verb")."""
    path_only, _, query = path.partition("?")
    if method != "GET":
        return {"POST": "create", "PUT": "update"}.get(method, method.lower())
    if "watch=" in query:
        return "watch"
    return "list" if _is_collection(path_only) else "get"


def _kind(path: str) -> str:
    """The kind of object in a path, as RBAC names it: `jobs`, `pods/log`."""
    parts = path.partition("?")[0].strip("/").split("/")
    if parts[-1] in _SUBRESOURCES:
        return f"{parts[-3]}/{parts[-1]}"
    return parts[-1] if _is_collection(path.partition("?")[0]) else parts[-2]


def _is_collection(path: str) -> bool:
    """Whether a path names a collection: in a namespace, exactly one word follows the namespace's name."""
    parts = path.strip("/").split("/")
    after = parts[parts.index("namespaces") + 2 :] if "namespaces" in parts[:-1] else parts[-1:]
    return len(after) == 1


@asynccontextmanager
async def open_api(
    access: Access, *, per_second: float = CALLS_PER_SECOND, burst: int = CALL_BURST
) -> AsyncIterator[Api]:
    """Open a client with these credentials. The API server need not be reachable yet."""
    client = ApiClient(access)
    try:
        yield Api(client, RateLimiter(per_second, burst))
    finally:
        client.close()
