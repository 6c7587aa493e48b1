"""HTTP/1.1 to the nodes of a service, with failover and retries. Each request has its own connection.

A request is sent again only if that cannot apply it twice:

    no connection, or 503 from a node    nothing was done: always
    no response, 504, a proxy's 502-504  the outcome is unknown: only reads, and writes with an idempotency key

Every URL is tried once, beginning with the one that responded last. Further rounds follow, with exponential backoff,
for as long as `Backoff` allows.
"""

from __future__ import annotations

import http.client
import json
import math
import random
import ssl
import time
import urllib.parse
from collections.abc import Callable, Generator, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager, nullcontext
from email.message import Message
from typing import Any, Final, NamedTuple, TypeVar

from . import errors
from .connector import Connector
from .json_reader import JsonReader, MalformedJson
from .values import Text, to_list, to_text

INDEX_HEADER: Final = "X-SlimFaas-Index"
KEY_HEADER: Final = "Idempotency-Key"

FIRST_DELAY_SECONDS: Final = 0.1
MAX_DELAY_SECONDS: Final = 2.0

_BLOCK_BYTES: Final = 64 * 1024

_CONCLUSIVE: Final = frozenset({400, 409, 422})
"""Refusals that a request would have got at every try.

If a retry gets one, the earlier try whose response was lost cannot have had an effect either.
"""

_T = TypeVar("_T")

JsonObject = Mapping[str, Any]
"""A JSON object from the service."""

OnHeaders = Callable[[Message], None]


class ClientResponse(NamedTuple):
    """A successful response. `body` is parsed JSON, whose shape only the caller knows."""

    status: int
    headers: Mapping[str, str]
    body: Any


class Backoff:
    """The pauses between the tries of one operation, for at most `seconds`. They double, with jitter."""

    def __init__(
        self, seconds: float, on_retry: Callable[[errors.ClientError], None], delay: float = FIRST_DELAY_SECONDS
    ) -> None:
        self._deadline, self._on_retry, self._delay = time.monotonic() + seconds, on_retry, delay

    def pause(self, error: errors.ClientError) -> bool:
        """Report the error and sleep. Returns False at once if it is permanent or the time is up."""
        remaining = self._deadline - time.monotonic()
        if not error.is_temporary or remaining <= 0:
            return False
        self._on_retry(error)
        time.sleep(min(remaining, self._delay * random.uniform(0.5, 1)))
        self._delay = min(2 * self._delay, MAX_DELAY_SECONDS)
        return True


class _Node(NamedTuple):
    """The address of a node."""

    url: str
    secure: bool
    host: str
    port: int | None
    path: str


class _Request(NamedTuple):
    """A request. `timeout` is the idle timeout in seconds; `key_seconds` is how long its key may be relied on."""

    method: str
    path: str
    content: bytes | None
    headers: Mapping[str, str]
    timeout: float | None
    is_write: bool
    key_seconds: float = math.inf


