"""Schedules that callers add, pause, run and remove, and those that the configuration or a CronJob declares."""

from __future__ import annotations

import hashlib
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Final

import msgspec

from slimjobs.core.configuration.cron import Timetable
from slimjobs.core.decide import access, commands, errors
from slimjobs.core.decide.decision import Decision, Limits
from slimjobs.core.decide.runs import trigger as run_trigger
from slimjobs.core.decide.runs.group_items import GroupItems, forbid_items
from slimjobs.core.decide.runs.idempotency import key_used, previous_result, too_many_keys
from slimjobs.core.decide.schedules.pairing import pair_schedules, timing
from slimjobs.eventlog.events.definitions import Overrides, Source
from slimjobs.eventlog.events.levels import encode
from slimjobs.eventlog.events.record import Event
from slimjobs.eventlog.events.roles import Right, Rights
from slimjobs.eventlog.events.runs import RUN_ID_BYTES, RunId
from slimjobs.eventlog.events.schedules import (
    Author,
    ConcurrencyPolicy,
    Plan,
    ScheduleAdded,
    ScheduleId,
    SchedulePaused,
    ScheduleRemoved,
    ScheduleResumed,
    ScheduleRetimed,
    ScheduleSkipped,
    SkipReason,
)
from slimjobs.projections.schedules.tables import NEVER, Schedule, override_bytes
from slimjobs.projections.state import DEFAULT_DEFINITION, State
from slimjobs.projections.work.outcomes import WORK_LEVEL

Calendar = Callable[[Plan], Timetable]
"""The timetable of a plan. Timetables are cached, since many schedules share one."""

KnownInstants = Mapping[tuple[str, str], int]
"""The next instants that were found before a decision, by expression and time zone."""

NO_INSTANTS: Final[KnownInstants] = {}
REMOVAL_DETAIL: Final = "removed or changed before the service saw that it was due"


def decide_add_schedule(
    state: State, command: commands.AddSchedule, limits: Limits, calendar: Calendar, image_required: bool, wall_ms: int
) -> Decision | errors.Refusal:
    """Add a schedule, if a trigger with its overrides would be allowed. A repeated request gets the first result."""
    if (forbidden := access.forbid_new_runs(state, command.rights, Right.OPERATE, command.job)) is not None:
        return forbidden
    at = max(state.at, wall_ms)
    previous = previous_result(state, command.key, at)
    if isinstance(previous, errors.KeyReused):
        return previous
    if previous is not None or command.schedule in state.schedules.by_id:
        schedule = ScheduleId(previous) if previous is not None else command.schedule
        return Decision(commands.ScheduleCreated(schedule, replayed=previous is not None))
    # An earlier delivery may have added the schedule, and another caller removed it since. It must stay removed.
    if command.repeated and state.schedules.removed_at > at - run_trigger.REPEATED_WITHIN_MS:
        return errors.OutcomeUnknown()
    if (undeclared := run_trigger.refuse_undeclared(state, (command.job,))) is not None:
        return undeclared
    version = state.definition_for(command.job)
    if version is None:
        return errors.NOT_CONFIGURED
    is_external, owner = not command.rights.has_role, "" if command.rights.grant is None else command.rights.grant.owner
    request = commands.RunRequest(RunId(command.schedule), command.job, command.plan.overrides, owner=owner)
    names = access.known_names(state, command.rights)
    resolved = [(request, version)]
    items = GroupItems(state, resolved, names, is_trusted=command.rights.is_admin)
    refused = forbid_items(command.rights, resolved) or run_trigger.validate_runs(
        [*resolved, *items],
        (*command.problems, *items.problems),
        image_required,
        names,
        is_trusted=command.rights.is_admin,
    )
    if refused is not None:
        return refused
    limits = limits.of(may_use_reserve=not is_external)
    key_refusal = None if command.key is None else too_many_keys(state, version.name, limits, wall_ms)
    full = key_refusal or _over_limits(state, version.name, command, limits)
    if full is not None:
        return full
    added = _added(command.schedule, command.job, Source.API, command.plan, calendar, at)
    author, paused_since = Author.EXTERNAL if is_external else Author.INTERNAL, at if command.paused else NEVER
    events: tuple[Event, ...] = (
        msgspec.structs.replace(
            added, paused_since=paused_since, author=author, owner=owner, administrator=command.administrator
        ),
    )
    if command.key is not None:
        events += (key_used(state, command.key, command.schedule, version.name, limits),)
    return Decision(commands.ScheduleCreated(command.schedule), events)


