"""HTTP/1.1 to the nodes of a service, with failover and retries.

A round tries each URL once, in the order of `NodeOrder`. Further rounds follow for as long as the rules in `retries`
allow. They leave out a URL until its `Retry-After` has passed.

A node may close an idle connection just as a request is sent on it. So only a repeatable request reuses one.
"""

from __future__ import annotations

import http
import json
import math
from collections import deque
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, aclosing, asynccontextmanager, contextmanager, nullcontext, suppress
from email.message import Message
from functools import partial
from typing import Final

from .. import errors
from ..connector import Connector
from ..node_order import NodeOrder
from ..per_process import PerProcess
from ..retry_after import RequestedPauses
from ..retry_policy import RetryPolicy
from ..transport import (
    HELD_TIME,
    INDEX_HEADER,
    SIMULATION_HEADER,
    ClientResponse,
    JsonObject,
    NodeAddress,
    OnHeaders,
    OutgoingRequest,
    checked_headers,
    most_informative,
    parse_json,
    parse_urls,
    problem_error,
    simulation_ended_error,
    unreachable_error,
)
from ..values import Text, to_list, to_text
from . import runtime
from .connection import AsyncConnection
from .pool import AsyncIdleConnections, AsyncTurns
from .retries import AsyncBackoff, AsyncTries

POLL_SECONDS: Final = 10.0
"""The longest wait of one request. By default, Envoy allows 15 s for a whole response."""

STREAM_SILENCE_SECONDS: Final = 40.0
"""A live stream that is silent for this long is dead. A node sends a heartbeat at least every 15 s."""


class AsyncOpenResponse:
    """A response whose body is still to be read. Reading raises `ResponseLost`."""

    def __init__(self, connection: AsyncConnection, status: int, headers: Message, is_write: bool) -> None:
        self.connection, self.url, self.status, self.headers = connection, connection.node.url, status, headers
        self._is_write = is_write
        self._unread = b""
        self._lines: deque[bytes] = deque([b""])  # the last one is incomplete

    async def wait_for_body(self) -> None:
        """Wait until the first block has arrived, and leave it unread."""
        self._unread = await self.read()

    async def read(self) -> bytes:
        """The next block; empty at the end."""
        block, self._unread = self._unread, b""
        try:
            return block or await self.connection.read()
        except OSError as error:
            raise errors.ResponseLost(self.url, str(error), self._is_write) from error

    async def read_all(self) -> bytes:
        blocks = []
        while block := await self.read():
            blocks.append(block)
        return b"".join(blocks)

    async def read_line(self) -> bytes | None:
        """The next complete line, without its line feed; None at the end."""
        while len(self._lines) == 1:
            if not (block := await self.read()):
                return None
            self._lines.extend((self._lines.pop() + block).split(b"\n"))
        return self._lines.popleft()


