"""The periods that the history lacks, as the headers of its responses name them."""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Mapping
from datetime import datetime, timedelta
from typing import Final

from .results import EPOCH

HISTORY_FROM: Final = "x-slimfaas-history-from"
HISTORY_GAPS: Final = "x-slimfaas-history-gaps"
HISTORY_LOST: Final = "x-slimfaas-history-lost"


def gaps_in_period(
    headers: Iterable[tuple[str, str]], query: Mapping[str, object]
) -> Iterator[tuple[datetime, datetime]]:
    """The start and end of each missing period that a query of `GET /runs` reaches into.

    Every history begins at some time. The period before that counts only if the query has a start. So does a period
    that a restore has lost, since it is never filled.
    """
    fields = {name.lower(): value for name, value in headers}
    starts = (query["from"], query["activeAt"], start_of_day(query.get("day")))
    since = max((each for each in starts if isinstance(each, int)), default=None)
    until = to if isinstance(to := query["to"], int) else math.inf
    periods = fields.get(HISTORY_GAPS, f"0-{fields.get(HISTORY_FROM, 0)}").split(",")
    if since is not None and HISTORY_LOST in fields:
        periods += fields[HISTORY_LOST].split(",")
    for period in periods:
        start, end = map(int, period.split("-"))
        if start < until and (start > 0 if since is None else max(since, start) < end):
            yield EPOCH + timedelta(milliseconds=start), EPOCH + timedelta(milliseconds=end)


def start_of_day(day: object) -> int | None:
    """The time in Unix ms at which this day begins in the earliest zone. No run for the day is older."""
    return None if day is None else max(0, int(datetime.fromisoformat(f"{day}T00:00+14:00").timestamp()) * 1000)


def describe_gap(start: datetime, end: datetime) -> str:
    """The warning for a missing period."""
    period = "before" if start == EPOCH else f"between {start.isoformat(timespec='seconds')} and"
    return f"the history lacks the runs that ended {period} {end.isoformat(timespec='seconds')}"