# Schedules that the configuration declares count towards the limits, but are never refused.
def _over_limits(
    state: State, definition: str, command: commands.AddSchedule, limits: Limits
) -> errors.QueueFull | None:
    total, size = len(state.schedules.by_id), override_bytes(command.plan)
    if total >= limits.schedules:
        usage = f"{run_trigger.shown_total(command.rights, total)} schedules exist"
        return _full(errors.QueueLimit.SCHEDULES, usage, limits.schedules, "SlimFaas__MaxSchedules")
    of_definition = _schedules_of(state, definition)
    if of_definition >= limits.schedules_per_job:
        usage = f"{of_definition} schedules of '{definition}' exist"
        return _full(
            errors.QueueLimit.SCHEDULES_OF_DEFINITION, usage, limits.schedules_per_job, "SlimFaas__MaxSchedulesPerJob"
        )
    if state.schedules.override_bytes + size > limits.queued_bytes:
        taken = run_trigger.shown_total(command.rights, state.schedules.override_bytes, "too many")
        usage = f"The overrides of all schedules take {taken} bytes"
        return _full(errors.QueueLimit.SCHEDULE_BYTES, usage, limits.queued_bytes, "SlimFaas__MaxQueuedBytes")
    return None


def _schedules_of(state: State, definition: str) -> int:
    """The number of schedules of this definition, including those of all names that fall back to it."""
    if definition != DEFAULT_DEFINITION:
        return len(state.schedules.by_job.get(definition, ()))
    return sum(
        len(each) for job, each in state.schedules.by_job.items() if job not in state.current or job == definition
    )


def _full(kind: errors.QueueLimit, usage: str, limit: int, setting: str) -> errors.QueueFull:
    detail = f"{usage}; the limit is {limit} ({setting}). Nothing was added; remove some first."
    return errors.QueueFull(detail, limit=kind)


def decide_remove_schedule(
    state: State, command: commands.RemoveSchedule, calendar: Calendar, wall_ms: int
) -> Decision | errors.Refusal:
    """Remove a schedule. A declared one can only be removed where it is declared."""
    found = _find_to_change(state, command)
    if not isinstance(found, Schedule):
        return (
            Decision(commands.ScheduleUpdated())
            if command.repeated and isinstance(found, errors.UnknownSchedule)
            else found
        )
    if found.source is not Source.API:
        return errors.DeclaredElsewhere(command.job, command.schedule, found.source)
    return Decision(commands.ScheduleUpdated(), tuple(_removal(found, calendar, max(state.at, wall_ms))))


def decide_pause(
    state: State, command: commands.PauseSchedule, calendar: Calendar, wall_ms: int
) -> Decision | errors.Refusal:
    """Pause or resume a schedule. Instants that were due meanwhile are skipped, as one event."""
    found = _find_to_change(state, command)
    if not isinstance(found, Schedule):
        return found
    if command.paused == found.is_paused:
        return Decision(commands.ScheduleUpdated())
    at = max(state.at, wall_ms)
    # An earlier delivery may have been applied, and another caller reverted it since. Do not overwrite that.
    switched_at = state.schedules.switched_at.get(command.schedule, state.schedules.snapshot_at)
    if command.repeated and switched_at > at - run_trigger.REPEATED_WITHIN_MS:
        return errors.OutcomeUnknown()
    skipped = _skip_due(found, calendar, at, SkipReason.PAUSED)
    if command.paused:
        return Decision(commands.ScheduleUpdated(), (*skipped, SchedulePaused(command.schedule, command.job)))
    next_due = next_instant(calendar(found.plan), at)
    return Decision(commands.ScheduleUpdated(), (*skipped, ScheduleResumed(command.schedule, next_due, command.job)))


# A new leader may handle a command before it checks the schedules. Overdue instants must still be recorded.
def _skip_due(schedule: Schedule, calendar: Calendar, at: int, reason: SkipReason, detail: str = "") -> Iterator[Event]:
    """Skip the instants of a schedule that are due and undecided."""
    schedule = _with_next_instant(schedule, calendar)
    if schedule.next_due != NEVER and schedule.next_due <= at:
        yield skip(schedule, calendar(schedule.plan), at, reason, detail)


