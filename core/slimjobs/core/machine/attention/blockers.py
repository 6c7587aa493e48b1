"""Says what an unfinished run waits for, as far as one caller may see it. The entries of late work use this.

Take a report that is queued because a hung dump has the only slot of their pool. Its chain is the report and then the
dump. A caller that may not see the dump learns only that the pool is full.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

from slimjobs.core.decide import access
from slimjobs.core.redaction import wait_detail
from slimjobs.eventlog.events.roles import Right, Rights
from slimjobs.eventlog.events.runs import RunId, parse_run_id, run_id_text
from slimjobs.eventlog.utc import utc_offset_seconds
from slimjobs.projections.runs.why import why_queued
from slimjobs.projections.state import State
from slimjobs.projections.views import RunStatus, Why, WhyKind

_WAITS_FOR_SLOTS: Final = WhyKind.CAP, WhyKind.KEY, WhyKind.POOL
"""The reasons to wait whose `ids` are the runs that have taken the slots."""


class Blockers:
    """`reasons` has the orchestrator's message for each run that it holds up."""

    def __init__(self, state: State, viewer: Rights, reasons: Mapping[RunId, str]) -> None:
        self._state = state
        self._viewer = viewer
        self._reasons = reasons

    def may_see(self, run: RunId) -> bool:
        return access.may_use_run(self._state, self._viewer, Right.SEE, run)

    def name(self, run: RunId) -> str:
        return f"{self._state.job_of(run)}/{run_id_text(run)}"

    def chain(self, run: RunId | None) -> Iterator[RunId]:
        """The run, the run that blocks it, the one that blocks that, and so on, as far as the caller may see them."""
        seen: set[RunId] = set()
        while run is not None and run not in seen:
            seen.add(run)
            yield run
            run = next(filter(self.may_see, self._blockers(run)), None)

    def _blockers(self, run: RunId) -> Iterable[RunId]:
        """For a queued run, the active runs that have the slots it needs. For a group, its unfinished items."""
        state = self._state
        if run in state.queued:
            ids = (each for why in self._why(run) if why.kind in _WAITS_FOR_SLOTS for each in why.ids)
            return [holder for holder in map(parse_run_id, ids) if holder is not None and holder in state.active]
        group = state.groups.get(run)
        if group is None:
            return ()
        running = [each for each in group.running if each in state.active]
        running.sort(key=lambda each: state.active[each].admission)
        return running or group.queued_items(state.queued)

    def _why(self, run: RunId) -> tuple[Why, ...]:
        return why_queued(self._state, run, self._state.dependencies)

    def describe(self, run: RunId) -> str:
        name = f"run {self.name(run)}"
        active = self._state.active.get(run)
        if active is None:
            details = (wait_detail(why.kind, why.detail, self._viewer) for why in self._why(run))
            return " ".join((f"{name} is queued.", *details)).rstrip(".")
        since = utc_offset_seconds(active.admitted_at)
        if run in self._state.groups:
            return f"{name} waits for its items"
        waiting = "been active" if active.attempt else "waited to start"
        text = f"{name} has {'been running' if active.status is RunStatus.RUNNING else waiting} since {since}"
        if reason := self._reasons.get(run):
            text += f": {wait_detail(WhyKind.RETRY, reason, self._viewer).rstrip('.')}"
        return text


def joined(sentences: Sequence[str]) -> str:
    """Joins sentences that begin in lower case. The first follows a colon, and so stays in lower case."""
    capitalised = (each[0].upper() + each[1:] for each in sentences[1:])
    return ". ".join((sentences[0], *capitalised))
