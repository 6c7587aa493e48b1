"""Decides from the history what each instant of a period needs. The first row that fits applies:

    a run of the instant has succeeded, or is unfinished    nothing
    a run's outcome was lost in a gap or a recovery         nothing, since it may have succeeded
    its latest run was cancelled, deleted or replaced       nothing, since somebody decided against it
    it has no run, but one of the first two rows fits a     nothing, since the schedule may have moved
      run for a former time to which it is the nearest
    the history may lack a run of it                        nothing, since that run may have succeeded
    its latest run has failed                               a retry of that run
    it has no run                                           a new run

Tries and retries count as runs of the instant. A declared schedule gets a new id when it is edited, so the runs of the
job's former schedules count too. Their failures get a new run, since a retry would have the input from before the edit.
So do the failures from before a schedule was replaced.

A schedule with an alias never gets a new id. The job's former schedules are those of other customers, and do not count.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from slimjobs.core.work.pieces import PieceOutcome, RunRecord, outcome_of

_MAY_BE_DONE: Final = (PieceOutcome.SUCCEEDED, PieceOutcome.UNFINISHED, PieceOutcome.UNKNOWN)


class MakeUpPeriod(NamedTuple):
    """The instants to make up for, in order, and the schedule's instants just before and after them, if it has any."""

    instants: Sequence[int]
    before: int | None
    after: int | None


class InstantRun(NamedTuple):
    """The part of a history row that the plan needs. `age` is its position in a list that begins with the newest."""

    age: int
    id: str
    instant: int
    schedule: str
    state: PieceOutcome
    ended_at: int
    accepted_at: int = 0
    """When its input was taken from the schedule. For a retry, that is the time of the original run."""
    is_retry: bool = False


class PlannedInstant(NamedTuple):
    """An instant with its state, and the run from which that follows."""

    instant: int
    state: PieceOutcome
    run: InstantRun | None = None

    @property
    def needs_run(self) -> bool:
        return self.state in (PieceOutcome.MISSED, PieceOutcome.FAILED)

    @property
    def has_moved(self) -> bool:
        """Whether its run was scheduled for another time."""
        return self.run is not None and self.run.instant != self.instant


class PeriodRuns:
    """The runs that count for the instants of a schedule. `rows` are those of its job, newest first.

    The runs of `other_schedules` do not count. None stands for all others, including those that were removed.
    `replaced_at` is when the schedule was last replaced under its id.
    """

    def __init__(
        self,
        period: MakeUpPeriod,
        rows: Iterable[RunRecord],
        schedule: str,
        other_schedules: Collection[str] | None,
        replaced_at: int = 0,
    ) -> None:
        self._replaced_at = replaced_at
        self._schedule = schedule
        self._exact: dict[int, list[InstantRun]] = {instant: [] for instant in period.instants}
        self._nearby: dict[int, InstantRun] = {}
        instants = [each for each in (period.before, *period.instants, period.after) if each is not None]
        for run in scheduled_runs(rows):
            is_of_other = run.schedule != schedule if other_schedules is None else run.schedule in other_schedules
            if is_of_other:
                continue
            if run.instant in self._exact:
                self._exact[run.instant].append(run)
            elif run.state in _MAY_BE_DONE:
                self._nearby |= dict.fromkeys(_nearest(instants, run.instant), run)

    def plan(self, instant: int, complete_from: int) -> PlannedInstant:
        """Apply the table above. The history has every run that ended at `complete_from` or later."""
        runs = self._exact[instant]
        if not runs and instant in self._nearby:
            return PlannedInstant(instant, PieceOutcome.UNKNOWN, self._nearby[instant])
        own = [run for run in runs if run.schedule == self._schedule]
        return plan_instant(instant, own or runs, self._schedule, self._replaced_at, complete_from)


def plan_instant(
    instant: int, instant_runs: Iterable[InstantRun], schedule: str, replaced_at: int, complete_from: int
) -> PlannedInstant:
    """Apply the table above to the runs of exactly this instant."""
    runs = sorted(instant_runs, key=lambda run: -run.age)
    for state in _MAY_BE_DONE:
        if (run := next((run for run in reversed(runs) if run.state is state), None)) is not None:
            return PlannedInstant(instant, state, run)
    if runs and runs[-1].state is PieceOutcome.CANCELLED:
        return PlannedInstant(instant, PieceOutcome.CANCELLED, runs[-1])
    # An instant may have been made up for, or its failure retried, at any later time. So every later gap counts.
    if (runs[0].ended_at if runs else instant) < complete_from:
        return PlannedInstant(instant, PieceOutcome.UNKNOWN)
    if runs and runs[-1].schedule == schedule and runs[-1].accepted_at >= replaced_at:
        return PlannedInstant(instant, PieceOutcome.FAILED, runs[-1])
    return PlannedInstant(instant, PieceOutcome.MISSED)


def scheduled_runs(rows: Iterable[RunRecord]) -> Iterator[InstantRun]:
    """The runs of schedules, with their retries.

    A retry does not name its schedule. Rows come newest first, so it is kept until the row of its original supplies
    one.
    """
    retries: dict[str, list[InstantRun]] = defaultdict(list)
    for age, row in enumerate(rows):
        if (instant := row.get("ScheduledTimestamp", -1)) < 0:
            continue
        runs = retries.pop(row["Id"], [])
        state = outcome_of(row)
        runs.append(
            InstantRun(age, row["Id"], instant, "", state, row["FinishTimestamp"], is_retry=bool(row["RetryOf"]))
        )
        if row["Schedule"]:
            yield from (run._replace(schedule=row["Schedule"], accepted_at=row["InQueueTimestamp"]) for run in runs)
        elif row["RetryOf"]:  # otherwise it is a follow-up or an item, which has only inherited its instant
            retries[row["RetryOf"]] += runs


def _nearest(instants: Sequence[int], time: int) -> list[int]:
    """The instant that is closest to a time, or both if it lies halfway between two."""
    position = bisect_left(instants, time)
    neighbours = instants[max(position - 1, 0) : position + 1]
    distance = min(abs(each - time) for each in neighbours)
    return [each for each in neighbours if abs(each - time) == distance]