def _with_next_instant(schedule: Schedule, calendar: Calendar) -> Schedule:
    """The schedule as it is once it has been retimed after a clock reset."""
    if not schedule.needs_retiming:
        return schedule
    next_due = retiming(schedule, calendar(schedule.plan)).next_due
    return msgspec.structs.replace(schedule, next_due=next_due, needs_retiming=False)


def _removal(schedule: Schedule, calendar: Calendar, at: int, successor: ScheduleId | None = None) -> Iterator[Event]:
    reason, detail = (SkipReason.PAUSED, "") if schedule.is_paused else (SkipReason.NO_LEADER, REMOVAL_DETAIL)
    yield from _skip_due(schedule, calendar, at, reason, detail)
    yield ScheduleRemoved(schedule.schedule, schedule.job, successor)


def trigger_of(
    state: State, command: commands.RunSchedule, wall_ms: int
) -> commands.Trigger | Decision | errors.Refusal:
    """The trigger that runs a schedule now.

    If the schedule no longer exists but this command was applied before, its earlier result is returned instead.
    """
    found = _find_schedule(state, command.job, command.schedule, command.rights)
    if not isinstance(found, Schedule | errors.UnknownSchedule):
        return found
    overrides = found.plan.overrides if isinstance(found, Schedule) else Overrides()
    declared = isinstance(found, Schedule) and found.declares_overrides
    owner = found.owner if isinstance(found, Schedule) else ""
    request = commands.RunRequest(
        command.run, command.job, overrides, scheduled_at=command.instant, declared=declared, owner=owner
    )
    trigger = commands.Trigger((request,), key=command.key, repeated=command.repeated, **command.rights.as_fields())
    if isinstance(found, Schedule):
        return trigger
    return run_trigger.previous_outcome(state, trigger, max(state.at, wall_ms)) or found


def _find_to_change(
    state: State, command: commands.RemoveSchedule | commands.PauseSchedule
) -> Schedule | errors.Refusal:
    """The command's schedule, if its caller may pause, resume and remove it."""
    found = _find_schedule(state, command.job, command.schedule, command.rights)
    if command.rights.has_role or not isinstance(found, Schedule):
        return found
    if found.source is not Source.API:
        return errors.Forbidden("This schedule is declared by the operator: only internal callers may change it.")
    version = state.definition_for(found.job)
    if found.author is not Author.EXTERNAL and version is not None and version.definition.allowed_overrides is not None:
        return errors.Forbidden(
            f"Job '{found.job}' has AllowedOverrides: external callers may change only schedules that were added "
            "externally."
        )
    return found


def _find_schedule(state: State, job: str, schedule: ScheduleId, caller: Rights) -> Schedule | errors.Refusal:
    if (forbidden := access.forbid_job(state, caller, Right.OPERATE, job)) is not None:
        return forbidden
    found = state.schedules.by_id.get(schedule)
    return found if found is not None and found.job == job else errors.UnknownSchedule(job, schedule)


# Declared schedules ---------------------------------------------------------------------------------------------------


def decide_declared(
    state: State,
    source: Source,
    declared: Mapping[str, Sequence[Plan]],
    calendar: Calendar,
    wall_ms: int,
    instants: KnownInstants = NO_INSTANTS,
) -> tuple[Event, ...]:
    """Make these the schedules of this source: add new ones, remove those that are gone, and keep the rest.

    A new one that is paired with a removed one continues it.
    """
    desired = dict(with_declared_ids(source, declared))
    known = {each.schedule: each for each in state.schedules.by_id.values() if each.source is source}
    at = max(state.at, wall_ms)
    removed = [known[each] for each in sorted(known.keys() - desired.keys())]
    new = {each: entry for each, entry in desired.items() if each not in known}
    predecessors = _predecessors(removed, new)
    successors = {old: each for each, old in predecessors.items()} if state.level >= WORK_LEVEL else {}
    events = [event for each in removed for event in _removal(each, calendar, at, successors.get(each.schedule))]
    for schedule, (job, plan) in new.items():
        previous = _with_next_instant(known[predecessors[schedule]], calendar) if schedule in predecessors else None
        if previous is None or previous.is_paused or timing(previous.plan) != timing(plan):
            due = instants.get(timing(plan)) or next_instant(calendar(plan), at)
        else:
            due = previous.next_due
        added = ScheduleAdded(schedule, job, source, plan, due)
        events.append(added if previous is None else _continue_from(previous, added))
    return tuple(events)


