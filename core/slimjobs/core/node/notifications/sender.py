"""Makes the requests to webhooks, and keeps their endpoints and idle connections."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from typing import Final

import h11
import trio

from slimjobs.core.configuration.webhooks import Webhook, Webhooks, http_webhooks
from slimjobs.core.machine.inputs import DeliveryEnded
from slimjobs.core.machine.outputs import StartDelivery
from slimjobs.core.node.history.api import HistoryError, HistoryQueries, HistoryService
from slimjobs.core.node.notifications.connection import CONNECTION_ERRORS, ReceiverConnection, connect, describe_failure
from slimjobs.core.node.notifications.endpoints import Endpoint, WebhookError, load_endpoint
from slimjobs.core.node.notifications.links import NotificationLinks
from slimjobs.core.node.notifications.messages import Message, message_headers, render
from slimjobs.core.node.notifications.retry_after import retry_after_seconds
from slimjobs.eventlog.events.roles import ADMINISTRATOR
from slimjobs.eventlog.events.runs import RunId
from slimjobs.projections.notifications.tables import Notification

TIMEOUT_SECONDS: Final = 15.0
"""For a whole request, from resolving the host's name to the head of the response."""

OUTPUT_SECONDS: Final = 5.0
"""How long a request waits for the history. It is then sent without output."""

MAX_IDLE_CONNECTIONS: Final = 16

_GONE_STATUS: Final = 410
_GONE: Final = "it responded with status 410 (Gone), so nothing is sent until its URL changes or the leader restarts"


class WebhookSender:
    """Call `reload` first, and then every second or so.

    An endpoint that has responded with 410 gets no further request, as Standard Webhooks asks. Its notifications stay
    pending, so that they reach the next URL of their webhook.
    """

    def __init__(self, history: HistoryService, links: NotificationLinks, wall_ms: Callable[[], int]) -> None:
        self._history = history
        self._links = links
        self._wall_ms = wall_ms
        self._reading = trio.Lock()
        self._endpoints: dict[str, Endpoint | str] = {}
        self._gone: set[Endpoint] = set()
        self._idle: list[tuple[Endpoint, ReceiverConnection]] = []
        self._threads: dict[str, trio.CapacityLimiter] = defaultdict(lambda: trio.CapacityLimiter(1))

    async def reload(self, webhooks: Webhooks) -> tuple[str, ...]:
        """Read the URLs and secrets again, and close idle connections. Returns why some webhooks cannot be used."""
        self._endpoints = await trio.to_thread.run_sync(
            _load_endpoints, http_webhooks(webhooks), abandon_on_cancel=True
        )
        self._gone.intersection_update(self._endpoints.values())
        for name in self._threads.keys() - webhooks.keys():
            del self._threads[name]
        self.close_idle()
        unusable = ((name, error) for name, error in self._endpoints.items() if isinstance(error, str))
        return tuple(f"Webhook '{name}' cannot be used on this node: {error}" for name, error in unusable)

    def close_idle(self) -> None:
        """Close the connections that have no request."""
        while self._idle:
            self._idle.pop()[1].close()

    async def send(self, started: StartDelivery) -> DeliveryEnded:
        """Make one request, to one of the webhooks of the last `reload`."""
        endpoint = self._endpoints[started.webhook]
        if isinstance(endpoint, str):
            return DeliveryEnded(started.webhook, started.id, endpoint)
        if endpoint in self._gone:
            return DeliveryEnded(started.webhook, started.id, _GONE)
        try:
            response = await self._post(endpoint, started)
        except trio.TooSlowError:
            return DeliveryEnded(started.webhook, started.id, f"no response within {TIMEOUT_SECONDS:g} s")
        except CONNECTION_ERRORS as error:
            return DeliveryEnded(started.webhook, started.id, describe_failure(error))
        if 200 <= response.status_code < 300:
            return DeliveryEnded(started.webhook, started.id)
        if response.status_code == _GONE_STATUS:
            self._gone.add(endpoint)
            return DeliveryEnded(started.webhook, started.id, _GONE)
        hint = ", and redirects are not followed" if 300 <= response.status_code < 400 else ""
        retry_after = retry_after_seconds(dict(response.headers).get(b"retry-after", b""), self._wall_ms() / 1000)
        error_text = f"it responded with status {response.status_code}{hint}"
        return DeliveryEnded(started.webhook, started.id, error_text, retry_after)

    async def render(self, started: StartDelivery) -> DeliveryEnded:
        """Prepare a notification for a webhook with `Job`. The machine then enqueues the run."""
        message = await self._message(started.notification)
        return DeliveryEnded(started.webhook, started.id, variables=message.variables())

    # One query at a time leaves the history's other reader to callers.
    async def _message(self, notification: Notification) -> Message:
        outputs: dict[RunId, bytes] = {}
        if notification.attempts_with_output:
            with trio.move_on_after(OUTPUT_SECONDS), suppress(HistoryError):
                async with self._reading:
                    outputs = await self._history.read(partial(kept_outputs, notification), viewer=ADMINISTRATOR)
        return render(notification, self._links, outputs)

    async def _post(self, endpoint: Endpoint, started: StartDelivery) -> h11.Response:
        body = (await self._message(started.notification)).body(endpoint.format)
        headers = message_headers(started.id, body, endpoint.keys, self._wall_ms() // 1000)
        deadline = trio.current_time() + TIMEOUT_SECONDS

        async def post_on(connection: ReceiverConnection) -> h11.Response:
            is_kept = False
            try:
                with trio.fail_at(deadline):
                    response = await connection.post(endpoint, headers, body)
                is_kept = await connection.is_reusable() and len(self._idle) < MAX_IDLE_CONNECTIONS
                return response
            finally:
                if is_kept:
                    self._idle.append((endpoint, connection))
                else:
                    connection.close()

        if idle := next((each for each in self._idle if each[0] == endpoint), None):
            self._idle.remove(idle)
            with suppress(*CONNECTION_ERRORS):  # the receiver may have closed it meanwhile
                return await post_on(idle[1])
        with trio.fail_at(deadline):
            connection = await connect(endpoint, self._threads[started.webhook])
        return await post_on(connection)


def kept_outputs(notification: Notification, queries: HistoryQueries) -> dict[RunId, bytes]:
    """The kept output that the message shows, as far as the history has it."""
    found = ((run, queries.output(run, attempt).value) for run, attempt in notification.attempts_with_output.items())
    return {run: each.output for run, each in found if each is not None and not each.error}


def _load_endpoints(webhooks: Mapping[str, Webhook]) -> dict[str, Endpoint | str]:
    """The endpoint of each webhook, or why it has none."""
    endpoints: dict[str, Endpoint | str] = {}
    for name, webhook in webhooks.items():
        try:
            endpoints[name] = load_endpoint(webhook)
        except WebhookError as error:
            endpoints[name] = str(error)
    return endpoints
