"""Compares the forecast with the deadlines, and words one notice for each job that will miss one. Times are Unix ms.

its work must be done by 06:00, but is expected to end at 07:00
37 runs are expected to be late; the last must be done by 09:00, but is expected to end at 09:40
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from math import inf
from typing import Final

import msgspec

from slimjobs.core.attention import AttentionEntry, AttentionKind, AttentionSeverity
from slimjobs.core.decide import access
from slimjobs.core.decide.runs.due_times import deadline_of
from slimjobs.core.machine.attention.due_work import key_of
from slimjobs.core.machine.attention.early_warning import estimates
from slimjobs.core.machine.attention.early_warning.backlog import Backlog, Task, has_enough_successes
from slimjobs.core.machine.attention.early_warning.projection import Estimate, Projection
from slimjobs.core.machine.attention.pace import MINUTE_MS
from slimjobs.core.machine.stepping import StepBudget, Steps
from slimjobs.eventlog.events.roles import Right, Rights
from slimjobs.eventlog.events.runs import RunId, run_id_text
from slimjobs.eventlog.utc import utc_offset_seconds
from slimjobs.projections.state import State

MIN_LEAD_MS: Final = MINUTE_MS
"""Closer to the deadline, a warning would help nobody. Of a short deadline, only the last tenth is too close."""


class Risk(msgspec.Struct):
    """The work of one job that will be late."""

    job: str
    count: int = 0
    deadline: int = 0
    """The latest one that will be missed. The further fields are about the work that ends last among those with it."""
    expected_end: int = 0
    run: RunId | None = None
    """Its unfinished run, which may be of a job before it."""
    time_zone: str = "UTC"


class Forecast:
    """Call `find` first."""

    def __init__(self, state: State, now_ms: int) -> None:
        self._state = state
        self._backlog = Backlog(state, now_ms)
        self._keys: dict[str, str] = {}
        self.risks: dict[str, Risk] = {}
        self.changes_at = inf
        """When time alone may first put further work at risk, because a run does not end."""

    @property
    def size(self) -> int:
        """The number of runs that it has read."""
        return len(self._backlog)

    def find(self, jobs: Collection[str], budget: StepBudget) -> Steps[None]:
        """Finds the `risks` of these jobs."""
        state = self._state
        self._keys = {job: key for job in jobs if (key := key_of(state, job)) and has_enough_successes(state, job)}
        yield from self._backlog.read(self._keys, budget)
        yield from self._find_risks(budget)
        if self.risks:
            yield from self._find_expected_ends(budget)

    def _find_risks(self, budget: StepBudget) -> Steps[None]:
        self.changes_at = self._backlog.next_hang_at
        for found in self._ends(estimates.at_best, budget):
            if found is None:
                yield
                continue
            task, deadline, ends_at = found
            if ends_at <= deadline:  # an end moves no faster than the clock
                self.changes_at = min(self.changes_at, self._backlog.now_ms + deadline - ends_at)
                continue
            risk = self.risks.setdefault(task.job.name, Risk(task.job.name))
            risk.count += 1
            if deadline >= risk.deadline:
                risk.deadline = deadline
                risk.expected_end = ends_at
                risk.run = task.run
                risk.time_zone = task.due.zone if task.due else risk.time_zone

    def _find_expected_ends(self, budget: StepBudget) -> Steps[None]:
        for found in self._ends(estimates.as_usual, budget):
            if found is None:
                yield
                continue
            task, deadline, ends_at = found
            risk = self.risks.get(task.job.name)
            if risk is not None and deadline == risk.deadline:
                risk.expected_end = max(risk.expected_end, ends_at)

    def _ends(self, estimate: Estimate, budget: StepBudget) -> Iterator[tuple[Task, int, int] | None]:
        """The tasks that have a deadline ahead, each with that deadline and its end."""
        for found in Projection(self._backlog, estimate).ends(budget):
            if found is None:
                yield None
            elif (deadline := self._deadline_ahead(found[0])) is not None:
                yield found[0], deadline, found[1]

    def _deadline_ahead(self, task: Task) -> int | None:
        key = self._keys.get(task.job.name)
        if key is None or task.due is None:
            return None
        deadline = task.due.deadline if task.is_enqueued else deadline_of(key, task.due)
        if deadline is None or deadline - self._backlog.now_ms <= min(MIN_LEAD_MS, (deadline - task.due.at) // 10):
            return None
        return deadline


def early_warnings(state: State, viewer: Rights, now_ms: int, budget: StepBudget) -> Steps[list[AttentionEntry]]:
    """The notices that this caller may see, by the names of their jobs."""
    forecast = Forecast(state, now_ms)
    yield from forecast.find([job for job in state.chains().with_deadline if _may_hear(state, viewer, job)], budget)
    return [entry_of(state, risk, viewer) for _, risk in sorted(forecast.risks.items())]


def _may_hear(state: State, viewer: Rights, job: str) -> bool:
    """A forecast tells of private runs, so an external caller gets none."""
    return viewer.has_role and access.may_use_job(state, viewer, Right.READ, job)


def entry_of(state: State, risk: Risk, viewer: Rights) -> AttentionEntry:
    """The text names no other job. The remedy names a job before it only if the viewer may read that job."""
    what = "its work" if risk.count == 1 else f"{risk.count} runs are expected to be late; the last"
    deadline = utc_offset_seconds(risk.deadline)
    text = f"{what} must be done by {deadline}, but is expected to end at {utc_offset_seconds(risk.expected_end)}"
    source = None if risk.run is None else state.job_of(risk.run)
    subject = ""
    if risk.run is None or source is None:  # the run is gone since the forecast began
        remedy = f"slimjobs list {risk.job}"
    elif _may_hear(state, viewer, source):
        subject = run_id_text(risk.run)
        remedy = f"slimjobs show {source}/{subject}"
    else:
        remedy = "it waits for a job before it; ask those who operate that job"
    return AttentionEntry(
        AttentionKind.DEADLINE_AT_RISK,
        AttentionSeverity.NOTICE,
        text,
        remedy,
        job=risk.job,
        subject=subject,
        at=risk.deadline,
        late_count=risk.count,
        deadline=risk.deadline,
        expected_end=risk.expected_end,
    )
