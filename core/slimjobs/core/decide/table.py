"""The table of commands. A row says everything that a node needs to forward, check and decide one type of command."""

from __future__ import annotations

import operator
from collections.abc import Callable, Iterable
from functools import partial, reduce
from typing import TYPE_CHECKING, Any, Final

import msgspec

from slimjobs.core.decide import archives, clock, commands, definitions, dismissal, validation
from slimjobs.core.decide.context import DecisionContext
from slimjobs.core.decide.decision import Decision
from slimjobs.core.decide.errors import HALF_FULL, NOT_CONFIGURED, SELECTION_OUTDATED, Refusal
from slimjobs.core.decide.runs import cancellation, delays, deletion, early_runs, restrictions, trigger
from slimjobs.core.decide.runs.own_keys import with_work_of_key
from slimjobs.core.decide.runs.unread_options import refuse_unread_options, refuse_unread_options_of_plan
from slimjobs.core.decide.schedules import addition, make_up, management, patches, restore
from slimjobs.core.decide.schedules.room import is_half_full, with_half_of_keys
from slimjobs.eventlog.events.roles import Rights
from slimjobs.eventlog.events.runs import RunId
lazy from slimjobs.core.decide.runs.listings import has_changed
lazy from slimjobs.core.decide.runs.missing import decide_retry
lazy from slimjobs.core.decide.runs.receivers import forbid_forgery


class CommandSpec[C: commands.Command](msgspec.Struct, frozen=True):
    """One row. No field has a default, so none can be forgotten."""

    command: type[C]
    result: type[commands.Result]
    decide: Callable[[C, DecisionContext], Decision | Refusal]
    """Must not change the state. While memory is short, it is called a second time with lower limits."""
    validate: Callable[[C], str] | None
    """What is wrong with the form of a forwarded command (see `validation`). None: only its types are checked."""
    is_repeatable: bool
    """The command has the field `repeated` (see `Command`). Any other is sent again unchanged."""
    is_new_work: bool
    """New work is refused when the disk is nearly full. Other commands may use the space that is reserved."""


def _decide_trigger(command: commands.Trigger, ctx: DecisionContext) -> Decision | Refusal:
    if command.selected_at is not None and (
        ctx.leader.is_selection_outdated(command) or has_changed(ctx.state, command)
    ):
        return trigger.previous_outcome(ctx.state, command, max(ctx.state.at, ctx.wall_ms)) or SELECTION_OUTDATED
    command = with_work_of_key(ctx.state, command)
    decision = trigger.decide_trigger(ctx.state, command, ctx.limits, ctx.leader.image_required, ctx.wall_ms)
    if isinstance(decision, Decision):
        if (refusal := refuse_unread_options(ctx.state, command, decision)) is not None:
            return refusal
        decision = early_runs.with_early_runs(ctx.state, command, decision)
    if command.leaves_room:
        decision = _unless_half_full(decision, command, ctx)
    return _unless_forged(decision, command.runs, command.rights, ctx)


def _unless_half_full(decision: Decision | Refusal, run: commands.Trigger, ctx: DecisionContext) -> Decision | Refusal:
    if not (isinstance(decision, Decision) and decision.events):
        return decision
    tight = ctx.leader.tight_limits()
    is_refused = any(is_half_full(ctx.state, job, ctx.limits, tight, fills_paused=True) for job in run.job_names())
    return HALF_FULL if is_refused else decision


def _decide_add_schedule(command: commands.AddSchedule, ctx: DecisionContext) -> Decision | Refusal:
    decision = addition.decide_add_schedule(
        ctx.state, command, ctx.limits, ctx.leader.calendar, ctx.leader.image_required, ctx.wall_ms
    )
    return _unless_plan_refused(decision, command, ctx)


def _decide_set_schedule(command: commands.SetSchedule, ctx: DecisionContext) -> Decision | Refusal:
    decision = addition.decide_set_schedule(
        ctx.state, command, ctx.limits, ctx.leader.calendar, ctx.leader.image_required, ctx.wall_ms
    )
    return _unless_plan_refused(decision, command, ctx)


def _decide_edit_schedule(command: commands.EditSchedule, ctx: DecisionContext) -> Decision | Refusal:
    decide_set = partial(_decide_set_schedule, ctx=ctx)
    return patches.decide_edit(ctx.state, command, ctx.limits, ctx.leader.calendar, decide_set, ctx.wall_ms)


def _unless_plan_refused(
    decision: Decision | Refusal, command: addition.NewPlan, ctx: DecisionContext
) -> Decision | Refusal:
    is_accepted = isinstance(decision, Decision) and decision.events
    if is_accepted and (refusal := refuse_unread_options_of_plan(ctx.state, command)) is not None:
        return refusal
    request = commands.RunRequest(RunId(command.schedule), command.job, command.plan.overrides)
    return _unless_forged(decision, (request,), command.rights, ctx)


