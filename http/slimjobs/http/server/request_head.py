"""Parses the head of an HTTP/1 request, and rejects one that a proxy might read differently (request smuggling).

Take a request with both `Content-Length: 5` and `Transfer-Encoding: chunked`. If a proxy believes the first and the
server the second, the server may find a request in the body that the proxy never saw. So it is rejected, as are lines
that end without CR, and folded lines (RFC 9112 §2.2, §5.2, §6.1).
"""

from __future__ import annotations

import re
from typing import Final

import msgspec

HEAD_BYTES: Final = 12 * 1024  # a thousand connections with unfinished heads take 12 MiB
HEAD_LINES: Final = 128  # each costs time before the caller is known
TOKEN: Final = rb"[-!#$%&'*+.^_`|~0-9a-zA-Z]+"  # a method, or the name of a field (RFC 9110 §5.6.2)

Headers = list[tuple[bytes, bytes]]

_END: Final = b"\r\n\r\n"
_TLS_HANDSHAKE: Final = b"\x16\x03"
_REQUEST_LINE: Final = re.compile(rb"(%b) ([^ ].*) HTTP/([0-9]\.[0-9])(?=\r\n)" % TOKEN)
_TARGET: Final = re.compile(rb"[!-~]+")
_FIELD: Final = re.compile(rb"(%b):([\t -~\x80-\xff]*)" % TOKEN)  # it ends before a control character
_FRAMING_NAMES: Final = frozenset({b"content-length", b"transfer-encoding"})
_LENGTH: Final = re.compile(rb"[0-9]{1,20}")
_ORIGIN: Final = re.compile(rb"https?://[^/?]*/?", re.IGNORECASE)

_BAD_REQUEST_LINE: Final = "The request must begin with a line of the form 'METHOD /path HTTP/1.1'."


class InvalidRequest(Exception):
    """A request breaks HTTP/1 or a limit. The client gets `status` and `reason`, and its connection is closed.

    The reason is also logged, so it must not quote the request, which may have a secret.
    """

    def __init__(self, reason: str, status: int = 400) -> None:
        super().__init__(reason)
        self.status = status


class RequestHead(msgspec.Struct, frozen=True):
    """The head of a valid request."""

    method: str  # in upper case
    target: bytes  # the path and the query
    version: str  # such as "1.1"
    headers: Headers  # with names in lower case, and without `Upgrade`, since the server never switches protocols
    body_length: int | None  # None for a chunked body
    keeps_alive: bool  # whether the client may send another request on this connection
    expects_continue: bool  # whether the client waits for `100 Continue` before it sends the body


def head_length(buffer: bytearray) -> int:
    """The length of the request head that the buffer begins with; 0 if incomplete. Raises `InvalidRequest`."""
    while buffer.startswith(b"\r\n"):  # RFC 9112 §2.2: ignore empty lines before a request
        del buffer[:2]
    if not buffer:
        return 0
    end = buffer.find(_END, 0, HEAD_BYTES)
    head = buffer[: end + len(_END)] if end >= 0 else buffer
    lines = head.count(b"\n")
    if head.startswith(_TLS_HANDSHAKE):
        raise InvalidRequest("The request is a TLS handshake, but this port serves plain HTTP; use an http:// URL.")
    if head[:1] <= b" " < head:
        raise InvalidRequest(_BAD_REQUEST_LINE)
    if lines != head.count(b"\r\n"):
        raise InvalidRequest("The request line and each header must end with CRLF, not with LF alone.")
    if b"\n " in head or b"\n\t" in head:
        raise InvalidRequest("A header is folded: its line begins with a space or a tab.")
    if lines > HEAD_LINES:  # they include the request line and the empty line
        raise InvalidRequest(f"The request has more than {HEAD_LINES - 2} headers.", 431)
    if end < 0 and len(head) >= HEAD_BYTES:
        raise InvalidRequest(f"The URL and the headers, including cookies, exceed {HEAD_BYTES // 1024} KiB.", 431)
    return len(head) if end >= 0 else 0


