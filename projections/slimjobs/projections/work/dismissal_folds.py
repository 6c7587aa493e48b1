"""Applies the dismissal of one schedule or one run. The job's other failures stay.

Take a job whose runs for the customers A and B have failed, in this order:

    an operator dismisses B's run    B's time is no longer owed, and the job's fault is about A
    then A's schedule                the job is no longer failing, and its fault is closed as dismissed
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator
from itertools import chain
from typing import NamedTuple

from msgspec.structs import replace

from slimjobs.eventlog.events.runs import RunId, parse_run_id
from slimjobs.eventlog.events.schedules import OpenFailure, RunDismissed, ScheduleDismissed, ScheduleId
from slimjobs.projections.runs.follow_ups import next_try_id
from slimjobs.projections.schedules.tables import EVERY_TIME_LEVEL, Schedule
from slimjobs.projections.state import DEFAULT_DEFINITION, State
from slimjobs.projections.work import catch_up, failed_run_folds, given_up_folds
from slimjobs.projections.work.failed_runs import LIST_LEVEL, ONCE_LEVEL, Field
from slimjobs.projections.work.given_up import GivenUp
from slimjobs.projections.work.identity import name_digest
from slimjobs.projections.work.named_times import times_of_item
from slimjobs.projections.work.outcomes import JobOutcomes
from slimjobs.projections.work.owed import Owed
from slimjobs.projections.work.queries import has_failed_schedule, owing_schedules
from slimjobs.projections.work.removed_times import RemovedTimes
from slimjobs.projections.work.schedule_folds import mark_unmet
from slimjobs.projections.work.unmet import Cause, Unmet


class DismissedWork(NamedTuple):
    """What the dismissal of a schedule or a run covers."""

    runs: list[RunId]
    has_time: Callable[[ScheduleId | None, int | None], bool]
    """Whether it covers this schedule's time."""


def definitions_of(state: State, job: str) -> list[str]:
    """The names under which the job's outcomes are kept. A job that was just removed or declared can have two."""
    own = [job] if job in state.queues else []
    if job == DEFAULT_DEFINITION or DEFAULT_DEFINITION not in state.queues:
        return own
    if job not in state.current or is_known_to_default(state, job):
        return [*own, DEFAULT_DEFINITION]
    return own


def is_known_to_default(state: State, job: str) -> bool:
    """Whether `Default` has run this name lately, or remembers that it is failing."""
    listed = state.failed_runs.get(DEFAULT_DEFINITION)
    if listed is not None and listed.find(Field.NAME, name_digest(job)):
        return True
    if job in state.health.of(DEFAULT_DEFINITION).failing:
        return True
    return any(each.job == job for each in state.work.of(DEFAULT_DEFINITION).outcomes)


def last_dismissal(state: State, job: str) -> int | None:
    """When the job was last dismissed as a whole. For a name without a definition, that of `Default` counts too."""
    own = state.work.of(job).dismissed_at
    under_default = None if job in state.current else state.work.of(DEFAULT_DEFINITION).last_dismissal_of(job)
    return max(filter(None, (own, under_default)), default=None)


def queued_make_ups(state: State, schedule: Schedule) -> Iterable[RunId]:
    """The runs that the dismissal of this schedule cancels."""
    owed = state.owed.by_id.get(schedule.schedule)
    if owed is None or not owed.packed_pending or state.level < EVERY_TIME_LEVEL:
        return ()
    make_ups = owed.make_ups() if _cancels_make_ups(state, schedule.schedule) else ()
    of_counted = owed.make_ups_of_counted() if state.level >= ONCE_LEVEL else ()
    return (run for run in chain(make_ups, of_counted) if _has_not_started(state, run))


def _cancels_make_ups(state: State, schedule: ScheduleId) -> bool:
    return state.level >= ONCE_LEVEL or catch_up.keeps_list(state, schedule)


def _has_not_started(state: State, run: RunId) -> bool:
    """A group gets its slot before its items get theirs."""
    group = state.groups.get(run)
    return run in state.queued if group is None else group.queued == group.total


def queued_make_ups_of_time(state: State, schedule: Schedule, instant: int) -> list[RunId]:
    """The runs that the dismissal of one unmet time cancels."""
    owed = state.owed.by_id.get(schedule.schedule, Owed())
    instants = {instant, *(each.instant for each in times_of_item(state, schedule, instant))}
    of_time = {run for each in instants for run in owed.runs_for(each)}
    return [run for run in queued_make_ups(state, schedule) if run in of_time]


def queued_make_ups_of_removed(state: State, job: str) -> Iterator[RunId]:
    runs = state.removed_times.get(job, RemovedTimes()).runs
    return (run for run, each in runs.items() if each.is_counted and _has_not_started(state, run))


def drop_owed_times(state: State, schedule: Schedule) -> None:
    state.dismissed_runs.update(dict.fromkeys(queued_make_ups(state, schedule)))
    state.schedules.settle_skip(schedule)
    with catch_up.giving_up(state, schedule, GivenUp.DISMISSED):
        state.owed.dismiss(schedule.schedule, state.level)


def drop_all_owed_times(state: State, job: str) -> None:
    """Like `drop_owed_times` for each schedule of the job, of which there may be 10,000."""
    schedules = list(state.schedules.of(job))
    state.schedules.settle_skips(schedules)
    named = 0
    unnamed = 0
    for schedule in (each for each in schedules if each.schedule in state.owed.by_id):
        items = catch_up.count_items(state, schedule)
        if named < given_up_folds.MAX_NAMED or not items or state.level < LIST_LEVEL:
            named += items
            drop_owed_times(state, schedule)
        else:  # messages only count these
            unnamed += items
            state.dismissed_runs.update(dict.fromkeys(queued_make_ups(state, schedule)))
            state.owed.dismiss(schedule.schedule, state.level)
    given_up_folds.note(state, job, unnamed, ())


