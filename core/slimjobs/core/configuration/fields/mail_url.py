"""Reads the URL of a webhook that sends email: `smtp://USER:PASSWORD@HOST:587?from=A&to=B,C`, or `smtps://`.

No message quotes a part of the URL. A password that is not percent-encoded can end up in any of them.
"""

from __future__ import annotations

import re
from typing import Final
from urllib.parse import SplitResult, unquote, unquote_to_bytes

import msgspec

from slimjobs.core.addresses import parse_address

MAX_RECIPIENTS: Final = 50
MAX_ADDRESS_CHARACTERS: Final = 254

_ATOM: Final = r"[A-Za-z0-9!#$%&'*+/=?^_`{|}~-]+"
_LABEL: Final = r"[A-Za-z0-9]([A-Za-z0-9-]*[A-Za-z0-9])?"
_ADDRESS: Final = rf"{_ATOM}(\.{_ATOM})*@{_LABEL}(\.{_LABEL})*"
"""A mailbox of RFC 5321 §4.1.2, without quoted strings and address literals."""

_ENCODING_ADVICE: Final = "in a user or password, write '/', '?' and '#' as %2F, %3F and %23"


class MailUrl(msgspec.Struct, frozen=True):
    """Where and how to send email."""

    host: str
    port: int
    is_implicit_tls: bool
    """The scheme is `smtps`, so TLS begins before the server's greeting."""
    is_plain: bool
    """The URL has `tls=no`."""
    user: bytes
    """Empty if there is no login."""
    password: bytes
    sender: str
    recipients: tuple[str, ...]

    @property
    def is_loopback(self) -> bool:
        """Whether the host is `localhost` or a loopback address. Names are not resolved, since DNS can be forged."""
        address = parse_address(self.host)
        return self.host == "localhost" or (address is not None and address.is_loopback)

    def __repr__(self) -> str:
        return "MailUrl(...)"


def parse_mail_url(url: SplitResult) -> MailUrl:
    """Read a URL whose host and port are valid. Raises `ValueError`."""
    if url.path not in ("", "/") or url.fragment:
        raise ValueError(f"an email URL has no path and no '#'; {_ENCODING_ADVICE}")
    options = _read_options(url.query)
    is_implicit_tls = url.scheme == "smtps"
    if options.get("tls", "no") != "no":
        raise ValueError("the only value of 'tls' is 'no'; leave it out to use TLS")
    if "tls" in options and is_implicit_tls:
        raise ValueError("smtps always uses TLS; for 'tls=no', use smtp")
    user, password = unquote_to_bytes(url.username or ""), unquote_to_bytes(url.password or "")
    if bool(user) != bool(password) or b"\0" in user + password:
        raise ValueError("a login needs both a user and a password, without NUL characters")
    mail = MailUrl(
        host=url.hostname or "",
        port=url.port or (465 if is_implicit_tls else 25),
        is_implicit_tls=is_implicit_tls,
        is_plain="tls" in options,
        user=user,
        password=password,
        sender=_read_address(options["from"], "'from'"),
        recipients=_read_recipients(options["to"]),
    )
    if mail.password and mail.is_plain and not mail.is_loopback:
        raise ValueError("with 'tls=no' the password would be sent unencrypted, which is allowed only on loopback")
    return mail


# `parse_qs` would read the '+' of ops+jobs@example.com as a space.
def _read_options(query: str) -> dict[str, str]:
    options: dict[str, str] = {}
    for option in filter(None, query.split("&")):
        key, _, value = option.partition("=")
        if key not in ("from", "to", "tls"):
            raise ValueError(f"an email URL has only the options 'from', 'to' and 'tls'; {_ENCODING_ADVICE}")
        if key in options:
            raise ValueError(f"'{key}' is given twice" + ("; separate recipients by commas" if key == "to" else ""))
        options[key] = unquote(value)
    for key in ("from", "to"):
        if key not in options:
            raise ValueError(f"an email URL needs '{key}', as in smtp://HOST?from=jobs@example.com&to=ops@example.com")
    return options


def _read_recipients(text: str) -> tuple[str, ...]:
    addresses = text.split(",")
    if len(addresses) > MAX_RECIPIENTS:
        raise ValueError(f"an email URL has at most {MAX_RECIPIENTS} recipients")
    recipients = (_read_address(each, f"recipient {number} of 'to'") for number, each in enumerate(addresses, 1))
    return tuple(dict.fromkeys(recipients))


def _read_address(text: str, place: str) -> str:
    address = text.strip(" ")
    if len(address) > MAX_ADDRESS_CHARACTERS or not re.fullmatch(_ADDRESS, address):
        raise ValueError(f"{place} must be one address such as ops@example.com, in ASCII and without a name")
    return address
