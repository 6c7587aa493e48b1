"""Explains late work to one caller: one entry for each late job, which names the run that holds the work up.

`deadlines` words a missed `DoneBy`. For work without a deadline, `lateness` guesses whether it is late. Take a report
that is queued because a hung dump has the only slot of their pool. The report's entry names both runs (see `blockers`),
and its remedy cancels and retries the dump.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from functools import partial
from typing import Final

from msgspec.structs import replace

from slimjobs.core.attention import AttentionEntry, AttentionKind, AttentionSeverity
from slimjobs.core.decide import access
from slimjobs.core.machine.attention.blockers import Blockers, joined
from slimjobs.core.machine.attention.grace import Late, moment_of
from slimjobs.core.machine.attention.item import AttentionItem, item_of
from slimjobs.core.machine.attention.late_runs import may_hang
from slimjobs.core.machine.attention.lateness import find_late
from slimjobs.core.machine.attention.remedies import Remedies
from slimjobs.core.machine.problems.stalled_work import DEPENDENCY_WAIT_MS
from slimjobs.core.machine.requests.queries import Holdups
from slimjobs.core.machine.stepping import StepBudget, Steps
from slimjobs.eventlog.events.roles import Right, Rights
from slimjobs.eventlog.events.runs import RunId, run_id_text
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy, schedule_id_text
from slimjobs.eventlog.utc import utc_offset_seconds
from slimjobs.projections.state import State, queued_numbers, unpack_queued
from slimjobs.projections.views import RunStatus
from slimjobs.projections.work.unmet import Cause
lazy from slimjobs.core.machine.attention.deadlines import MissedDeadlines
lazy from slimjobs.core.machine.attention.due_work import has_deadline, is_wanted

_KINDS_THAT_EXPLAIN_LATENESS: Final = (
    AttentionKind.JOB_OVERDUE,
    AttentionKind.IMAGE_NOT_PULLED,
    AttentionKind.RUN_STUCK,
    AttentionKind.RUN_BLOCKED,
    AttentionKind.WORK_LATE,  # a missed deadline
)
"""The lateness of a job with one of these entries is not guessed as well."""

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
        self._blockers = Blockers(state, viewer, self._reasons)
        self._now_ms = now_ms
        self._remedies = Remedies(state, viewer, kept_since)
        self._described: dict[str, AttentionEntry] = {}
        """By job, the entry of the worst work, if an earlier step has found that work."""
        self._beyond_marks: set[str] = set()
        """The jobs with a fault that marking them as a permanent worker would not end."""

    def items(
        self, others: Iterable[AttentionEntry], budget: StepBudget, next_deadlines: dict[str, int]
    ) -> Iterator[AttentionItem | None]:
        """An item for each late job. `others` are the caller's other entries, which may explain one.

        It fills `next_deadlines` with each job's earliest deadline that has not passed.
        """
        missed: list[AttentionEntry] = []
        if self._state.chains().with_deadline:
            deadlines = MissedDeadlines(self._state, self._viewer, self._now_ms, self._blockers, next_deadlines)
            missed = yield from deadlines.entries(budget)
            yield from map(item_of, missed)
        watch = self._state.conditions.get("Jobs")  # the leader's watch of the orchestrator
        if self._viewer.has_role and watch is not None and watch.detail:
            return  # the watch has failed, so no run can start or end. A caller with a role sees that as a problem
        worst = yield from self._find_by_job((*others, *missed), budget)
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
            if self._has_deadline(late):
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
        return late.run is None or self._blockers.may_see(late.run)

    def _has_deadline(self, late: Late) -> bool:
        """A deadline replaces the guess. The other work of a job with `DoneBy`, such as a backfill, may hang too."""
        state = self._state
        version = state.definition_for(late.job)
        if version is None or version.definition.done_by is None:
            return False
        unmet = None if late.schedule is None else state.owed.by_id[late.schedule.schedule].unmet_at(late.since)
        if late.schedule is not None and unmet is not None:
            return is_wanted(state, late.schedule, unmet)
        return late.run is not None and has_deadline(state, late.run, self._now_ms)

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
        chain = list(self._blockers.chain(late.run))
        sentences = [_CAUSES[each.cause] for each in unmet if each.instant == late.since and each.cause in _CAUSES]
        sentences += map(self._blockers.describe, chain)
        text = f"{lead}: {joined(sentences)}"
        if late.schedule is not None and not chain:
            subject = schedule_id_text(late.schedule.schedule)
            named = next((each for each in unmet if each.instant == late.since), unmet[-1])
            remedy = self._remedies.for_time(late.schedule, named)
        else:
            subject = run_id_text(chain[0])
            remedy = self._remedy(late, chain[-1])
        return AttentionEntry(AttentionKind.WORK_LATE, severity, text, remedy, late.job, subject, late.since)

    def _remedy(self, late: Late, run: RunId) -> str:
        """The advice for work that `run` holds up. A new run for the late work would only wait behind it too."""
        active = self._state.active.get(run)
        name = self._blockers.name(run)
        if active is None or active.status is not RunStatus.RUNNING or run in self._state.groups:
            return f"slimjobs show {name}"
        replaces_runs = late.schedule is not None and late.schedule.plan.concurrency is ConcurrencyPolicy.REPLACE
        if replaces_runs and run == late.run:  # nothing blocks the schedule: it stops its own runs before they end
            return f"if its runs need more time, change the policy Replace; to see this one: slimjobs show {name}"
        if not may_hang(self._moment, active):
            return f"slimjobs show {name}"
        return f"if it hangs: slimjobs cancel {name} && slimjobs retry {name}"
