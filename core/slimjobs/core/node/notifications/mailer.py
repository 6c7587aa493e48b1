"""Sends the mails of one webhook, and remembers which of its recipients the server has refused.

    the server refuses      the notification
    the login (5xx)         fails, as does every other one for `LOGIN_PAUSE_SECONDS`, without a connection
    everybody               fails, and is tried again for everybody
    some for now (4xx)      fails, and is tried again only for these
    some for good (5xx)     is delivered, and the node has a problem until these get a later mail

Only this node remembers that. After a failover everybody gets a pending mail again, with the same `Message-ID`.
"""

from __future__ import annotations

import math
from collections.abc import Awaitable, Callable, Mapping
from typing import Final

import trio

from slimjobs.core.configuration.fields.mail_url import MailUrl
from slimjobs.core.node.notifications import smtp
from slimjobs.core.node.notifications.connection import CONNECTION_ERRORS, describe_failure
from slimjobs.core.node.notifications.endpoints import DeliveryResult
from slimjobs.core.node.notifications.mail_content import compose_mail
from slimjobs.core.node.notifications.messages import Message
from slimjobs.eventlog.events.notifications import NotificationId

MAX_DEFERRED_MAILS: Final = 2048
"""How many partly delivered mails are remembered. A forgotten one that is still pending goes to everybody again."""

LOGIN_PAUSE_SECONDS: Final = 900
"""Repeating a wrong password can lock the account. Notifications stay pending meanwhile, as after any failure."""


class Mailer:
    """Sends one mail at a time, since providers limit the connections of an account. It lasts as long as its URL."""

    def __init__(
        self, url: MailUrl, public_url: str | None, wall_ms: Callable[[], int], thread: trio.CapacityLimiter
    ) -> None:
        self.url = url
        self._public_url = public_url
        self._wall_ms = wall_ms
        self._thread = thread
        self._turn = trio.Lock()
        self._paused_until = -math.inf  # attempts that begin before this time fail with `_pause_error`
        self._pause_error = ""
        self._deferred: dict[NotificationId, tuple[str, ...]] = {}  # who still lacks a mail that others have
        self._refused: dict[str, int] = {}  # the status of each recipient that was refused for good

    @property
    def refusals(self) -> str:
        """Describes the recipients that the server refuses for good, although their mails count as delivered.

        May be empty.
        """
        return self._describe(self._refused) if self._refused else ""

    async def send(self, key: NotificationId, make_message: Callable[[], Awaitable[Message]]) -> DeliveryResult:
        """Try once to send a mail, after the earlier ones.

        While it waits for them, its message is not built yet, and its timeout does not run.
        """
        began = trio.current_time()
        async with self._turn:
            if began < self._paused_until:
                return DeliveryResult(self._pause_error)
            content = compose_mail(self.url, key, await make_message(), self._public_url, self._wall_ms() // 1000)
            recipients = self._deferred.get(key, self.url.recipients)
            try:
                submission = await smtp.submit(self.url, recipients, content, self._thread)
            except smtp.SmtpTimeout as error:  # the emails behind this one need not wait for a hanging server too
                self._paused_until, self._pause_error = trio.current_time(), str(error)
                return DeliveryResult(str(error))
            except smtp.LoginRefused as error:
                text = f"{error}, so a node waits {LOGIN_PAUSE_SECONDS // 60} minutes or until the URL changes"
                self._paused_until, self._pause_error = trio.current_time() + LOGIN_PAUSE_SECONDS, text
                return DeliveryResult(text, answers=(str(error.reply),))
            except smtp.SmtpError as error:
                answers = () if error.reply is None else (str(error.reply),)
                return DeliveryResult(str(error), answers=answers, is_rejected=isinstance(error, smtp.ContentRefused))
            except CONNECTION_ERRORS as error:
                return DeliveryResult(describe_failure(error))
            return self._record(key, recipients, submission)

    def _record(self, key: NotificationId, recipients: tuple[str, ...], submission: smtp.Submission) -> DeliveryResult:
        accepted, refused = submission
        answers = [] if accepted is None else [str(accepted)]
        answers += (f"{each}: {reply}" for each, reply in refused.items())
        if accepted is None and key not in self._deferred:
            missing = recipients
        else:
            missing = tuple(each for each, reply in refused.items() if not reply.is_permanent)
            self._defer(key, missing)
            self._refused = {
                each: self._refused[each] for each in self._refused if each in refused or each not in recipients
            }
            self._refused |= {each: reply.status for each, reply in refused.items() if reply.is_permanent}
        error = self._describe({each: refused[each].status for each in missing}) if missing else ""
        return DeliveryResult(error, answers=tuple(answers), is_rejected=key in self._deferred)

    def _defer(self, key: NotificationId, recipients: tuple[str, ...]) -> None:
        self._deferred.pop(key, None)
        if recipients:
            self._deferred[key] = recipients
        if len(self._deferred) > MAX_DEFERRED_MAILS:
            del self._deferred[next(iter(self._deferred))]

    # Addresses are part of the URL, so they are named by their position in it.
    def _describe(self, statuses: Mapping[str, int]) -> str:
        numbers = [str(number) for number, each in enumerate(self.url.recipients, 1) if each in statuses]
        who = f"recipient{'s' if len(numbers) > 1 else ''} {', '.join(numbers)} of {len(self.url.recipients)}"
        return f"it refused {who} with status {', '.join(map(str, sorted(set(statuses.values()))))}"
