"""A client of a running service, for the command line. Uses HTTP/1.1 from the standard library."""

from __future__ import annotations

import http
import http.client
import json
import os
import ssl
import time
import urllib.parse
from collections.abc import Callable, Generator, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager
from typing import Any, Final, NamedTuple

from slimjobs.deploy.cli.https import CA_FILE_VARIABLE, start_tls
from slimjobs.deploy.cli.json_stream import JsonReader, MalformedJson
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.local_token import local_token_headers
from slimjobs.deploy.streams import print_stderr

DEFAULT_URL: Final = "http://127.0.0.1:5000"
TIMEOUT_SECONDS: Final = 30.0
RETRY_SECONDS: Final = 1.0
INDEX_HEADER: Final = "X-SlimFaas-Index"

TOKEN_VARIABLE: Final = "SLIMJOBS_TOKEN"
"""The environment variable with a token to send. As an option, other users of the machine could read it."""

_BLOCK_BYTES: Final = 64 * 1024

Row = Mapping[str, Any]
"""A JSON object from the service."""


class ClientResponse(NamedTuple):
    """A successful response. `body` is parsed JSON, whose shape only the caller knows."""

    status: int
    headers: Mapping[str, str]
    body: Any


class ServiceUnreachable(CommandError):
    """No node responds at any of the addresses."""

    def __init__(self, failures: Sequence[_NoResponse]) -> None:
        where = ", nor at ".join(f"{each.url} ({each.reason})" for each in failures)
        message = f"no service answers at {where}; start one with 'slimjobs serve', or give --url"
        if any(isinstance(each.cause, ssl.SSLCertVerificationError) for each in failures):
            message = f"no trusted service answers at {where}; for a private CA, set {CA_FILE_VARIABLE}"
        super().__init__(ExitCode.FAILED, message)


class ResponseLost(CommandError):
    """The connection broke before the response was complete. The outcome of a write is then unknown."""

    def __init__(self, url: str, cause: Exception, is_write: bool) -> None:
        note = "; the request may or may not have been carried out" if is_write else ""
        super().__init__(ExitCode.FAILED, f"no complete response from {url} ({cause}){note}")


class RequestRefused(CommandError):
    """The service refused the request. Its problem document says why (RFC 9457)."""

    def __init__(self, status: int, problem: Row, headers: http.client.HTTPMessage | None = None) -> None:
        lines = [f"{status} {problem.get('title', '')}: {problem.get('detail', '')}".strip()]
        lines += (f"  {each.get('pointer') or '/'}: {each.get('detail')}" for each in _additional_errors(problem))
        if (location := str(problem.get("Location", ""))).startswith("/job/"):
            lines.append(f"  slimjobs show {location.removeprefix('/job/')}")
        super().__init__(ExitCode.USAGE if status == 400 else ExitCode.FAILED, *lines)
        self.status, self.problem, self.headers = status, problem, headers or http.client.HTTPMessage()


def _additional_errors(problem: Mapping[str, Any]) -> Sequence[Mapping[str, Any]]:
    """The errors that add something to the problem's text. A single one about a top-level value only repeats it."""
    errors: Sequence[Mapping[str, Any]] = problem.get("errors", ())
    is_repeated = len(errors) == 1 and errors[0].get("detail") == problem.get("detail")
    return () if is_repeated and str(errors[0].get("pointer")).count("/") <= 1 else errors


class UnexpectedServer(CommandError):
    """The server at the address is not slimjobs."""

    def __init__(self, url: str, status: int) -> None:
        super().__init__(ExitCode.FAILED, f"the server at {url} is not slimjobs (it answered {status}); check --url")
        self.status = status


UNAVAILABLE: Final = frozenset({502, 503, 504})
"""Statuses of a temporary outage, from the service or from a proxy in front of it."""


class _NoResponse(Exception):
    """A node did not respond. `maybe_received` is set if the connection had been established."""

    def __init__(self, url: str, cause: Exception, maybe_received: bool) -> None:
        super().__init__(url, cause)
        self.url = url
        self.cause = cause
        self.reason = (isinstance(cause, OSError) and cause.strerror) or str(cause)
        if isinstance(cause, ssl.SSLCertVerificationError):
            self.reason = cause.verify_message
        self.maybe_received = maybe_received


class _Node(NamedTuple):
    """The address of a node."""

    url: str
    secure: bool
    host: str
    port: int | None
    path: str