def work_of_schedule(event: ScheduleDismissed) -> DismissedWork:
    def has_time(schedule: ScheduleId | None, instant: int | None) -> bool:
        return schedule == event.schedule and event.instant in (None, instant)

    return DismissedWork(_parsed(event.run_ids), has_time)


def apply_to_schedule(state: State, event: ScheduleDismissed) -> None:
    if event.instant is None:
        drop_owed_times(state, state.schedules.by_id[event.schedule])
    else:
        _drop_time(state, state.schedules.by_id[event.schedule], event.instant)
    _drop_failures(state, event, work_of_schedule(event))


def _drop_time(state: State, schedule: Schedule, instant: int) -> None:
    state.dismissed_runs.update(dict.fromkeys(queued_make_ups_of_time(state, schedule, instant)))
    if instant == schedule.missed_at and state.level >= LIST_LEVEL:  # or the leader might still make it up
        state.schedules.settle_skip(schedule)
    instants = [each.instant for each in times_of_item(state, schedule, instant)] or [instant]
    if state.level >= ONCE_LEVEL and schedule.schedule in state.owed.by_id:
        state.owed.by_id[schedule.schedule].release_named_runs(instants)
    with catch_up.giving_up(state, schedule, GivenUp.DISMISSED):
        for each in instants:
            state.owed.drop_time(schedule.schedule, each)


def work_of_run(state: State, event: RunDismissed) -> DismissedWork:
    """Call it before the dismissal is applied."""
    times = {(event.schedule, event.instant)} if event.schedule else set()
    for schedule, unmet in dismissed_times(state, event):
        times.add((schedule.schedule, unmet.instant))  # an edit may have changed both since the run
    runs = _parsed((event.run_id, *event.run_ids))
    return DismissedWork(runs, lambda schedule, instant: (schedule, instant) in times)


def apply_to_run(state: State, event: RunDismissed) -> None:
    dismissed = work_of_run(state, event)
    for schedule, unmet in dismissed_times(state, event):
        _drop_time(state, schedule, unmet.instant)
        other = event.neighbour
        if other is not None and other.instant is not None:
            # Its input is unknown, so the remedy is a new run instead of a retry.
            failed = Unmet(other.instant, Cause.FAILED, parse_run_id(other.run_id), other.ended_at, is_outdated=True)
            mark_unmet(state, schedule.schedule, failed)
    _drop_failures(state, event, dismissed)


def dismissed_times(state: State, event: RunDismissed) -> list[tuple[Schedule, Unmet]]:
    runs = _parsed((event.run_id, *event.run_ids))
    times = _unmet_times_of(state, event.job, runs)
    if times or state.level < EVERY_TIME_LEVEL:
        return times
    # A skipped time gets its last run only at the final failure, so look for the next try. An edit may have changed
    # the schedule's id since the run.
    of_next_tries = (state.owed.schedule_of(next_try_id(state.cluster, run)) for run in runs)
    schedule = next(filter(None, of_next_tries), event.schedule)
    if schedule not in state.owed.by_id or not _cancels_make_ups(state, schedule):
        return []
    unmet = state.owed.by_id[schedule].unmet_at(event.instant or 0)
    return [] if unmet is None or unmet.run is not None else [(state.schedules.by_id[schedule], unmet)]


def _unmet_times_of(state: State, job: str, runs: Collection[RunId]) -> list[tuple[Schedule, Unmet]]:
    """The unmet times whose last run is one of these."""
    found = ((schedule, owed.unmet_of(run)) for schedule, owed in owing_schedules(state, job) for run in runs)
    return [(schedule, unmet) for schedule, unmet in found if unmet is not None]


def _parsed(run_ids: Collection[str]) -> list[RunId]:
    return list(filter(None, map(parse_run_id, run_ids)))


def _drop_failures(state: State, event: ScheduleDismissed | RunDismissed, dismissed: DismissedWork) -> None:
    runs, has_time = dismissed
    definitions = definitions_of(state, event.job)
    state.deferred_failures.drop(lambda each: each.run.run in runs or has_time(each.schedule, each.scheduled_at))
    for definition in {event.job: None, **dict.fromkeys(definitions)}:
        failed_run_folds.dismiss(state, definition, runs)
    for definition in definitions:
        outcomes = state.work.of(definition)
        _settle_outcomes(outcomes, runs, event.last_failure)
        is_failing = any(each.has_failed and each.job == event.job for each in outcomes.outcomes)
        if not is_failing and not has_failed_schedule(state, event.job):
            health = state.health.of(definition)
            still_failing = tuple(job for job in health.failing if job != event.job)
            state.health.put(definition, replace(health, failing=still_failing))


def _settle_outcomes(outcomes: JobOutcomes, runs: list[RunId], other: OpenFailure | None) -> None:
    dismissed = next((each for each in outcomes.open_failures() if each.run in runs), None)
    other_run = None if other is None else parse_run_id(other.run_id)
    if dismissed is not None and other is not None and other_run is not None:
        outcomes.exchange(dismissed.run, other_run, other.ended_at)
    for run in runs:
        outcomes.settle(run)
