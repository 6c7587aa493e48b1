"""Finds the work that a job with `DoneBy` has yet to do, with its deadlines. `deadlines` reports what is late.

Take `report`, which has `DoneBy: "06:00"` and follows the scheduled `import`. Its work for 02:00 is in one place:

    the import was skipped, or has failed     a time that the import's schedule owes
    the import is queued or running           an unfinished run of `import`
    the report is queued or running           an unfinished run of `report`
    the report has failed, or was dropped     an entry of the failed runs of `report`

A run of the job itself keeps a deadline with which it was accepted. All other work is judged by the present key.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from heapq import merge
from operator import attrgetter
from typing import Final, NamedTuple

from slimjobs.core.decide.runs.due_times import deadline_of
from slimjobs.core.decide.runs.owed_due_times import of_run, of_time
from slimjobs.core.machine.stepping import StepBudget, remaining_schedules, still_in
from slimjobs.eventlog.events.runs import DueTime, RunId
from slimjobs.projections.definitions.chains import Link
from slimjobs.projections.schedules.tables import Schedule
from slimjobs.projections.state import DEFAULT_DEFINITION, State, Version, queued_numbers, unpack_queued
from slimjobs.projections.work import due_times, failed_items, unfinished_work
from slimjobs.projections.work.catch_up import is_each_time_work
from slimjobs.projections.work.dismissal_folds import last_dismissal
from slimjobs.projections.work.failed_runs import Failed, FailedRuns
from slimjobs.projections.work.identity import is_unfinished
from slimjobs.projections.work.owed import Claim, Owed, Pending
from slimjobs.projections.work.queries import is_held_by_pause, owing_schedules
from slimjobs.projections.work.unmet import Cause, Unmet, unpack

VISITS_PER_PIECE: Final = 4
VISITS_PER_ENTRY: Final = 12


class DueWork(NamedTuple):
    """Work of `job` that has a deadline, and no success yet."""

    job: str
    source: str
    """The job where the work stands now: `job` itself, or one before it."""
    due: DueTime
    deadline: int
    run: RunId | None = None
    """The unfinished run that is to do it, or to start it."""
    schedule: Schedule | None = None
    unmet: Unmet | None = None
    """Set if it is a missing time of `schedule`."""
    entry: Failed | None = None
    """Set if it is a failed triggered run or follow-up."""
    pieces: int = 1
    """How many pieces of work it adds. 0 if one success does both it and work that was found before it."""


def due_work(state: State, job: str, budget: StepBudget) -> Iterator[DueWork | None]:
    """All such work of one definition, whether its deadline has passed or not. None ends a step."""
    done_by = key_of(state, job)
    return iter(()) if done_by is None else _Search(state, job, done_by, budget).all_work()


def key_of(state: State, job: str) -> str | None:
    """The `DoneBy` that applies to this job now."""
    version = state.definition_for(job)
    return None if version is None else version.definition.done_by


def sources_of(state: State, job: str) -> list[str]:
    """The job, and those whose success leads to it."""
    return [job, *state.chains().before(job, Link.UNLESS_FAILED)]


def has_unfinished_runs(state: State, job: str) -> bool:
    """Whether the job or one before it has any."""
    return any(queue.has_unfinished_runs for queue in still_in(state.queues, sources_of(state, job)))


def has_missing_work(state: State, job: str, *, due_before: int) -> bool:
    """Whether the job or one before it lacks work that was due before this time, with a deadline or without."""
    for source in sources_of(state, job):
        row = state.failed_runs.get(source, FailedRuns())
        entries = (due for entry in row.entries() for due in due_times.of_entry(state, source, entry))
        if row.counted or source in state.removed_times or any(due.at < due_before for due in entries):
            return True
        oldest = (next(unpack(owed.packed_unmet), None) for _, owed in owing_schedules(state, source))
        if any(unmet.instant < due_before for unmet in filter(None, oldest)):
            return True
    return False


def has_deadline(state: State, run: RunId, now_ms: int) -> bool:
    """Whether this unfinished run is judged by its own deadline. A wrong clock may have set one years ahead."""
    found = _wanted_run(state, run)
    if found is None or found.due.at > now_ms or (done_by := key_of(state, found.version.name)) is None:
        return False
    return _open_deadline(done_by, found.due, last_dismissal(state, found.version.name), is_own=True) is not None


def _open_deadline(done_by: str, due: DueTime, dismissed_at: int | None, *, is_own: bool) -> int | None:
    """Dismissing the job gives up the deadlines that have passed, also if the work waits in another job."""
    deadline = (due.deadline if is_own else None) or deadline_of(done_by, due)
    return None if deadline is None or deadline <= (dismissed_at or 0) else deadline


def is_wanted(state: State, schedule: Schedule, unmet: Unmet) -> bool:
    """Whether an unmet time has a deadline. One whose run was replaced or stopped has it only if it is missing."""
    if unmet.cause in (Cause.STOPPED, Cause.INTERRUPTED) and not _is_separate(state, schedule, unmet.is_named):
        return False
    return not is_held_by_pause(schedule, unmet)


def _is_separate(state: State, schedule: Schedule, is_named: bool) -> bool:
    return is_named or is_each_time_work(state, schedule)


def is_needless(state: State, run: RunId) -> bool:
    """Whether someone has given up the work of this unfinished run, or another run has done it."""
    overtaken = state.overtaken.get(run)
    return run in state.dismissed_runs or (overtaken is not None and overtaken.ends_tries)


class _WantedRun(NamedTuple):
    version: Version
    due: DueTime
    group: RunId | None


def _wanted_run(state: State, run: RunId) -> _WantedRun | None:
    """None if the run has no due time, has ended or is being cancelled, or if another run has made it needless."""
    active = state.active.get(run)
    if active is not None and not active.is_cancelled:
        number = active.definition
        stored = active.due_time
        group = active.group
    elif (packed := state.queued.get(run)) is not None:
        number = queued_numbers(packed).definition
        queued = unpack_queued(packed)
        stored = queued.due_time
        group = queued.group
    else:
        return None
    due = of_run(state, run, stored)
    if due is None or is_needless(state, run) or state.owed.is_settled(run):
        return None
    return _WantedRun(state.versions[number], due, group)


class _Search:
    def __init__(self, state: State, job: str, done_by: str, budget: StepBudget) -> None:
        self._state = state
        self._job = job
        self._done_by = done_by
        self._budget = budget
        self._sources = dict.fromkeys(sources_of(state, job))
        self._dismissed_at = last_dismissal(state, job)
        self._repairs: dict[RunId, int] = {}
        """The unfinished runs that do missing work which was found, each with the latest due time of that work."""

    def all_work(self) -> Iterator[DueWork | None]:
        """Groups come first, so that the items of a retry are known to be a repair."""
        for source in sorted(self._sources, key=lambda each: not self._state.chains().children(each, Link.GROUP_OF)):
            yield from self._failed_runs(source)
            yield from self._scheduled_times(source)
            yield from self._other_runs(source)

    def _work(self, source: str, due: DueTime, *, is_own: bool = False) -> DueWork | None:
        deadline = _open_deadline(self._done_by, due, self._dismissed_at, is_own=is_own)
        return None if deadline is None else DueWork(self._job, source, due, deadline)

    def _leads_to_job(self, version: Version | None, run: RunId | None) -> bool:
        """Once a group has a `run`, its items stand for their jobs. It then counts only for those that have failed."""
        if version is None:
            return False
        definition = version.definition
        if version.name == self._job or any(each in self._sources for each in definition.on_success):
            return True
        item_jobs = (each for each in definition.group_of if each in self._sources)
        return any(run is None or failed_items.has_failed(self._state, version.name, run, each) for each in item_jobs)

    def _failed_runs(self, source: str) -> Iterator[DueWork | None]:
        state = self._state
        if not state.failed_due_times.get(source):
            return
        for _ in unfinished_work.prepare(state, source):
            yield from self._budget.spend(VISITS_PER_ENTRY * unfinished_work.RUNS_PER_STEP)
        unfinished = unfinished_work.UnfinishedWorks(state)
        for entry in state.failed_runs[source].entries() if source in state.failed_runs else ():
            repair = unfinished.of(source).of(entry).doing
            pieces = 1
            for due in due_times.of_entry(state, source, entry):
                work = self._missing_work(source, due, repair, None if entry.is_dropped else entry.run)
                if work is not None:
                    yield work._replace(entry=entry, pieces=pieces)
                    pieces = 0
            yield from self._budget.spend(VISITS_PER_ENTRY)

    def _missing_work(self, source: str, due: DueTime, repair: RunId | None, last_run: RunId | None) -> DueWork | None:
        work = self._work(source, due)
        version = self._state.definition_for(source)
        if work is None or not self._leads_to_job(version, last_run):
            return None
        if repair is None or not is_unfinished(self._state, repair):
            return work
        self._repairs[repair] = due.at
        return work._replace(run=repair)

    def _scheduled_times(self, source: str) -> Iterator[DueWork | None]:
        state = self._state
        names = [source]
        if source == DEFAULT_DEFINITION:
            names += (each for each in state.schedules.by_job if each not in state.current)
        for name in names if state.owed.by_id else ():
            for schedule in remaining_schedules(state, name):
                if schedule.schedule in state.owed.by_id:
                    yield from self._times_of(source, schedule, state.owed.by_id[schedule.schedule])
                yield from self._budget.spend()

    def _times_of(self, source: str, schedule: Schedule, owed: Owed) -> Iterator[DueWork | None]:
        """Unless a time is separate work, a success for the latest does them all, and so they are one piece."""
        requests = due_times.requests_of(owed)
        times: Iterable[Unmet | Pending] = owed.pending()
        if owed.packed_unmet:
            times = merge(unpack(owed.packed_unmet), times, key=attrgetter("instant"))
        is_counted = False
        for time in times:
            if isinstance(time, Unmet):
                work = self._unmet_time(source, schedule, owed, time, requests.get(time.instant))
                is_named = time.is_named
            else:
                work = self._unfinished_run(source, time.run)
                is_named = time.claim == Claim.NAMED
            if work is not None and _is_separate(self._state, schedule, is_named):
                yield work._replace(schedule=schedule)
            elif work is not None:
                yield work._replace(schedule=schedule, pieces=0 if is_counted else min(work.pieces, 1))
                is_counted = True
            yield from self._budget.spend(VISITS_PER_PIECE)

    def _unmet_time(
        self, source: str, schedule: Schedule, owed: Owed, unmet: Unmet, requested_at: int | None
    ) -> DueWork | None:
        is_unlisted = unmet.cause is Cause.UNLISTED
        if not is_wanted(self._state, schedule, unmet) or (is_unlisted and unmet.is_named):
            return None
        if _is_separate(self._state, schedule, unmet.is_named):
            repair = next(reversed(owed.runs_for(unmet.instant)), None)
        else:
            pending = owed.pending_from(unmet.instant)
            repair = owed.by_hand if pending is None else pending.run
        due = of_time(schedule, unmet.first_time, requested_at)
        work = self._missing_work(source, due, repair, unmet.run)
        return work and work._replace(unmet=unmet, pieces=owed.unlisted_total if is_unlisted else 1)

    def _other_runs(self, source: str) -> Iterator[DueWork | None]:
        """The unfinished runs that no schedule waits for. The queue comes first, since runs move on between steps."""
        state = self._state
        queue = state.queues.get(source)
        if queue is None:
            return
        places = queue.order.after(-1)
        while (place := next(places, None)) is not None:
            yield from self._other_run(source, queue.order.run_at(place))
            for step_end in self._budget.spend(VISITS_PER_PIECE):
                yield step_end
                places = queue.order.after(place)  # the queue may have changed
        for run in list(queue.holders):
            yield from self._other_run(source, run)
            yield from self._budget.spend(VISITS_PER_PIECE)

    def _other_run(self, source: str, run: RunId) -> Iterator[DueWork]:
        if self._state.owed.schedule_of(run) is None and (work := self._unfinished_run(source, run)) is not None:
            yield work

    def _unfinished_run(self, source: str, run: RunId) -> DueWork | None:
        found = _wanted_run(self._state, run)
        if found is None or not self._leads_to_job(found.version, run):
            return None
        repaired = self._repairs.get(run) or self._repairs.get(found.group or run)
        if repaired is not None and found.due.at <= repaired:
            return None
        work = self._work(source, found.due, is_own=source == self._job)
        return work and work._replace(run=run, pieces=int(repaired is None))
