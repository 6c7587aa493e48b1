"""The commands that get a blocked job going after its definition was corrected.

A run keeps the definition that accepted it, and a retry gets today's. Say run A waits for a misspelt Secret, and run B
is queued behind it. After the correction both are *outdated*, and cancelling A alone would only let B block the slot:

    for run in A B; do slimjobs cancel $run && slimjobs retry $run || break; done

A run that has started is left out, and so is a delayed one, whose retry would start at once. An item is repeated with
its group. No filter selects runs by their definition, so filters serve only for a long queue that they match exactly.
"""

from __future__ import annotations

from array import array
from math import inf
from typing import Final

from slimjobs.core.decide import access
from slimjobs.core.machine.stepping import StepBudget, Steps
from slimjobs.eventlog.events.roles import Right, Rights
from slimjobs.eventlog.events.runs import RunId, run_id_text
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy
from slimjobs.eventlog.utc import utc_millis
from slimjobs.projections.state import Run, State, queued_numbers, unpack_queued

MAX_NAMED: Final = 50

MAX_SEARCHED_FOR_ALERT: Final = 20
"""The leader words its alerts without a break, so it reads only so many runs at the front of each queue."""

MAX_FILTERED: Final = 10_000
"""A retry by filters refuses more runs."""

VISITS_PER_RUN: Final = 3


def renewal_advice(state: State, blocked: Run, viewer: Rights, budget: StepBudget, *, is_for_alert: bool) -> Steps[str]:
    """Empty unless the definition of the blocked run has changed.

    An alert gets no filters. It may be read days later, when they would also revive what was cancelled meanwhile.
    """
    if not _is_outdated(state, blocked.job, blocked.definition):
        return ""
    search = _Search(state, blocked, viewer)
    yield from search.read_queue(budget, MAX_SEARCHED_FOR_ALERT if is_for_alert else inf)
    return search.advice()


def _is_outdated(state: State, job: str, number: int) -> bool:
    """A removed job has no outdated runs, since their retries would run the program of `Default`."""
    version = state.versions[number]
    present = state.definition_for(job)
    if present is None or present is version or present.name not in (job, version.name):
        return False
    return present.definition != version.definition


