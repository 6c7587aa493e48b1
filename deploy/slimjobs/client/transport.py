"""What both transports share: addresses, requests, paths, and the errors for failed requests."""

from __future__ import annotations

import http.client
import json
import math
import re
import selectors
import socket
import ssl
import urllib.parse
from collections.abc import Callable, Mapping, Sequence
from email.message import Message
from typing import Any, Final, NamedTuple

from . import errors
from .values import Text, to_text

INDEX_HEADER: Final = "X-SlimFaas-Index"
SIMULATION_HEADER: Final = "X-SlimFaas-Simulation"
HELD_TIME: Final = "held"
"""The value of `SIMULATION_HEADER` if waits do not move the time. A long poll then stays open, as on a real node."""
KEY_HEADER: Final = "Idempotency-Key"

BLOCK_BYTES: Final = 64 * 1024

_POSSIBLE_PASSWORD: Final = re.compile(r"^((?:[^:/]*:?//)?[^:]*:).*@", re.DOTALL)
"""In an invalid URL, a password may have any character that should have been escaped. So it ends at the last @."""

JsonObject = Mapping[str, Any]
"""A JSON object from the service."""

OnHeaders = Callable[[Message], None]


class ClientResponse(NamedTuple):
    """A successful response. `body` is parsed JSON, whose shape only the caller knows."""

    status: int
    headers: Mapping[str, str]
    body: Any


class NodeAddress(NamedTuple):
    """The address of a node. `url` is for messages, and has no password."""

    url: str
    secure: bool
    host: str
    given_port: int | None
    path: str

    @property
    def default_port(self) -> int:
        return http.client.HTTPS_PORT if self.secure else http.client.HTTP_PORT

    @property
    def port(self) -> int:
        return self.given_port or self.default_port


class OutgoingRequest(NamedTuple):
    """A request. `timeout` is the idle timeout in seconds; `key_seconds` is how long its key may be relied on."""

    method: str
    path: str
    content: bytes | None
    headers: Mapping[str, str]
    timeout: float | None
    is_write: bool
    key_seconds: float = math.inf
    turn_seconds: float = math.inf
    """How long it may wait behind the client's other requests."""
    is_idempotent: bool = False
    """Whether applying it twice has the same effect as applying it once, without a key."""

    @property
    def key(self) -> str | None:
        return self.headers.get(KEY_HEADER)

    @property
    def is_repeatable(self) -> bool:
        return not self.is_write or self.is_idempotent or self.key is not None

    @property
    def is_long_poll(self) -> bool:
        return any(each.startswith("wait=") for each in self.path.partition("?")[2].split("&"))


def is_open_and_silent(connection: socket.socket) -> bool:
    """Whether the peer has neither closed an idle connection nor sent anything on it."""
    try:
        with selectors.DefaultSelector() as selector:
            selector.register(connection.fileno(), selectors.EVENT_READ)
            return not selector.select(0)
    except OSError, ValueError:
        return False


def unreachable_error(node: NodeAddress, error: Exception) -> errors.ServiceUnreachable:
    if isinstance(error, ssl.SSLCertVerificationError):
        return errors.ServiceUnreachable({node.url: error.verify_message}, is_untrusted=True)
    return errors.ServiceUnreachable({node.url: (isinstance(error, OSError) and error.strerror) or str(error)})


def simulation_ended_error(node: NodeAddress) -> errors.ServiceUnreachable:
    """A simulation keeps its port open until its end. If its callers retried, a failed test could never join them."""
    error = errors.ServiceUnreachable({node.url: "the simulation has ended"})
    error.is_temporary = False
    return error


def most_informative(failures: Sequence[errors.ClientError]) -> errors.ClientError:
    """The error of a round in which every node failed: the last response, or else why none could be reached."""
    unreachable = [each for each in failures if isinstance(each, errors.ServiceUnreachable)]
    if responses := [each for each in failures if each not in unreachable]:
        return responses[-1]
    reasons = {url: reason for each in unreachable for url, reason in each.reasons.items()}
    return errors.ServiceUnreachable(reasons, any(each.is_untrusted for each in unreachable))


