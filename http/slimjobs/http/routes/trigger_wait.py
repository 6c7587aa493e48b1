"""Waits for the end of a run that was just triggered (`POST /job/{name}?wait=`).

The run exists whatever happens here, so nothing may turn its 202 into an error: the wait only adds what it has learnt.
"""

from __future__ import annotations

import re
from contextlib import suppress
from typing import Final

import trio

from slimjobs.core.decide.errors import UnknownRun
from slimjobs.core.history.api import HistoryError
from slimjobs.core.machine.cluster.messages import MAX_WAIT_SECONDS
from slimjobs.core.machine.requests.queries import ShowRun
from slimjobs.eventlog.events.runs import RunId, run_id_text
from slimjobs.http.context import ApiContext
from slimjobs.http.openapi.wire import CreatedJson
from slimjobs.http.routes.parameters import Parameter
from slimjobs.projections.history.views import HistoryStatus
from slimjobs.projections.views import RunDetail

CONNECTION_SHARE: Final = 4
"""Internal callers may wait on a quarter of the connections, and external ones too. Unlike a GET, a waiting trigger is
never evicted for a new connection, since its caller would lose the id."""

GRACE_SECONDS: Final = 1.0
"""How long the last read may take after the time is up."""

_NUMBER: Final = re.compile(r"[0-9]{1,20}(\.[0-9]{1,20})?([eE][+-]?[0-9]{1,3})?")

# Release 0.1.0 ignores the query of a trigger, so no value is an error.
TRIGGER_WAIT: Final[Parameter[float]] = Parameter(
    "wait",
    "query",
    {"type": ["number", "string"], "default": 0},
    0.05,
    f"Respond when the run has ended, or after this many seconds (at most {MAX_WAIT_SECONDS:g}; more counts as that). "
    "A value that is no positive number is ignored.",
    lambda text: min(float(text), MAX_WAIT_SECONDS) if _NUMBER.fullmatch(text) else 0.0,
    0.0,
)


async def wait_for_end(api: ApiContext, job: str, run: RunId, internal: bool, seconds: float) -> CreatedJson:
    """The run's id with its last known status, once it has ended, the time is up, or waiting is not possible."""
    known = CreatedJson(run_id_text(run))
    may_wait = api.waiting_triggers[internal] < api.settings.connections.total // CONNECTION_SHARE
    deadline = trio.current_time() + (seconds if may_wait else 0.0)

    async def follow() -> None:
        nonlocal known
        remaining = 0.0  # the first read is at once, so that a status is known if a later one fails
        while True:
            query = ShowRun(job, run, internal, remaining)
            value = api.observe(await api.service.query(query) if remaining else await api.view(query, False)).value
            if isinstance(value, UnknownRun):
                known = await _from_history(api, run, internal)
            if not isinstance(value, RunDetail):
                return
            known = CreatedJson(known.id, HistoryStatus(value.row.status), value.row.reason)
            remaining = deadline - trio.current_time()
            if value.row.finish_timestamp >= 0 or remaining <= 0:
                return

    api.waiting_triggers[internal] += 1
    try:
        with trio.move_on_at(deadline + GRACE_SECONDS):
            await api.unless_stopped(follow)
    finally:
        api.waiting_triggers[internal] -= 1
    return known


async def _from_history(api: ApiContext, run: RunId, internal: bool) -> CreatedJson:
    """The outcome of a run that was deleted, or has expired before its request was repeated."""
    with suppress(HistoryError):
        past = await api.service.history.read(lambda history: history.run(run).value, internal=internal, wait=False)
        if past is not None:
            return CreatedJson(run_id_text(run), past.run.status, past.run.reason)
    return CreatedJson(run_id_text(run))