def _predecessors(
    removed: Sequence[Schedule], new: Mapping[ScheduleId, tuple[str, Plan]]
) -> dict[ScheduleId, ScheduleId]:
    by_job: dict[str, tuple[dict[ScheduleId, Plan], dict[ScheduleId, Plan]]] = {}
    for each in removed:
        by_job.setdefault(each.job, ({}, {}))[0][each.schedule] = each.plan
    for schedule, (job, plan) in new.items():
        if job in by_job:
            by_job[job][1][schedule] = plan
    return {new_id: old_id for plans in by_job.values() for new_id, old_id in pair_schedules(*plans).items()}


# An edited schedule takes over the progress of the old one. Rolling out new arguments at noon must not lose the run
# that is due at noon, resume a paused schedule, or hide a missed run. `missed_at` must be an instant of the new
# schedule, or it could not be made up for.
def _continue_from(previous: Schedule, added: ScheduleAdded) -> ScheduleAdded:
    tracks_runs = added.plan.concurrency is not ConcurrencyPolicy.ALLOW
    has_same_times = timing(previous.plan) == timing(added.plan)
    return msgspec.structs.replace(
        added,
        last_fired=previous.last_fired,
        paused_since=previous.paused_since,
        unfinished=previous.unfinished if tracks_runs else (),
        missed_at=previous.missed_at if has_same_times and previous.missed_at != NEVER else None,
    )


# The same entry has the same id on every node and after every restart. Identical entries are numbered.
def with_declared_ids(
    source: Source, declared: Mapping[str, Sequence[Plan]]
) -> Iterator[tuple[ScheduleId, tuple[str, Plan]]]:
    for job in sorted(declared):
        seen: Counter[bytes] = Counter()
        for plan in declared[job]:
            encoded = encode((source, job, plan))
            yield ScheduleId(_digest(encode((encoded, seen[encoded])))), (job, plan)
            seen[encoded] += 1


def _added(schedule: ScheduleId, job: str, source: Source, plan: Plan, calendar: Calendar, at: int) -> ScheduleAdded:
    return ScheduleAdded(schedule, job, source, plan, next_instant(calendar(plan), at))


def next_instant(timetable: Timetable, at: int) -> int:
    """The first instant after this time, as events contain it; NEVER if there is none."""
    due = timetable.next_after(at)
    return NEVER if due is None else due


# Time zone rules change at short notice, so the node that wrote the next instant may have used older ones.
def correct_next_due(schedule: Schedule, timetable: Timetable, at: int) -> tuple[Event, ...]:
    """The event that corrects the next instant of a schedule that is not due yet; none if it is right."""
    if schedule.is_paused or schedule.next_due <= at:
        return ()
    due = next_instant(timetable, max(at, schedule.last_fired))
    return () if due == schedule.next_due else (ScheduleRetimed(schedule.schedule, due, schedule.job),)


def retiming(schedule: Schedule, timetable: Timetable) -> ScheduleRetimed:
    """The event that gives a schedule its first instant after a clock reset."""
    return ScheduleRetimed(schedule.schedule, next_instant(timetable, schedule.next_due - 1), schedule.job)


def skip(schedule: Schedule, timetable: Timetable, at: int, reason: SkipReason, detail: str = "") -> ScheduleSkipped:
    """The event that skips every instant that is due up to this time."""
    first = schedule.next_due
    last = timetable.latest(at, first)
    count = timetable.count(first, last)
    next_due = next_instant(timetable, at)
    return ScheduleSkipped(
        schedule=schedule.schedule,
        first=first,
        last=last,
        count=count,
        reason=reason,
        next_due=next_due,
        detail=detail,
        job=schedule.job,
    )


def run_id_for_instant(cluster: str, schedule: ScheduleId, instant: int, clock_resets: int = 0) -> RunId:
    """The id of the run of an instant: the same one, whichever node of the cluster fires it.

    It depends on the cluster because another one in the namespace may declare the same schedule, and objects are named
    after runs. An instant that fired while the clock was ahead fires again after the reset, under another id.
    """
    resets = b"\0" + clock_resets.to_bytes(8, "big") if clock_resets else b""
    return RunId(_digest(schedule + instant.to_bytes(8, "big") + cluster.encode() + resets))


def _digest(content: bytes) -> bytes:
    return hashlib.blake2b(content, digest_size=RUN_ID_BYTES).digest()
