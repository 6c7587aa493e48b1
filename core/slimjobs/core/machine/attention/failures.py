"""The entries of jobs whose runs have failed, or have warnings."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from functools import partial

from slimjobs.core.attention import AttentionEntry, AttentionKind, AttentionSeverity
from slimjobs.core.decide import access
from slimjobs.core.machine.attention.item import AttentionItem, item_of
from slimjobs.core.machine.attention.remedies import Remedies
from slimjobs.core.machine.stepping import VISITS_PER_JOB, StepBudget, Steps, at_once, remaining_schedules
from slimjobs.eventlog.events.roles import Right, Rights
from slimjobs.eventlog.events.runs import run_id_text
from slimjobs.eventlog.utc import utc_offset_seconds
from slimjobs.projections.schedules.tables import Schedule
from slimjobs.projections.state import State
from slimjobs.projections.work.outcomes import Outcome
from slimjobs.projections.work.queries import failure_of
from slimjobs.projections.work.unmet import Cause, Unmet


def failure_entry(job: str, run: str, ended_at: int) -> AttentionEntry:
    """The entry of a job whose last run failed. Scripts match its text in the output of `slimjobs status`."""
    text, remedy = f"last run failed at {utc_offset_seconds(ended_at)}", f"slimjobs show {run}"
    return AttentionEntry(AttentionKind.RUN_FAILED, AttentionSeverity.FAULT, text, remedy, job, run, ended_at)


class Failures:
    """Builds the entries of failures and warnings that one caller may see.

    `jobs`: the definitions that the caller may see.
    `kept_since`: the history has the runs that ended since then (Unix ms).
    """

    def __init__(
        self, state: State, viewer: Rights, jobs: Collection[str], kept_since: int, budget: StepBudget
    ) -> None:
        self._budget = budget
        self._state = state
        self._viewer = viewer
        self._jobs = jobs
        self._kept_since = kept_since
        self._remedies = Remedies(state, viewer, kept_since)

    def items(self, from_history: Iterable[AttentionEntry]) -> Iterator[AttentionItem | None]:
        """The failure of each job's last run, then the first of each job's schedules, then the warnings.

        A job can have both failures, and they can be of the same run.
        """
        state, unknown = self._state, self.unknown_jobs()
        listed = {each.job: item_of(each) for each in from_history if each.job in unknown}
        for job in self._jobs:
            if (failure := self.latest(job)) is not None:
                describe = partial(failure_entry, job, run_id_text(failure.run), failure.at)
                listed[job] = AttentionItem(AttentionKind.RUN_FAILED, True, job, failure.at, describe)
            yield from self._budget.spend(VISITS_PER_JOB)
        for item in listed.values():
            yield item
            yield from self._budget.spend(VISITS_PER_JOB)
        for job in list(state.schedules.by_job) if state.owed.by_id else ():
            yield from self._of_schedules(job)
            yield from self._budget.spend(VISITS_PER_JOB)
        for job in self._jobs if self._viewer.has_role else ():
            last = self._visible(job, state.work.of(job).ended_last)
            if last is not None and last.warning and job not in listed:
                yield item_of(self._warning(job, last))
            yield from self._budget.spend(VISITS_PER_JOB)

    def unknown_jobs(self) -> set[str]:
        """The jobs whose last run only the history knows."""
        return {job for job in self._jobs if not self._state.work.of(job).is_known}

    def latest(self, job: str) -> Outcome | None:
        """The failure of the job's last run, if the state has one."""
        return self._visible(job, self._state.work.of(job).failure) if job in self._jobs else None

    def _visible(self, job: str, outcome: Outcome | None) -> Outcome | None:
        if outcome is None or outcome.at < self._kept_since or not self._may_read(outcome.job):
            return None
        return outcome if self._is_public_at(job, outcome.at) else None

    def _may_read(self, job: str) -> bool:
        return access.may_use_job(self._state, self._viewer, Right.READ, job)

    def _is_public_at(self, job: str, at: int) -> bool:
        if self._viewer.has_role:
            return True
        version = self._state.definition_for(job)
        private_until = None if version is None else self._state.work.of(version.name).private_until
        return private_until is None or at > private_until

    def _of_schedules(self, job: str) -> Iterator[AttentionItem | None]:
        """The first failure of a schedule that later runs of the job have not settled."""
        for schedule in remaining_schedules(self._state, job):
            failure = failure_of(self._state, schedule)
            if failure is None:
                yield from self._budget.spend()
                continue
            if self._may_read(job) and self._is_public_at(job, failure.ended_at):
                describe = partial(self.of_schedule, schedule, failure)
                yield AttentionItem(AttentionKind.RUN_FAILED, True, job, failure.ended_at, describe, schedule.schedule)
            return

    def count_failing_schedules(self, job: str) -> Steps[tuple[int, tuple[Schedule, Unmet] | None]]:
        """Returns their number, and the one that began to fail last.

        Among equals, that is the schedule of the last failure, whose details are known.
        """
        state = self._state
        failures = state.faults.failures.get(job)
        last_run = None if failures is None else failures.last.run
        count = 0
        newest = None
        highest_newness = 0, False
        for schedule in remaining_schedules(state, job):
            failure = failure_of(state, schedule)
            if failure is not None:
                count += self._is_public_at(job, failure.ended_at)
                first = state.owed.by_id[schedule.schedule].first((Cause.FAILED,)) or failure
                newness = min(first.ended_at, failure.ended_at), failure.run == last_run
                if newest is None or newness > highest_newness:
                    newest = schedule, failure
                    highest_newness = newness
            yield from self._budget.spend()
        return count, newest

    def newest_failing_schedule(self, job: str) -> tuple[Schedule, Unmet]:
        """The one that began to fail last."""
        _, newest = at_once(self.count_failing_schedules(job))
        assert newest is not None, "the job has no failing schedule"
        return newest

    def of_schedule(self, schedule: Schedule, failure: Unmet) -> AttentionEntry:
        """The entry of a schedule whose run for an instant has failed."""
        return AttentionEntry(
            AttentionKind.RUN_FAILED,
            AttentionSeverity.FAULT,
            f"its schedule '{schedule.plan.expression}' failed at {utc_offset_seconds(failure.ended_at)}",
            self._remedies.for_time(schedule, failure),
            job=schedule.job,
            subject="" if failure.run is None else run_id_text(failure.run),
            at=failure.ended_at,
        )

    def _warning(self, job: str, outcome: Outcome) -> AttentionEntry:
        """A warning can name mounts and variables, so only administrators get its text."""
        run = run_id_text(outcome.run)
        text, remedy = "its last run has a warning", f"slimjobs show {outcome.job}/{run}"
        if self._viewer.is_admin:
            text += f": {outcome.warning.rstrip('.')}"
        else:
            remedy = f"ask an administrator to run '{remedy}'"
        return AttentionEntry(AttentionKind.RUN_WARNED, AttentionSeverity.NOTICE, text, remedy, job=job, subject=run)
