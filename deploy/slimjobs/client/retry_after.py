"""The header `Retry-After` (RFC 9110 §10.2.3), and the pauses that it asks of one operation."""

from __future__ import annotations

import math
import re
import time
from collections.abc import Callable, Iterable
from email.message import Message
from email.utils import mktime_tz, parsedate_tz
from typing import Final

IGNORED_SECONDS: Final = 1
"""The header cannot say less, and a node sends it during an election. The client's own backoff is quicker."""

MAX_SECONDS: Final = 3600
"""A wrong header must not stop a wait that has no time limit."""


def retry_after_seconds(headers: Message) -> int | None:
    """The seconds in `Retry-After`; None if it is missing or invalid. A date counts from the response's own."""
    text = str(headers.get("Retry-After", "")).strip()
    if re.fullmatch("[0-9]{1,18}", text):
        return int(text)
    if (until := _parse_date(text)) is None:
        return None
    now = _parse_date(str(headers.get("Date", ""))) or time.time()
    return max(0, math.ceil(until - now))


def _parse_date(text: str) -> int | None:
    try:
        fields = parsedate_tz(text)
        return None if fields is None else mktime_tz(fields)
    except ValueError, OverflowError:
        return None


class RequestedPauses:
    """Until when each URL has asked one operation to stay away.

    Other operations are not held back: a node whose history is busy still takes triggers.
    """

    def __init__(self, urls: Iterable[str], now: Callable[[], float]) -> None:
        self._ends, self._now = dict.fromkeys(urls, -math.inf), now

    def record(self, url: str, seconds: float) -> None:
        if seconds > IGNORED_SECONDS:
            self._ends[url] = self._now() + min(seconds, MAX_SECONDS)

    def shortest(self) -> float:
        """The seconds until some URL may be asked."""
        return max(0, min(self._ends.values()) - self._now())

    def allowed_urls(self) -> set[str]:
        """The URLs that may be asked now. There is always one, even if a sleep has ended a moment early."""
        now = max(self._now(), min(self._ends.values()))
        return {url for url, end in self._ends.items() if end <= now}

    def clear(self) -> None:
        self._ends = dict.fromkeys(self._ends, -math.inf)
