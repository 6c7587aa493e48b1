"""A log with one schedule, for tests that choose the time."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime

import msgspec

from slimjobs.core.decide.commands import AddSchedule, PauseSchedule, RemoveSchedule, RunRequest, Trigger
from slimjobs.core.decide.decision import Decision, Limits
from slimjobs.core.decide.errors import Refusal
from slimjobs.core.decide.runs.trigger import decide_trigger
from slimjobs.core.decide.schedules.addition import decide_add_schedule
from slimjobs.core.decide.schedules.firing import FiringContext, RunFactory, decide_due, runs_to_replace
from slimjobs.core.decide.schedules.management import decide_pause, decide_remove_schedule
from slimjobs.core.machine.leader.timetable_cache import TimetableCache
from slimjobs.eventlog.events.definitions import Definition, Overrides, Visibility
from slimjobs.eventlog.events.schedules import Plan, ScheduleFired, ScheduleId, ScheduleSkipped
from slimjobs.projections.schedules.tables import Schedule
from tests.core.decide.support.log_builder import LogBuilder

HOURLY = Plan("0 * * * *", "UTC")
WITH_ARGUMENTS = Plan("0 * * * *", "UTC", Overrides(args=("43",)))
MINUTE, HOUR = 60_000, 3_600_000
NOON = int(datetime(2026, 3, 1, 12, tzinfo=UTC).timestamp() * 1000)
ID = ScheduleId(b"schedule-1")
FIB = Definition(command=("fib",), visibility=Visibility.PUBLIC)


class Clock:
    """A log with one schedule, written at the times that the test sets. `leader_since`: when the present leader began.

    `decide_run` decides the trigger of a fire.
    """

    def __init__(self, limits: Limits | None = None) -> None:
        self.log = LogBuilder(limits or Limits())
        self.log.now = NOON
        self.log.configure({"fib": FIB, "private": msgspec.structs.replace(FIB, visibility=Visibility.PRIVATE)})
        self.leader_since = NOON
        self.calendar = TimetableCache()
        self.decide_run: RunFactory = self.trigger

    def at(self, after_noon_ms: int) -> Clock:
        self.log.now = NOON + after_noon_ms
        return self

    def record(self, decided: Decision | Refusal) -> Decision | Refusal:
        if isinstance(decided, Decision):
            self.log.append(decided.events)
        return decided

    def add(self, plan: Plan = HOURLY, **more: object) -> Decision | Refusal:
        command = msgspec.structs.replace(AddSchedule(ID, "fib", plan, internal=True), **more)
        return self.record(
            decide_add_schedule(self.log.state, command, self.log.limits, self.calendar, False, self.log.now)
        )

    def remove(
        self, job: str = "fib", schedule: ScheduleId = ID, internal: bool = True, repeated: bool = False
    ) -> Decision | Refusal:
        command = RemoveSchedule(job, schedule, internal, repeated)
        return self.record(decide_remove_schedule(self.log.state, command, self.calendar, self.log.now))

    def pause(self, paused: bool, schedule: ScheduleId = ID) -> Decision | Refusal:
        command = PauseSchedule("fib", schedule, paused, internal=True)
        return self.record(decide_pause(self.log.state, command, self.calendar, self.log.now))

    @property
    def schedule(self) -> Schedule:
        return self.log.state.schedules.by_id[ID]

    def trigger(self, requested: RunRequest) -> Decision | Refusal:
        trigger = Trigger((requested,), internal=True)
        return decide_trigger(self.log.state, trigger, self.log.limits, False, self.log.now)

    def fire(self) -> Sequence[ScheduleFired | ScheduleSkipped]:
        """Decide whatever is due, as the leader does. Returns what was recorded about the instants."""
        detail: list[ScheduleFired | ScheduleSkipped] = []
        while (due := self.log.state.schedules.next_due()) is not None and due[0] <= self.log.now:
            schedule = self.log.state.schedules.by_id[due[1]]
            now, timetable = (
                FiringContext(self.log.state.cluster, self.log.now, self.leader_since),
                self.calendar(schedule.plan),
            )
            replaced = runs_to_replace(schedule, timetable, now, self.decide_run)
            for run in replaced:
                assert isinstance(self.log.delete(schedule.job, run), Decision)
            events = decide_due(self.log.state, schedule, self.calendar, now, self.decide_run, replaced)
            self.log.append(events)
            detail += (event for event in events if isinstance(event, ScheduleFired | ScheduleSkipped))
        return detail
