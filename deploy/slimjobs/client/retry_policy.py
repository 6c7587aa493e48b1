"""Lets a program repeat fewer requests than the client would. The command line does, since a person may be waiting."""

from __future__ import annotations

from .errors import ClientError


class RetryPolicy:
    """Decides about the repetitions that `retry_seconds` limits. This one allows and reports them all.

    It is asked only about requests that are safe to repeat. Waits and live streams do not ask it.
    """

    is_reported = True
    """Whether `on_retry` is called."""

    def allows(self, error: ClientError) -> bool:
        """Whether another round may follow after this temporary error."""
        return True

    def record_connection(self) -> None:
        """Called whenever a URL has accepted a connection."""

    def record_expiry(self) -> None:
        """Called when a request has failed for all of `retry_seconds`."""
