"""A sender of webhooks without a node, and a notification for it."""

import json
import time

from slimjobs.core.configuration.document.jobs import read_configuration
from slimjobs.core.machine.outputs import StartDelivery
from slimjobs.core.node.history.api import NoHistory
from slimjobs.core.node.notifications.links import NotificationLinks
from slimjobs.core.node.notifications.sender import WebhookSender
from slimjobs.eventlog.events.definitions import NotifyOutcome
from slimjobs.projections.notifications.tables import Notification, RunEnding

AT = 1_700_000_000_123
ENDING = RunEnding(bytes(10), AT - 9000, AT - 5000, 2, "Error", 3)
FAILED = Notification("backup", NotifyOutcome.FAILED, "BackoffLimitExceeded", AT, ENDING)


class Sender(WebhookSender):
    def __init__(self, wall_ms=lambda: time.time_ns() // 10**6):
        super().__init__(NoHistory(), NotificationLinks(), wall_ms)

    async def configure(self, **webhook):
        return await self.configure_all({"ops": webhook})

    async def configure_all(self, webhooks):
        problems = await self.reload(read_configuration(json.dumps({"Webhooks": webhooks})).configuration.webhooks)
        return tuple(each.text for each in problems)

    async def error(self, notification=FAILED, webhook="ops"):
        return (await self.send(StartDelivery(webhook, b"\xff" * 10, notification))).error
