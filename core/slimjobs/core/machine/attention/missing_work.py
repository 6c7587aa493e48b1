"""Reads the missing work (`projections.work.missing`) that one caller may see, in steps (`stepping`)."""

from __future__ import annotations

from collections.abc import Iterator
from functools import cached_property
from heapq import heapify, heappop
from typing import Final

from slimjobs.core.decide import access
from slimjobs.core.machine.attention.undefined_names import FailingNames, failing_names
from slimjobs.core.machine.stepping import UNLIMITED, VISITS_PER_JOB, StepBudget, Steps, remaining_schedules
from slimjobs.eventlog.events.roles import ADMINISTRATOR, Right, Rights
from slimjobs.projections.definitions.removal_folds import is_absent_job
from slimjobs.projections.metrics.counters import OTHERS
from slimjobs.projections.schedules.tables import Schedule
from slimjobs.projections.state import DEFAULT_DEFINITION, State
from slimjobs.projections.work import missing, unfinished_work
from slimjobs.projections.work.missing import NOTHING, START, Item, Position, RunScope, Summary

_VISITS_PER_SUMMARY: Final = 10
_ENTRIES_PER_VISIT: Final = 10
_VISITS_PER_ITEM: Final = 3


class MissingWork:
    def __init__(self, state: State, viewer: Rights, budget: StepBudget = UNLIMITED) -> None:
        self._state = state
        self._viewer = viewer
        self._budget = budget

    def jobs(self) -> list[str]:
        """The names that may have missing work, sorted."""
        state = self._state
        with_times = state.schedules.by_job if state.owed.by_id else ()
        reads_default = self._may_read(DEFAULT_DEFINITION)
        undefined = () if reads_default or self._failing_names is None else self._failing_names.digests
        names = sorted({*state.failed_runs, *with_times, *state.removed_times, *undefined})
        return [job for job in access.usable_jobs(state, self._viewer, Right.READ, names) if not self._is_hidden(job)]

    def summary(self, job: str) -> Steps[Summary]:
        """Of the job's `items`, and of what is only counted."""
        if not self._may_read(job):
            return NOTHING
        summary = yield from self._summary(job, self._scope(job))
        return summary.plus(missing.summary_of_unnamed(self._state)) if self._may_have_unnamed(job) else summary

    def summaries(self) -> Iterator[tuple[str, Summary] | None]:
        """For each of the `jobs` that has any, what belongs to its fault. No item is in two of them."""
        unnamed = missing.summary_of_unnamed(self._state) if self._may_have_unnamed(DEFAULT_DEFINITION) else NOTHING
        for job in self.jobs():
            summary = yield from self.summary_of_fault(job)
            if job == DEFAULT_DEFINITION:
                summary = summary.plus(unnamed)
                unnamed = NOTHING
            if summary.total or summary.paused:
                yield job, summary
        if unnamed.total:
            yield DEFAULT_DEFINITION, unnamed

    def summary_of_fault(self, job: str) -> Steps[Summary]:
        """Like `summary`, but without the items that belong to the fault of `Default`."""
        return self._summary(job, self._scope(job, once=True))

    def _summary(self, job: str, scope: RunScope) -> Steps[Summary]:
        state = self._state
        total = NOTHING
        for schedule in remaining_schedules(state, job) if state.owed.by_id else ():
            owed = state.owed.by_id.get(schedule.schedule)
            if owed is None or not owed.packed_unmet:
                yield from self._budget.spend()
                continue
            own = missing.summary_of_schedule(state, schedule)
            if all(_is_in_scope(each, scope) for each in (own.newest, own.last_failure) if each):
                total = total.plus(own)
            yield from self._budget.spend(_VISITS_PER_SUMMARY + owed.entry_count // _ENTRIES_PER_VISIT)
        yield from self._prepare(job)
        of_runs = missing.summary_of_runs(state, job, scope)
        total = total.plus(of_runs).plus(missing.summary_of_removed(state, job))
        yield from self._budget.spend(VISITS_PER_JOB + _VISITS_PER_SUMMARY + of_runs.total // 3)
        return total

    def items(
        self, job: str, after: Position = START, schedule: Schedule | None = None, *, once: bool = False
    ) -> Iterator[Item | None]:
        """The items after this position, of all or of one `schedule`. None ends a step.

        `once`: leave out the items that another of the `jobs` lists.
        """
        if not self._may_read(job):
            return
        state = self._state
        scope = self._scope(job, once=once)
        if schedule is None and not after[0]:
            yield from self._prepare(job)
            yield from self._spending(missing.items_of_runs(state, job, scope, after))
        ids = state.schedules.by_job.get(job, ()) if schedule is None else (schedule.schedule,)
        first = after[0]
        owing = [each for each in ids if each >= first]
        heapify(owing)  # a page takes only the first few of 10,000, so they are not sorted
        yield from self._budget.spend(len(ids) // _ENTRIES_PER_VISIT)
        for each in filter(None, (state.schedules.by_id.get(heappop(owing)) for _ in range(len(owing)))):
            found = missing.items_of_schedule(state, each, after[1] + 1 if each.schedule == after[0] else 0)
            yield from self._spending(item for item in found if _is_in_scope(item, scope))
            yield from self._budget.spend()

    def find(self, job: str, item_id: str) -> Item | None:
        scope = self._scope(job)
        item = missing.find_item(self._state, job, item_id, scope) if self._may_read(job) else None
        return item if item is not None and _is_in_scope(item, scope) else None

    def _prepare(self, job: str) -> Steps[None]:
        definition = job if job in self._state.failed_runs or job in self._state.current else DEFAULT_DEFINITION
        for _ in unfinished_work.prepare(self._state, definition):
            yield from self._budget.spend(_VISITS_PER_ITEM * unfinished_work.RUNS_PER_STEP)

    def _spending(self, items: Iterator[Item]) -> Iterator[Item | None]:
        for item in items:
            yield item
            yield from self._budget.spend(_VISITS_PER_ITEM)

    def _may_read(self, job: str) -> bool:
        return access.may_use_job(self._state, self._viewer, Right.READ, job) and not self._is_hidden(job)

    def _is_hidden(self, job: str) -> bool:
        """An absent job's name falls back to `Default`, which may be public although the job was private."""
        state = self._state
        has_own_list = job in state.failed_runs or job in state.removed_times
        return not self._viewer.has_role and has_own_list and job not in state.current

    def _scope(self, job: str, *, once: bool = False) -> RunScope:
        """An external caller does not see the runs from a time when the job was private, or may have been.

        `once`: a run in the list of `Default` counts for its own name only if the caller may not read that list.
        """
        viewer = self._viewer
        version = None if viewer.has_role else self._state.definition_for(job)
        since = 0
        if version is not None:
            outcomes = self._state.work.of(version.name)
            since = max(outcomes.declared_at or 0, 0 if outcomes.private_until is None else outcomes.private_until + 1)
        names = self._readable_digests() if job == DEFAULT_DEFINITION else None
        return RunScope(since, with_default=not (once and self._may_read(DEFAULT_DEFINITION)), names=names)

    @cached_property
    def _failing_names(self) -> FailingNames | None:
        return failing_names(self._state, self._viewer)

    def _readable_digests(self) -> set[bytes] | None:
        return None if self._failing_names is None else set(self._failing_names.digests.values())

    def _may_have_unnamed(self, job: str) -> bool:
        """Whether failures whose names are not kept may belong to this job, and are in none of its sums."""
        if job == DEFAULT_DEFINITION:
            return self._failing_names is not None and self._failing_names.may_have_more
        row = self._state.failed_runs.get(DEFAULT_DEFINITION)
        return row is not None and row.counted > 0 and job not in self._state.current and self._viewer.has_role


def _is_in_scope(item: Item, scope: RunScope) -> bool:
    return item.run is None or item.at >= scope.since


def count_missing(state: State, budget: StepBudget) -> Steps[tuple[dict[str, int], int]]:
    """The items of each definition, and the number of jobs whose fault is that times were skipped."""
    counts = dict.fromkeys(state.current, 0)
    skipped = 0
    for found in MissingWork(state, ADMINISTRATOR, budget).summaries():
        if found is None:
            yield
            continue
        job, summary = found
        definition = _definition_to_count_for(state, job)
        counts[definition] = counts.get(definition, 0) + summary.total
        skipped += summary.total > 0 and not summary.has_failure
    return counts, skipped


def _definition_to_count_for(state: State, job: str) -> str:
    """An absent job has no label of its own, but an alert rule must still see its items."""
    if job in state.queues:
        return job
    return DEFAULT_DEFINITION if DEFAULT_DEFINITION in state.queues and not is_absent_job(state, job) else OTHERS