def _unless_forged(
    decision: Decision | Refusal, requests: Iterable[commands.RunRequest], caller: Rights, ctx: DecisionContext
) -> Decision | Refusal:
    """The decision, unless it accepts new input that forges a notification."""
    if not (isinstance(decision, Decision) and decision.events) or caller.is_admin or not ctx.leader.receivers():
        return decision
    return forbid_forgery(ctx.state, requests, ctx.leader.receivers()) or decision


def _decide_schedule_run(command: commands.RunSchedule, ctx: DecisionContext) -> Decision | Refusal:
    def decide_run(run: commands.Trigger) -> Decision | Refusal:
        # The run belongs to the schedule's author, so only an administrator may use it to replace queued runs. A
        # make-up replaces none, since each past instant is work of its own.
        replaces = command.rights.is_admin and command.instant is None
        author = ctx.state.schedules.by_id[command.schedule].overrides_author
        decision = trigger.decide_trigger(
            ctx.state, run, ctx.limits, ctx.leader.image_required, ctx.wall_ms, author=author, replaces=replaces
        )
        return _unless_half_full(decision, run, ctx) if command.leaves_room else decision

    kept_since = ctx.leader.kept_since(ctx.wall_ms)
    if command.instead_of is not None and command.selected_at is not None:
        as_retry = commands.RunRequest(command.run, command.job, retry_of=command.instead_of)
        checked = commands.Trigger((as_retry,), selected_at=command.selected_at, **command.rights.as_fields())
        if ctx.leader.is_selection_outdated(checked) and ctx.state.run_state(command.run) is None:
            return SELECTION_OUTDATED
    if command.instant is not None:
        limits = with_half_of_keys(ctx.leader.tight_limits() or ctx.limits) if command.leaves_room else ctx.limits
        return make_up.decide_make_up(
            ctx.state, command, limits, ctx.leader.calendar, decide_run, ctx.wall_ms, kept_since
        )
    run = management.trigger_of(ctx.state, command, ctx.wall_ms)
    if not isinstance(run, commands.Trigger):
        return run
    return make_up.with_owed_instant(ctx.state, command, decide_run(run), kept_since)


def _decide_retry_missing(command: commands.RetryMissing, ctx: DecisionContext) -> Decision | Refusal:
    return decide_retry(command, ctx)  # a row that named it would import its module


def _decide_restore(command: commands.RestoreBackup, ctx: DecisionContext) -> Decision | Refusal:
    if command.expected is not None and not ctx.state.configured:
        return NOT_CONFIGURED  # the restore lists the lost times of the declared schedules too
    decision = restore.decide_restore(ctx.state, command, ctx.leader.calendar, ctx.wall_ms)
    if command.expected is None and isinstance(decision, Decision):
        return ctx.leader.memory_refusal(decision) or decision
    return decision


def _by_type(rows: Iterable[CommandSpec[Any]]) -> dict[type, CommandSpec[Any]]:
    return {row.command: row for row in rows}


