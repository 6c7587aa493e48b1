"""The entries of jobs whose runs have failed, or have warnings."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator

from slimjobs.core.attention import AttentionEntry, AttentionKind, AttentionSeverity
from slimjobs.core.decide import access
from slimjobs.core.machine.attention.remedies import Remedies
from slimjobs.eventlog.events.roles import Right, Rights
from slimjobs.eventlog.events.runs import run_id_text
from slimjobs.eventlog.utc import utc_offset_seconds
from slimjobs.projections.schedules.tables import Schedule
from slimjobs.projections.state import State
from slimjobs.projections.work.folds import failed_schedules
from slimjobs.projections.work.outcomes import Outcome
from slimjobs.projections.work.owed import Unmet


def failure_entry(job: str, run: str, ended_at: int) -> AttentionEntry:
    """The entry of a job whose last run failed. Scripts match its text in the output of `slimjobs status`."""
    text, remedy = f"last run failed at {utc_offset_seconds(ended_at)}", f"slimjobs show {run}"
    return AttentionEntry(AttentionKind.RUN_FAILED, AttentionSeverity.FAULT, text, remedy, job, run, ended_at)


class Failures:
    """Builds the entries of failures and warnings that one caller may see.

    `kept_since`: the history has the runs that ended since then (Unix ms).
    """

    def __init__(self, state: State, viewer: Rights, kept_since: int) -> None:
        self._state = state
        self._viewer = viewer
        self._kept_since = kept_since
        self._remedies = Remedies(state, viewer, kept_since)

    def entries(self, jobs: Collection[str], from_history: Iterable[AttentionEntry]) -> Iterator[AttentionEntry]:
        """At most one failure for each name. `jobs`: the definitions that the caller may see."""
        state = self._state
        listed = {each.job: each for each in from_history if each.job in jobs and not state.work.of(each.job).is_known}
        for job in jobs & state.work.keys():
            if (failure := self._visible(job, state.work[job].failure)) is not None:
                listed[job] = failure_entry(job, run_id_text(failure.run), failure.at)
        yield from listed.values()
        runs = {each.subject for each in listed.values()}
        for job in state.schedules.by_job if state.owed.by_id else ():
            if job not in listed and (entry := self._of_schedules(job)) is not None and entry.subject not in runs:
                yield entry
        for job in jobs & state.work.keys() if self._viewer.has_role else ():
            if (last := self._visible(job, state.work[job].ended_last)) is not None and last.warning:
                yield from () if job in listed else (self._warning(job, last),)

    def _visible(self, job: str, outcome: Outcome | None) -> Outcome | None:
        if outcome is None or outcome.at < self._kept_since or not self._may_read(outcome.job):
            return None
        return outcome if self._is_public_at(job, outcome.at) else None

    def _may_read(self, job: str) -> bool:
        return access.may_use_job(self._state, self._viewer, Right.READ, job)

    def _is_public_at(self, job: str, at: int) -> bool:
        version = self._state.definition_for(job)
        private_until = None if version is None else self._state.work.of(version.name).private_until
        return self._viewer.has_role or private_until is None or at > private_until

    def _of_schedules(self, job: str) -> AttentionEntry | None:
        """The first failure of a schedule that later runs of the job have not settled."""
        schedule, failure = next(failed_schedules(self._state, job), (None, None))
        if schedule is None or failure is None or failure.run is None:
            return None
        is_visible = self._may_read(job) and self._is_public_at(job, failure.ended_at)
        return self.of_schedule(schedule, failure) if is_visible else None

    def of_schedule(self, schedule: Schedule, failure: Unmet) -> AttentionEntry:
        """The entry of a schedule whose run for an instant has failed."""
        return AttentionEntry(
            AttentionKind.RUN_FAILED,
            AttentionSeverity.FAULT,
            f"its schedule '{schedule.plan.expression}' failed at {utc_offset_seconds(failure.ended_at)}",
            self._remedies.for_time(schedule, self._state.owed.latest_unmet(schedule.schedule) or failure),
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
