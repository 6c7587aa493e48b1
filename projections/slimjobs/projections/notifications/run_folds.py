"""Adds the notifications about a run's end, and counts its failure for alerts. The folds of runs call this.

Take a job whose webhook has `On: [FirstFailure, Recovered]`:

    09:00  a run fails for good       the webhook gets `FirstFailure`
    10:00  the next run fails too     it gets nothing, because it has not asked for `Failed`
    11:00  a run succeeds             it gets `Recovered`, unless work is still missing (see `health`)

Both failures are also counted in `faults`, from which the leader writes alerts. A run that gets another try is not
reported here: only the last try is.
"""

from __future__ import annotations

from slimjobs.eventlog.events.definitions import NotifyOutcome, Subscription
from slimjobs.eventlog.events.faults import FAULTS_LEVEL, FailedRun
from slimjobs.eventlog.events.runs import CANCELLED, AttemptEnded, run_id_text
from slimjobs.eventlog.events.schedules import ScheduleId, WorkOutcome
from slimjobs.projections.notifications.deferred_failures import RunFailure
from slimjobs.projections.notifications.health import HEALTH_LEVEL, HOLD_BACK_LEVEL, JobHealth
from slimjobs.projections.notifications.parameters import aliases_to_send, values_to_send
from slimjobs.projections.notifications.tables import MAX_REASON_LENGTH, Notification, RunEnding
from slimjobs.projections.state import Run, State
from slimjobs.projections.views import RunStatus
from slimjobs.projections.work import failed_run_folds, given_up_folds
from slimjobs.projections.work.failed_runs import LIST_LEVEL, ONCE_LEVEL
from slimjobs.projections.work.queries import has_failed_schedule
lazy from slimjobs.projections.work.missing import has_missing_work


def notify_of_end(state: State, run: Run, schedule: ScheduleId | None, *, is_deferred: bool) -> None:
    """Note how a run's last try has ended, and notify the webhooks that its definition had when the run was accepted.

    `schedule` is the one whose time this run was working on, if any. `is_deferred` means that a newer run has taken
    over the work of this failed run. `runs.deferral` then decides whether alerts count the failure.
    """
    if run.reason == CANCELLED:
        _notify_of_cancellation(state, run, schedule, CANCELLED)
        return
    version = state.versions[run.definition]
    health_before = state.health.of(version.name)
    if state.level >= HEALTH_LEVEL and version.name in state.current:
        _update_health(state, version.name, run, health_before)
    if run.status is not RunStatus.SUCCEEDED and state.level >= FAULTS_LEVEL and not is_deferred:
        count_failure(state, run, failure_of(state, run, failed_run(run), schedule))
    for subscription in version.definition.notify:
        outcome = _outcome_to_report(run, health_before, state.health.of(version.name), subscription.on)
        if outcome in subscription.on:
            _add_notification(state, subscription, run, schedule, outcome, run.reason)


def _update_health(state: State, definition: str, run: Run, before: JobHealth) -> None:
    if run.status is not RunStatus.SUCCEEDED:
        state.health.fail(definition, run.job)
        return
    state.health.succeed(definition, run.job, state.at)
    # A job may have many schedules, such as one for each customer. It has not recovered while one of them is failing.
    if run.job in before.failing and has_failed_schedule(state, run.job):
        state.health.fail(definition, run.job)
    may_recover = before.has_unrecovered_failure(run.job) or before.has_unrecovered_lapse
    if may_recover and state.level >= HOLD_BACK_LEVEL and _leaves_work_missing(state, run):
        state.health.hold_back(definition, run.job, before)


def _leaves_work_missing(state: State, success: Run) -> bool:
    """A group stands for its items in the list. So for an item, the job of its group is asked too."""
    if has_missing_work(state, success.job):
        return True
    if success.group is None or success.group not in state.active:
        return False
    group = state.groups[success.group]
    if group.progress.failed:
        return True
    is_last_item = group.succeeded + 1 == group.total
    return has_missing_work(state, state.active[success.group].job, done_by=success.group if is_last_item else None)


def _outcome_to_report(
    run: Run, before: JobHealth, after: JobHealth, wanted: tuple[NotifyOutcome, ...]
) -> NotifyOutcome:
    """What to call this run's end for a webhook that has `wanted` in its `On`.

    It is `FirstFailure` or `Recovered` if that applies and is wanted, and otherwise `Failed` or `Succeeded`.
    """
    if run.status is not RunStatus.SUCCEEDED:
        is_first = NotifyOutcome.FIRST_FAILURE in wanted and run.job not in before.failing
        return NotifyOutcome.FIRST_FAILURE if is_first else NotifyOutcome.FAILED
    if NotifyOutcome.RECOVERED not in wanted:
        return NotifyOutcome.SUCCEEDED

    # A webhook hears of a recovery from the trouble that it subscribes to. If it names neither kind, both count.
    wants_failures = NotifyOutcome.FAILED in wanted or NotifyOutcome.FIRST_FAILURE in wanted
    wants_overdue = NotifyOutcome.OVERDUE in wanted
    was_failing = before.has_unrecovered_failure(run.job)
    is_failing = after.has_unrecovered_failure(run.job)
    has_lapse_ended = before.has_unrecovered_lapse and not after.is_lapse_held_back
    if wants_overdue and not wants_failures:
        has_recovered = has_lapse_ended
    elif wants_failures and not wants_overdue:
        has_recovered = was_failing and not is_failing
    else:
        has_recovered = (was_failing or has_lapse_ended) and not is_failing
    return NotifyOutcome.RECOVERED if has_recovered else NotifyOutcome.SUCCEEDED


