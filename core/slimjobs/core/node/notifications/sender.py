"""Makes the requests to webhooks, and keeps their endpoints, mailers and idle connections."""

from __future__ import annotations

import os
from collections import defaultdict
from collections.abc import Awaitable, Callable, Iterator, Mapping
from contextlib import suppress
from functools import partial
from typing import Final

import h11
import msgspec
import trio

from slimjobs.core.configuration.fields.webhooks import (
    FaultScope,
    JobWebhook,
    Webhook,
    Webhooks,
    http_webhooks,
    keys_unused_by_mail,
)
from slimjobs.core.machine.inputs import DeliveryEnded
from slimjobs.core.machine.outputs import StartDelivery
from slimjobs.core.machine.problems.kinds import ProblemKind
from slimjobs.core.machine.problems.problem import Problem
from slimjobs.core.node.history.api import HistoryError, HistoryService
from slimjobs.core.node.notifications.connection import (
    CONNECTION_ERRORS,
    PROXY_LOGIN_STATUS,
    ReceiverConnection,
    connect,
    describe_failure,
    describe_refusal,
)
from slimjobs.core.node.notifications.endpoints import DeliveryResult, Endpoint, Proxy, WebhookError, load_endpoint
from slimjobs.core.node.notifications.evidence import Evidence, needs_history, read_evidence, viewer_for
from slimjobs.core.node.notifications.links import NotificationLinks
from slimjobs.core.node.notifications.messages import Message, message_headers, render
from slimjobs.core.node.notifications.proxies import proxy_for
from slimjobs.core.node.notifications.retry_after import retry_after_seconds
from slimjobs.core.node.notifications.setup_log import SetupParts
from slimjobs.eventlog.events.notifications import NotificationId
lazy from slimjobs.core.configuration.fields.mail_url import MailUrl
lazy from slimjobs.core.node.notifications.mailer import Mailer

TIMEOUT_SECONDS: Final = 15.0
"""For a whole request, from resolving the host's name to the head of the response."""

OUTPUT_SECONDS: Final = 5.0
"""How long a request waits for the history. It is then sent without output."""

MAX_IDLE_CONNECTIONS: Final = 16

