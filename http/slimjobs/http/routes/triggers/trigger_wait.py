"""Waits for the end of a run that was just triggered (`POST /job/{name}?wait=`).

The run exists whatever happens here, so nothing may turn its 202 into an error: the wait only adds what it has learnt.
"""

from __future__ import annotations

import math
import re
from contextlib import suppress
from typing import Final

import msgspec
import trio

from slimjobs.core.decide.errors import NotPossible, UnknownRun
from slimjobs.core.machine.requests.queries import ShowRun
from slimjobs.core.machine.requests.table import MAX_WAIT_SECONDS
from slimjobs.core.node.history.api import HistoryError
from slimjobs.core.node.memory.reservations import current_reservation
from slimjobs.eventlog.events.runs import RunId, parse_run_id, run_id_text
from slimjobs.http.context import ApiContext, RequestContext
from slimjobs.http.routes.common.creation import CreatedJson
from slimjobs.http.routes.common.run_results import read_result
from slimjobs.http.routes.parameters import Parameter
from slimjobs.http.server.budgets import BODY_BUDGET_BYTES, SHORT_BYTES
from slimjobs.projections.history.rows import StoredRun
from slimjobs.projections.history.views import HistoryStatus
from slimjobs.projections.views import RunDetail

WAITING_SHARE: Final = 4
"""Waiting triggers may hold a quarter of the connections and of the body budget, for each kind of caller.
Unlike a GET, a waiting trigger is never evicted for a new connection, since its caller would lose the id."""

GRACE_SECONDS: Final = 1.0
"""How long the last read may take after the time is up."""

_NUMBER: Final = re.compile(r"[0-9]{1,20}(\.[0-9]{1,20})?([eE][+-]?[0-9]{1,3})?")

# Release 0.1.0 ignores the query of a trigger, so an invalid value must not be an error.
TRIGGER_WAIT: Final[Parameter[float]] = Parameter(
    "wait",
    "query",
    {"type": ["number", "string"], "default": 0},
    0.05,
    f"Respond when the run or its last try has ended, or after this many seconds (at most {MAX_WAIT_SECONDS:g}; "
    "more counts as that). A value that is no positive number is ignored.",
    lambda text: min(float(text), MAX_WAIT_SECONDS) if _NUMBER.fullmatch(text) else 0.0,
    0.0,
)


async def wait_for_end(
    api: ApiContext, context: RequestContext, job: str, run: RunId, seconds: float, body_bytes: int
) -> CreatedJson:
    """The run's id with its last known status, once it has ended, the time is up, or waiting is not possible."""
    known, caller = CreatedJson(run_id_text(run)), context.caller
    charged_bytes = body_bytes if body_bytes > SHORT_BYTES else 0
    may_wait = api.waiting_triggers[caller.rights.has_role] < api.settings.connections.total // WAITING_SHARE and (
        not charged_bytes
        or api.waiting_bytes[caller.rights.has_role] + charged_bytes <= BODY_BUDGET_BYTES // WAITING_SHARE
    )
    simulation = api.settings.simulation
    virtual_deadline_ms = (
        api.service.wall_ms + round(seconds * 1000) if simulation and simulation.has_timeouts else math.inf
    )
    deadline = math.inf if simulation else trio.current_time() + (context.limit_wait(seconds) if may_wait else 0.0)
    keeps_result = needs_result = False

    async def update(wait_seconds: float = 0.0) -> bool:
        """Read the status of the latest try, at once or after its next change. Returns whether to go on."""
        nonlocal known, keeps_result, needs_result, run
        while True:
            current_reservation().release()  # that of the previous read
            query = ShowRun(job, run, wait_seconds=wait_seconds, **caller.rights.as_fields())
            value = api.observe(await (api.service.query(query) if wait_seconds else api.view(query, False))).value
            if isinstance(value, RunDetail):
                keeps_result |= value.definition.keep_result  # a long poll returns no definition
                status, reason = HistoryStatus(value.row.status), value.row.reason
                next_try = parse_run_id(value.row.requeued_as or "")
            elif isinstance(value, UnknownRun):
                known = CreatedJson(known.id, requeued_as=known.requeued_as)
                if (past := await _from_history(api, context, run)) is None:
                    return False
                status, reason, next_try = past.status, past.reason, past.failure.requeued_as if past.failure else None
            else:
                if isinstance(value, NotPossible):
                    known = msgspec.structs.replace(known, warnings=(value.detail,))
                return False
            if next_try is None:
                break
            run, wait_seconds, known = next_try, 0.0, CreatedJson(known.id, requeued_as=run_id_text(next_try))
        needs_result = not isinstance(value, RunDetail) or (keeps_result and value.row.finish_timestamp >= 0)
        known = msgspec.structs.replace(known, status=status, reason=reason)
        return isinstance(value, RunDetail) and value.row.finish_timestamp < 0

    # The first read gives a status in case the others fail. The deadline is kept here and not by the leader: a new
    # leader starts a long poll again, and does not report the changes before that.
    async def follow() -> None:
        if await update() and may_wait:
            with trio.move_on_at(deadline) as timeout:
                while (left_ms := virtual_deadline_ms - api.service.wall_ms) > 0:
                    if not await update(min(seconds, left_ms / 1000)):
                        break
            if timeout.cancelled_caught:
                await update()

    api.waiting_triggers[caller.rights.has_role] += 1
    api.waiting_bytes[caller.rights.has_role] += charged_bytes
    try:
        with api.until_revoked(caller):
            with trio.move_on_at(deadline + GRACE_SECONDS):
                await api.unless_stopped(follow)
            if needs_result:
                known = await _with_result(api, context, run, known)
        if api.is_revoked(caller):
            known = CreatedJson(known.id, warnings=("the wait has ended because the token was revoked or changed",))
    finally:
        api.waiting_triggers[caller.rights.has_role] -= 1
        api.waiting_bytes[caller.rights.has_role] -= charged_bytes
    return known


async def _with_result(api: ApiContext, context: RequestContext, run: RunId, ended: CreatedJson) -> CreatedJson:
    result = None
    with context.until_wait_is_overdue():
        result = await read_result(api, context, run)
    if result is None:
        result = {"warnings": (f"the result cannot be read now; ask GET /runs/{run_id_text(run)}",)}
    return msgspec.structs.replace(ended, **result)


async def _from_history(api: ApiContext, context: RequestContext, run: RunId) -> StoredRun | None:
    """A run that was deleted, or has expired before its request was repeated."""
    with suppress(HistoryError):
        return await api.read_history(context, lambda history: history.row(run).value)
    return None
