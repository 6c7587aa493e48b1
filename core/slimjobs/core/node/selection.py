"""Selects runs from a node's state, so that cancelling and deleting many runs works without the history store."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Final

import trio

from slimjobs.core.decide.errors import FieldError, Invalid, NoLeader, Refusal
from slimjobs.core.machine.machine import Machine
from slimjobs.core.machine.requests.queries import ListRuns, Query
from slimjobs.core.node.service import Reply, SelectedRuns
from slimjobs.eventlog.events.runs import RUN_ID_BYTES, RunId
from slimjobs.projections.history.views import RunFilter
from slimjobs.projections.runs.selection import candidates, matches

RUNS_PER_TURN: Final = 500
"""After so many runs, a few milliseconds of work, other tasks get their turn."""

_READ_INDEX: Final = ListRuns("", internal=True, limit=1)
"""No job has this name. A node answers the query from its own state, once that has all that was acknowledged."""


async def select_runs(
    machine: Machine, query: Callable[[Query], Awaitable[Reply]], where: RunFilter, limit: int
) -> SelectedRuns | Refusal:
    """See `NodeService.select_runs`."""
    if isinstance(refusal := (await query(_READ_INDEX)).value, Refusal):
        return refusal
    state, selected = machine.state, bytearray()
    ids = candidates(state, where)
    for number, start in enumerate(range(0, len(ids), RUN_ID_BYTES), 1):
        if matches(state, run := RunId(bytes(ids[start : start + RUN_ID_BYTES])), where):
            selected += run
        if len(selected) > limit * RUN_ID_BYTES:
            return Invalid((FieldError("", f"More than {limit} runs match; nothing was done. Narrow the filter."),))
        if number % RUNS_PER_TURN == 0:
            await trio.lowlevel.checkpoint()
            if machine.state is not state:
                break
    # A leader's state is ahead of what is committed. The second read confirms it, or the state is rebuilt.
    confirmed = await query(_READ_INDEX)
    if isinstance(confirmed.value, Refusal):
        return confirmed.value
    if machine.state is not state:
        return NoLeader("this node has reloaded its state")
    return SelectedRuns(selected, confirmed.index)
