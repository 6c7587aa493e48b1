"""Records how a job's runs end and how long they take (see `outcomes`). Alerts judge later runs by this.

Take an import:

    10:00  a run is admitted
    10:20  it succeeds                    that is the job's last outcome, and its usual time is 20 minutes
    11:00  the next run is cancelled      no change: a cancellation is not an outcome
    12:00  a third run fails              that is the last outcome. The usual time stays, since only successes count
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from slimjobs.eventlog.events import runs
from slimjobs.projections.runs.listing import attempt_warnings
from slimjobs.projections.state import DEFAULT_DEFINITION, Queue, Run, State
from slimjobs.projections.views import RunStatus
from slimjobs.projections.work import durations, usual_time
from slimjobs.projections.work.outcomes import (
    DURATIONS_KEPT,
    EARLIER_PAUSES_KEPT,
    NAMES_LEVEL,
    OLD_DURATIONS_KEPT_MS,
    STOPPED_TRY_LEVEL,
    WORK_LEVEL,
    JobOutcomes,
    Outcome,
)

MAX_WARNING_LENGTH: Final = 300


def add_outcome(state: State, run: Run) -> None:
    """Records the end of a run. Call it while a scheduled run is still pending, so that its schedule is known."""
    if run.reason == runs.CANCELLED:
        return
    if run.has_newer_success and run.has_lost_tries:
        # With `ReplaceQueued`, this run gets no further try, because a newer run has done its work and succeeded.
        # Recording the failure now would hide that success.
        return
    version = state.versions[run.definition]
    outcomes = state.work.row(version.name)
    outcome = _outcome_of(run, state.at)
    if state.level >= STOPPED_TRY_LEVEL:
        # If someone cancels the next try of a failed run, that failure is withdrawn. Keep the outcomes to fall back on.
        outcomes.recent = outcomes.recent_after(outcome, lambda each: each in state.queued or each in state.active)
    if version.name == DEFAULT_DEFINITION and state.level >= NAMES_LEVEL:
        outcomes.add_by_name(outcome)
    else:
        outcomes.add(outcome)
    if not outcome.has_failed:
        _record_duration(state, outcomes, run)
    if version.is_private:
        outcomes.private_until = state.at


def _outcome_of(run: Run, at: int) -> Outcome:
    warnings = attempt_warnings(each.event for each in run.events)
    first_warning = next(iter(warnings), "")
    return Outcome(
        run=run.run,
        job=run.job,
        at=at,
        admission=run.admission,
        due_at=run.enqueued_at if run.scheduled_at is None else run.scheduled_at,
        is_scheduled=run.scheduled_at is not None,
        has_failed=run.status is not RunStatus.SUCCEEDED,
        warning=first_warning[:MAX_WARNING_LENGTH],
        requeued_as=run.requeued_as,
    )


def _record_duration(state: State, outcomes: JobOutcomes, run: Run) -> None:
    """Adds the duration of a successful run to the usual time of its job, and to that of its schedule."""
    duration_ms = _duration_ms(run)
    if state.level < usual_time.USUAL_TIME_LEVEL:
        outcomes.durations = (*outcomes.durations, duration_ms)[-DURATIONS_KEPT:]
        return
    # After an upgrade, a job or a schedule without a usual time starts from the longest of the old `durations`.
    initial = usual_time.with_success(b"", max(outcomes.durations), state.at) if outcomes.durations else b""
    outcomes.successes = usual_time.with_success(outcomes.successes or initial, duration_ms, state.at)
    if state.level >= durations.DURATIONS_LEVEL:
        outcomes.latest_durations = durations.with_success(outcomes.latest_durations, duration_ms)
    outcomes.measured_since = outcomes.measured_since or state.at
    if state.at - outcomes.measured_since >= OLD_DURATIONS_KEPT_MS:
        outcomes.durations = ()
    schedule_id = state.owed.schedule_of(run.run)
    if schedule_id is not None:
        schedule = state.schedules.by_id[schedule_id]
        successes = usual_time.with_success(schedule.successes or initial, duration_ms, state.at)
        state.schedules.set_successes(schedule, successes)


def _duration_ms(run: Run) -> int:
    """How long a successful run took, as far as that is typical of its job.

    That is the wait for the first attempt, plus the number of attempts times the duration of the last one.

    The time from admission to end is only an upper bound, because it includes any outage of the service. One outage
    would make the job seem slow for up to two months.
    """
    starts = [(each.at, each.event) for each in run.events if isinstance(each.event, runs.AttemptStarted)]
    ends = [each.event for each in run.events if isinstance(each.event, runs.AttemptEnded)]
    admission_to_end_ms = run.ended_at - run.admitted_at
    if not starts or not ends:
        return admission_to_end_ms
    first_logged_at, first_start = starts[0]
    _, last_start = starts[-1]
    last_end = ends[-1]
    if last_start.attempt != last_end.attempt:
        return admission_to_end_ms
    waited_ms = max(min(first_logged_at, first_start.started_at_ms) - run.admitted_at, 0)
    last_attempt_ms = max(last_end.ended_at_ms - last_start.started_at_ms, 0)
    return min(admission_to_end_ms, waited_ms + run.attempt * last_attempt_ms)


def note_late_warning(state: State, run: Run, warning: str) -> None:
    """Adds a warning to the outcome of a run that has already ended."""
    outcomes = state.work.of(state.versions[run.definition].name)
    outcomes.add_warning(run.run, warning[:MAX_WARNING_LENGTH])


def note_resumed_queues(state: State, queues: Iterable[Queue], since: int) -> None:
    """Records that an operator's pause or limit of these queues ends now. That period does not make runs late."""
    if state.level < WORK_LEVEL:
        return
    for queue in queues:
        outcomes = state.work.row(queue.name)
        if state.level >= usual_time.USUAL_TIME_LEVEL:
            outcomes.earlier_pauses = outcomes.pauses[-EARLIER_PAUSES_KEPT:]
        outcomes.last_pause = (since, state.at)