_ROWS: Final = (
    CommandSpec(
        commands.Trigger,
        commands.RunsAccepted,
        decide=_decide_trigger,
        validate=validation.validate_trigger,
        is_repeatable=True,
        is_new_work=True,
    ),
    CommandSpec(
        commands.DeleteRun,
        commands.Deleted,
        decide=lambda command, ctx: deletion.decide_deletion(ctx.state, command),
        validate=lambda command: validation.validate_run_id(command.job, command.run),
        is_repeatable=True,
        is_new_work=False,
    ),
    CommandSpec(
        commands.CancelRun,
        commands.Deleted,
        decide=lambda command, ctx: cancellation.decide_cancellation(
            ctx.state, command, ctx.leader.limits_for_ended_runs(), ctx.is_spared
        ),
        validate=validation.validate_run_action,
        is_repeatable=True,
        is_new_work=False,
    ),
    CommandSpec(
        commands.StartRun,
        commands.DelayEnded,
        decide=lambda command, ctx: delays.decide_start(ctx.state, command),
        validate=validation.validate_run_action,
        is_repeatable=True,
        is_new_work=False,
    ),
    CommandSpec(
        commands.EndRuns,
        commands.RunsEnded,
        decide=lambda command, ctx: cancellation.decide_ending(
            ctx.state, command, ctx.leader.limits_for_ended_runs(), ctx.is_spared
        ),
        validate=validation.validate_ending,
        is_repeatable=True,
        is_new_work=False,
    ),
    CommandSpec(
        commands.RestrictQueue,
        commands.QueueRestricted,
        decide=lambda command, ctx: restrictions.decide_restriction(ctx.state, command, ctx.wall_ms),
        validate=lambda command: restrictions.validate_restriction(command.change),
        is_repeatable=True,
        is_new_work=False,
    ),
    CommandSpec(
        commands.PausePool,
        commands.QueueRestricted,
        decide=lambda command, ctx: restrictions.decide_pool_pause(ctx.state, command, ctx.wall_ms),
        validate=lambda command: restrictions.validate_restriction(command.change),
        is_repeatable=True,
        is_new_work=False,
    ),
    CommandSpec(
        commands.DismissJob,
        commands.Dismissed,
        decide=lambda command, ctx: dismissal.decide_dismissal(
            ctx.state, command, ctx.leader.find_notices, ctx.wall_ms
        ),
        validate=dismissal.validate_dismissal,
        is_repeatable=True,
        is_new_work=False,
    ),
    CommandSpec(
        commands.DismissSchedule,
        commands.Dismissed,
        decide=lambda command, ctx: dismissal.decide_for_schedule(ctx.state, command),
        validate=dismissal.validate_dismissal,
        is_repeatable=True,
        is_new_work=False,
    ),
    CommandSpec(
        commands.DismissRun,
        commands.Dismissed,
        decide=lambda command, ctx: dismissal.decide_for_run(ctx.state, command),
        validate=dismissal.validate_dismissal,
        is_repeatable=True,
        is_new_work=False,
    ),
    CommandSpec(
        commands.Configure,
        commands.Configured,
        decide=lambda command, ctx: definitions.decide_configuration(
            ctx.state, command, ctx.leader.calendar, ctx.wall_ms, ctx.leader.first_instants
        ),
        validate=None,
        is_repeatable=False,
        is_new_work=True,
    ),
    CommandSpec(
        commands.AddSchedule,
        commands.ScheduleCreated,
        decide=_decide_add_schedule,
        validate=validation.validate_add_schedule,
        is_repeatable=True,
        is_new_work=True,
    ),
    CommandSpec(
        commands.SetSchedule,
        commands.ScheduleInForce,
        decide=_decide_set_schedule,
        validate=validation.validate_set_schedule,
        is_repeatable=True,
        is_new_work=True,
    ),
    CommandSpec(
        commands.EditSchedule,
        commands.ScheduleInForce,
        decide=_decide_edit_schedule,
        validate=validation.validate_edit_schedule,
        is_repeatable=True,
        is_new_work=True,
    ),
    CommandSpec(
        commands.RemoveSchedule,
        commands.ScheduleUpdated,
        decide=lambda command, ctx: management.decide_remove_schedule(
            ctx.state, command, ctx.leader.calendar, ctx.wall_ms
        ),
        validate=lambda command: validation.validate_schedule_id(command.job, command.schedule),
        is_repeatable=True,
        is_new_work=False,
    ),
    CommandSpec(
        commands.PauseSchedule,
        commands.ScheduleUpdated,
        decide=lambda command, ctx: management.decide_pause(ctx.state, command, ctx.leader.calendar, ctx.wall_ms),
        validate=lambda command: validation.validate_schedule_id(command.job, command.schedule),
        is_repeatable=True,
        is_new_work=False,
    ),
    CommandSpec(
        commands.RunSchedule,
        commands.RunsAccepted,
        decide=_decide_schedule_run,
        validate=validation.validate_schedule_run,
        is_repeatable=True,
        is_new_work=True,
    ),
    CommandSpec(
        commands.RetryMissing,
        commands.MissingRetried,
        decide=_decide_retry_missing,
        validate=validation.validate_retry_missing,
        is_repeatable=False,
        is_new_work=True,
    ),
    CommandSpec(
        commands.RestoreBackup,
        commands.Restored,
        decide=_decide_restore,
        validate=restore.validate_restore,
        is_repeatable=False,
        is_new_work=True,
    ),
    CommandSpec(
        commands.TransferLeadership,
        commands.Transferred,
        decide=lambda command, ctx: ctx.leader.decide_transfer(command.to),
        validate=None,
        is_repeatable=False,
        is_new_work=False,
    ),
    CommandSpec(
        commands.RemoveMember,
        commands.Removed,
        decide=lambda command, ctx: ctx.leader.decide_removal(command.name),
        validate=None,
        is_repeatable=False,
        is_new_work=False,
    ),
    CommandSpec(
        commands.ResetClock,
        commands.ClockResetResult,
        decide=lambda _, ctx: clock.decide_clock_reset(ctx.state, ctx.wall_ms),
        validate=None,
        is_repeatable=False,
        is_new_work=False,
    ),
    CommandSpec(
        commands.UpdateArchive,
        commands.ArchiveUpdated,
        decide=lambda command, ctx: archives.decide_archive(ctx.state, command),
        validate=archives.validate_archive,
        is_repeatable=False,
        is_new_work=False,
    ),
)
COMMANDS: Final = _by_type(_ROWS)

# A decoder needs the union of all subclasses. A type checker cannot compute it, and gets the base class.
if TYPE_CHECKING:
    AnyCommand = commands.Command
    AnyResult = commands.Result
else:
    AnyCommand = reduce(operator.or_, COMMANDS)
    AnyResult = reduce(operator.or_, (row.result for row in _ROWS))
