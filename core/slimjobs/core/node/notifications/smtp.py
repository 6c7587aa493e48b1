"""One connection to a mail server, which takes one mail.

`smtplib` blocks, so it runs in a thread. It has no socket of its own, though: the event loop reads and writes for it.
A cancellation therefore ends the thread at once, however slowly the server responds.

A server is not trusted. At most `MAX_RESPONSE_BYTES` are read from it, and no error text has its words.
"""

from __future__ import annotations

import re
import smtplib
import socket
import ssl
from base64 import b64encode
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import cache
from typing import Final, NamedTuple

import trio

from slimjobs.core.addresses import parse_address
from slimjobs.core.configuration.fields.mail_url import MailUrl
from slimjobs.core.node.notifications.connection import CONNECTION_ERRORS, describe_failure, open_socket

TIMEOUT_SECONDS: Final = 30.0
"""For connecting, for the greeting, and for each command with its whole reply. Some servers pause on purpose."""

CONTENT_SECONDS: Final = 600.0
"""For the content and its reply (RFC 5321 §4.5.3.2.6). A slow server still delivers it, so a retry sends a copy."""

QUIT_SECONDS: Final = 1.0

MAX_RESPONSE_BYTES: Final = 64 << 10
"""For all replies of a connection together."""

_READ_BYTES: Final = 4 << 10
_NOT_SMTP: Final = "its response is not valid SMTP, or is too long"
_SMTPS_HINT: Final = "if this port expects TLS at once, as 465 does, use smtps://"
_SMTP_HINT: Final = "if this port expects STARTTLS, as 25 and 587 do, use smtp://"


class SmtpReply(NamedTuple):
    """A status, and the server's own words."""

    status: int
    words: bytes

    @property
    def is_positive(self) -> bool:
        return self.status < 300

    @property
    def is_permanent(self) -> bool:
        """Whether it is a refusal that a retry would get again."""
        return self.status >= 500

    def __str__(self) -> str:
        return f"{self.status} {self.words.decode(errors='replace')}"


class SmtpError(Exception):
    """The email was not accepted. The message is safe to publish, but the words of the `reply` are not."""

    def __init__(self, message: str, reply: SmtpReply | None = None) -> None:
        super().__init__(message)
        self.reply = reply


class ContentRefused(SmtpError):
    """The server has read the mail, and then refused it. It may take another."""


class LoginRefused(SmtpError):
    """The server has refused the login for good (5xx)."""


class SmtpTimeout(SmtpError):
    """The server has not responded in time."""


class Submission(NamedTuple):
    """How a server has taken a mail."""

    accepted: SmtpReply | None
    """Its reply to the content. None if it has refused every recipient."""
    refused: dict[str, SmtpReply]


async def submit(url: MailUrl, recipients: Sequence[str], content: bytes, thread: trio.CapacityLimiter) -> Submission:
    """Send one mail. Raises `SmtpError` and `CONNECTION_ERRORS`."""
    is_verified = url.is_implicit_tls or not (url.is_plain or url.is_loopback)
    with _timeout(trio.current_time(), TIMEOUT_SECONDS):
        tcp, tls = await open_socket(url.host, url.port, is_verified, thread)
    with tcp:
        peer = parse_address(tcp.getpeername()[0])
        if url.is_loopback and not (peer is not None and peer.is_loopback):
            raise SmtpError("'localhost' does not resolve to a loopback address")
        session = _Session(url, tcp, tls)
        submission = await trio.to_thread.run_sync(session.submit, recipients, content, limiter=thread)
        with trio.move_on_after(QUIT_SECONDS), suppress(SmtpError, *CONNECTION_ERRORS):
            await trio.to_thread.run_sync(session.quit, limiter=thread)
        return submission


@contextmanager
def _timeout(since: float, seconds: float) -> Iterator[None]:
    with trio.move_on_at(since + seconds) as scope:
        yield
    if scope.cancelled_caught:
        raise SmtpTimeout(f"no response within {seconds:g} s")


class _BlockingStream:
    """A stream of the event loop, with the methods that `smtplib` calls on its socket and on that socket's file."""

    def __init__(self, stream: trio.abc.Stream) -> None:
        self._stream = stream
        self._unread = b""
        self._received = 0
        self._sent_at = trio.current_time()
        self.timeout_seconds = TIMEOUT_SECONDS
        """Counts from the start of the last write, so a server gains no time by trickling its reply."""

    def start_tls(self, context: ssl.SSLContext, host: str) -> None:
        """The next read or write makes the handshake."""
        self._unread = b""  # anybody on the way could have added these bytes (RFC 3207 §4.2)
        self._stream = trio.SSLStream(self._stream, context, server_hostname=host.encode(), https_compatible=True)

    def sendall(self, content: bytes) -> None:
        trio.from_thread.run(self._send, content)

    def readline(self, limit: int) -> bytes:
        while b"\n" not in self._unread and self._received < MAX_RESPONSE_BYTES:
            content = trio.from_thread.run(self._receive)
            if not content:
                raise trio.BrokenResourceError
            self._received += len(content)
            self._unread += content
        line, end, self._unread = self._unread.partition(b"\n")
        if not end or len(line) + 1 >= limit or not re.match(rb"[2-5][0-9][0-9]", line):
            raise SmtpError(_NOT_SMTP)
        return line + end

    async def _send(self, content: bytes) -> None:
        self._sent_at = trio.current_time()
        with _timeout(self._sent_at, self.timeout_seconds):
            await self._stream.send_all(content)

    async def _receive(self) -> bytes:
        with _timeout(self._sent_at, self.timeout_seconds):
            return bytes(await self._stream.receive_some(_READ_BYTES))


