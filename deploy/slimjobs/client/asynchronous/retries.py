"""Whether a failed request is sent again, and when.

It is sent again only if that cannot apply it twice:

    no connection, or 503 from a node    nothing was done: always
    no response, 504, a gateway's 5xx    the outcome is unknown: only reads, idempotent writes, and writes with a key
    a gateway's 429                      the same, since a gateway may limit responses as well as requests
"""

from __future__ import annotations

import math
import random
from collections.abc import Callable
from typing import Final

from .. import errors
from ..retry_after import RequestedPauses
from ..retry_policy import RetryPolicy
from ..transport import OutgoingRequest
from . import runtime

FIRST_DELAY_SECONDS: Final = 0.1
MAX_DELAY_SECONDS: Final = 2.0

_CONCLUSIVE: Final = frozenset({400, 409, 422})
"""Refusals that a request would have got at every try.

If a retry gets one, the earlier try whose response was lost cannot have had an effect either.
"""


class AsyncBackoff:
    """The pauses between the tries of one operation, for at most `seconds`. They double, with jitter.

    If all URLs have asked for a longer pause, that applies. When the time is up, each URL gets a last try.
    """

    def __init__(
        self,
        seconds: float,
        on_retry: Callable[[errors.ClientError], None],
        requested: RequestedPauses,
        delay: float = FIRST_DELAY_SECONDS,
        *,
        policy: RetryPolicy | None = None,
    ) -> None:
        self._deadline, self._on_retry, self._delay = runtime.now() + seconds, on_retry, delay
        self._requested, self._policy = requested, policy or RetryPolicy()

    async def pause(self, error: errors.ClientError) -> bool:
        """Report the error and sleep. Returns False at once if it is permanent or the time is up."""
        remaining = self._deadline - runtime.now()
        if not (error.is_temporary and self._policy.allows(error)):
            return False
        if remaining <= 0:
            self._policy.record_expiry()
            return False
        if self._policy.is_reported:
            self._on_retry(error)
        seconds = max(self._delay * random.uniform(0.5, 1), self._requested.shortest())
        if seconds >= remaining:
            self._requested.clear()
        await runtime.sleep(min(remaining, seconds))
        self._delay = min(2 * self._delay, MAX_DELAY_SECONDS)
        return True


class AsyncTries:
    """What the failed tries of one request say about its outcome."""

    def __init__(self, request: OutgoingRequest) -> None:
        self._request, self._key_expires_at = request, math.inf
        self.uncertain: errors.ClientError | None = None
        """The error of a try that may have been applied. Later errors would wrongly say that nothing was done."""

    def begin(self) -> float:
        """The time at which the next try begins. Raises if the key can no longer prevent a duplicate."""
        now = runtime.now()
        if self.uncertain and now >= self._key_expires_at:
            raise self.uncertain
        return now

    def record(self, error: errors.ClientError, began: float) -> None:
        """Note the error of a try. Raises if no other may follow."""
        request = self._request
        error.idempotency_key = request.key
        if not error.is_temporary:
            if self.uncertain and not (isinstance(error, errors.RequestRefused) and error.status in _CONCLUSIVE):
                raise self.uncertain from error
            raise error
        if not request.is_repeatable and (error.outcome_unknown or errors.is_throttled(error)):
            raise error
        if request.is_write and error.outcome_unknown:
            self.uncertain, self._key_expires_at = error, min(self._key_expires_at, began + request.key_seconds)

    def pause_after(self, error: errors.ClientError) -> float:
        """The seconds that a recorded error asks for. They end in time for a last try with the key."""
        key_seconds = self._key_expires_at - runtime.now() - MAX_DELAY_SECONDS
        return min(errors.requested_pause(error), key_seconds)
