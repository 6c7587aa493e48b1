"""Explains late work to one caller: one entry for each late job, which names the run that holds the work up.

`lateness` finds the late work. Take a report that is queued because a hung dump has the only slot of their pool. The
report's entry says that its run is queued, that the pool is full, and since when the dump has been running. Its remedy
cancels and retries the dump. A caller that may not see the dump learns only that the pool is full.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from functools import partial
from typing import Final

from msgspec.structs import replace

from slimjobs.core.attention import AttentionEntry, AttentionKind, AttentionSeverity
from slimjobs.core.decide import access
from slimjobs.core.machine.attention.grace import Late, moment_of
from slimjobs.core.machine.attention.item import AttentionItem
from slimjobs.core.machine.attention.late_runs import may_hang
from slimjobs.core.machine.attention.lateness import find_late
from slimjobs.core.machine.attention.remedies import Remedies
from slimjobs.core.machine.problems.stalled_work import DEPENDENCY_WAIT_MS
from slimjobs.core.machine.requests.queries import Holdups
from slimjobs.core.machine.stepping import StepBudget, Steps
from slimjobs.core.redaction import wait_detail
from slimjobs.eventlog.events.roles import Right, Rights
from slimjobs.eventlog.events.runs import RunId, parse_run_id, run_id_text
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy, schedule_id_text
from slimjobs.eventlog.utc import utc_offset_seconds
from slimjobs.projections.runs.why import why_queued
from slimjobs.projections.state import State, queued_numbers, unpack_queued
from slimjobs.projections.views import RunStatus, Why, WhyKind
from slimjobs.projections.work.unmet import Cause

_KINDS_THAT_EXPLAIN_LATENESS: Final = (
    AttentionKind.JOB_OVERDUE,
    AttentionKind.IMAGE_NOT_PULLED,
    AttentionKind.RUN_STUCK,
    AttentionKind.RUN_BLOCKED,
)
"""A job with one of these entries gets no `WorkLate` as well."""

_WAITS_FOR_SLOTS: Final = WhyKind.CAP, WhyKind.KEY, WhyKind.POOL
"""The reasons to wait whose `ids` are the runs that have taken the slots."""

_CAUSES: Final = {
    Cause.OVERLAP: "it was skipped because an earlier run was still active",
    Cause.STOPPED: "its run was replaced or stopped before it began",
    Cause.INTERRUPTED: "its run was replaced or stopped before it ended",
}


class LateEntries:
    """Builds the entries of late work that one caller may see.

    `kept_since`: the history has the runs that ended since then (Unix ms).
    """

    def __init__(self, state: State, holdups: Holdups, viewer: Rights, now_ms: int, kept_since: int) -> None:
        self._state = state
        self._moment = moment_of(state, holdups, now_ms)
        self._reasons = dict(holdups.reasons)
        self._viewer = viewer
        self._now_ms = now_ms
        self._remedies = Remedies(state, viewer, kept_since)
        self._described: dict[str, AttentionEntry] = {}
        """By job, the entry of the worst work, if an earlier step has found that work."""
        self._beyond_marks: set[str] = set()
        """The jobs with a fault that marking them as a permanent worker would not end."""

    def items(self, others: Iterable[AttentionEntry], budget: StepBudget) -> Iterator[AttentionItem | None]:
        """An item for each late job, sorted by name. `others` are the caller's other entries, which may explain one."""
        watch = self._state.conditions.get("Jobs")  # the leader's watch of the orchestrator
        if self._viewer.has_role and watch is not None and watch.detail:
            return  # the watch has failed, so no run can start or end. A caller with a role sees that as a problem
        worst = yield from self._find_by_job(others, budget)
        for late in sorted(worst, key=lambda late: late.job):
            may_be_worker = late.may_be_worker and late.job not in self._beyond_marks
            describe = partial(self._entry_of_worker if may_be_worker and late.is_fault else self._entry, late)
            item = AttentionItem(AttentionKind.WORK_LATE, late.is_fault, late.job, late.since, describe)
            yield item._replace(may_be_worker=may_be_worker)

    def _find_by_job(self, others: Iterable[AttentionEntry], budget: StepBudget) -> Steps[Collection[Late]]:
        """Returns the most serious late work of each job."""
        explained = {each.job for each in others if each.is_fault and each.kind in _KINDS_THAT_EXPLAIN_LATENESS}
        worst: dict[str, Late] = {}
        for late in find_late(self._moment, budget):
            if late is None:  # the step ends, and the runs that were found may be gone in the next one
                self._described = {job: self._entry(each) for job, each in worst.items()}
                yield
                continue
            if late.is_fault and not late.may_be_worker:
                self._beyond_marks.add(late.job)
            is_worse = late.job not in worst or self._seriousness(late) > self._seriousness(worst[late.job])
            if not is_worse or late.job in explained:
                continue
            if self._may_see(late) and not self._awaits_listed_dependency(late):
                worst[late.job] = late
                self._described.pop(late.job, None)
        return worst.values()

    def _seriousness(self, late: Late) -> tuple[bool, bool, bool, int]:
        """Faults are the worst, then notices that alerts send. Among equals, a known cause wins, then the oldest."""
        return late.is_fault, late.is_fault or late.may_be_worker, late.run in self._reasons, -late.since

    def _may_see(self, late: Late) -> bool:
        if late.schedule is not None and not access.may_use_job(self._state, self._viewer, Right.READ, late.job):
            return False
        return late.run is None or self._may_see_run(late.run)

    def _may_see_run(self, run: RunId) -> bool:
        return access.may_use_run(self._state, self._viewer, Right.SEE, run)

    def _awaits_listed_dependency(self, late: Late) -> bool:
        """Whether the run waits for a dependency which has been down so long that the caller sees it as a problem."""
        state = self._state
        if not self._viewer.has_role or late.run is None:
            return False
        packed = state.queued.get(late.run)
        if packed is None:
            return False
        names = state.depends_on(queued_numbers(packed).definition, unpack_queued(packed).overrides)
        known = filter(None, map(state.dependencies.get, names))
        return any(not each.ready and self._now_ms - each.since >= DEPENDENCY_WAIT_MS for each in known)

    def _entry_of_worker(self, late: Late) -> AttentionEntry:
        entry = self._entry(late)
        mark = f"if it is a permanent worker: slimjobs dismiss --notices {late.job}"
        return replace(entry, remedy=f"{entry.remedy}; {mark}")

    def _entry(self, late: Late) -> AttentionEntry:
        if late.job in self._described:
            return self._described[late.job]
        severity = AttentionSeverity.FAULT if late.is_fault else AttentionSeverity.NOTICE
        since = utc_offset_seconds(late.since)
        lead = f"its work has not moved since {since}" if late.schedule is None else f"its work for {since} is not done"
        unmet = [] if late.schedule is None else self._state.owed.by_id[late.schedule.schedule].unmet()
        chain = list(self._chain_of_blockers(late.run))
        sentences = [_CAUSES[each.cause] for each in unmet if each.instant == late.since and each.cause in _CAUSES]
        sentences += map(self._describe_run, chain)
        text = f"{lead}: {_joined(sentences)}"
        if late.schedule is not None and not chain:
            subject = schedule_id_text(late.schedule.schedule)
            named = next((each for each in unmet if each.instant == late.since), unmet[-1])
            remedy = self._remedies.for_time(late.schedule, named)
        else:
            subject = run_id_text(chain[0])
            remedy = self._remedy(late, chain[-1])
        return AttentionEntry(AttentionKind.WORK_LATE, severity, text, remedy, late.job, subject, late.since)

    def _chain_of_blockers(self, run: RunId | None) -> Iterator[RunId]:
        """The run, the run that blocks it, the one that blocks that, and so on, as far as the caller may see them."""
        seen: set[RunId] = set()
        while run is not None and run not in seen:
            seen.add(run)
            yield run
            run = next(filter(self._may_see_run, self._blockers(run)), None)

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

    def _describe_run(self, run: RunId) -> str:
        name = f"run {self._state.job_of(run)}/{run_id_text(run)}"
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

    def _remedy(self, late: Late, run: RunId) -> str:
        """The advice for work that `run` holds up. A new run for the late work would only wait behind it too."""
        active = self._state.active.get(run)
        name = f"{self._state.job_of(run)}/{run_id_text(run)}"
        if active is None or active.status is not RunStatus.RUNNING or run in self._state.groups:
            return f"slimjobs show {name}"
        replaces_runs = late.schedule is not None and late.schedule.plan.concurrency is ConcurrencyPolicy.REPLACE
        if replaces_runs and run == late.run:  # nothing blocks the schedule: it stops its own runs before they end
            return f"if its runs need more time, change the policy Replace; to see this one: slimjobs show {name}"
        if not may_hang(self._moment, active):
            return f"slimjobs show {name}"
        return f"if it hangs: slimjobs cancel {name} && slimjobs retry {name}"


def _joined(sentences: Sequence[str]) -> str:
    """Joins sentences that begin in lower case. The first follows a colon, and so stays in lower case."""
    capitalised = (each[0].upper() + each[1:] for each in sentences[1:])
    return ". ".join((sentences[0], *capitalised))
