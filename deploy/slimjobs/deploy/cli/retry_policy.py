"""Decides which failed requests a command repeats. It never repeats one that the client would not.

A gateway responds with 503 for three seconds while the node restarts. `slimjobs run` sends its trigger again, and
succeeds without a message, so cron sends no mail. But if the URL has the wrong port, the command fails at once.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager

from slimjobs.client import Client, ClientError, RequestRefused
from slimjobs.client.errors import is_throttled
from slimjobs.client.retry_policy import RetryPolicy
from slimjobs.deploy.streams import STDERR


class CommandRetryPolicy(RetryPolicy):
    """The policy of one command. Without `waits_for_outages`, it repeats only after a gateway's 429."""

    def __init__(self, *, waits_for_outages: bool) -> None:
        self.is_reported = os.isatty(STDERR)
        self.is_read_optional = False
        self.last_error: ClientError | None = None
        self._waits_for_outages = waits_for_outages
        self._has_connected = False

    def allows(self, error: ClientError) -> bool:
        self.last_error = error
        if is_throttled(error):
            return True
        if isinstance(error, RequestRefused):
            if error.problem.get("Count"):  # a bulk action is partly done, and a repetition would count only the rest
                return False
            if self.is_read_optional and _is_history_or_output_unavailable(error):
                return False
        return self._waits_for_outages and self._has_connected

    def record_connection(self) -> None:
        self._has_connected = True

    # A command may go on after a failed request. It must not wait that long again for each further one.
    def record_expiry(self) -> None:
        self._waits_for_outages = False


def retry_policy_of(client: Client) -> CommandRetryPolicy:
    """The policy of a client from `connect`."""
    policy = client.transport.retry_policy
    assert isinstance(policy, CommandRetryPolicy)
    return policy


@contextmanager
def optional_reads(client: Client) -> Iterator[None]:
    """In this block, do not wait for the history or the runner, since the command can do without them.

    A history may take minutes to be rebuilt. An election or a restart is still waited for.
    """
    policy = retry_policy_of(client)
    policy.is_read_optional = True
    try:
        yield
    finally:
        policy.is_read_optional = False


def _is_history_or_output_unavailable(refused: RequestRefused) -> bool:
    """Whether the service works, except for its history or a job's output. Their 503 has no problem type."""
    return refused.status == 503 and refused.kind == "about:blank"