class _Search:
    """Collects the outdated runs of one job: first those that hold a slot, then the queued ones in their order."""

    def __init__(self, state: State, blocked: Run, viewer: Rights) -> None:
        self._state = state
        self._viewer = viewer
        self._job = blocked.job
        self._queue = state.queue_of(blocked.definition)
        self._named: list[RunId] = []
        """Runs outside groups, and whole groups."""
        self._superseded: list[RunId] = []
        """`ReplaceQueued` has given their work to a newer run, whose data a retry would overwrite."""
        self._has_more = False
        self._seen_groups: set[RunId] = set()
        self._mixed_group: RunId | None = None
        """The first group whose repetition would also take items that have started, ended or are delayed."""
        self._enqueued_at = array("q")
        """When each queued run that a filter may take was triggered."""
        self._first_other_at = state.at + 1
        """When the first queued run that no filter may take was triggered."""
        for run in filter(None, map(state.active.get, self._queue.holders)):
            is_waiting = run.job == self._job and not run.attempt and run.stop is None
            if not is_waiting or not _is_outdated(state, run.job, run.definition):
                continue
            if run.newer_run is None or run.group is not None:
                self._add(run.run, run.group)
            elif access.may_use_run(state, viewer, Right.SEE, run.run):
                self._superseded.append(run.run)
        self._named_holders = list(self._named)

    def read_queue(self, budget: StepBudget, limit: float) -> Steps[None]:
        place = next(self._queue.order.after(-1), None)
        while place is not None and limit > 0:
            self._read_queued(self._queue.order.run_at(place))
            limit -= 1
            yield from budget.spend(VISITS_PER_RUN)
            place = next(self._queue.order.after(place), None)
        self._has_more |= place is not None

    def _read_queued(self, run: RunId) -> None:
        packed = self._state.queued[run]
        numbers = queued_numbers(packed)
        queued = unpack_queued(packed)
        if queued.job != self._job:
            return
        is_wanted = not queued.is_delayed and _is_outdated(self._state, queued.job, numbers.definition)
        if is_wanted:
            self._add(run, queued.group)
        if is_wanted and queued.group is None:
            self._enqueued_at.append(numbers.at)
        else:
            self._first_other_at = min(self._first_other_at, numbers.at)

    def _add(self, run: RunId, group: RunId | None) -> None:
        if group in self._seen_groups:
            return
        if len(self._named) == MAX_NAMED:
            self._has_more = True
        elif group is not None:
            self._add_group(group)
        elif access.may_use_run(self._state, self._viewer, Right.SEE, run):
            self._named.append(run)

    def _add_group(self, run: RunId) -> None:
        state = self._state
        self._seen_groups.add(run)
        group = state.groups[run]
        if group.is_stopping or self._is_delayed(run) or not access.may_use_run(state, self._viewer, Right.SEE, run):
            return
        holders = map(state.active.get, group.running)
        has_started = any(item is None or item.attempt or item.stop for item in holders)
        has_delayed = bool(state.delaying) and any(map(self._is_delayed, group.queued_items(state.queued)))
        if has_started or has_delayed or group.progress.failed:
            self._mixed_group = self._mixed_group or run
        else:
            self._named.append(run)

    def _is_delayed(self, run: RunId) -> bool:
        packed = self._state.queued.get(run)
        return packed is not None and unpack_queued(packed).is_delayed

    def advice(self) -> str:
        lead = "its waiting runs still have an old definition"
        if not self._named and not self._superseded:
            if self._mixed_group is None:
                return ""
            return (
                f"{lead}. Repeating their group also takes its running, delayed, failed and cancelled items. "
                f"If you want that: {self._by_id([self._mixed_group])}"
            )
        commands = [f"slimjobs cancel {run_id_text(run)}" for run in self._superseded[:MAX_NAMED]]
        by_filters = self._by_filters()
        commands += [by_filters, self._by_id(self._named_holders)] if by_filters else [self._by_id(self._named)]
        if self._has_more or len(self._superseded) > MAX_NAMED or self._mixed_group is not None:
            lead += ", and 'slimjobs status' will name any that these commands leave"
        return f"{lead}. To repeat them with the new one: {' && '.join(filter(None, commands))}"

    def _by_id(self, runs: list[RunId]) -> str:
        """The loop ends at the first error, so that it does not go on cancelling work that cannot be retried."""
        ids = " ".join(map(run_id_text, runs))
        if len(runs) == 1:
            return f"slimjobs cancel {ids} && slimjobs retry {ids}"
        return ids and f"for run in {ids}; do slimjobs cancel $run && slimjobs retry $run || break; done"

    def _by_filters(self) -> str:
        """The commands for the outdated runs that were queued before any other. Empty if ids do as well."""
        until = self._first_other_at
        if len(self._enqueued_at) > MAX_FILTERED:
            until = min(until, sorted(self._enqueued_at)[MAX_FILTERED])
        times = array("q", (at for at in self._enqueued_at if at < until))
        if len(times) <= MAX_NAMED or self._viewer.only_owner is not None or self._may_cancel_others():
            return ""
        return (
            f"slimjobs cancel --job {self._job} --status Queued --until {utc_millis(max(times) + 1)} --yes && "
            f"slimjobs retry --job {self._job} --reason Cancelled --since {utc_millis(self._state.at + 1)} --yes"
        )

    def _may_cancel_others(self) -> bool:
        """Whether further runs of the job may soon end as cancelled, which the retry's filters would then revive."""
        state = self._state
        present = state.definition_for(self._job)
        holders = filter(None, map(state.active.get, self._queue.holders))
        return (
            present is None
            or bool(present.definition.replace_queued)
            or any(run.is_cancelled for run in holders)
            or any(group.is_stopping for group in state.groups.values())
            or any(each.plan.concurrency is ConcurrencyPolicy.REPLACE for each in state.schedules.of(self._job))
        )
