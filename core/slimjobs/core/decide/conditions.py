"""Checks the condition of a command, in the same step as its decision.

A command that replaces a value names the version that its caller has read. One that dismisses work names what the
list had when it was read (`Seen`). The command is first decided as if it had no condition:

    it is refused           that refusal stands, so a caller without the right learns nothing from a condition
    it changes nothing      it succeeds, so the second copy of a request does not fail on the work of the first
    it changes something    the condition must hold
"""

from __future__ import annotations

from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.core.decide.context import DecisionContext
from slimjobs.core.decide.decision import Decision
from slimjobs.core.decide.dismissal import is_listed
from slimjobs.core.decide.errors import Changed, NotPossible, OutcomeUnknown, Refusal, UnknownRun
from slimjobs.core.versions import NONE, restriction_text, restriction_version, schedule_version
from slimjobs.eventlog.events.queues import QueueLimitChanged
from slimjobs.eventlog.events.roles import Rights
from slimjobs.projections.schedules.listing import shown_parameters
from slimjobs.projections.state import State
from slimjobs.projections.work.folds import removed_times_of_dismissed, schedules_of_dismissed
from slimjobs.projections.work.missing import items_of_schedule, summary_of_schedule

_NEWER_WORK = Changed("The missing work has changed since it was read; nothing was dismissed.")


def with_condition(command: commands.Command, decision: Decision | Refusal, ctx: DecisionContext) -> Decision | Refusal:
    """What becomes of a decision under the command's `condition`."""
    if isinstance(command, commands.Dismissal):
        return _of_dismissal(command, decision, ctx)
    assert isinstance(command, commands.Replacement)
    assert command.condition is not None
    if not (isinstance(decision, Decision) and decision.events):
        return decision
    present = _present(ctx.state, command, command.condition)
    if present.version == command.condition.version:
        return decision
    return OutcomeUnknown() if command.repeated else present  # the first copy may have been applied, and undone


def _present(state: State, command: commands.Replacement, condition: commands.Condition) -> Changed:
    """The value that the command would replace, in words and as a version."""
    if isinstance(command, commands.RestrictQueue):
        subject = f"The queue '{command.change.job}'"
        is_limit = isinstance(command.change, QueueLimitChanged)
        found = (state.restrictions.limits if is_limit else state.restrictions.pauses).get(command.change.job)
    elif isinstance(command, commands.PausePool):
        subject = f"The pool '{command.change.pool}'"
        is_limit = False
        found = state.pools.pauses.get(command.change.pool)
    else:
        schedule = state.schedules.find_in_force(command.job, command.schedule)
        if schedule is None:
            return Changed("The schedule does not exist now.", NONE)
        viewer = command.rights if condition.reads_as is None else Rights(False, condition.reads_as)
        shown = shown_parameters(state, command.job)
        version = schedule_version(schedule.plan, shown, viewer, is_paused=schedule.is_paused)
        times = f"'{schedule.plan.expression}' in {schedule.plan.time_zone}"
        return Changed(f"The schedule has other settings now: {times}{', paused' * schedule.is_paused}.", version)
    absent = "not limited" if is_limit else "not paused"
    text = absent if found is None else restriction_text(found, with_reason=True)
    return Changed(f"{subject} is now {text}", restriction_version(found))


def _of_dismissal(
    command: commands.Dismissal, decision: Decision | Refusal, ctx: DecisionContext
) -> Decision | Refusal:
    seen = command.condition
    assert seen is not None
    is_whole_list = isinstance(command, commands.DismissJob) or (
        isinstance(command, commands.DismissSchedule) and command.instant is None
    )
    if not (isinstance(decision, Decision) or (isinstance(decision, UnknownRun | NotPossible) and not is_whole_list)):
        return decision
    listings = ctx.state.listings
    if isinstance(command, commands.DismissJob):
        summary = ctx.leader.missing_work(command.job, command.rights)
        is_as_seen = not (listings.has_any(command.job, seen.index) or _covers_other_names(ctx.state, command.job))
        count = summary.total + summary.paused
    elif isinstance(command, commands.DismissSchedule) and is_whole_list:
        schedule = ctx.state.schedules.by_id[command.schedule]
        summary = summary_of_schedule(ctx.state, schedule)
        items = filter(None, (summary.last_failure, *items_of_schedule(ctx.state, schedule)))
        has_newer = any(item.at > seen.at for item in items)
        if summary.counted or summary.paused_counted:  # these have no times to compare
            has_newer = has_newer or listings.has_any(schedule.job, seen.index)
        is_as_seen = not (has_newer or listings.has_backdated(schedule.job, seen.index, seen.at))
        count = summary.total + summary.paused
    else:  # a later failure of the same work is the same item
        is_as_seen = True
        count = int(is_listed(ctx.state, command))
    if is_whole_list and count > seen.count:  # a new configuration may split one item into many
        is_as_seen = False
    is_gone = seen.count > 0 and count == 0
    if command.repeated and (is_gone or not is_as_seen):
        return OutcomeUnknown()
    if not is_as_seen:
        return _NEWER_WORK
    if is_gone or not isinstance(decision, Decision):
        return Decision(commands.Dismissed(count=0))
    assert isinstance(decision.result, commands.Dismissed)
    return replace(decision, result=replace(decision.result, count=count if is_whole_list else 1))


def _covers_other_names(state: State, job: str) -> bool:
    """The dismissal of `Default` also gives up the times of undefined names, which its list does not show."""
    others = (each for each in schedules_of_dismissed(state, job) if each.job != job)
    summaries = (summary_of_schedule(state, each) for each in others)
    has_times = any(each.total or each.paused for each in summaries)
    return has_times or any(name != job for name in removed_times_of_dismissed(state, job))
