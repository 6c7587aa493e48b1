"""Takes the place of all webhooks. It accepts every notification, and reads neither their URLs nor their secrets."""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping

import msgspec
import trio

from slimjobs.core.configuration.webhooks import Webhook, WebhookFormat
from slimjobs.core.machine.inputs import DeliveryEnded
from slimjobs.core.machine.outputs import StartDelivery
from slimjobs.core.node.history.api import HistoryService
from slimjobs.core.node.notification_links import NotificationLinks
from slimjobs.core.node.notifications.messages import message_body
from slimjobs.core.node.notifications.sender import kept_output
from slimjobs.deploy.simulation.messages import SentNotification
from slimjobs.deploy.simulation.runner import utc


class NotificationReceiver:
    """A body may quote output, which takes a query of the history. So it is written later, by `received`."""

    def __init__(self, links: NotificationLinks) -> None:
        self.webhooks: Mapping[str, Webhook] = {}
        self._links = links
        self._accepted: deque[tuple[StartDelivery, WebhookFormat, int]] = deque()
        self._received: list[SentNotification] = []
        self._lock = trio.Lock()

    def accept(self, delivery: StartDelivery, now_ms: int) -> DeliveryEnded:
        self._accepted.append((delivery, self.webhooks[delivery.webhook].format, now_ms))
        return DeliveryEnded(delivery.webhook, delivery.id)

    async def received(self, history: HistoryService) -> list[SentNotification]:
        """All notifications so far. Call it before time moves, or the history may have dropped their output."""
        if self._accepted:
            async with self._lock:
                while self._accepted:
                    self._received.append(await self._render(history, *self._accepted[0]))
                    self._accepted.popleft()
        return self._received

    async def _render(
        self, history: HistoryService, delivery: StartDelivery, kind: WebhookFormat, at_ms: int
    ) -> SentNotification:
        notification = delivery.notification
        body = message_body(notification, kind, self._links, await kept_output(history, notification))
        return SentNotification(delivery.webhook, notification.job, utc(at_ms), msgspec.json.decode(body))