class _ResponseHead(NamedTuple):
    """The head of a response; its body is still to be read from the connection."""

    url: str
    connection: http.client.HTTPConnection
    response: http.client.HTTPResponse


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
        self._nodes = tuple(_parse_url(to_text("url", each).strip()) for each in urls or [""])
        self.url = ",".join(node.url for node in self._nodes)
        self._connector, self._connect_timeout = connector, connect_timeout
        self.timeout, self.retry_seconds, self.on_retry = timeout, retry_seconds, on_retry
        self._on_warning, self._is_token_refused = on_warning, False
        # A simulation raises the exceptions of a test's functions here.
        self.around_request: Callable[[], AbstractContextManager[None]] = nullcontext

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
    ) -> ClientResponse:
        """Send a request and read its JSON response. A body of bytes is sent unchanged.

        `is_write` is False for a POST that may be repeated without a key, such as a dry run. A request with a key is
        not repeated later than `key_seconds` after the first try that may have been applied.
        """
        content = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
        is_write = method != "GET" if is_write is None else is_write
        request = _Request(method, path, content, _checked(headers), timeout or self.timeout, is_write, key_seconds)

        def read(head: _ResponseHead) -> ClientResponse:
            with closing(head.connection):
                data = b"".join(_read_blocks(head, is_write))
            status, headers = head.response.status, dict(head.response.getheaders())
            if status == http.HTTPStatus.NO_CONTENT:
                return ClientResponse(status, headers, None)
            if head.response.headers.get_content_type() != "application/json":
                raise errors.UnexpectedServer(head.url, status, is_write)
            return ClientResponse(status, headers, _parse_json(head.url, status, data, is_write))

        return self._send_with_retries(request, read, retry_seconds)

    # A page is read whole before it is yielded, so that a slow consumer keeps no connection open.
    def pages(self, path: str, on_headers: OnHeaders | None = None) -> Iterator[JsonObject]:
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
        request = _Request("GET", path, None, _checked(headers), timeout, False)
        head = self._send_with_retries(request, lambda head: head, retry_seconds)
        with closing(head.connection):
            if on_headers is not None:
                on_headers(head.response.headers)
            yield from _read_blocks(head)

    @contextmanager
    def read_json(self, path: str) -> Iterator[JsonReader]:
        """A streaming reader of the JSON body of a GET response."""
        head = self._send_with_retries(_Request("GET", path, None, {}, self.timeout, False), lambda head: head)
        with closing(head.connection):
            if head.response.headers.get_content_type() != "application/json":
                raise errors.UnexpectedServer(head.url, head.response.status)
            try:
                yield JsonReader(_read_blocks(head))
            except MalformedJson as error:
                raise errors.ResponseLost(head.url, str(error), False) from error

    def _send_with_retries(
        self, request: _Request, read: Callable[[_ResponseHead], _T], retry_seconds: float | None = None
    ) -> _T:
        """Try the nodes in turn until one responds with success, and return the result of `read` for that response."""
        backoff = Backoff(self.retry_seconds if retry_seconds is None else retry_seconds, self.on_retry)
        key = request.headers.get(KEY_HEADER)
        # The error of a try that may have been applied. It is raised in place of later errors, which would wrongly tell
        # the caller that nothing was done.
        uncertain: errors.ClientError | None = None
        key_expires_at = math.inf
        while True:
            failures: list[errors.ClientError] = []
            for node in self._nodes:
                began = time.monotonic()
                if uncertain and began >= key_expires_at:
                    raise uncertain
                try:
                    with self.around_request():
                        result = read(self._send(node, request))
                except errors.ClientError as error:
                    error.idempotency_key = key
                    if not error.is_temporary:
                        if uncertain and not (isinstance(error, errors.RequestRefused) and error.status in _CONCLUSIVE):
                            raise uncertain from error
                        raise
                    if request.is_write and error.outcome_unknown:
                        if key is None:
                            raise
                        uncertain, key_expires_at = error, min(key_expires_at, began + request.key_seconds)
                    failures.append(error)
                else:
                    self._nodes = (node, *(each for each in self._nodes if each is not node))
                    return result
            failure = uncertain or _most_informative(failures)
            failure.idempotency_key = key
            if not backoff.pause(failure):
                raise failure

    def _send(self, node: _Node, request: _Request) -> _ResponseHead:
        """Send the request to one node, and read the head of its response."""
        default_port = http.client.HTTPS_PORT if node.secure else http.client.HTTP_PORT
        connect_timeout = min(self._connect_timeout, request.timeout or self._connect_timeout)
        with ExitStack() as stack:
            connection = stack.enter_context(
                closing(http.client.HTTPConnection(node.host, node.port or default_port, connect_timeout))
            )
            connection.default_port = default_port
            try:
                connection.connect()
                if node.secure:
                    connection.sock = self._connector.start_tls(connection.sock, node.host)
                connection.sock.settimeout(request.timeout)
            except OSError as error:
                raise _unreachable(node, error) from error
            headers = {**self._connector.credentials(connection.sock), **request.headers}
            try:
                connection.request(request.method, node.path + request.path, request.content, headers)
                response = stack.enter_context(connection.getresponse())
                if "Authorization" in headers and INDEX_HEADER in response.headers:
                    self._check_token(response.headers)
                if response.status >= 400 and response.headers.get_content_type() == "application/problem+json":
                    problem = _parse_json(node.url, response.status, response.read(), request.is_write)
                    raise errors.refusal(response.status, problem, response.headers)
            except (OSError, http.client.HTTPException) as error:
                if request.is_write:
                    raise errors.ResponseLost(node.url, str(error), True) from error
                raise _unreachable(node, error) from error
            if response.status >= 400 or INDEX_HEADER not in response.headers:
                raise errors.UnexpectedServer(node.url, response.status, request.is_write)
            stack.pop_all()
            return _ResponseHead(node.url, connection, response)

    def _check_token(self, headers: Message) -> None:
        """Warn when the service begins to ignore the token. Requests may still succeed, with the address's role."""
        was_refused = self._is_token_refused
        self._is_token_refused = 'error="invalid_token"' in headers.get("WWW-Authenticate", "")
        if self._is_token_refused and not was_refused:
            self._on_warning("the service ignored the token; it may be mistyped or revoked")


