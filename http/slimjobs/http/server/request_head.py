"""Parses the head of an HTTP/1 request, and rejects one that a proxy might read differently (request smuggling).

Take a request with both `Content-Length: 5` and `Transfer-Encoding: chunked`. If a proxy believes the first and the
server the second, the server may find a request in the body that the proxy never saw. So it is rejected, as are lines
that end without CR, and folded lines (RFC 9112 §2.2, §5.2, §6.1).

httptools parses the fields. The request line and the two fields above are read here, since httptools has other rules
for them. It accepts `RTSP/1.0` and `gzip, chunked`, and rejects unknown methods and a repeated `Content-Length`.
"""

from __future__ import annotations

import re
from types import SimpleNamespace
from typing import Final

import httptools
import msgspec

HEAD_BYTES: Final = 12 * 1024  # a thousand connections with unfinished heads take 12 MiB
HEAD_LINES: Final = 128  # each costs time before the caller is known
TOKEN: Final = rb"[-!#$%&'*+.^_`|~0-9a-zA-Z]+"  # a method, or the name of a field (RFC 9110 §5.6.2)

Headers = list[tuple[bytes, bytes]]

_END: Final = b"\r\n\r\n"
_REQUEST_LINE: Final = re.compile(rb"(%b) ([!-~]+) HTTP/([0-9]\.[0-9])(?=\r\n)" % TOKEN)
_FRAMING_FIELD: Final = re.compile(rb"\r\n((?i:content-length|transfer-encoding)):([\t -~\x80-\xff]*)(?=\r\n)")
_LENGTH: Final = re.compile(rb"[0-9]{1,20}")
_ORIGIN: Final = re.compile(rb"https?://[^/?]*/?", re.IGNORECASE)


class InvalidRequest(Exception):
    """A request breaks HTTP/1 or a limit. The client gets `status`, and its connection is closed."""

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
    if head[:1] <= b" " < head or lines != head.count(b"\r\n") or b"\n " in head or b"\n\t" in head:
        raise InvalidRequest("malformed line")
    if lines > HEAD_LINES or (end < 0 and len(head) >= HEAD_BYTES):
        raise InvalidRequest("head too long", 431)
    return len(head) if end >= 0 else 0


def parse_head(head: bytes) -> RequestHead:
    """Parse the bytes that `head_length` has measured. Raises `InvalidRequest`."""
    line = _REQUEST_LINE.match(head)
    if line is None:
        raise InvalidRequest("malformed request line")
    method, target, version = line.groups()
    headers = parse_fields(head[line.end() :])
    names = [name for name, _ in headers]
    if names.count(b"host") > 1 or (version == b"1.1" and b"host" not in names):
        raise InvalidRequest("not exactly one host")
    if not version.startswith(b"1."):
        raise InvalidRequest("unsupported version", 505)
    is_http_1_0 = version == b"1.0"
    is_chunked = b"transfer-encoding" in names
    has_length = b"content-length" in names
    if is_chunked and (has_length or is_http_1_0):
        raise InvalidRequest("ambiguous length")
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

    def on_header(name: bytes, value: bytes) -> None:
        fields.append((name.lower(), value.rstrip(b" \t")))

    framing = _FRAMING_FIELD.findall(section)
    if framing:
        section = _FRAMING_FIELD.sub(b"", section)
    try:
        httptools.HttpRequestParser(SimpleNamespace(on_header=on_header)).feed_data(b"GET / HTTP/1.1" + section)
    except httptools.HttpParserUpgrade:
        pass  # it has parsed all fields, and only reports that the client offers another protocol
    except httptools.HttpParserError as error:
        raise InvalidRequest(str(error)) from None
    if framing:
        fields += _checked_framing(framing)
    return fields


def _checked_framing(fields: Headers) -> Headers:
    """Merge equal lengths, which a proxy may repeat or join with commas (RFC 9110 §8.6). Allow only chunked coding."""
    checked: dict[bytes, bytes] = {}
    for raw_name, value in fields:
        name = raw_name.lower()
        if name == b"content-length":
            for item in value.split(b","):
                length = item.strip()
                if not _LENGTH.fullmatch(length) or checked.setdefault(name, length) != length:
                    raise InvalidRequest("invalid or conflicting lengths")
        elif name in checked or value.strip().lower() != b"chunked":
            raise InvalidRequest("unsupported transfer coding", 501)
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
        raise InvalidRequest("no path")
    return b"/" + target[origin.end() :]
