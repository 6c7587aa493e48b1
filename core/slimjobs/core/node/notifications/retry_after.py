"""Reads the header `Retry-After` (RFC 9110 §10.2.3)."""

from __future__ import annotations

import math
from datetime import UTC
from email.utils import parsedate_to_datetime
from typing import Final

_MAX_DIGITS: Final = 9


def retry_after_seconds(header: bytes, now: float) -> int:
    """The requested delay, from a number of seconds or a date. `now` is Unix time. 0 if the header is invalid."""
    if header.isdigit():
        return int(header) if len(header) <= _MAX_DIGITS else 0
    try:
        date = parsedate_to_datetime(header.decode("ascii"))
        return max(0, math.ceil(date.replace(tzinfo=date.tzinfo or UTC).timestamp() - now))
    except ValueError, OverflowError, IndexError:
        return 0