def parse_head(head: bytes) -> RequestHead:
    """Parse the bytes that `head_length` has measured. Raises `InvalidRequest`."""
    line = _REQUEST_LINE.match(head)
    if line is None:
        raise InvalidRequest(_BAD_REQUEST_LINE)
    method, target, version = line.groups()
    if not _TARGET.fullmatch(target):
        raise InvalidRequest("Spaces and characters other than printable ASCII must be percent-encoded in the URL.")
    headers = parse_fields(head[line.end() :])
    names = [name for name, _ in headers]
    if names.count(b"host") > 1 or (version == b"1.1" and b"host" not in names):
        raise InvalidRequest("The request must have exactly one Host header.")
    if not version.startswith(b"1."):
        raise InvalidRequest("This connection supports only HTTP/1.0 and HTTP/1.1. HTTP/2 needs HTTPS.", 505)
    is_http_1_0 = version == b"1.0"
    is_chunked = b"transfer-encoding" in names
    has_length = b"content-length" in names
    if is_chunked and has_length:
        raise InvalidRequest("The request must not have both Content-Length and Transfer-Encoding.")
    if is_chunked and is_http_1_0:
        raise InvalidRequest("HTTP/1.0 has no Transfer-Encoding; send Content-Length.")
    length = int(headers[names.index(b"content-length")][1]) if has_length else 0
    wants_close = b"connection" in names and _has_option(headers, b"connection", b"close")
    wants_continue = b"expect" in names and _has_option(headers, b"expect", b"100-continue")
    if b"upgrade" in names:
        headers = [header for header in headers if header[0] != b"upgrade"]
    return RequestHead(
        method=method.decode().upper(),
        target=_path_and_query(target),
        version=version.decode(),
        headers=headers,
        body_length=None if is_chunked else length,
        keeps_alive=not is_http_1_0 and not wants_close,
        expects_continue=not is_http_1_0 and wants_continue,
    )


def parse_fields(section: bytes) -> Headers:
    """Parse headers or trailers, from the CRLF before the first one to the empty line. Raises `InvalidRequest`.

    `Content-Length` and `Transfer-Encoding` come last in the result, and each at most once.
    """
    fields: Headers = []
    framing: Headers = []
    for line in section.split(b"\r\n")[1:-2]:
        field = _FIELD.match(line)
        if field is None:
            raise InvalidRequest("A header or trailer lacks the form 'Name: value', or its name is not valid.")
        if field.end() < len(line):
            raise InvalidRequest("The value of a header or trailer has a control character.")
        name = field[1].lower()
        kept_in = framing if name in _FRAMING_NAMES else fields
        kept_in.append((name, field[2].strip(b" \t")))
    if framing:
        fields += _checked_framing(framing)
    return fields


def _checked_framing(fields: Headers) -> Headers:
    """Merge equal lengths, which a proxy may repeat or join with commas (RFC 9110 §8.6). Allow only chunked coding."""
    checked: dict[bytes, bytes] = {}
    for name, value in fields:
        if name == b"content-length":
            for item in value.split(b","):
                length = item.strip()
                if not _LENGTH.fullmatch(length):
                    raise InvalidRequest("Content-Length must be a number of bytes, with at most 20 digits.")
                if checked.setdefault(name, length) != length:
                    raise InvalidRequest("Content-Length is repeated with different values.")
        elif name in checked or value.lower() != b"chunked":
            raise InvalidRequest("The only supported Transfer-Encoding is a single 'chunked'.", 501)
        else:
            checked[name] = b"chunked"
    return list(checked.items())


def _has_option(headers: Headers, name: bytes, option: bytes) -> bool:
    """Whether a header of this name has the option in its comma-separated list."""
    listed = b",".join(value for key, value in headers if key == name)
    return option in map(bytes.strip, listed.lower().split(b","))


def _path_and_query(target: bytes) -> bytes:
    if target.startswith((b"/", b"*")):
        return target
    origin = _ORIGIN.match(target)  # an absolute URL, as sent to proxies, is valid too (RFC 9112 §3.2.2)
    if origin is None:
        raise InvalidRequest("The URL must begin with '/', 'http://' or 'https://'.")
    return b"/" + target[origin.end() :]