def notify_of_deletion(state: State, run: Run, schedule: ScheduleId | None) -> None:
    """Notify of a run that was deleted before its end. That is a `Cancelled` notification with an empty reason."""
    _notify_of_cancellation(state, run, schedule, "")


def _notify_of_cancellation(state: State, run: Run, schedule: ScheduleId | None, reason: str) -> None:
    for subscription in state.versions[run.definition].definition.notify:
        if NotifyOutcome.CANCELLED in subscription.on:
            schedule = schedule or _aliased_schedule_of_stopped_run(state, run)
            _add_notification(state, subscription, run, schedule, NotifyOutcome.CANCELLED, reason)


def _aliased_schedule_of_stopped_run(state: State, run: Run) -> ScheduleId | None:
    """A run stops being pending when it is cancelled, so this searches the schedules' latest runs (their ledgers).

    The notification needs the schedule only for its alias, so schedules without one are not searched.
    """
    if run.stop is None or run.scheduled_at is None:
        return None
    first_try = bytes(run.first_try or run.run)
    for schedule in state.schedules.of(run.job):
        if schedule.alias and first_try in schedule.ledger:
            return schedule.schedule
    return None


def _add_notification(
    state: State, subscription: Subscription, run: Run, schedule: ScheduleId | None, outcome: NotifyOutcome, reason: str
) -> None:
    values = values_to_send(state, run)
    notification = Notification(
        job=run.job,
        outcome=outcome,
        reason=reason[:MAX_REASON_LENGTH],
        at=state.at,
        details=_ending(run),
        output_lines=subscription.output_lines or 0,
        requeues=run.requeues,
        first_try=run.first_try,
        parameters=((run.run, values),) if values else (),
        aliases=aliases_to_send(state, (schedule,)),
    )
    state.notifications.add(subscription.webhook, notification, state.cluster, state.index, state.at)


def _ending(run: Run) -> RunEnding:
    attempt_reason = ""
    exit_code = None
    for logged in run.events:
        event = logged.event
        if isinstance(event, AttemptEnded) and event.attempt == run.attempt:
            attempt_reason = event.reason[:MAX_REASON_LENGTH]
            exit_code = event.exit_code
    return RunEnding(run.run, run.enqueued_at, run.admitted_at, run.attempt, attempt_reason, exit_code)


# Failures for alerts ------------------------------------------------------------------------------------------------


def failed_run(run: Run) -> FailedRun:
    """What an alert quotes of a run that has failed."""
    ending = _ending(run)
    return FailedRun(
        job=run.job,
        id=run_id_text(run.run),
        started_at=run.admitted_at,
        ended_at=run.ended_at,
        reason=run.reason[:MAX_REASON_LENGTH],
        attempts=ending.attempts,
        attempt_reason=ending.attempt_reason,
        exit_code=ending.exit_code,
        requeues=run.requeues,
    )


def failure_of(state: State, run: Run, failed: FailedRun, schedule: ScheduleId | None) -> RunFailure:
    """Adds the parameters and the scheduled time to `failed`. They come from `run`: the failed run, or its next try."""
    return RunFailure(failed, values_to_send(state, run), schedule, run.scheduled_at)


def count_failure(state: State, run: Run, failure: RunFailure) -> None:
    """Note a final failure, so that the next alert reports it.

    `run` is the last run that was to do the work: the failed run, its next try, or a newer run that replaced it.
    """
    # Failures are counted under the name of the definition, because any caller can invent job names, which `Default`
    # then runs. A job name gets a count of its own only if one of its schedules is failing.
    schedule = failure.schedule
    if state.level < LIST_LEVEL:
        has_own_count = has_failed_schedule(state, run.job)
    elif _join_list(state, run, failure):
        has_own_count = schedule is not None
    else:
        return
    job = run.job if has_own_count else state.versions[run.definition].name
    has_alias = bool(aliases_to_send(state, (schedule,)))
    aliased_schedule = schedule if has_alias else None
    state.faults.add_failure(
        job, failure.run, failure.parameters, aliased_schedule, state.level, is_triggered=schedule is None
    )
    state.old_rules.note_failure(state, job, run, failure)


def _join_list(state: State, run: Run, failure: RunFailure) -> bool:
    """Returns whether the failure's work is missing, and may raise a fault. The owed times have recorded it already."""
    if run.group is not None:
        return False  # the group stands for its items
    if run.run in state.abandoned_runs:
        name = state.versions[run.definition].name
        failed_run_folds.note_unlisted(state, name, failure.run.run, WorkOutcome.GIVEN_UP)
        given_up_folds.drop_recovery(state, run.job)
        return False
    if failure.schedule is None:
        return failed_run_folds.note_failure(state, run, failure.run.run, failure.run.ended_at)
    unmet = state.owed.latest_unmet(failure.schedule)
    is_settled = unmet is None or unmet.last_time < (failure.scheduled_at or 0)
    if is_settled or (state.level < ONCE_LEVEL and state.schedules.by_id[failure.schedule].is_paused):
        return False
    _, merged = state.owed.by_id[failure.schedule].named_and_others()
    if merged.packed_unmet:  # a named time stands for no run by hand
        failed_run_folds.note_failed_time(state, run)
    return True
