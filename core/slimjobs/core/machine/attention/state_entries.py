"""Assembles the faults and notices of jobs, schedules and pools. `listing` and `alerts.finder` both read this."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from itertools import chain

from slimjobs.core.attention import AttentionEntry
from slimjobs.core.decide import access
from slimjobs.core.machine.attention.failures import failure_items
from slimjobs.core.machine.attention.held_up import HeldUpWork
from slimjobs.core.machine.attention.item import AttentionItem, item_of
from slimjobs.core.machine.attention.late_work import LateEntries
from slimjobs.core.machine.attention.queues import job_entries, pool_entries
from slimjobs.core.machine.attention.remedies import Remedies
from slimjobs.core.machine.attention.schedules import lost_pauses, schedule_items
from slimjobs.core.machine.attention.undefined_names import RESTRICTIONS_OF_QUEUE, waits_for_restricted_default
from slimjobs.core.machine.requests.queries import Holdups
from slimjobs.core.machine.requests.reads import visible_pools
from slimjobs.core.machine.stepping import UNLIMITED, VISITS_PER_JOB, StepBudget, Steps, remaining_schedules, still_in
from slimjobs.eventlog.events.roles import ADMINISTRATOR, Right, Rights
from slimjobs.projections.runs.listing import existing_definitions
from slimjobs.projections.schedules.tables import Schedule
from slimjobs.projections.state import DEFAULT_DEFINITION, State


class StateEntries:
    """What follows from one state and the clock, as far as one caller may see it.

    `kept_since`: the history has the runs that ended since then (Unix ms).
    """

    def __init__(
        self, state: State, viewer: Rights, now_ms: int, kept_since: int, budget: StepBudget = UNLIMITED
    ) -> None:
        self._budget = budget
        self._state = state
        self._viewer = viewer
        self._now_ms = now_ms
        self._kept_since = kept_since
        self.remedies = Remedies(state, viewer, kept_since)
        self._jobs = dict.fromkeys(self._allowed(Right.SEE, existing_definitions(state)))
        self.next_deadlines: dict[str, int] = {}
        """Each job's earliest deadline that has not passed (Unix ms). `late_work` fills it."""
        self._of_queues: list[AttentionEntry] | None = None
        self._waits_for_default = False
        """`of_queues` sets it."""
        self._held_up = HeldUpWork(state, viewer, budget)

    def of_queues(self) -> Steps[list[AttentionEntry]]:
        """The entries of jobs that cannot pull their image, or are overdue, paused or limited. They are read once."""
        if self._of_queues is None:
            self._of_queues = []
            for queue in still_in(self._state.queues, self._jobs):
                self._of_queues += yield from job_entries(
                    self._state, queue.name, self._viewer, self.remedies, self._budget
                )
                yield from self._budget.spend(VISITS_PER_JOB)
            self._waits_for_default = yield from waits_for_restricted_default(self._state, self._viewer, self._budget)
            if self._waits_for_default and DEFAULT_DEFINITION not in self._jobs:
                entries = yield from job_entries(
                    self._state, DEFAULT_DEFINITION, self._viewer, self.remedies, self._budget
                )
                self._of_queues += (each for each in entries if each.kind in RESTRICTIONS_OF_QUEUE)
        return self._of_queues

    def items(
        self,
        schedules: Iterable[Schedule],
        holdups: Holdups,
        of_service: Iterable[AttentionEntry],
        from_history: Iterable[AttentionEntry],
    ) -> Iterator[AttentionItem | None]:
        """The whole list except `held_up`, however long, with None at the end of each step.

        Only these `schedules` are searched for skips and pauses. `of_service` has the findings that may explain late
        work, and `from_history` the failures from before event level 6.
        """
        items = self._own_items(schedules, holdups, of_service, from_history)
        return (item and self._held_up.with_names(item) for item in items)

    def held_up(self, holdups: Holdups, findings: Collection[AttentionEntry]) -> Iterator[AttentionItem | None]:
        """The jobs that wait for jobs which the caller may not read. `findings` has those of all jobs."""
        state = self._state
        hidden = yield from self._held_up.hidden_jobs_before()
        if not hidden:
            return
        of_all_jobs = StateEntries(state, ADMINISTRATOR, self._now_ms, self._kept_since, self._budget)
        schedules = (each for job in hidden for each in remaining_schedules(state, job))
        items = chain(of_all_jobs.items(schedules, holdups, findings, ()), map(item_of, findings))
        yield from self._held_up.items(items, self._own_pools())

    def with_held_up_jobs(self, finding: AttentionEntry) -> AttentionEntry:
        return self._held_up.with_names(item_of(finding)).describe()

    def _own_pools(self) -> Collection[str]:
        """The pools whose pause concerns the caller. Call it after `of_queues`."""
        state = self._state
        visible = visible_pools(state, self._viewer, with_holders=False) if state.pools.pauses else ()
        of_default = state.queues[DEFAULT_DEFINITION].pools if self._waits_for_default else ()
        return dict.fromkeys((*(each.name for each in visible), *of_default))

    def _own_items(
        self,
        schedules: Iterable[Schedule],
        holdups: Holdups,
        of_service: Iterable[AttentionEntry],
        from_history: Iterable[AttentionEntry],
    ) -> Iterator[AttentionItem | None]:
        state, viewer = self._state, self._viewer
        with_schedules = dict.fromkeys(self._allowed(Right.READ, state.schedules.by_job))
        yield from failure_items(self.remedies, self._jobs, from_history, self._budget)
        of_queues = yield from self.of_queues()
        yield from map(item_of, (*of_queues, *pool_entries(state, self._own_pools(), viewer)))
        now_ms = max(self._now_ms, state.at)
        visible = (each for each in schedules if each.job in with_schedules)
        yield from schedule_items(state, visible, now_ms, self._budget, viewer)
        yield from map(item_of, lost_pauses(state, with_schedules, now_ms))
        yield from self.late_work(holdups, of_service)

    def late_work(self, holdups: Holdups, of_service: Iterable[AttentionEntry]) -> Iterator[AttentionItem | None]:
        """Only the `items` of the kind `WorkLate`."""
        of_queues = yield from self.of_queues()
        work = LateEntries(self._state, holdups, self._viewer, self._now_ms, self._kept_since)
        yield from work.items((*of_service, *of_queues), self._budget, self.next_deadlines)

    def _allowed(self, right: Right, jobs: Iterable[str]) -> Iterator[str]:
        return access.usable_jobs(self._state, self._viewer, right, jobs)
