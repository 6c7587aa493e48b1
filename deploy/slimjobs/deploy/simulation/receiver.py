"""Takes the place of all webhooks. It accepts every notification, and reads neither their URLs nor their secrets."""

from __future__ import annotations

from functools import partial

import msgspec

from slimjobs.core.configuration.fields.webhooks import JobWebhook, WebhookFormat, Webhooks
from slimjobs.core.machine.inputs import DeliveryEnded
from slimjobs.core.machine.outputs import StartDelivery
from slimjobs.core.node.notifications.links import NotificationLinks
from slimjobs.core.node.notifications.messages import render
from slimjobs.core.node.notifications.sender import kept_outputs
from slimjobs.deploy.simulation.disk import OnDemandHistory
from slimjobs.deploy.simulation.messages import SentNotification
from slimjobs.eventlog.events.notifications import NotificationId
from slimjobs.eventlog.utc import utc_datetime


class NotificationReceiver:
    """A webhook with `Job` starts its runs as on a real node."""

    def __init__(self, links: NotificationLinks) -> None:
        self.webhooks: Webhooks = {}
        self._links = links
        self._received: dict[NotificationId, SentNotification] = {}

    @property
    def received(self) -> list[SentNotification]:
        """All notifications so far. One that a job's full queue has refused is listed once, with its first attempt."""
        return list(self._received.values())

    def accept(self, delivery: StartDelivery, history: OnDemandHistory, now_ms: int) -> DeliveryEnded:
        name, notification = delivery.webhook, delivery.notification
        if (webhook := self.webhooks.get(name)) is None:
            return DeliveryEnded(name, delivery.id, "it is not in the configuration")
        outputs = history.read_now(partial(kept_outputs, notification)) if notification.attempts_with_output else {}
        message = render(notification, self._links, outputs)
        kind = WebhookFormat.STANDARD if isinstance(webhook, JobWebhook) else webhook.format
        body = msgspec.json.decode(message.body(kind))
        self._received.setdefault(delivery.id, SentNotification(name, notification.job, utc_datetime(now_ms), body))
        variables = message.variables() if isinstance(webhook, JobWebhook) else ()
        return DeliveryEnded(name, delivery.id, variables=variables)