_BAD_CONTENT_STATUSES: Final = (400, 413, 415, 422)
_UNAVAILABLE_STATUSES: Final = (429, 502, 503, 504)
_GATEWAY_TIMEOUT_STATUS: Final = 504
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
        self._endpoints: dict[str, Endpoint | Mailer | str] = {}
        self._faults: dict[str, FaultScope] = {}
        self._gone: set[Endpoint] = set()
        self._idle: list[tuple[Endpoint, ReceiverConnection]] = []
        self._threads: dict[str, trio.CapacityLimiter] = defaultdict(lambda: trio.CapacityLimiter(1))

    async def reload(self, webhooks: Webhooks) -> tuple[Problem, ...]:
        """Read the URLs and secrets again, and close idle connections. Returns the problems of the webhooks."""
        with_url = http_webhooks(webhooks)
        self._faults = {name: each.faults for name, each in webhooks.items()}
        loaded = await trio.to_thread.run_sync(_load_endpoints, with_url, abandon_on_cancel=True)
        self._endpoints = {
            name: each if isinstance(each, Endpoint | str) else self._mailer(name, each)
            for name, each in loaded.items()
        }
        self._gone.intersection_update(self._endpoints.values())
        for name in self._threads.keys() - webhooks.keys():
            del self._threads[name]
        self.close_idle()
        return tuple(
            Problem(f"Webhook '{name}' {text}", ProblemKind.WEBHOOK_SETUP, name=name)
            for name in with_url
            for text in self._problems(name, with_url[name])
        )

    def setup_of(self, name: str, webhook: Webhook | JobWebhook) -> SetupParts:
        """What a webhook of the last `reload` gets, and where that goes. The values include secrets."""
        parts: SetupParts = {"faults": webhook.faults, "output_lines": webhook.output_lines}
        if isinstance(webhook, JobWebhook):
            return parts | {"usable": True, "job": webhook.job}
        to = self._endpoints[name]
        parts.update(format=webhook.format, usable=not isinstance(to, str))
        if isinstance(to, Endpoint):
            parts.update(server=(to.is_tls, to.host, to.port), login=to.authorization, path=to.target, secret=to.keys)
        elif not isinstance(to, str):
            url = to.url
            parts.update(server=(url.is_implicit_tls, url.is_plain, url.host, url.port), login=(url.user, url.password))
            parts.update(sender=url.sender, recipients=set(url.recipients))
        return parts

    def _mailer(self, name: str, url: MailUrl) -> Mailer:
        known = self._endpoints.get(name)
        if isinstance(known, Mailer) and known.url == url:
            return known
        return Mailer(url, self._links.public_url, self._wall_ms, self._threads[name])

    def _problems(self, name: str, webhook: Webhook) -> Iterator[str]:
        endpoint = self._endpoints[name]
        if isinstance(endpoint, str):
            yield f"cannot be used on this node: {endpoint}"
        elif not isinstance(endpoint, Endpoint):
            # The URL comes from a file or a variable. An unused key is no reason to withhold an alert.
            yield from (f"sends e-mail, so its {key} has no effect; remove it" for key in keys_unused_by_mail(webhook))
        if refusals := self.refusals(name):
            yield f"does not reach everybody: {refusals}. 'slimjobs check --send-test' shows the server's answer"

    def refusals(self, name: str) -> str:
        """See `Mailer.refusals`. Empty for a webhook that sends no mail."""
        endpoint = self._endpoints[name]
        return "" if isinstance(endpoint, Endpoint | str) else endpoint.refusals

    def close_idle(self) -> None:
        """Close the connections that have no request."""
        while self._idle:
            self._idle.pop()[1].close()

    async def send(self, started: StartDelivery) -> DeliveryEnded:
        """Make one request, to one of the webhooks of the last `reload`."""
        result = await self.deliver(started.webhook, started.id, partial(self._message, started))
        return DeliveryEnded(
            webhook=started.webhook,
            notification=started.id,
            error=result.error,
            retry_after_seconds=result.retry_after_seconds,
            is_rejected=result.is_rejected,
            delays_others=result.delays_others,
            is_timeout=result.is_timeout,
        )

    async def deliver(
        self, name: str, key: NotificationId, make_message: Callable[[], Awaitable[Message]]
    ) -> DeliveryResult:
        """Like `send`, for any message. It is made only when it can be sent."""
        endpoint = self._endpoints[name]
        if isinstance(endpoint, str):
            return DeliveryResult(endpoint)
        if not isinstance(endpoint, Endpoint):
            return await endpoint.send(key, make_message)
        if endpoint in self._gone:
            return DeliveryResult(_GONE)
        try:
            response, body, forwarder = await self._post(
                name, endpoint, key, (await make_message()).body(endpoint.format)
            )
        except trio.TooSlowError:
            route = "" if endpoint.proxy is None else f" through {endpoint.proxy}"
            return DeliveryResult(f"no response within {TIMEOUT_SECONDS:g} s{route}", is_timeout=True)
        except WebhookError as error:
            return DeliveryResult(str(error))
        except CONNECTION_ERRORS as error:
            return DeliveryResult(describe_failure(error))
        if forwarder is not None and response.status_code == PROXY_LOGIN_STATUS:
            return DeliveryResult(describe_refusal(forwarder, response.status_code))
        # A proxy's error page may quote the request, with the proxy's password.
        answers = (_answer(endpoint, response, b"" if forwarder and forwarder.authorization else body),)
        if 200 <= response.status_code < 300:
            return DeliveryResult(answers=answers)
        if response.status_code == _GONE_STATUS:
            self._gone.add(endpoint)
            return DeliveryResult(_GONE, answers=answers)
        hint = ", and redirects are not followed" if 300 <= response.status_code < 400 else ""
        retry_after = dict(response.headers).get(b"retry-after", b"")
        who = "it" if forwarder is None else f"it or {forwarder}"
        return DeliveryResult(
            error=f"{who} responded with status {response.status_code}{hint}",
            retry_after_seconds=retry_after_seconds(retry_after, self._wall_ms() / 1000),
            answers=answers,
            is_rejected=response.status_code in _BAD_CONTENT_STATUSES,
            delays_others=response.status_code in _UNAVAILABLE_STATUSES or bool(retry_after),
            is_timeout=response.status_code == _GATEWAY_TIMEOUT_STATUS and not retry_after,
        )

    async def render(self, started: StartDelivery) -> DeliveryEnded:
        """Prepare a notification for a webhook with `Job`. The machine then enqueues the run."""
        message = await self._message(started)
        return DeliveryEnded(started.webhook, started.id, variables=message.variables())

    # One query at a time leaves the history's other reader to callers.
    async def _message(self, started: StartDelivery) -> Message:
        notification = started.notification
        evidence = Evidence()
        if needs_history(notification):
            viewer = viewer_for(notification, self._faults.get(started.webhook, ()))
            with trio.move_on_after(OUTPUT_SECONDS), suppress(HistoryError):
                async with self._reading:
                    evidence = await self._history.read(partial(read_evidence, notification), viewer=viewer)
        return render(notification, self._links, *evidence)

    async def _post(
        self, name: str, endpoint: Endpoint, key: NotificationId, body: bytes
    ) -> tuple[h11.Response, bytes, Proxy | None]:
        """Returns the head of the response, the beginning of its body, and the proxy that may have made it."""
        headers = message_headers(key, body, endpoint.keys, self._wall_ms() // 1000)
        deadline = trio.current_time() + TIMEOUT_SECONDS

        async def post_on(connection: ReceiverConnection) -> tuple[h11.Response, bytes, Proxy | None]:
            is_kept = False
            try:
                with trio.fail_at(deadline):
                    response = await connection.post(endpoint, headers, body)
                is_kept = await connection.is_reusable() and len(self._idle) < MAX_IDLE_CONNECTIONS
                return response, connection.body, connection.forwarder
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
            connection = await connect(endpoint, self._threads[name])
        return await post_on(connection)


def _answer(endpoint: Endpoint, response: h11.Response, body: bytes) -> str:
    """Describe a response in one text. The URL's path is a credential that error pages often quote, so it is masked."""
    words = b": ".join(filter(None, (response.reason, body))).decode(errors="replace")
    path = endpoint.target.partition("?")[0]
    for each in (endpoint.target, path):
        words = words if each == "/" else words.replace(each, "/...")
    return f"{response.status_code} {words}"


def _load_endpoints(webhooks: Mapping[str, Webhook]) -> dict[str, Endpoint | MailUrl | str]:
    """The endpoint of each webhook, or why it has none."""
    endpoints: dict[str, Endpoint | MailUrl | str] = {}
    for name, webhook in webhooks.items():
        try:
            endpoint = load_endpoint(webhook)
            if isinstance(endpoint, Endpoint):
                endpoint = msgspec.structs.replace(endpoint, proxy=proxy_for(endpoint, os.environ))
            endpoints[name] = endpoint
        except WebhookError as error:
            endpoints[name] = str(error)
    return endpoints
