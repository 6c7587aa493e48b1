"""Applies a dismissal and a clock reset to all data of `work`, and saves that data in snapshots.

Take a dump whose run for 02:30 has failed, and whose run for 03:30 is still running:

    04:00  an operator runs `slimjobs dismiss dump`    02:30 is no longer owed, and the failure is no longer reported
    04:10  the run for 03:30 fails                     03:30 is unmet: a dismissal does not cover later failures

The events of runs, schedules and queues belong to other topics. Their folds call `run_folds`, `schedule_folds` and
`outcome_folds`. `dismissal_folds` has the dismissal of one schedule or run.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from slimjobs.eventlog.events.runs import RunId
from slimjobs.eventlog.events.schedules import (
    FailureUnlisted,
    JobDismissed,
    NoticesDismissed,
    RunDismissed,
    ScheduleDismissed,
    ScheduleId,
)
from slimjobs.projections.definitions.removal_folds import is_absent_job
from slimjobs.projections.schedules.tables import Schedule
from slimjobs.projections.state import DEFAULT_DEFINITION, State
from slimjobs.projections.topic import SnapshotTable, Topic, in_batches, mapping_table, one_per_block
from slimjobs.projections.work import (
    abandoned_runs,
    dismissal_folds,
    due_times,
    failed_run_folds,
    identity,
    intended,
    last_outcomes,
    outage_folds,
    removed_time_folds,
    usual_time,
)
from slimjobs.projections.work.failed_runs import ONCE_LEVEL, FailedRuns, Overtaken
from slimjobs.projections.work.given_up import GivenUp, GivenUpWork
from slimjobs.projections.work.outcomes import NAMES_LEVEL, JobOutcomes
from slimjobs.projections.work.owed import Owed
from slimjobs.projections.work.removed_times import RemovedTimes

MAX_BLOCK_BYTES: Final = 65_536
"""A block of a snapshot is copied several times. Only `CatchUpSeconds` gives a batch of rows more unmet times."""

OwedRow = tuple[ScheduleId, Owed]


def _apply_dismissal(state: State, event: JobDismissed) -> None:
    intended.mark(state, event)  # silences the job's notices that the event names, such as a long pause
    for job in _covered(state, event.job, state.schedules.by_job):
        dismissal_folds.drop_all_owed_times(state, job)
    for job in removed_times_of_dismissed(state, event.job):
        state.dismissed_runs.update(dict.fromkeys(dismissal_folds.queued_make_ups_of_removed(state, job)))
        removed_time_folds.give_up(state, job, GivenUp.DISMISSED)
    failed_run_folds.give_up(state, event.job, None, GivenUp.DISMISSED)
    name = identity.name_digest(event.job)
    failed_run_folds.give_up(state, DEFAULT_DEFINITION, lambda entry: entry.name == name, GivenUp.DISMISSED)
    definitions = dismissal_folds.definitions_of(state, event.job)
    if state.level < NAMES_LEVEL:
        definitions = definitions[:1]
    for definition in definitions:
        _dismiss_failures(state, definition, event.job)


def schedules_of_dismissed(state: State, dismissed: str) -> Iterator[Schedule]:
    """The schedules that the dismissal of a job covers."""
    for job in _covered(state, dismissed, state.schedules.by_job):
        yield from state.schedules.of(job)


def removed_times_of_dismissed(state: State, dismissed: str) -> list[str]:
    """The jobs whose removed times the dismissal of a job covers."""
    return _covered(state, dismissed, state.removed_times)


def _covered(state: State, dismissed: str, jobs: Collection[str]) -> list[str]:
    if dismissed == DEFAULT_DEFINITION:  # `Default` runs every job that has no definition of its own
        undefined = (job for job in jobs if job == dismissed or job not in state.current)
        return sorted(job for job in undefined if state.level < ONCE_LEVEL or not is_absent_job(state, job))
    return [dismissed] if dismissed in jobs else []


def _dismiss_failures(state: State, definition: str, dismissed: str) -> None:
    """`dismissed` is the name of the definition, or one of the job names that share the definition `Default`."""
    is_whole_definition = dismissed == definition

    def is_dismissed(job: str) -> bool:
        return is_whole_definition or job == dismissed

    outcomes = state.work.row(definition)
    if is_whole_definition or state.level < NAMES_LEVEL:
        outcomes.dismissed_at = state.at
    else:
        outcomes.note_dismissed_name(dismissed, state.at)
    outcomes.pause_lost_at = None
    for outcome in outcomes.outcomes:
        if is_dismissed(outcome.job):
            outcomes.settle(outcome.run)
    state.health.give_up(definition, is_dismissed)


def _note_recorded(state: State, _: FailureUnlisted) -> None:
    if state.unlisted:  # the replay of an archive begins without the lists
        state.unlisted.popleft()


def _reset_clock(state: State, at: int) -> None:
    state.listings.forget_before(state.index)
    intended.reset_clock(state, at)
    last_outcomes.reset_clock(state, at)
    outage_folds.reset_clock(state, at)
    state.owed.rebase(at)
    failed_run_folds.reset_clock(state, at)
    # The schedules come first. `clock_jump_ms` needs the time of a job's last outcome, which `rebase` lowers to `at`.
    for schedule in state.schedules.by_id.values():
        version = state.definition_for(schedule.job)
        if version is not None:
            jump_ms = state.work.of(version.name).clock_jump_ms(at)
            schedule.successes = usual_time.rebased(schedule.successes, at, jump_ms)
    for outcomes in state.work.values():
        outcomes.rebase(at)


def _in_small_blocks(rows: Iterable[OwedRow]) -> Iterator[Sequence[OwedRow]]:
    for batch in in_batches(rows):
        if sum(len(owed.packed_unmet) for _, owed in batch) <= MAX_BLOCK_BYTES:
            yield batch
        else:
            yield from one_per_block(batch)


def _save_failed_runs(state: State) -> Iterator[tuple[str, FailedRuns]]:
    """A long list takes several rows."""
    for name, row in sorted(state.failed_runs.items()):
        for start in range(0, len(row.packed) or 1, MAX_BLOCK_BYTES):
            yield name, replace(row, packed=row.packed[start : start + MAX_BLOCK_BYTES])


def _restore_failed_runs(state: State, saved: tuple[str, FailedRuns]) -> None:
    name, part = saved
    if name in state.failed_runs:
        state.failed_runs[name].packed += part.packed
    else:
        state.failed_runs[name] = part


TOPIC: Final = Topic(
    folds={
        JobDismissed: _apply_dismissal,
        NoticesDismissed: intended.mark,
        FailureUnlisted: _note_recorded,
        ScheduleDismissed: dismissal_folds.apply_to_schedule,
        RunDismissed: dismissal_folds.apply_to_run,
    },
    tables=(
        last_outcomes.TABLE,
        intended.TABLE,
        abandoned_runs.TABLE,
        outage_folds.TABLE,
        due_times.TABLE,
        mapping_table(83, tuple[str, bytes], lambda state: state.failed_items),
        mapping_table(58, tuple[str, RemovedTimes], lambda state: state.removed_times),
        SnapshotTable(
            59, RunId, lambda state: state.dismissed_runs, lambda state, run: state.dismissed_runs.setdefault(run)
        ),
        SnapshotTable(71, tuple[str, FailedRuns], _save_failed_runs, _restore_failed_runs, one_per_block),
        SnapshotTable(
            74,
            tuple[RunId, Overtaken],
            save=lambda state: sorted(state.overtaken.items()),
            restore=lambda state, row: state.overtaken.update([row]),
        ),
        mapping_table(79, tuple[str, bytes], lambda state: state.failed_names, sort=False),
        mapping_table(72, tuple[str, GivenUpWork], lambda state: state.given_up),
        SnapshotTable(73, FailureUnlisted, lambda state: state.unlisted, lambda state, row: state.unlisted.append(row)),
        mapping_table(124, tuple[str, JobOutcomes], lambda state: state.work),
        SnapshotTable(
            125,
            tuple[ScheduleId, Owed],
            save=lambda state: ((each, state.owed.by_id[each]) for each in sorted(state.owed.by_id)),
            restore=lambda state, row: state.owed.enter(*row),
            blocks=_in_small_blocks,
        ),
    ),
    reset_clock=_reset_clock,
)
