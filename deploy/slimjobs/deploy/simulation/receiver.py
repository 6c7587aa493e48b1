"""Takes the place of all webhooks. It accepts every notification, and reads no file or variable."""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from typing import Final

import msgspec

from slimjobs.core.configuration.fields.webhooks import (
    Credential,
    JobWebhook,
    Webhook,
    WebhookFormat,
    Webhooks,
    http_webhooks,
)
from slimjobs.core.machine.inputs import DeliveryEnded
from slimjobs.core.machine.outputs import StartDelivery
from slimjobs.core.node.notifications.endpoints import Endpoint, WebhookError, load_endpoint
from slimjobs.core.node.notifications.evidence import Evidence, needs_history, read_evidence, viewer_for
from slimjobs.core.node.notifications.links import NotificationLinks
from slimjobs.core.node.notifications.messages import message_headers, render
from slimjobs.deploy.simulation.disk import OnDemandHistory
from slimjobs.deploy.simulation.messages import SentNotification
from slimjobs.eventlog.events.notifications import NotificationId
from slimjobs.eventlog.utc import utc_datetime

_UNKNOWN_URL: Final = Credential("Url", "http://localhost/")
"""Stands for a URL in a file or variable. Nothing is sent to it."""


class NotificationReceiver:
    """A webhook with `Job` starts its runs as on a real node."""

    def __init__(self, links: NotificationLinks) -> None:
        self.secrets: Mapping[str, str] = {}
        """The content of each `SecretFile` and `SecretVariable`, by its name."""
        self._webhooks: Webhooks = {}
        self._endpoints: dict[str, Endpoint] = {}
        self._links = links
        self._received: dict[NotificationId, SentNotification] = {}

    def configure(self, webhooks: Webhooks) -> None:
        endpoints = {}
        for name, webhook in http_webhooks(webhooks).items():
            try:
                endpoints[name] = load_endpoint(_with_literals(webhook, self.secrets))
            except WebhookError:  # tests may give any text as a secret, so the webhook only stays unsigned
                endpoints[name] = load_endpoint(_with_literals(webhook, {}))
        self._webhooks = webhooks
        self._endpoints = {name: each for name, each in endpoints.items() if isinstance(each, Endpoint)}

    @property
    def received(self) -> list[SentNotification]:
        """All notifications so far. One that a job's full queue has refused is listed once, with its first attempt."""
        return list(self._received.values())

    def accept(self, delivery: StartDelivery, history: OnDemandHistory, now_ms: int) -> DeliveryEnded:
        name, notification = delivery.webhook, delivery.notification
        if (webhook := self._webhooks.get(name)) is None:
            return DeliveryEnded(name, delivery.id, "it is not in the configuration")
        evidence = Evidence()
        if needs_history(notification):
            evidence = history.read_now(partial(read_evidence, notification), viewer_for(notification, webhook.faults))
        message = render(notification, self._links, *evidence)
        kind = WebhookFormat.STANDARD if isinstance(webhook, JobWebhook) else webhook.format
        content, headers = message.body(kind), {}
        if (endpoint := self._endpoints.get(name)) is not None:
            headers = dict(endpoint.headers + message_headers(delivery.id, content, endpoint.keys, now_ms // 1000))
        body = msgspec.json.decode(content)
        sent = SentNotification(name, notification.job, utc_datetime(now_ms), body, content, headers)
        self._received.setdefault(delivery.id, sent)
        variables = message.variables() if isinstance(webhook, JobWebhook) else ()
        return DeliveryEnded(name, delivery.id, variables=variables)


def _with_literals(webhook: Webhook, secrets: Mapping[str, str]) -> Webhook:
    """The webhook without references to files and variables. It has no secret if `secrets` lacks the one it names."""
    secret = webhook.secret
    if secret is not None and secret.key != "Secret":
        secret = Credential("Secret", secrets[secret.text]) if secret.text in secrets else None
    url = webhook.url if webhook.url.key == "Url" else _UNKNOWN_URL
    return msgspec.structs.replace(webhook, url=url, secret=secret)