class _Session:
    """The commands for one mail. Its methods block. `tls` verifies the server, if the URL demands that."""

    def __init__(self, url: MailUrl, tcp: trio.socket.SocketType, tls: ssl.SSLContext | None) -> None:
        self._url = url
        self._tls = tls
        self._stream = _BlockingStream(trio.SocketStream(tcp))
        self._smtp = smtplib.SMTP(local_hostname=_client_name(tcp))
        self._smtp.sock = self._smtp.file = self._stream  # type: ignore[assignment]  # it has the methods that are used

    def submit(self, recipients: Sequence[str], content: bytes) -> Submission:
        self._open()
        if self._url.user:
            self._log_in()
        _require(self._smtp.docmd("MAIL", f"FROM:<{self._url.sender}>"), "the sender")
        replies = {each: SmtpReply(*self._smtp.docmd("RCPT", f"TO:<{each}>")) for each in recipients}
        refused = {each: reply for each, reply in replies.items() if not reply.is_positive}
        if len(refused) == len(recipients):
            return Submission(None, refused)
        reply = self._send_content(content)
        if not reply.is_positive:
            raise ContentRefused(f"it refused the mail with status {reply.status}", reply)
        return Submission(reply, refused)

    def quit(self) -> None:
        self._smtp.docmd("QUIT")

    # `SMTP.data` would give the command and the content the same timeout.
    def _send_content(self, content: bytes) -> SmtpReply:
        """`content` ends with a line break."""
        reply = SmtpReply(*self._smtp.docmd("DATA"))
        if reply.status != 354:
            raise _refusal(reply, "the mail")
        self._stream.timeout_seconds = CONTENT_SECONDS
        self._smtp.send(re.sub(rb"(?m)^\.", b"..", content) + b".\r\n")
        return SmtpReply(*self._smtp.getreply())

    def _open(self) -> None:
        """Exchange greetings, and begin TLS as the URL demands."""
        url = self._url
        if url.is_implicit_tls and self._tls is not None:
            self._stream.start_tls(self._tls, url.host)
        _require(self._first_reply(), "the connection")
        self._greet()
        if url.is_implicit_tls or url.is_plain:
            return
        reply = SmtpReply(*self._smtp.docmd("STARTTLS")) if self._smtp.has_extn("starttls") else None
        if reply is not None and reply.is_positive:
            self._stream.start_tls(self._tls or _loopback_tls_context(), url.host)
            self._greet()
        elif not url.is_loopback:
            raise SmtpError("it does not offer STARTTLS") if reply is None else _refusal(reply, "STARTTLS")

    def _first_reply(self) -> tuple[int, bytes]:
        """This is where the wrong TLS mode shows: both sides wait for each other, or the handshake gets plain text."""
        try:
            return self._smtp.getreply()
        except SmtpTimeout as error:
            if self._url.is_implicit_tls:
                raise
            raise SmtpTimeout(f"{error}; {_SMTPS_HINT}") from None
        except trio.BrokenResourceError as error:
            if isinstance(error.__cause__, ssl.SSLCertVerificationError):
                raise
            hint = _SMTP_HINT if self._url.is_implicit_tls else _SMTPS_HINT
            raise SmtpError(f"{describe_failure(error)}; {hint}") from None

    def _greet(self) -> None:
        reply = SmtpReply(*self._smtp.ehlo())
        _require(self._smtp.helo() if reply.status in (500, 502) else reply, "the greeting")

    # `SMTP.login` takes only ASCII, and repeats a wrong password with each mechanism.
    def _log_in(self) -> None:
        user, password = self._url.user, self._url.password
        mechanisms = self._smtp.esmtp_features.get("auth", "").upper().split()
        if "PLAIN" in mechanisms:
            reply = self._smtp.docmd("AUTH PLAIN", b64encode(b"\0" + user + b"\0" + password).decode())
        elif "LOGIN" in mechanisms:
            reply = self._smtp.docmd("AUTH LOGIN")
            for each in (user, password):
                if reply[0] == 334:
                    reply = self._smtp.docmd(b64encode(each).decode())
        else:
            raise SmtpError("it offers no login with PLAIN or LOGIN")
        if (last := SmtpReply(*reply)).is_permanent:
            raise LoginRefused(f"it refused the login with status {last.status}", last)
        _require(reply, "the login")


def _require(received: tuple[int, bytes], what: str) -> SmtpReply:
    reply = SmtpReply(*received)
    if not reply.is_positive:
        raise _refusal(reply, what)
    return reply


def _refusal(reply: SmtpReply, what: str) -> SmtpError:
    return SmtpError(f"it refused {what} with status {reply.status}", reply)


def _client_name(tcp: trio.socket.SocketType) -> str:
    """A full host name or else an address, as EHLO needs (RFC 5321 §4.1.4). `smtplib` would ask DNS for one."""
    if re.fullmatch(r"[A-Za-z0-9-]+(\.[A-Za-z0-9-]+)+", name := socket.gethostname()):
        return name
    address = tcp.getsockname()[0].partition("%")[0]
    return f"[IPv6:{address}]" if ":" in address else f"[{address}]"


# A local server may demand STARTTLS before a login, and its certificate is usually self-signed.
@cache
def _loopback_tls_context() -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context
