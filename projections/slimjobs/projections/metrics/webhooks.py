"""The gauges and counters of webhooks. An external caller gets one row, `HIDDEN`, for all of them."""

from __future__ import annotations

import msgspec

from slimjobs.eventlog.events.roles import Rights
from slimjobs.projections.metrics.counters import HIDDEN, OTHERS
from slimjobs.projections.notifications.folds import webhooks_in_use
from slimjobs.projections.notifications.tables import KEPT_WEBHOOKS
from slimjobs.projections.state import State


class WebhookGauges(msgspec.Struct, array_like=True):
    """The notifications of one webhook, or of several. `oldest_since` is Unix ms, or -1 if none is pending."""

    webhook: str
    pending: int = 0
    oldest_since: int = -1
    delivered: int = 0
    given_up: int = 0


def webhook_gauges(state: State, *, viewer: Rights) -> tuple[WebhookGauges, ...]:
    """A row for each webhook that a definition names or that has had notifications."""
    queues = state.notifications.queues
    rows: dict[str, WebhookGauges] = {}
    for name in dict.fromkeys([*queues, *webhooks_in_use(state)]):
        label = HIDDEN if not viewer.has_role else name if len(rows) < KEPT_WEBHOOKS else OTHERS
        row = rows.setdefault(label, WebhookGauges(label))
        if (queue := queues.get(name)) is not None:
            row.delivered += queue.delivered
            row.given_up += queue.given_up
            if queue.pending:
                row.oldest_since = min(row.oldest_since, queue.oldest_since) if row.pending else queue.oldest_since
                row.pending += len(queue.pending)
    return tuple(rows.values())