def _unreachable(node: _Node, error: Exception) -> errors.ServiceUnreachable:
    if isinstance(error, ssl.SSLCertVerificationError):
        return errors.ServiceUnreachable({node.url: error.verify_message}, is_untrusted=True)
    return errors.ServiceUnreachable({node.url: (isinstance(error, OSError) and error.strerror) or str(error)})


def _most_informative(failures: Sequence[errors.ClientError]) -> errors.ClientError:
    """The error of a round in which every node failed: the last response, or else why none could be reached."""
    unreachable = [each for each in failures if isinstance(each, errors.ServiceUnreachable)]
    if responses := [each for each in failures if each not in unreachable]:
        return responses[-1]
    reasons = {url: reason for each in unreachable for url, reason in each.reasons.items()}
    return errors.ServiceUnreachable(reasons, any(each.is_untrusted for each in unreachable))


# Only errors of reading mean that the node is lost. Those of the consumer, such as a closed stdout, pass unchanged.
def _read_blocks(head: _ResponseHead, is_write: bool = False) -> Iterator[bytes]:
    try:
        with head.response:
            while block := head.response.read1(_BLOCK_BYTES):
                yield block
    except (OSError, http.client.HTTPException) as error:
        raise errors.ResponseLost(head.url, str(error), is_write) from error
    if head.response.length:  # `read1` does not notice this
        raise errors.ResponseLost(head.url, f"{head.response.length} more bytes expected", is_write)


def _parse_json(url: str, status: int, data: bytes, is_write: bool) -> Any:
    try:
        return json.loads(data)
    except ValueError:
        raise errors.UnexpectedServer(url, status, is_write) from None


def _checked(headers: Mapping[str, Text] | None) -> Mapping[str, str]:
    texts = {name: to_text(f"the header {name}", value) for name, value in (headers or {}).items()}
    for name, value in texts.items():
        if not (value.isascii() and value.isprintable()):
            raise errors.InvalidArgument(f"an {name}", f"must be one line of ASCII, not '{value}'")
    return texts


def _parse_url(url: str) -> _Node:
    try:
        split = urllib.parse.urlsplit(url)
        if split.scheme in ("http", "https") and split.hostname and split.hostname.encode("idna"):
            path = urllib.parse.quote(split.path.rstrip("/"), safe="/%:@!$&'*+;=()")
            http.client.HTTPConnection(split.hostname, 1)  # rejects blanks and control characters
            return _Node(url.rstrip("/"), split.scheme == "https", split.hostname, split.port, path)
    except (ValueError, http.client.InvalidURL):
        pass
    raise errors.InvalidArgument("url", f"must be http://HOST:PORT, not '{url}'")


# Escaping would not help: the service unescapes the path, and 'greet/ID' would be another route.
def quote_segment(part: str) -> str:
    """A name or an id as one part of a path, with all special characters escaped. It must have no slash."""
    if not part or "/" in part:
        raise errors.InvalidArgument("", f"expected a name alone, not '{part}'")
    return urllib.parse.quote(part, safe="", errors="surrogateescape")


def checked_path(path: str) -> str:
    """A path with its query that a caller has written."""
    text = to_text("path", path)
    if not (text.isascii() and text.isprintable()) or " " in text:
        raise errors.InvalidArgument("path", f"must be escaped, as by urllib.parse.quote: {text!r}")
    return text


def with_query(path: str, parameters: Mapping[str, object]) -> str:
    """The path with those parameters that are not None."""
    given = {name: value for name, value in parameters.items() if value is not None}
    return f"{path}?{urllib.parse.urlencode(given, errors='surrogateescape')}" if given else path
