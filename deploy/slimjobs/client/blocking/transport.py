# Generated from ../asynchronous/transport.py by `python -m tests.client.support.generate`. Do not edit.
"""HTTP/1.1 to the nodes of a service, with failover and retries.

A request is sent again only if that cannot apply it twice:

    no connection, or 503 from a node    nothing was done: always
    no response, 504, a proxy's 502-504  the outcome is unknown: only reads, idempotent writes, and writes with a key

Every URL is tried once, beginning with the one that responded last. Further rounds follow, with exponential backoff,
for as long as `Backoff` allows.

A node may close an idle connection just as a request is sent on it. So only a repeatable request reuses one.
"""

from __future__ import annotations

import http
import json
import math
import random
from collections import deque
from collections.abc import Callable, Generator, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, closing, contextmanager, nullcontext
from email.message import Message
from typing import Final, TypeVar

from .. import errors
from ..connector import Connector
from ..per_process import PerProcess
from ..transport import (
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
    parse_url,
    unreachable_error,
)
from ..values import Text, to_list, to_text
from . import runtime
from .connection import Connection
from .pool import IdleConnections, Turns

FIRST_DELAY_SECONDS: Final = 0.1
MAX_DELAY_SECONDS: Final = 2.0

_CONCLUSIVE: Final = frozenset({400, 409, 422})
"""Refusals that a request would have got at every try.

If a retry gets one, the earlier try whose response was lost cannot have had an effect either.
"""

_T = TypeVar("_T")


class Backoff:
    """The pauses between the tries of one operation, for at most `seconds`. They double, with jitter."""

    def __init__(
        self, seconds: float, on_retry: Callable[[errors.ClientError], None], delay: float = FIRST_DELAY_SECONDS
    ) -> None:
        self._deadline, self._on_retry, self._delay = runtime.now() + seconds, on_retry, delay

    def pause(self, error: errors.ClientError) -> bool:
        """Report the error and sleep. Returns False at once if it is permanent or the time is up."""
        remaining = self._deadline - runtime.now()
        if not error.is_temporary or remaining <= 0:
            return False
        self._on_retry(error)
        runtime.sleep(min(remaining, self._delay * random.uniform(0.5, 1)))
        self._delay = min(2 * self._delay, MAX_DELAY_SECONDS)
        return True


class OpenResponse:
    """A response whose body is still to be read. Reading raises `ResponseLost`."""

    def __init__(self, connection: Connection, status: int, headers: Message, is_write: bool) -> None:
        self.connection, self.url, self.status, self.headers = connection, connection.node.url, status, headers
        self._is_write = is_write
        self._unread = b""
        self._lines: deque[bytes] = deque([b""])  # the last one is incomplete

    def wait_for_body(self) -> None:
        """Wait until the first block has arrived, and leave it unread."""
        self._unread = self.read()

    def read(self) -> bytes:
        """The next block; empty at the end."""
        block, self._unread = self._unread, b""
        try:
            return block or self.connection.read()
        except OSError as error:
            raise errors.ResponseLost(self.url, str(error), self._is_write) from error

    def read_all(self) -> bytes:
        blocks = []
        while block := self.read():
            blocks.append(block)
        return b"".join(blocks)

    def read_line(self) -> bytes | None:
        """The next complete line, without its line feed; None at the end."""
        while len(self._lines) == 1:
            if not (block := self.read()):
                return None
            self._lines.extend((self._lines.pop() + block).split(b"\n"))
        return self._lines.popleft()


class _Tries:
    """What the failed tries of one request say about its outcome."""

    def __init__(self, request: OutgoingRequest) -> None:
        self._request, self._key_expires_at = request, math.inf
        self.uncertain: errors.ClientError | None = None
        """The error of a try that may have been applied. Later errors would wrongly say that nothing was done."""

    def begin(self) -> float:
        """The time at which the next try begins. Raises if the key can no longer prevent a duplicate."""
        now = runtime.now()
        if self.uncertain and now >= self._key_expires_at:
            raise self.uncertain
        return now

    def record(self, error: errors.ClientError, began: float) -> None:
        """Note the error of a try. Raises if no other may follow."""
        request = self._request
        error.idempotency_key = request.key
        if not error.is_temporary:
            if self.uncertain and not (isinstance(error, errors.RequestRefused) and error.status in _CONCLUSIVE):
                raise self.uncertain from error
            raise error
        if request.is_write and error.outcome_unknown:
            if not request.is_repeatable:
                raise error
            self.uncertain, self._key_expires_at = error, min(self._key_expires_at, began + request.key_seconds)


