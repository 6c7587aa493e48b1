"""One log message per request. For a refused request it names the caller and the reason.

Successes are logged at debug level: the metrics count them, and a log line costs a tenth of a trigger.
Messages about refusals are rate-limited, so that a flood cannot fill the disk. The excess goes to debug level too.
"""

from __future__ import annotations

import logging
from collections import Counter
from typing import Final

import msgspec
import structlog

from slimjobs.core.addresses import host_of
from slimjobs.core.rate_limit import RateLimiter
from slimjobs.eventlog.events.actors import MAX_ACTOR_TEXT
from slimjobs.http.context import RequestContext
from slimjobs.http.middleware.caller import Caller

LINES_PER_SECOND, LINES_BURST = 10.0, 200
"""The limit for internal callers, and again for external ones."""

ADDRESS_LINES_PER_SECOND, ADDRESS_LINES_BURST = 2.0, 50
"""The limit for one address, so that its flood does not hide the refusals of others."""

ADDRESS_BUCKETS: Final = 256
"""Addresses are hashed into this many rate limiters, so that memory does not grow with the number of addresses."""

REASON_CHARACTERS: Final = 500

_log: structlog.typing.FilteringBoundLogger = structlog.get_logger("slimjobs.http")


class _ProblemDocument(msgspec.Struct):
    detail: str = ""


class RequestLog:
    """Logs requests. The next line after suppressed ones says how many they were."""

    def __init__(self) -> None:
        self._rates = {has_role: RateLimiter(LINES_PER_SECOND, LINES_BURST) for has_role in (True, False)}
        self._address_rates: dict[tuple[bool, int], RateLimiter] = {}
        self._suppressed = Counter[bool]()

    def write(
        self, method: str, route: str, context: RequestContext, status: int, index: int, seconds: float, problem: bytes
    ) -> None:
        """Log a request. Status 0 is a client that left before its response. `problem` is the body of a refusal."""
        is_refused = status >= 400 or not status
        if not is_refused and not _log.bind().is_enabled_for(logging.DEBUG):  # the proxy's own lookup is slow
            return
        caller, write = context.caller, _log.debug
        fields: dict[str, object] = {each.name.lower(): each.value for each in context.trace.variables}
        if is_refused:
            known = {"pod": caller.identity.pod, "service_account": caller.identity.service_account}
            known |= {"user": caller.user, "reason": _reason(problem)}
            fields |= {name: text for name, text in known.items() if text}
            if self._is_within_rate(caller):
                write = _log.warning if status >= 500 else _log.info
                if suppressed := self._suppressed.pop(caller.rights.has_role, 0):
                    fields["suppressed"] = suppressed
            else:
                self._suppressed[caller.rights.has_role] += 1
        write(
            "request",
            request=context.trace.request,
            method=method[:MAX_ACTOR_TEXT],
            route=route,
            path=context.path[:MAX_ACTOR_TEXT],
            status=status,
            index=index,
            milliseconds=round(seconds * 1000, 3),
            caller="internal" if caller.rights.has_role else "external",
            address=caller.address,
            **fields,
        )

    def _is_within_rate(self, caller: Caller) -> bool:
        bucket = caller.rights.has_role, hash(host_of(caller.address)) % ADDRESS_BUCKETS
        if bucket not in self._address_rates:
            self._address_rates[bucket] = RateLimiter(ADDRESS_LINES_PER_SECOND, ADDRESS_LINES_BURST)
        return self._address_rates[bucket].try_acquire() and self._rates[caller.rights.has_role].try_acquire()


def _reason(problem: bytes) -> str:
    """The `detail` of a problem document; empty if there is no such body."""
    try:
        return msgspec.json.decode(problem, type=_ProblemDocument).detail[:REASON_CHARACTERS]
    except msgspec.DecodeError:
        return ""
