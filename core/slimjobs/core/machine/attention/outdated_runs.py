"""The commands that get a blocked job going after its definition was corrected.

A run keeps the definition that accepted it, and a retry gets today's. Say run A waits for a misspelt Secret, and run B
is queued behind it. After the correction both are *outdated*, and cancelling A alone would only let B block the slot:

    (for run in B A; do slimjobs cancel $run && slimjobs retry $run || exit; done)

A comes last. While it holds the slot, B cannot start, and the fault remains to name the next part of a long queue.

A run that has started is left out, and so is a delayed one, whose retry would start at once. An item is repeated with
its group. Runs are named by id: with filters, one refused retry would leave all of them cancelled.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import islice
from typing import Final

from slimjobs.core.decide import access
from slimjobs.core.machine.attention import corrections
from slimjobs.core.machine.stepping import StepBudget, Steps
from slimjobs.eventlog.events.roles import Right, Rights
from slimjobs.eventlog.events.runs import RunId, run_id_text
from slimjobs.projections.runs.deferral import successors
from slimjobs.projections.state import Run, State, queued_numbers, unpack_queued
from slimjobs.projections.views import RunStatus

MAX_NAMED: Final = 50
"""The limit for queued runs, and again for those that hold a slot."""

MAX_SEARCHED: Final = 500
"""An outdated run further back in the job's queue is named later, at the latest when it is blocked itself."""

VISITS_PER_RUN: Final = 3


def renewal_advice(state: State, blocked: Run, viewer: Rights, budget: StepBudget) -> Steps[str]:
    """Empty unless the definition of the blocked run has changed. A failed pull needs another image."""
    is_pulling = blocked.status is RunStatus.IMAGE_PULL_BACK_OFF
    if is_pulling and blocked.run in state.inputs and state.with_input(blocked).overrides.image:
        return ""  # its retry would have the same image
    part = corrections.images if is_pulling else corrections.everything
    if not corrections.has_changed(state, blocked.job, blocked.definition, part):
        return ""
    search = _Search(state, blocked, viewer)
    search.read_holders()
    yield from search.read_queue(budget)
    return search.advice()


class _Search:
    """Collects a job's waiting runs that have the blocked run's definition. Any other old definition may work."""

    def __init__(self, state: State, blocked: Run, viewer: Rights) -> None:
        self._state = state
        self._viewer = viewer
        self._job = blocked.job
        self._definition = state.versions[blocked.definition].definition
        self._queue = state.queue_of(blocked.definition)
        self._queued: list[RunId] = []
        self._holders: list[RunId] = []
        """In both lists, a group stands for its items."""
        self._superseded: list[RunId] = []
        """Holders whose work `ReplaceQueued` has given to a newer run. A retry would overwrite that run's data."""
        self._successors: list[RunId] = []
        """Those newer runs, if queued and outdated. They are named with the holders, as a retry supersedes nothing."""
        self._seen: set[RunId] = set()
        self._has_more = False
        self._mixed_group: RunId | None = None
        """The first group whose repetition would also take items that have started, ended or are delayed."""

    def read_holders(self) -> None:
        for run in filter(None, map(self._state.active.get, self._queue.holders)):
            is_waiting = run.job == self._job and not run.attempt and run.stop is None
            if not is_waiting or not self._is_blocked_definition(run.definition):
                continue
            if len(self._holders) + len(self._superseded) == MAX_NAMED:
                self._has_more = True
                return
            newer = self._successors_of(run)
            is_superseded = bool(newer) or run.has_newer_success
            self._add(self._superseded if is_superseded else self._holders, run.group or run.run)
            for successor in newer:
                self._add_queued(self._successors, successor)

    def read_queue(self, budget: StepBudget) -> Steps[None]:
        places = self._state.jobs[self._job].queued.get(self._queue.name)
        if places is None:
            return
        self._has_more |= len(places) > MAX_SEARCHED
        runs = [self._queue.order.run_at(place) for place in islice(places.after(-1), MAX_SEARCHED)]
        for run in runs:
            self._add_queued(self._queued, run)
            if len(self._queued) > MAX_NAMED:
                return
            yield from budget.spend(VISITS_PER_RUN)

    def _is_blocked_definition(self, number: int) -> bool:
        return self._state.versions[number].definition == self._definition

    def _successors_of(self, run: Run) -> list[RunId]:
        if run.newer_run is None:
            return []
        active = self._state.active
        return [each for each in successors(self._state, run) if each not in active or active[each].stop is None]

    def _add_queued(self, named: list[RunId], run: RunId) -> None:
        packed = self._state.queued.get(run)
        if packed is None or not self._is_blocked_definition(queued_numbers(packed).definition):
            return
        queued = unpack_queued(packed)
        if not queued.is_delayed:
            self._add(named, queued.group or run)

    def _add(self, named: list[RunId], run: RunId) -> None:
        if run in self._seen or not access.may_use_run(self._state, self._viewer, Right.SEE, run):
            return
        self._seen.add(run)
        if run in self._state.groups:
            self._add_group(named, run)
        else:
            named.append(run)

    def _add_group(self, named: list[RunId], run: RunId) -> None:
        state = self._state
        group = state.groups[run]
        if group.is_stopping or self._is_delayed(run):
            return
        holders = map(state.active.get, group.running)
        has_started = any(item is None or item.attempt or item.stop for item in holders)
        has_delayed = bool(state.delaying) and any(map(self._is_delayed, group.queued_items(state.queued)))
        if has_started or has_delayed or group.progress.failed:
            self._mixed_group = self._mixed_group or run
        else:
            named.append(run)

    def _is_delayed(self, run: RunId) -> bool:
        packed = self._state.queued.get(run)
        return packed is not None and unpack_queued(packed).is_delayed

    def advice(self) -> str:
        lead = "its waiting runs still have an old definition"
        if len(self._queued) > MAX_NAMED:
            return (
                f"{lead}. Repeat these {MAX_NAMED} with the new one, and 'slimjobs status' will name the next: "
                f"{_repetition(self._queued[:MAX_NAMED])}"
            )
        repeated = [*self._queued, *self._successors, *self._holders]
        cancellations = [f"slimjobs cancel {run_id_text(run)}" for run in self._superseded]
        if not repeated and not cancellations:
            if self._mixed_group is None:
                return ""
            return (
                f"{lead}. Repeating their group also takes its running, delayed, failed and cancelled items. "
                f"If you want that: {_repetition([self._mixed_group])}"
            )
        if self._has_more or self._mixed_group is not None:
            lead += ", and 'slimjobs status' will name any that these commands leave"
        if not repeated:
            return f"{lead}. Newer runs have taken over their work, so cancel them: {' && '.join(cancellations)}"
        return f"{lead}. To repeat their work with the new one: {' && '.join([_repetition(repeated), *cancellations])}"


def _repetition(runs: Sequence[RunId]) -> str:
    """The subshell ends with the first error, so that it does not go on cancelling work that cannot be retried."""
    ids = " ".join(map(run_id_text, runs))
    if len(runs) == 1:
        return f"slimjobs cancel {ids} && slimjobs retry {ids}"
    return f"(for run in {ids}; do slimjobs cancel $run && slimjobs retry $run || exit; done)"