class AsyncHttpTransport:
    """Sends requests to the first node that responds. All methods raise `ClientError`."""

    def __init__(
        self,
        url: str | Sequence[str],
        connector: Connector,
        *,
        timeout: float,
        connect_timeout: float,
        retry_seconds: float,
        on_retry: Callable[[errors.ClientError], None],
        on_warning: Callable[[str], None] = lambda _: None,
    ) -> None:
        urls = url.split(",") if isinstance(url, str) else to_list("url", url, "a string or a list of strings")
        texts = [to_text("url", each).strip() for each in urls or [""]]
        self._nodes = parse_urls(texts)
        self.given_url = ",".join(text.rstrip("/") for text in texts)
        self.url = ",".join(node.url for node in self._nodes)
        """For messages: it has no password."""
        self._order = PerProcess(partial(NodeOrder, list(self._nodes), runtime.now))
        self._connector, self._connect_timeout = connector, connect_timeout
        self.timeout, self.retry_seconds, self.on_retry = timeout, retry_seconds, on_retry
        self._on_warning, self._is_token_refused = on_warning, False
        # A simulation raises the exceptions of a test's functions here.
        self.around_request: Callable[[], AbstractContextManager[None]] = nullcontext
        self._turns, self._idle = PerProcess(AsyncTurns), PerProcess(AsyncIdleConnections)
        self.keeps_connections = True
        self.retry_policy = RetryPolicy()
        self.probe_seconds: float | None = None
        """If set, each of several URLs must answer `/health` within this time before it gets its first request.

        That suits a short-lived client, which has no earlier requests from which to learn that a node is frozen.
        """
        self.is_simulation: bool | None = None  # unknown before the first response
        self._held_simulation: NodeAddress | None = None  # the node of the last response, if that had `HELD_TIME`

    @property
    def stream_timeout(self) -> float:
        """The idle timeout of a stream that has heartbeats."""
        return max(self.timeout, STREAM_SILENCE_SECONDS)

    def new_pauses(self) -> RequestedPauses:
        return RequestedPauses((node.url for node in self._nodes), runtime.now)

    def default_backoff(self, pauses: RequestedPauses, max_seconds: float = math.inf) -> AsyncBackoff:
        seconds = min(self.retry_seconds, max_seconds)
        return AsyncBackoff(seconds, self.on_retry, pauses, policy=self.retry_policy)

    async def close_idle_connections(self) -> None:
        await self._idle.get().close_older(0)

    async def request(
        self,
        method: str,
        path: str,
        body: object = None,
        headers: Mapping[str, Text] | None = None,
        *,
        timeout: float | None = None,
        pauses: RequestedPauses | None = None,
        is_write: bool | None = None,
        key_seconds: float = math.inf,
        turn_seconds: float = math.inf,
        is_idempotent: bool = False,
    ) -> ClientResponse:
        """Send a request and read its JSON response. A body of bytes is sent unchanged.

        `is_write` is False for a POST that may be repeated without a key, such as a dry run. A request with a key is
        not repeated later than `key_seconds` after the first try that may have been applied.

        A caller that retries by itself passes its `pauses`, and gets a single round.
        """
        content = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
        is_write = method != "GET" if is_write is None else is_write
        request = OutgoingRequest(
            method,
            path,
            content,
            checked_headers(headers),
            timeout or self.timeout,
            is_write,
            key_seconds,
            turn_seconds,
            is_idempotent,
        )

        async def read(response: AsyncOpenResponse) -> ClientResponse:
            try:
                data = await response.read_all()
            finally:
                # A request that reuses no connection would only add to the idle ones.
                if not (
                    request.is_repeatable and self.keeps_connections and self._idle.get().keep(response.connection)
                ):
                    await response.connection.aclose()
            status, headers = response.status, dict(response.headers.items())
            if status == http.HTTPStatus.NO_CONTENT:
                return ClientResponse(status, headers, None)
            if response.headers.get_content_type() != "application/json":
                raise errors.UnexpectedServer(response.url, status, is_write)
            return ClientResponse(status, headers, parse_json(response.url, status, data, is_write))

        return await self._send_with_retries(request, read, pauses)

    # A page is read whole before it is yielded, so that a slow consumer keeps no connection open.
    async def pages(self, path: str, on_headers: OnHeaders | None = None) -> AsyncGenerator[JsonObject]:
        """The elements of a JSON array, and of all pages that its `Link` header leads to."""
        while path:
            page = await self.request("GET", path)
            headers = Message()
            for name, value in page.headers.items():
                headers[name] = value
            if on_headers is not None:
                on_headers(headers)
            link = headers.get("Link", "")  # its first target never has a proxy's prefix
            path = link[link.index("<") + 1 : link.index(">")] if 'rel="next"' in link else ""
            for element in page.body:
                yield element
            del page

    async def stream(
        self,
        path: str,
        headers: Mapping[str, Text] | None = None,
        timeout: float | None = None,
        on_headers: OnHeaders | None = None,
    ) -> AsyncGenerator[bytes]:
        """The body of a GET response, as it arrives. `timeout` is the idle timeout in seconds; None for no limit."""
        async with self.open(path, headers, timeout) as response:
            if on_headers is not None:
                on_headers(response.headers)
            while block := await response.read():
                yield block

    @asynccontextmanager
    async def open(
        self,
        path: str,
        headers: Mapping[str, Text] | None,
        timeout: float | None,
        pauses: RequestedPauses | None = None,
    ) -> AsyncIterator[AsyncOpenResponse]:
        """The response to a GET, with its body unread. `pauses` is as for `request`."""

        async def leave_unread(response: AsyncOpenResponse) -> AsyncOpenResponse:
            return response

        request = OutgoingRequest("GET", path, None, checked_headers(headers), timeout, False)
        response = await self._send_with_retries(request, leave_unread, pauses)
        # The connection is not kept. The garbage collector may end this block, even while the pool's lock is held.
        async with aclosing(response.connection):
            try:
                yield response
            except errors.ResponseLost:
                self._order.get().record_broken_stream(response.connection.node)
                raise

    async def _send_with_retries[T](
        self,
        request: OutgoingRequest,
        read: Callable[[AsyncOpenResponse], Awaitable[T]],
        callers_pauses: RequestedPauses | None,
    ) -> T:
        """Try the nodes in turn until one responds with success, and return the result of `read` for that response."""
        tries, pauses = AsyncTries(request), callers_pauses or self.new_pauses()
        backoff: AsyncBackoff | None = None
        while True:
            failures: list[errors.ClientError] = []
            async with self._turn(request):
                backoff = backoff or self.default_backoff(pauses)  # the wait for a turn is no outage
                allowed = pauses.allowed_urls()
                nodes = (node for node in self._order.get().current() if node.url in allowed)
                targets = deque((node, request.is_repeatable) for node in nodes)
                while targets:
                    node, may_reuse = targets.popleft()
                    began, idle = tries.begin(), None
                    try:
                        with self.around_request(), self._tracked(node, request):
                            await self._probe_if_suspect(node, request)
                            idle = await self._idle.get().take(node) if may_reuse else None
                            return await read(await self._send(node, request, idle))
                    except errors.ClientError as error:
                        tries.record(error, began)
                        pauses.record(node.url, tries.pause_after(error))
                        if idle is not None and _is_disconnection(error):  # that says nothing about the node
                            targets.appendleft((node, False))
                        else:
                            failures.append(error)
            failure = tries.uncertain or most_informative(failures)
            failure.idempotency_key = request.key
            if callers_pauses is not None or not await backoff.pause(failure):
                raise failure

    @contextmanager
    def _tracked(self, node: NodeAddress, request: OutgoingRequest) -> Iterator[None]:
        """Let the try in this block change the order of the nodes."""
        order = self._order.get()
        try:
            with nullcontext() if request.is_long_poll else order.expect_response(node):
                yield
        except errors.RequestRefused, errors.ServerTooOld:
            order.record_response(node, is_success=False)
            raise
        order.record_response(node, is_success=True)

    async def _probe_if_suspect(self, node: NodeAddress, request: OutgoingRequest) -> None:
        """Raise if a node that may be frozen is silent. Its kernel accepts connections, so only a request can tell.

        The caller's own request would wait for its whole timeout, and a write would then have an unknown outcome.
        """
        order = self._order.get()
        is_unknown = self.probe_seconds is not None and len(self._nodes) > 1 and not order.has_responded(node)
        if is_unknown or order.may_be_frozen(node):
            seconds = min(self._connect_seconds(request), self.probe_seconds or math.inf)
            probe = OutgoingRequest("GET", "/health", None, {}, seconds, False)
            with suppress(errors.RequestRefused, errors.ServerTooOld, errors.UnexpectedServer):
                response = await self._send(node, probe, None)
                await response.connection.aclose()

    def _connect_seconds(self, request: OutgoingRequest) -> float:
        return min(self._connect_timeout, request.timeout or math.inf)

    @asynccontextmanager
    async def _turn(self, request: OutgoingRequest) -> AsyncIterator[None]:
        """Wait behind the client's other requests. A long poll would hold them up, unless it moves a virtual time."""
        waits_move_time = self.is_simulation and self._held_simulation is None
        if request.is_long_poll and not waits_move_time:
            yield
            return
        async with self._turns.get().take(request.turn_seconds) as has_turn:
            if not has_turn:
                raise errors.ServiceUnreachable({self.url: "timed out behind this client's other requests"})
            yield

    async def _send(
        self, node: NodeAddress, request: OutgoingRequest, idle: AsyncConnection | None
    ) -> AsyncOpenResponse:
        """Send the request to one node, on the idle connection or else a new one."""
        connection = idle or AsyncConnection(node, self._connector)
        try:
            if idle is None:
                try:
                    await connection.connect(self._connect_seconds(request))
                except OSError as error:
                    if node == self._held_simulation and isinstance(error, ConnectionRefusedError):
                        raise simulation_ended_error(node) from error
                    raise unreachable_error(node, error) from error
                self.retry_policy.record_connection()
            return await self._exchange(connection, request)
        except BaseException:
            await connection.aclose()
            raise

    async def _exchange(self, connection: AsyncConnection, request: OutgoingRequest) -> AsyncOpenResponse:
        """Send the request, and read the head of its response. Raises unless that is a node's success."""
        url, sent = connection.node.url, {**connection.credentials(), **request.headers}
        try:
            status, headers = await connection.send(request, sent)
        except OSError as error:
            if request.is_write:
                raise errors.ResponseLost(url, str(error), True) from error
            raise unreachable_error(connection.node, error) from error
        response = AsyncOpenResponse(connection, status, headers, request.is_write)
        if "Authorization" in sent and INDEX_HEADER in headers:
            self._check_token(headers)
        if status >= 400 and headers.get_content_type() == "application/problem+json":
            raise problem_error(url, request, status, headers, await response.read_all())
        if status >= 400 or INDEX_HEADER not in headers:
            raise errors.UnexpectedServer(url, status, request.is_write, headers)
        self.is_simulation = SIMULATION_HEADER in headers
        self._held_simulation = connection.node if headers.get(SIMULATION_HEADER) == HELD_TIME else None
        return response

    def _check_token(self, headers: Message) -> None:
        """Warn when the service begins to ignore the token. Requests may still succeed, with the address's role."""
        was_refused = self._is_token_refused
        self._is_token_refused = 'error="invalid_token"' in headers.get("WWW-Authenticate", "")
        if self._is_token_refused and not was_refused:
            self._on_warning("the service did not accept the token; it may be mistyped or revoked")


def is_cut_by_gateway(error: errors.ClientError, began: float) -> bool:
    """Whether a live stream that was requested at `began` may only have reached a gateway's time limit.

    It is then resumed at once, and without a report. If this is an outage after all, the next request shows that.
    """
    was_closed = isinstance(error, errors.ResponseLost) and not isinstance(error.__cause__, TimeoutError)
    return was_closed and runtime.now() - began >= POLL_SECONDS


def _is_disconnection(error: errors.ClientError) -> bool:
    return isinstance(error.__cause__, OSError) and not isinstance(error.__cause__, TimeoutError)
