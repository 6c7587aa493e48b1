"""Selects runs from a node's state, so that cancelling and deleting many runs works without the history store."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Final

import trio

from slimjobs.core.decide.errors import FieldError, Invalid, Refusal, Unavailable, UnavailableKind
from slimjobs.core.machine.machine import Machine
from slimjobs.core.node.service import SelectedRuns
from slimjobs.eventlog.events.roles import Rights
from slimjobs.projections.history.views import RunFilter
from slimjobs.projections.runs.selection import Selection, candidates, groups_first, matches, parameter_error

RUNS_PER_TURN: Final = 500
"""After so many runs, a few milliseconds of work, other tasks get their turn."""


async def select_runs(
    machine: Machine,
    read_index: Callable[[], Awaitable[int | Refusal]],
    where: RunFilter,
    limit: int,
    caller: Rights,
    among: bytearray | None,
) -> SelectedRuns | Refusal:
    """See `NodeService.select_runs`."""
    if isinstance(refusal := await read_index(), Refusal):
        return refusal
    state, selected = machine.state, Selection()
    if error := parameter_error(state, where, caller):
        return Invalid((FieldError("", error),))
    for number, run in enumerate(groups_first(state, candidates(state, where) if among is None else among), 1):
        if matches(state, run, where, caller):
            selected.add(state, run)
        if len(selected) > limit:
            return Invalid((FieldError("", f"More than {limit} runs match; nothing was done. Narrow the filter."),))
        if number % RUNS_PER_TURN == 0:
            await trio.lowlevel.checkpoint()
            if machine.state is not state:
                break
    # A leader's state is ahead of what is committed. The second read confirms it, or the state is rebuilt.
    confirmed = await read_index()
    if isinstance(confirmed, Refusal):
        return confirmed
    if machine.state is not state:
        return Unavailable("this node has reloaded its state", kind=UnavailableKind.NOT_READY)
    return SelectedRuns(selected, confirmed)
