"""Says when a new run's work was due, and by when it must be done (`DoneBy`). The journal adds that to its event.

Take `import`, which is scheduled for 02:00 in Paris, and its follow-up `report` with `DoneBy: "06:00"`:

    02:00  the import is enqueued      due at 02:00 in Paris. It has no deadline, but must pass its due time on
    02:10  it fails, and is requeued   the try keeps the due time
    03:00  the report is enqueued      due at 02:00 in Paris, with the deadline 06:00

Other runs get no `DueTime`, and so take no more memory.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import time
from functools import lru_cache

from msgspec.structs import replace

from slimjobs.core.configuration.cron.grammar import parse_cron
from slimjobs.core.configuration.cron.instants import Timetable, utc_offset_at
from slimjobs.core.configuration.cron.zones import is_time_zone
from slimjobs.core.configuration.fields.done_by import duration_ms, time_of_day
from slimjobs.core.decide.runs.owed_due_times import after_success, of_time
from slimjobs.eventlog.events.causes import SCHEDULE_PREFIX
from slimjobs.eventlog.events.record import Event
from slimjobs.eventlog.events.runs import DueTime, FollowUpEnqueued, RunEnqueued, RunId, RunSucceeded
from slimjobs.eventlog.events.schedules import ScheduleFired, ScheduleMadeUp
from slimjobs.eventlog.utc import DAY_MS, utc_datetime
from slimjobs.projections.runs.follow_ups import names_parent
from slimjobs.projections.state import State
from slimjobs.projections.work import due_times
from slimjobs.projections.work.identity import repeated_entry


def deadline_of(done_by: str, due: DueTime) -> int | None:
    """By when work with this due time must be done (Unix ms). None if a person has requested it only after that."""
    deadline = _deadline(done_by, due.at, due.zone, due.moved_ms)
    return None if deadline is None or deadline <= (due.requested_at or 0) else deadline


@lru_cache(64)  # thousands of schedules may share a time
def _deadline(done_by: str, due_at: int, zone: str, moved_ms: int) -> int | None:
    duration = duration_ms(done_by)
    if duration is not None:
        return due_at + duration
    if not is_time_zone(zone):  # this node fires no schedule of that zone either, and reports that
        return None
    at = time_of_day(done_by)
    local_due = due_at + 1000 * utc_offset_at(zone, due_at) - moved_ms
    usual_ms = (60_000 * (60 * at.hour + at.minute) - local_due) % DAY_MS or DAY_MS
    deadline = _daily(at, zone).instant_on(utc_datetime(local_due + usual_ms).date())
    # If a change of the clocks leaves the work no time at all, it gets as much as on other days.
    return deadline if deadline is not None and deadline > due_at else due_at + usual_ms


@lru_cache(64)
def _daily(at: time, zone: str) -> Timetable:
    """A deadline comes when a daily schedule would fire, also on a night on which the clocks change."""
    return Timetable(parse_cron(f"{at.minute} {at.hour} * * *"), zone)


def with_due_times(state: State, events: Sequence[Event], cause: str, at: int, default_zone: str) -> Iterator[Event]:
    """Gives a `DueTime` to each run that these events enqueue, if its job or a job after it has `DoneBy`."""
    origins = _Origins(state, events, cause, at, default_zone)
    for event in events:
        if type(event) is RunEnqueued and not event.requeues:  # a try is a copy of the run before it
            yield replace(event, due_time=origins.due_time_of(event))
        else:
            yield event


class _Origins:
    """What the events of one decision say about where their runs come from."""

    def __init__(self, state: State, events: Sequence[Event], cause: str, at: int, default_zone: str) -> None:
        self._state = state
        self._at = at
        self._is_by_schedule = cause.startswith(SCHEDULE_PREFIX)
        self._default_zone = default_zone
        self._jobs = state.chains().leading_to_deadline
        self._of_schedules = {each.run: each for each in events if isinstance(each, ScheduleFired | ScheduleMadeUp)}
        self._parents = {each.follow_up: each.run for each in events if type(each) is FollowUpEnqueued}
        self._succeeded = {each.run for each in events if type(each) is RunSucceeded}
        self._of_groups: dict[RunId, DueTime | None] = {}

    def due_time_of(self, run: RunEnqueued) -> DueTime | None:
        """Ask for a group before its items."""
        version = self._state.versions[run.definition]
        if run.external or version.name not in self._jobs:
            return None
        due = self._origin(run)
        if version.definition.group_of:
            self._of_groups[run.run] = due
        if due is None:
            return None
        done_by = version.definition.done_by
        return replace(due, deadline=None if done_by is None else deadline_of(done_by, due))

    def _origin(self, run: RunEnqueued) -> DueTime | None:
        """None if the work was accepted before its chain had a deadline."""
        not_before = run.overrides.not_before or 0
        if run.group is not None:
            of_group = self._of_groups.get(run.group)
            return of_group and replace(of_group, at=max(of_group.at, not_before))
        if run.run in self._parents:
            parent = self._state.active[self._parents[run.run]]
            return after_success(self._state, parent) if parent.run in self._succeeded else parent.due_time
        if run.run in self._of_schedules:
            return self._of_schedule(self._of_schedules[run.run])
        if run.due_time is not None:  # that of the run which it repeats
            return replace(run.due_time, requested_at=self._at)
        if run.retry_of is not None or run.scheduled_at is not None or names_parent(run.overrides):
            return self._of_listed_work(run)
        return DueTime(max(self._at, not_before), self._default_zone)

    def _of_listed_work(self, run: RunEnqueued) -> DueTime | None:
        """A dropped follow-up has no run whose due time its repair could take."""
        entry = repeated_entry(self._state, run)
        known = (
            () if entry is None else due_times.of_entry(self._state, self._state.versions[run.definition].name, entry)
        )
        return replace(known[-1], requested_at=self._at) if known else None

    def _of_schedule(self, event: ScheduleFired | ScheduleMadeUp) -> DueTime:
        is_requested = isinstance(event, ScheduleMadeUp) and not self._is_by_schedule
        return of_time(self._state.schedules.by_id[event.schedule], event.instant, self._at if is_requested else None)
