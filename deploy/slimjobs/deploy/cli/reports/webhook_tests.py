"""Sends a test message to webhooks, in the way that a node sends a notification, and describes what came back."""

from __future__ import annotations

import os
import time
from collections.abc import Iterator
from typing import Final

import msgspec
import trio

from slimjobs.core.configuration.fields.webhooks import Webhook, Webhooks, http_webhooks
from slimjobs.core.node.history.api import NoHistory
from slimjobs.core.node.notifications.bodies import WebhookTestBody, WebhookTestData
from slimjobs.core.node.notifications.links import NotificationLinks
from slimjobs.core.node.notifications.messages import Message
from slimjobs.core.node.notifications.sender import WebhookSender
from slimjobs.deploy.streams import printable
from slimjobs.eventlog.events.notifications import NotificationId
from slimjobs.eventlog.events.runs import RUN_ID_BYTES
from slimjobs.eventlog.utc import utc_millis

MAX_ANSWER_CHARACTERS: Final = 300


class WebhookTest(msgspec.Struct, frozen=True, rename="pascal"):
    """The outcome of one test message. Its texts are safe for a terminal."""

    webhook: str
    error: str
    """Empty if the receiver has accepted the message, for every recipient."""
    answers: tuple[str, ...]
    """The receiver's status and words, and those for each refused recipient."""

    def __str__(self) -> str:
        outcome = f"failed: {self.error}" if self.error else "accepted"
        return "\n  ".join((f"test message to {self.webhook}: {outcome}", *self.answers))


def send_tests(webhooks: Webhooks, public_url: str | None = None) -> Iterator[WebhookTest]:
    """Test each webhook that has a URL, one after another. `public_url` is the setting `PublicUrl`."""
    for name, webhook in http_webhooks(webhooks).items():
        yield trio.run(_send_test, name, webhook, public_url)


async def _send_test(name: str, webhook: Webhook, public_url: str | None) -> WebhookTest:
    async def make_message() -> Message:
        text = f"This is a test message from slimjobs to the webhook '{name}'. No action is needed."
        payload = WebhookTestBody("webhook.test", utc_millis(_wall_ms()), WebhookTestData(name))
        return Message("Test message from slimjobs", text, payload)

    sender = WebhookSender(NoHistory(), NotificationLinks(public_url), _wall_ms)
    await sender.reload({name: webhook})
    try:
        result = await sender.deliver(name, NotificationId(os.urandom(RUN_ID_BYTES)), make_message)
    finally:
        sender.close_idle()
    return WebhookTest(name, result.error or sender.refusals(name), tuple(map(_one_line, result.answers)))


def _wall_ms() -> int:
    return time.time_ns() // 1_000_000


def _one_line(answer: str) -> str:
    line = printable(" ".join(answer.split()))
    return line if len(line) <= MAX_ANSWER_CHARACTERS else f"{line[:MAX_ANSWER_CHARACTERS]}..."