class _Request(NamedTuple):
    """A request. `timeout` is the idle timeout in seconds."""

    method: str
    path: str
    content: bytes | None
    headers: Mapping[str, str]
    timeout: float | None

    @property
    def is_write(self) -> bool:
        return self.method != "GET"

    @property
    def is_idempotent(self) -> bool:
        """Whether repeating the request has no further effect and gives the same response."""
        return not self.is_write or "Idempotency-Key" in self.headers


class _ResponseHead(NamedTuple):
    """The head of a response; its body is still to be read from the connection."""

    node: _Node
    connection: http.client.HTTPConnection
    response: http.client.HTTPResponse


class Client:
    """A client for one URL, or for those of several nodes, separated by commas.

    The next node is tried if one cannot be reached, if it responds with 503 (nothing was done), or if it fails during
    an idempotent request. The node that responded last is tried first.

    Requests raise `RequestRefused`, `ServiceUnreachable`, `ResponseLost` or `UnexpectedServer`.
    """

    def __init__(self, url: str = DEFAULT_URL) -> None:
        self._nodes = [_parse_url(each.strip()) for each in url.split(",")]
        self.url = url.rstrip("/")
        token = os.environ.get(TOKEN_VARIABLE, "").strip()
        if not (token.isascii() and (token.isprintable() or not token)):
            raise CommandError(ExitCode.USAGE, f"{TOKEN_VARIABLE} is not a valid token: it must be one line of ASCII")
        self._credentials = {"Authorization": f"Bearer {token}"} if token else {}

    def request(
        self, method: str, path: str, body: object = None, headers: Mapping[str, str] | None = None
    ) -> ClientResponse:
        """Send a request; a body of bytes is sent unchanged."""
        content = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
        with self._exchange(_Request(method, path, content, self._headers(headers), TIMEOUT_SECONDS)) as head:
            if INDEX_HEADER not in head.response.headers:
                raise UnexpectedServer(head.node.url, head.response.status)
            data = head.response.read()
            if head.response.status == http.HTTPStatus.NO_CONTENT:
                return ClientResponse(head.response.status, dict(head.response.getheaders()), None)
            if head.response.headers.get_content_type() != "application/json":
                raise UnexpectedServer(head.node.url, head.response.status)
            return ClientResponse(head.response.status, dict(head.response.getheaders()), json.loads(data))

    # A page is read whole before it is printed, so that a slow reader of stdout keeps no connection open.
    def pages(self, path: str, on_headers: Callable[[http.client.HTTPMessage], None] | None = None) -> Iterator[Row]:
        """The elements of a JSON array, and of all pages that its `Link` header leads to."""
        while path:
            page = self.request("GET", path)
            headers = http.client.HTTPMessage()
            for name, value in page.headers.items():
                headers[name] = value
            if on_headers is not None:
                on_headers(headers)
            link = headers.get("Link", "")
            path = link[link.index("<") + 1 : link.index(">")] if 'rel="next"' in link else ""
            yield from page.body
            del page

    def stream(
        self,
        path: str,
        headers: Mapping[str, str] | None = None,
        timeout: float | None = None,
        on_headers: Callable[[http.client.HTTPMessage], None] | None = None,
    ) -> Generator[bytes, None, None]:
        """The body of a GET response, as it arrives. `timeout` is the idle timeout in seconds; None for no limit."""
        with self._exchange(_Request("GET", path, None, self._headers(headers), timeout)) as head:
            if INDEX_HEADER not in head.response.headers:
                raise UnexpectedServer(head.node.url, head.response.status)
            if on_headers is not None:
                on_headers(head.response.headers)
            while block := head.response.read1(_BLOCK_BYTES):
                yield block

    @contextmanager
    def read_json(self, path: str) -> Iterator[JsonReader]:
        """A streaming reader of the JSON body of a GET response."""
        head = self._send_with_failover(_Request("GET", path, None, self._headers(None), TIMEOUT_SECONDS))
        with closing(head.connection):
            headers = head.response.headers
            if INDEX_HEADER not in headers or headers.get_content_type() != "application/json":
                raise UnexpectedServer(head.node.url, head.response.status)
            try:
                yield JsonReader(_read_blocks(head))
            except MalformedJson as error:
                raise ResponseLost(head.node.url, error, is_write=False) from error

    def _headers(self, headers: Mapping[str, str] | None) -> Mapping[str, str]:
        for name, value in (headers or {}).items():
            if not (value.isascii() and (value.isprintable() or not value)):
                raise CommandError(ExitCode.USAGE, f"an {name} must be one line of ASCII, not '{value}'")
        return {**self._credentials, **(headers or {})}

    @contextmanager
    def _exchange(self, request: _Request) -> Iterator[_ResponseHead]:
        head = self._send_with_failover(request)
        with closing(head.connection):
            try:
                yield head
            except (OSError, http.client.HTTPException) as error:
                raise ResponseLost(head.node.url, error, request.is_write) from error

    def _send_with_failover(self, request: _Request) -> _ResponseHead:
        """The response of the first node that responds."""
        unavailable: RequestRefused | None = None
        failures: list[_NoResponse] = []
        for node in tuple(self._nodes):
            try:
                head = _send(node, request)
            except RequestRefused as refused:
                if refused.status != http.HTTPStatus.SERVICE_UNAVAILABLE:
                    raise
                unavailable = refused
            except _NoResponse as failure:
                if failure.maybe_received and not request.is_idempotent:
                    raise ResponseLost(node.url, failure.cause, request.is_write) from failure
                failures.append(failure)
            else:
                self._nodes.sort(key=lambda each: each is not node)
                return head
        raise unavailable or ServiceUnreachable(failures)


