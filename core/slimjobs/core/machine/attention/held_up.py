"""Tells a team that its job waits for a job before it. Nothing of this is stored: it follows from that job's faults.

Take `data-import`, which has failed, and its `OnSuccess` follow-up `billing-run`:

    the caller may read   it gets
    both jobs             the fault of `data-import`, which names `billing-run` as held up
    only `data-import`    that fault, without the name
    only `billing-run`    the fault `WorkHeldUp` of `billing-run`, which does not name `data-import`

An external caller gets neither the names nor this fault, since both could tell of a private job.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator
from functools import partial
from typing import Final, NamedTuple

from msgspec.structs import replace

from slimjobs.core.attention import AttentionEntry, AttentionKind, AttentionSeverity
from slimjobs.core.decide import access
from slimjobs.core.machine.attention.item import AttentionItem
from slimjobs.core.machine.attention.lasting import restriction_of
from slimjobs.core.machine.attention.missing_work import MissingWork
from slimjobs.core.machine.stepping import VISITS_PER_JOB, StepBudget, Steps
from slimjobs.eventlog.events.roles import ADMINISTRATOR, Right, Rights
from slimjobs.eventlog.utc import utc_offset_seconds
from slimjobs.projections.definitions.chains import Link
from slimjobs.projections.state import Queue, State
from slimjobs.projections.work.missing import Summary

_KINDS_OF_UNFINISHED_RUNS: Final = (
    AttentionKind.WORK_LATE,
    AttentionKind.IMAGE_NOT_PULLED,
    AttentionKind.RUN_BLOCKED,
    AttentionKind.RUN_STUCK,
)
_PAUSES: Final = AttentionKind.QUEUE_PAUSED, AttentionKind.POOL_PAUSED


class Stoppage(NamedTuple):
    """The work of one job is not being done."""

    job: str
    since: int
    """Unix ms, or 0 if that is unknown."""
    missing: Summary | None = None
    has_unfinished_run: bool = False
    """A run of the job does not get on. It may be the item of a group, which then cannot end."""


class Wait(NamedTuple):
    """A job whose work waits for the missing work of jobs before it."""

    job: str
    since: int
    """Unix ms."""
    waits_for: tuple[str, ...]
    """Those of them that the caller may read."""
    has_hidden_cause: bool


def stoppages(state: State, item: AttentionItem) -> Iterator[Stoppage]:
    """The work that this fault stops. Of the notices, only a paused schedule stops any."""
    if item.missing is not None:
        if item.missing.total:
            yield Stoppage(item.job, item.missing.since, item.missing)
    elif item.kind in (AttentionKind.JOB_OVERDUE, AttentionKind.SCHEDULE_PAUSED):
        yield Stoppage(item.job, item.at)
    elif item.kind in _KINDS_OF_UNFINISHED_RUNS and item.is_fault:
        yield Stoppage(item.job, item.at, has_unfinished_run=True)
    elif item.kind in _PAUSES and (pause := restriction_of(state, item)) is not None:
        for queue in _paused_queues(state, item):
            if queue.lanes or queue.held_lanes:  # a pause holds nothing up while no run is due
                yield Stoppage(queue.name, pause.since, has_unfinished_run=True)


def _paused_queues(state: State, pause: AttentionItem) -> list[Queue]:
    if pause.job:
        return [state.queues[pause.job]] if pause.job in state.queues else []
    pool = pause.describe().subject
    return [each for each in state.queues.values() if pool in each.pools]


def jobs_held_up(state: State, stoppage: Stoppage) -> list[str]:
    """The jobs that wait for this work, the nearest first. An `OnFailure` follow-up waits for nothing."""
    chains = state.chains()
    items = chains.children(stoppage.job, Link.GROUP_OF)
    nearest = chains.children(stoppage.job, Link.ON_SUCCESS)
    nearest += (each for each in items if not _has_done_its_part(state, each, stoppage))
    groups = chains.parents(stoppage.job, Link.GROUP_OF) if stoppage.has_unfinished_run else []
    groups = [each for each in groups if state.queues[each].holders]
    for group in groups:
        nearest += chains.children(group, Link.ON_SUCCESS)
    further = (each for job in nearest for each in chains.after(job, Link.UNLESS_FAILED))
    return list(dict.fromkeys((*groups, *nearest, *further)))


def _has_done_its_part(state: State, item: str, of_group: Stoppage) -> bool:
    """Whether an item is known to have succeeded in its group's work. The state has only the item's last outcomes."""
    outcomes = state.work.of(item)
    last = outcomes.ended_last
    if last is None or outcomes.failure is not None:
        return False
    if of_group.missing is None:
        return bool(state.queues[of_group.job].holders) and last.at >= of_group.since
    work = of_group.missing.newest
    if work is None or of_group.missing.total > 1 or last.at < (work.instant or 0):
        return False
    does_later_run_count = work.schedule is not None and not work.has_own_time
    return does_later_run_count or last.at <= work.at


def held_up_entry(job: str, since: int, *, is_fault: bool) -> AttentionEntry:
    cause = "" if is_fault else ", which is paused"
    return AttentionEntry(
        AttentionKind.WORK_HELD_UP,
        AttentionSeverity.FAULT if is_fault else AttentionSeverity.NOTICE,
        f"{f'since {utc_offset_seconds(since)}, ' if since else ''}it waits for a job before it{cause}",
        "'slimjobs status' without a pattern names that job, if you may read it; otherwise ask an administrator",
        job=job,
        at=since or None,
    )


class HeldUpWork:
    """What one caller with a role learns of the jobs that wait for others."""

    def __init__(self, state: State, viewer: Rights, budget: StepBudget) -> None:
        self._state = state
        self._viewer = viewer
        self._budget = budget

    def with_names(self, item: AttentionItem) -> AttentionItem:
        """The item of a fault that the caller sees. Its entry names the jobs that it holds up."""
        return item._replace(describe=partial(self._entry_with_names, item)) if item.is_fault and item.job else item

    def _entry_with_names(self, item: AttentionItem) -> AttentionEntry:
        waiting = (job for each in stoppages(self._state, item) for job in jobs_held_up(self._state, each))
        names = tuple(filter(self._may_read, waiting))
        return replace(item.describe(), holds_up=names) if names else item.describe()

    def hidden_jobs_before(self) -> Steps[list[str]]:
        """The jobs that the caller may not read, and for which one of its own can wait."""
        if self._viewer.sees_all_jobs or not self._viewer.has_role:
            return []
        before = yield from self._jobs_before(self._own_jobs())
        return [job for job in before if not self._may_read(job)]

    def items(
        self, of_all_jobs: Iterable[AttentionItem | None], pools: Container[str]
    ) -> Iterator[AttentionItem | None]:
        """One item for each job that waits for a hidden one. The caller sees the pauses of these `pools` itself."""
        faults: dict[str, int] = {}
        notices: dict[str, int] = {}
        for item in of_all_jobs:
            if item is None:
                yield None
            elif item.kind != AttentionKind.POOL_PAUSED or item.describe().subject not in pools:
                found = faults if item.is_fault else notices
                hidden = [each for each in stoppages(self._state, item) if not self._may_read(each.job)]
                for stoppage in hidden:
                    for job in filter(self._may_read, jobs_held_up(self._state, stoppage)):
                        found[job] = min(found.get(job, stoppage.since), stoppage.since)
        for job, since in sorted((notices | faults).items()):
            describe = partial(held_up_entry, job, since, is_fault=job in faults)
            yield AttentionItem(AttentionKind.WORK_HELD_UP, job in faults, job, since, describe)
            yield from self._budget.spend(VISITS_PER_JOB)

    def waits(self, job: str | None) -> Steps[list[Wait]]:
        """What the list of missing work, of this job or of all, would otherwise leave out."""
        if job is None:
            before = yield from self.hidden_jobs_before()
        else:
            before = yield from self._jobs_before([job])
        work = MissingWork(self._state, ADMINISTRATOR, self._budget)
        causes: dict[str, list[Stoppage]] = {}
        for parent in before:
            summary = yield from work.summary(parent)
            if summary.total:
                stoppage = Stoppage(parent, summary.since, summary)
                for waiting in filter(self._may_read, jobs_held_up(self._state, stoppage)):
                    causes.setdefault(waiting, []).append(stoppage)
        return [self._wait(name, causes[name]) for name in sorted(causes) if job in (None, name)]

    def _wait(self, job: str, causes: list[Stoppage]) -> Wait:
        named = tuple(each.job for each in causes if self._may_read(each.job))
        return Wait(job, min(each.since for each in causes), named, has_hidden_cause=len(named) < len(causes))

    def _jobs_before(self, jobs: Iterable[str]) -> Steps[list[str]]:
        """Also the items of each group on the way, since a group waits for them."""
        chains = self._state.chains()
        pending = list(jobs)
        own = len(pending)
        seen = set(pending)
        for job in pending:
            linked = {*chains.parents(job, Link.UNLESS_FAILED), *chains.children(job, Link.GROUP_OF)}
            pending += sorted(linked - seen)
            seen |= linked
            yield from self._budget.spend(VISITS_PER_JOB)
        return pending[own:]

    def _own_jobs(self) -> Iterator[str]:
        return access.usable_jobs(self._state, self._viewer, Right.READ, self._state.current)

    def _may_read(self, job: str) -> bool:
        return self._viewer.has_role and access.may_use_job(self._state, self._viewer, Right.READ, job)
