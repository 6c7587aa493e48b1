"""Reads the URL and the secrets of a webhook from where its configuration says they are."""

from __future__ import annotations

import os
from base64 import b64encode
from collections.abc import Callable
from typing import Final, NamedTuple
from urllib.parse import SplitResult, unquote_to_bytes

import msgspec

from slimjobs.core.configuration.fields.webhooks import Credential, Webhook, WebhookFormat, parse_secrets, parse_url
from slimjobs.core.text_files import TextFileError, read_regular_text_file
lazy from slimjobs.core.configuration.fields.mail_url import MailUrl

MAX_FILE_BYTES: Final = 8192


class WebhookError(Exception):
    """A credential could not be read, or a notification could not be sent. The message is safe to publish."""


class DeliveryResult(NamedTuple):
    """How one attempt to deliver a message has ended."""

    error: str = ""
    """Empty if it succeeded. It is safe to publish."""
    retry_after_seconds: int = 0
    answers: tuple[str, ...] = ()
    """The receiver's own words. They are for the operator who sends a test message, and never for a log."""
    is_rejected: bool = False
    """See `DeliveryEnded`."""
    delays_others: bool = True
    """See `DeliveryEnded`."""
    is_timeout: bool = False
    """See `DeliveryEnded`."""


class Proxy(msgspec.Struct, frozen=True):
    """An HTTP proxy, and the `variable` that names it. `authorization` is the header for its user and password."""

    variable: str
    is_tls: bool
    host: str
    port: int
    authorization: str

    @property
    def headers(self) -> list[tuple[str, str]]:
        return [("Proxy-Authorization", self.authorization)] if self.authorization else []

    def __str__(self) -> str:
        return f"the proxy in {self.variable}"

    def __repr__(self) -> str:
        return "Proxy(...)"


class Endpoint(msgspec.Struct, frozen=True):
    """Where and how to post. `authorization` is the header for a user and password in the URL."""

    is_tls: bool
    host: str
    port: int
    authority: str
    target: str
    authorization: str
    keys: tuple[bytes, ...]
    format: WebhookFormat
    proxy: Proxy | None = None

    @property
    def headers(self) -> list[tuple[str, str]]:
        """The headers that identify the sender."""
        return [("User-Agent", "slimjobs"), *([("Authorization", self.authorization)] if self.authorization else [])]

    def __repr__(self) -> str:
        return "Endpoint(...)"


def load_endpoint(webhook: Webhook) -> Endpoint | MailUrl:
    """Raises `WebhookError`. Blocks on the disk: call it in a thread."""
    url = load_credential(webhook.url, parse_url)
    if not isinstance(url, SplitResult):
        return url
    keys = () if webhook.secret is None else load_credential(webhook.secret, parse_secrets)
    target = (url.path or "/") + (url.query and f"?{url.query}")
    is_tls = url.scheme == "https"
    port = url.port or (443 if is_tls else 80)
    return Endpoint(
        is_tls=is_tls,
        host=url.hostname or "",
        port=port,
        authority=url.netloc.rpartition("@")[2],
        target=target,
        authorization=basic_authorization(url),
        keys=keys,
        format=webhook.format,
    )


def basic_authorization(url: SplitResult) -> str:
    """The value of the header for the URL's user and password. Empty if it has none."""
    user = url.netloc.rpartition("@")[0]
    return user and f"Basic {b64encode(unquote_to_bytes(user if ':' in user else user + ':')).decode()}"


# Not even the name of the file or variable is quoted: it may be the credential itself, under the wrong key.
def load_credential[T](credential: Credential, parse: Callable[[str], T]) -> T:
    """Raises `WebhookError`. Blocks on the disk: call it in a thread."""
    text = credential.text
    if credential.key.endswith("Variable"):
        text = os.environ.get(text, "")
        if not text:
            raise WebhookError(f"its {credential.key} names a variable that is not set")
    elif credential.key.endswith("File"):
        try:
            text = read_regular_text_file(text, MAX_FILE_BYTES).decode()
        except UnicodeDecodeError:
            raise WebhookError(f"its {credential.key} is not valid UTF-8; save it as UTF-8") from None
        except TextFileError as error:
            raise WebhookError(f"its {credential.key} cannot be read: {error}") from None
    try:
        return parse(text.strip())
    except ValueError as error:
        raise WebhookError(f"the content of its {credential.key} is invalid: {error}") from None
