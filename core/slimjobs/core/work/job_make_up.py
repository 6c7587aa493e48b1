"""Carries out the plan of a job: requests a run for each time that needs one, oldest first, in batches.

A confirmation or a full queue may take hours. Meanwhile customers leave, and a colleague may run the same command. So
the job's new changes and new runs are read before each batch.

A batch has at most one time of each schedule. Its requests can therefore be sent side by side, and the schedule's
short ledger still has any run that was made since the last read. The service then returns that run.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from itertools import takewhile
from typing import Final, NamedTuple

from slimjobs.core.work.job_plan import JobPlan, OpenTime
from slimjobs.core.work.job_service import JobService, OrderResult, RunOrder
from slimjobs.core.work.schedule_past import Row

BATCH_SIZE: Final = 80
NEW_RUNS_PAGE: Final = 100
NEW_CHANGES_PAGE: Final = 20


class TimeOutcome(NamedTuple):
    """What became of a time that needed a run. If no field is set, another request has started the run."""

    new_run: str | None = None
    error: str | None = None
    left_out: str | None = None
    """What has happened to its schedule since the plan was made: "paused" or "removed"."""


def make_up_job(service: JobService, plan: JobPlan) -> Iterator[tuple[OpenTime, TimeOutcome]]:
    """Yield the outcome of each time that needs a run. At a full queue, this waits until all have one."""
    waiting = deque(time for time in plan.open_times if time.planned.needs_run)
    news = _News(service, plan)
    while waiting:
        news.read()
        batch: dict[str, OpenTime] = {}
        while waiting and len(batch) < BATCH_SIZE and waiting[0].schedule.id not in batch:
            time = waiting.popleft()
            outcome = news.outcome_of(time)
            if outcome is None:
                batch[time.schedule.id] = time
            else:
                yield time, outcome
        no_room = None
        for order, result in service.send([_order(time) for time in batch.values()]):
            if result.no_room is None:
                time = batch.pop(order.schedule)
                yield time, _outcome(time, result)
            no_room = no_room or result.no_room
        if no_room is not None:
            waiting.extendleft(reversed(batch.values()))
            service.wait_for_room(no_room)


def _order(time: OpenTime) -> RunOrder:
    run = time.planned.run
    return RunOrder(time.schedule.id, time.planned.instant, None if run is None else run.id, time.instead_of)


def _outcome(time: OpenTime, result: OrderResult) -> TimeOutcome:
    if time.ended_runs and (result.error is not None or result.earlier_run in time.ended_runs):
        refusal = result.error or "the time was made up before"
        retry = f"slimjobs retry {time.schedule.job}/{time.ended_runs[0]}"
        return TimeOutcome(error=f"{refusal}; `{retry}` repeats its run with the schedule's former input")
    return TimeOutcome(result.new_run, result.error)


def _outcome_after(change: Row) -> TimeOutcome:
    """The outcome of the times of a schedule that has changed since the plan was made."""
    is_declared = any(each["Field"] == "Source" and each["From"] != "Api" for each in change["Fields"])
    is_gone = change["Action"] == "Removed" and not is_declared  # a declared one may live on under another id
    if is_gone or change["Action"] == "Paused":
        return TimeOutcome(left_out=change["Action"].lower())
    return TimeOutcome(error="the schedule was changed meanwhile; repeat the command")


class _News:
    """What has happened to the job since its plan was made."""

    def __init__(self, service: JobService, plan: JobPlan) -> None:
        self._service = service
        self._since = plan.since
        self._newest_index = plan.listed_at
        self._newest_run = plan.newest_run
        self._changed: dict[str, TimeOutcome] = {}
        self._started: set[tuple[str, int | None]] = set()
        self._retried: set[str] = set()

    def read(self) -> None:
        known_index = self._newest_index
        changes = self._service.changes(self._since, NEW_CHANGES_PAGE)
        for change in reversed(list(takewhile(lambda row: row["Index"] > known_index, changes))):
            self._newest_index = change["Index"]
            self._changed[change["Name"]] = _outcome_after(change)
        known_run = self._newest_run
        runs = self._service.runs(self._since, NEW_RUNS_PAGE)
        for position, run in enumerate(takewhile(lambda row: row["Id"] != known_run, runs)):
            if position == 0:
                self._newest_run = run["Id"]
            self._started.add((run["Schedule"], run.get("ScheduledTimestamp")))
            self._retried.add(run["RetryOf"])

    def outcome_of(self, time: OpenTime) -> TimeOutcome | None:
        """None if the time still needs its run."""
        if (time.schedule.id, time.planned.instant) in self._started or not self._retried.isdisjoint(time.ended_runs):
            return TimeOutcome()
        return self._changed.get(time.schedule.id)
