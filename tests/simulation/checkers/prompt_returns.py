"""Works out from the log alone when a job's failure may be sent again within an hour of its end.

That needs a scheduled failure for which waiting would not help. Take a job with an hourly and a nightly schedule:

    the nightly run fails                               at once, since that schedule is not due within the hour
    the hourly run fails, or a triggered one            not at once
    the hourly run fails, with `CatchUpSeconds`         at once, since the next run does not replace it
    the same, after its schedule was removed            at once
"""

from __future__ import annotations

from typing import Final

from slimjobs.eventlog.events import runs
from slimjobs.eventlog.events.cluster import DefinitionDeclared, DefinitionRemoved
from slimjobs.eventlog.events.faults import FaultMessageQueued
from slimjobs.eventlog.events.record import Record
from slimjobs.eventlog.events.runs import RunId
from slimjobs.eventlog.events.schedules import ScheduleAdded, ScheduleId, ScheduleRemoved
from tests.simulation.checkers.schedule_checker import NEVER, ScheduleChecker

DUE_SOON_MS: Final = 3_600_000


class PromptReturns:
    """`checker` must read each record first."""

    def __init__(self, checker: ScheduleChecker) -> None:
        self._checker = checker
        self._job_of_schedule: dict[ScheduleId, str] = {}
        self._job_of_scheduled_run: dict[RunId, str] = {}
        self._starts: dict[str, set[str]] = {}
        """The jobs that each job starts, as follow-ups or as items. Their runs inherit its scheduled time."""
        self._with_scheduled_failure: set[str] = set()
        """The jobs of which a scheduled run has failed since their fault last ended."""
        self._ended_failures: set[RunId] = set()
        self._with_catch_up: set[str] = set()
        self._with_removed_schedule: set[str] = set()
        self._allowed: set[tuple[str, int]] = set()
        """Each job whose failure may return at once, with the time of the message in ms."""

    def allows(self, entry: dict, at: float) -> bool:
        """Whether this entry may begin in the message of this time (Unix seconds)."""
        return (entry["Job"], round(at * 1000)) in self._allowed

    def read(self, record: Record) -> None:
        for event in record.events:
            match event:
                case DefinitionDeclared(name=job, definition=definition):
                    self._starts[job] = {*definition.on_success, *definition.on_failure, *definition.group_of}
                    self._with_catch_up.discard(job)
                    if definition.catch_up_seconds:
                        self._with_catch_up.add(job)
                case DefinitionRemoved(name=job):
                    del self._starts[job]
                case ScheduleAdded(schedule, job):
                    self._job_of_schedule[schedule] = job
                case ScheduleRemoved(schedule):
                    self._with_removed_schedule.add(self._job_of_schedule[schedule])
                case runs.RunEnqueued(run, job) if event.scheduled_at is not None:
                    self._job_of_scheduled_run[run] = job
                case runs.RunFailed(run, reason) if reason != runs.CANCELLED and run in self._job_of_scheduled_run:
                    self._with_scheduled_failure.add(self._job_of_scheduled_run[run])
                case FaultMessageQueued():
                    self._read_message(event)

    def _read_message(self, message: FaultMessageQueued) -> None:
        for fault in message.began.listed:
            if self._is_waiting_useless(fault.job, message.written_at):
                self._allowed.add((fault.job, message.written_at))
        for fault in message.ended.listed:
            if fault.kind == "RunFailed":
                self._with_scheduled_failure.discard(fault.job)
                for schedule in self._unpaused_schedules({fault.job}):  # a paused one's failure returns when it resumes
                    self._ended_failures |= self._checker.work.failures(schedule)

    def _is_waiting_useless(self, job: str, at_ms: int) -> bool:
        for schedule in self._unpaused_schedules({job}):
            failures = self._checker.work.failures(schedule) - self._ended_failures
            if failures and (self._checker.window_ms(schedule) or not self._is_due_soon(schedule, at_ms)):
                return True
        if job in self._with_scheduled_failure & self._with_catch_up & self._with_removed_schedule:
            return True
        starting = self._unpaused_schedules(self._with_starters({job}))
        is_rarely_started = bool(starting) and not any(self._is_due_soon(each, at_ms) for each in starting)
        return is_rarely_started and job in self._with_scheduled_failure

    def _unpaused_schedules(self, jobs: set[str]) -> list[ScheduleId]:
        unpaused = (schedule for schedule, expected in self._checker.schedules.items() if not expected.paused)
        return [each for each in unpaused if self._job_of_schedule[each] in jobs]

    def _with_starters(self, jobs: set[str]) -> set[str]:
        starters = {job for job, started in self._starts.items() if started & jobs}
        return jobs if starters <= jobs else self._with_starters(jobs | starters)

    def _is_due_soon(self, schedule: ScheduleId, at_ms: int) -> bool:
        due = self._checker.schedules[schedule].due
        return due != NEVER and due <= at_ms + DUE_SOON_MS
