"""Adds a run's result to a response that comes from the state, which has no results."""

from __future__ import annotations

from contextlib import suppress
from typing import Any, Final

import trio

from slimjobs.core.node.history.api import HistoryError
from slimjobs.eventlog.events.runs import RunId
from slimjobs.http.context import ApiContext, RequestContext

READ_SECONDS: Final = 3.0
"""How long to wait for the history. It lags behind the log, and may lack the result of a run that just ended."""


async def read_result(
    api: ApiContext, context: RequestContext, run: RunId, *, stale: bool = False
) -> dict[str, Any] | None:
    """The response's fields for the result, empty if there is none. None if the history cannot tell in time."""
    with trio.move_on_after(READ_SECONDS), suppress(HistoryError):
        return await api.read_history(context, lambda history: history.result(run).value, stale=stale)
    return None