# Only errors of reading mean that the node is lost. Those of the caller, such as a closed stdout, pass unchanged.
def _read_blocks(head: _ResponseHead) -> Iterator[bytes]:
    try:
        while block := head.response.read1(_BLOCK_BYTES):
            yield block
    except (OSError, http.client.HTTPException) as error:
        raise ResponseLost(head.node.url, error, is_write=False) from error


def _send(node: _Node, request: _Request) -> _ResponseHead:
    """Send the request to one node. Raises `RequestRefused`, `UnexpectedServer`, `_NoResponse`."""
    default_port = http.client.HTTPS_PORT if node.secure else http.client.HTTP_PORT
    maybe_received = False
    with ExitStack() as stack:
        connection = stack.enter_context(
            closing(http.client.HTTPConnection(node.host, node.port or default_port, request.timeout))
        )
        connection.default_port = default_port
        try:
            connection.connect()
            if node.secure:
                connection.sock = start_tls(connection.sock, node.host)
            maybe_received = True
            headers = {**request.headers, **local_token_headers(connection.sock)}
            connection.request(request.method, node.path + request.path, request.content, headers)
            response = connection.getresponse()
            if response.status >= 400:
                raise _error_of(node, response)
        except (OSError, http.client.HTTPException) as error:
            raise _NoResponse(node.url, error, maybe_received) from error
        stack.pop_all()
        return _ResponseHead(node, connection, response)


def _error_of(node: _Node, response: http.client.HTTPResponse) -> RequestRefused | UnexpectedServer:
    if response.headers.get_content_type() != "application/problem+json":
        return UnexpectedServer(node.url, response.status)
    return RequestRefused(response.status, json.loads(response.read()), response.headers)


def _parse_url(url: str) -> _Node:
    """Parse the URL of a node. Raises `CommandError`."""
    try:
        split = urllib.parse.urlsplit(url)
        if split.scheme in ("http", "https") and split.hostname and split.hostname.encode("idna"):
            path = split.path.rstrip("/")
            return _Node(url.rstrip("/"), split.scheme == "https", split.hostname, split.port, path)
    except ValueError:
        pass
    raise CommandError(ExitCode.USAGE, f"--url must be http://HOST:PORT, not '{url}'")


def wait_for_service(error: ResponseLost | ServiceUnreachable | RequestRefused | UnexpectedServer) -> None:
    """Report that the service is unavailable, and wait before the next try.

    Re-raises `error` if its status is not temporary.
    """
    if isinstance(error, RequestRefused | UnexpectedServer) and error.status not in UNAVAILABLE:
        raise error
    print_stderr(f"slimjobs: {error}; retrying")
    time.sleep(RETRY_SECONDS)


# Escaping would not help: the service unescapes the path, and 'greet/ID' would be another route.
def quote_segment(part: str) -> str:
    """A name or an id as one part of a path, with all special characters escaped. Raises `CommandError` if it has a
    slash.
    """
    if not part or "/" in part:
        raise CommandError(ExitCode.USAGE, f"expected a name alone, not '{part}'")
    return urllib.parse.quote(part, safe="", errors="surrogateescape")