def parse_json(url: str, status: int, data: bytes, is_write: bool) -> Any:
    try:
        return json.loads(data)
    except ValueError:
        raise errors.UnexpectedServer(url, status, is_write) from None


def problem_error(url: str, request: OutgoingRequest, status: int, headers: Message, data: bytes) -> errors.ClientError:
    """The error for a problem document. Gateways send these too, with members of their own."""
    try:
        refused = errors.refusal(status, json.loads(data), headers)
        unknown = _unknown_part(request, refused)
    except ValueError, TypeError, AttributeError:
        return errors.UnexpectedServer(url, status, request.is_write, headers)
    is_from_node = INDEX_HEADER in headers or refused.problem.get("type", "").startswith(errors.PROBLEM_URN)
    if status >= 500 and not is_from_node:  # the gateway may have passed the request on, and lost only the response
        return errors.UnexpectedServer(url, status, request.is_write, headers)
    if unknown:
        return errors.ServerTooOld(url, f"know {unknown}")
    if status == http.HTTPStatus.TOO_MANY_REQUESTS and not is_from_node:
        refused.is_temporary = True
    return refused


def _unknown_part(request: OutgoingRequest, refused: errors.RequestRefused) -> str | None:
    """The route or the query parameter that the node does not know. These refusals have no type of their own."""
    if refused.status in (404, 405) and refused.detail.startswith("This path does not "):
        return f"{request.method} {request.path.partition('?')[0]}"
    for error in refused.errors:
        if error.detail.startswith("unknown parameter '"):
            return f"the {error.detail.removeprefix('unknown ')}"
    return None


def checked_headers(headers: Mapping[str, Text] | None) -> Mapping[str, str]:
    texts = {name: to_text(f"the header {name}", value) for name, value in (headers or {}).items()}
    for name, value in texts.items():
        if not (value.isascii() and value.isprintable()):
            raise errors.InvalidArgument(f"an {name}", f"must be one line of ASCII, not '{value}'")
    return texts


def parse_urls(urls: Sequence[str]) -> list[NodeAddress]:
    nodes = []
    for url in urls:
        if (node := _parse_url(url)) is None:
            # A comma in a password splits its URL, and the parts no longer show where the password is.
            shown = ",".join(urls) if any("@" in each for each in urls) else url
            shown = _POSSIBLE_PASSWORD.sub(r"\1***@", shown)
            raise errors.InvalidArgument("url", f"must be http://HOST:PORT, not '{shown}'")
        nodes.append(node)
    return nodes


def _parse_url(url: str) -> NodeAddress | None:
    try:
        split = urllib.parse.urlsplit(url)
        if split.scheme in ("http", "https") and split.hostname and split.hostname.encode("idna"):
            path = urllib.parse.quote(split.path.rstrip("/"), safe="/%:@!$&'*+;=()")
            http.client.HTTPConnection(split.hostname, 1)  # rejects blanks and control characters
            shown = errors.without_password(url.rstrip("/"))
            return NodeAddress(shown, split.scheme == "https", split.hostname, split.port, path)
    except ValueError, http.client.InvalidURL:
        pass
    return None


# Escaping would not help: the service unescapes the path, and 'greet/ID' would be another route. A proxy resolves '..'.
def is_one_segment(part: str) -> bool:
    return part not in ("", ".", "..") and "/" not in part


def quote_segment(part: str) -> str:
    """A name or an id as one part of a path, with all special characters escaped. It must have no slash."""
    if not is_one_segment(part):
        raise errors.InvalidArgument("", f"expected a name alone, not '{part}'")
    return urllib.parse.quote(part, safe="", errors="surrogateescape")


def checked_path(path: str) -> str:
    """A path with its query that a caller has written."""
    text = to_text("path", path)
    if not (text.isascii() and text.isprintable()) or " " in text:
        raise errors.InvalidArgument("path", f"must be escaped, as by urllib.parse.quote: {text!r}")
    return text


def with_query(path: str, parameters: Mapping[str, object]) -> str:
    """The path with those parameters that are not None. A list repeats its parameter."""
    given = {name: value for name, value in parameters.items() if value is not None}
    return f"{path}?{urllib.parse.urlencode(given, doseq=True, errors='surrogateescape')}" if given else path