class HttpTransport:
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
        self._nodes = tuple(parse_url(to_text("url", each).strip()) for each in urls or [""])
        self.url = ",".join(node.url for node in self._nodes)
        self._connector, self._connect_timeout = connector, connect_timeout
        self.timeout, self.retry_seconds, self.on_retry = timeout, retry_seconds, on_retry
        self._on_warning, self._is_token_refused = on_warning, False
        # A simulation raises the exceptions of a test's functions here.
        self.around_request: Callable[[], AbstractContextManager[None]] = nullcontext
        self._turns, self._idle = PerProcess(Turns), PerProcess(IdleConnections)
        self.keeps_connections = True
        self.is_simulation: bool | None = None  # unknown before the first response

    def close_idle_connections(self) -> None:
        self._idle.get().close_older(0)

    def request(
        self,
        method: str,
        path: str,
        body: object = None,
        headers: Mapping[str, Text] | None = None,
        *,
        timeout: float | None = None,
        retry_seconds: float | None = None,
        is_write: bool | None = None,
        key_seconds: float = math.inf,
        turn_seconds: float = math.inf,
        is_idempotent: bool = False,
    ) -> ClientResponse:
        """Send a request and read its JSON response. A body of bytes is sent unchanged.

        `is_write` is False for a POST that may be repeated without a key, such as a dry run. A request with a key is
        not repeated later than `key_seconds` after the first try that may have been applied.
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

        def read(response: OpenResponse) -> ClientResponse:
            try:
                data = response.read_all()
            finally:
                # A request that reuses no connection would only add to the idle ones.
                if not (
                    request.is_repeatable and self.keeps_connections and self._idle.get().keep(response.connection)
                ):
                    response.connection.close()
            status, headers = response.status, dict(response.headers.items())
            if status == http.HTTPStatus.NO_CONTENT:
                return ClientResponse(status, headers, None)
            if response.headers.get_content_type() != "application/json":
                raise errors.UnexpectedServer(response.url, status, is_write)
            return ClientResponse(status, headers, parse_json(response.url, status, data, is_write))

        return self._send_with_retries(request, read, retry_seconds)

    # A page is read whole before it is yielded, so that a slow consumer keeps no connection open.
    def pages(self, path: str, on_headers: OnHeaders | None = None) -> Generator[JsonObject, None, None]:
        """The elements of a JSON array, and of all pages that its `Link` header leads to."""
        while path:
            page = self.request("GET", path)
            headers = Message()
            for name, value in page.headers.items():
                headers[name] = value
            if on_headers is not None:
                on_headers(headers)
            link = headers.get("Link", "")  # its first target never has a proxy's prefix
            path = link[link.index("<") + 1 : link.index(">")] if 'rel="next"' in link else ""
            yield from page.body
            del page

    def stream(
        self,
        path: str,
        headers: Mapping[str, Text] | None = None,
        timeout: float | None = None,
        on_headers: OnHeaders | None = None,
        retry_seconds: float | None = None,
    ) -> Generator[bytes, None, None]:
        """The body of a GET response, as it arrives. `timeout` is the idle timeout in seconds; None for no limit."""
        with self.open(path, headers, timeout, retry_seconds) as response:
            if on_headers is not None:
                on_headers(response.headers)
            while block := response.read():
                yield block

    @contextmanager
    def open(
        self, path: str, headers: Mapping[str, Text] | None, timeout: float | None, retry_seconds: float | None = None
    ) -> Iterator[OpenResponse]:
        """The response to a GET, with its body unread."""

        def leave_unread(response: OpenResponse) -> OpenResponse:
            return response

        request = OutgoingRequest("GET", path, None, checked_headers(headers), timeout, False)
        response = self._send_with_retries(request, leave_unread, retry_seconds)
        # The connection is not kept. The garbage collector may end this block, even while the pool's lock is held.
        with closing(response.connection):
            yield response

    def _send_with_retries(
        self, request: OutgoingRequest, read: Callable[[OpenResponse], _T], retry_seconds: float | None
    ) -> _T:
        """Try the nodes in turn until one responds with success, and return the result of `read` for that response."""
        seconds = self.retry_seconds if retry_seconds is None else retry_seconds
        tries = _Tries(request)
        backoff: Backoff | None = None
        while True:
            failures: list[errors.ClientError] = []
            with self._turn(request):
                backoff = backoff or Backoff(seconds, self.on_retry)  # the wait for a turn is no outage
                targets = deque((node, request.is_repeatable) for node in self._nodes)
                while targets:
                    node, may_reuse = targets.popleft()
                    began, idle = tries.begin(), None
                    try:
                        with self.around_request():
                            idle = self._idle.get().take(node) if may_reuse else None
                            result = read(self._send(node, request, idle))
                    except errors.ClientError as error:
                        tries.record(error, began)
                        if idle is not None and _is_disconnection(error):  # that says nothing about the node
                            targets.appendleft((node, False))
                        else:
                            failures.append(error)
                    else:
                        self._nodes = (node, *(each for each in self._nodes if each is not node))
                        return result
            failure = tries.uncertain or most_informative(failures)
            failure.idempotency_key = request.key
            if not backoff.pause(failure):
                raise failure

    @contextmanager
    def _turn(self, request: OutgoingRequest) -> Iterator[None]:
        """Wait behind the client's other requests. A long poll would hold them up, unless it waits in virtual time."""
        if request.is_long_poll and not self.is_simulation:
            yield
            return
        with self._turns.get().take(request.turn_seconds) as has_turn:
            if not has_turn:
                raise errors.ServiceUnreachable({self.url: "timed out behind this client's other requests"})
            yield

    def _send(self, node: NodeAddress, request: OutgoingRequest, idle: Connection | None) -> OpenResponse:
        """Send the request to one node, on the idle connection or else a new one."""
        connection = idle or Connection(node, self._connector)
        try:
            if idle is None:
                try:
                    connection.connect(min(self._connect_timeout, request.timeout or math.inf))
                except OSError as error:
                    raise unreachable_error(node, error) from error
            return self._exchange(connection, request)
        except BaseException:
            connection.close()
            raise

    def _exchange(self, connection: Connection, request: OutgoingRequest) -> OpenResponse:
        """Send the request, and read the head of its response. Raises unless that is a node's success."""
        url, sent = connection.node.url, {**connection.credentials(), **request.headers}
        try:
            status, headers = connection.send(request, sent)
        except OSError as error:
            if request.is_write:
                raise errors.ResponseLost(url, str(error), True) from error
            raise unreachable_error(connection.node, error) from error
        response = OpenResponse(connection, status, headers, request.is_write)
        if "Authorization" in sent and INDEX_HEADER in headers:
            self._check_token(headers)
        if status >= 400 and headers.get_content_type() == "application/problem+json":
            raise errors.refusal(status, parse_json(url, status, response.read_all(), request.is_write), headers)
        if status >= 400 or INDEX_HEADER not in headers:
            raise errors.UnexpectedServer(url, status, request.is_write)
        self.is_simulation = SIMULATION_HEADER in headers
        return response

    def _check_token(self, headers: Message) -> None:
        """Warn when the service begins to ignore the token. Requests may still succeed, with the address's role."""
        was_refused = self._is_token_refused
        self._is_token_refused = 'error="invalid_token"' in headers.get("WWW-Authenticate", "")
        if self._is_token_refused and not was_refused:
            self._on_warning("the service ignored the token; it may be mistyped or revoked")


def _is_disconnection(error: errors.ClientError) -> bool:
    return isinstance(error.__cause__, OSError) and not isinstance(error.__cause__, TimeoutError)
