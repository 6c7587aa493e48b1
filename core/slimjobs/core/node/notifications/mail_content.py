"""Writes a message as an email (RFC 5322).

The result is ASCII in short lines, whatever the message contains. So every server takes it, and no text of a job can
add a header.
"""

from __future__ import annotations

import socket
from binascii import b2a_qp
from contextlib import suppress
from datetime import UTC, datetime
from email.header import Header
from email.utils import format_datetime
from typing import Final
from urllib.parse import urlsplit

from slimjobs.core.configuration.fields.mail_url import MailUrl
from slimjobs.core.node.notifications.messages import Message
from slimjobs.eventlog.events.notifications import NotificationId
from slimjobs.eventlog.events.runs import RunId, run_id_text

MAX_SUBJECT_CHARACTERS: Final = 400


def compose_mail(url: MailUrl, key: NotificationId, message: Message, public_url: str | None, seconds: int) -> bytes:
    """The mail at this Unix time. Its `Message-ID` is the same on every node."""
    headers = {
        "From": url.sender,
        "To": ",\r\n ".join(url.recipients),
        "Subject": _encode_subject(f"[{_hosts(public_url)}] {message.subject}"),
        "Date": format_datetime(datetime.fromtimestamp(seconds, UTC)),
        "Message-ID": f"<msg_{run_id_text(RunId(key))}@{url.sender.rpartition('@')[2]}>",
        "Auto-Submitted": "auto-generated",  # RFC 3834: no vacation replies
        "MIME-Version": "1.0",
        "Content-Type": "text/plain; charset=utf-8",
        "Content-Transfer-Encoding": "quoted-printable",
    }
    head = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
    return f"{head}\r\n".encode("ascii") + _encode_body(message.text)


def _hosts(public_url: str | None) -> str:
    """This machine's name, and the name under which users know the service."""
    hosts = [socket.gethostname() or "localhost"]
    with suppress(ValueError):
        if (public := urlsplit(public_url or "").hostname) and public != hosts[0].lower():
            hosts.append(public)
    return ", ".join(hosts)


def _encode_subject(text: str) -> str:
    line = "".join(each if each.isprintable() else " " for each in text[:MAX_SUBJECT_CHARACTERS])
    is_literal = line.isascii() and "=?" not in line  # a reader would decode that as an encoded word (RFC 2047)
    return Header(line, "us-ascii" if is_literal else "utf-8", 76, "Subject").encode(linesep="\r\n")


# Each line is encoded as binary data, so that a carriage return within it stays one.
def _encode_body(text: str) -> bytes:
    lines = text.encode(errors="replace").removesuffix(b"\n").split(b"\n")
    return b"".join(b2a_qp(line, istext=False) + b"\n" for line in lines).replace(b"\n", b"\r\n")
