"""Counts and describes the missing times of a job with `CatchUpSeconds` (see `work.catch_up`).

Its faults are those of any job, but they say more. After four days down, a skip's text and remedy are:

    ... because the service was down; 4 times since 2030-01-02 are missing, and slimjobs is making them up
    wait, or see their runs: slimjobs list report

As in the make-up command, the times of a paused schedule are left out.
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import date, datetime
from typing import Final, NamedTuple
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from slimjobs.core.machine.stepping import StepBudget, Steps, remaining_schedules
from slimjobs.eventlog.events.schedules import schedule_id_text
from slimjobs.eventlog.utc import DAY_MS
from slimjobs.projections.schedules.tables import Schedule
from slimjobs.projections.state import DEFAULT_DEFINITION, State
from slimjobs.projections.work.catch_up import has_key, window_ms
from slimjobs.projections.work.unmet import MISSING

MAX_ZONE_OFFSET_MS: Final = DAY_MS
"""No time zone is this far from UTC."""

_VISITS_PER_SCHEDULE: Final = 5
_TIMES_PER_VISIT: Final = 10


class MissingTimes(NamedTuple):
    """The missing times of one schedule, or of several schedules of one job."""

    job: str
    total: int
    in_progress: int
    """Those that wait for the leader, or have an unfinished run."""
    first_day: date
    last_day: date
    oldest: int
    unlisted: int
    """Those that the state only counts. No success settles them."""
    schedule: Schedule | None
    """None if they are of several schedules."""

    def plus(self, other: MissingTimes | None) -> MissingTimes:
        if other is None:
            return self
        return MissingTimes(
            job=self.job,
            total=self.total + other.total,
            in_progress=self.in_progress + other.in_progress,
            first_day=min(self.first_day, other.first_day),
            last_day=max(self.last_day, other.last_day),
            oldest=min(self.oldest, other.oldest),
            unlisted=self.unlisted + other.unlisted,
            schedule=None,
        )

    @property
    def needs_person(self) -> bool:
        return self.in_progress < self.total

    @property
    def visits(self) -> int:
        """What `of_schedule` has cost (see `stepping`)."""
        return _VISITS_PER_SCHEDULE + (self.total - self.unlisted) // _TIMES_PER_VISIT

    @property
    def text(self) -> str:
        """It continues the text of an entry."""
        if self.total == 1:
            progress = ", and slimjobs is making it up" if self.in_progress else ""
            return f"; 1 time since {self.first_day} is missing{progress}"
        text = f"; {self.total} times since {self.first_day} are missing"
        if not self.in_progress:
            return text
        return f"{text}, and slimjobs is making {f'up {self.in_progress} of them' if self.needs_person else 'them up'}"

    def remedy(self, kept_since: int) -> str:
        """`kept_since`: the history, by which the make-up command judges, has the runs that ended since then."""
        if not self.needs_person:
            return f"wait, or see their runs: slimjobs list {self.job}"
        command = period_command(self.job, self.first_day, self.last_day)
        if not self.unlisted and self.oldest >= kept_since:
            return command
        target = f"{self.job}/{'SCHEDULE' if self.schedule is None else schedule_id_text(self.schedule.schedule)}"
        dismiss = f"slimjobs dismiss {self.job if self.schedule is None else target}"
        unknown = f"for a time that it lists as unknown: slimjobs schedule run {target} --for TIME"
        if self.unlisted:
            return f"{command}; {unknown}; then, since {self.unlisted} of the times are only counted: {dismiss}"
        return f"{command}; {unknown}; to give up the rest: {dismiss}"


def period_command(job: str, first_day: date, last_day: date) -> str:
    return f"slimjobs schedule run --from {first_day} --to {last_day} {job}"


def count_of(state: State, schedule: Schedule) -> int:
    """0 if the key does not apply to the schedule."""
    owed = state.owed.by_id.get(schedule.schedule)
    if owed is None or not owed.packed_unmet or schedule.is_paused or not window_ms(state, schedule):
        return 0
    return owed.missing_count


def count_of_job(state: State, job: str, budget: StepBudget) -> Steps[int]:
    total = 0
    for schedule in _schedules_with_key(state, job):
        total += count_of(state, schedule)
        yield from budget.spend()
    return total


def count_by_definition(state: State, budget: StepBudget) -> Steps[dict[str, int]]:
    """The count of each definition with the key."""
    counts = {name: 0 for name in state.current if has_key(state, name)}
    for job in list(state.schedules.by_job) if counts else ():
        count = yield from count_of_job(state, job, budget)
        definition = job if job in counts else DEFAULT_DEFINITION
        if count and definition in counts:
            counts[definition] += count
    return counts


def of_schedule(state: State, schedule: Schedule) -> MissingTimes | None:
    """None if it has none, or if the key does not apply to it."""
    total = count_of(state, schedule)
    if not total:
        return None
    owed = state.owed.by_id[schedule.schedule]
    first = owed.first(MISSING)
    last = owed.latest(MISSING)
    assert first is not None
    assert last is not None
    unlisted = owed.unlisted
    ends = [first.first_time, last.last_time, *(() if unlisted is None else (unlisted.last,))]
    days = [day for instant in ends for day in possible_days(instant, schedule.plan_of(instant).time_zone)]
    return MissingTimes(
        job=schedule.job,
        total=total,
        in_progress=owed.count_in_progress(),
        first_day=min(days),
        last_day=max(days),
        oldest=first.first_time,
        unlisted=owed.unlisted_total,
        schedule=schedule,
    )


def of_job(state: State, job: str, budget: StepBudget) -> Steps[MissingTimes | None]:
    missing = None
    for schedule in _schedules_with_key(state, job):
        own = of_schedule(state, schedule)
        missing = missing if own is None else own.plus(missing)
        yield from budget.spend(1 if own is None else own.visits)
    return missing


def _schedules_with_key(state: State, job: str) -> Iterator[Schedule]:
    return remaining_schedules(state, job) if has_key(state, job) else iter(())


def possible_days(instant: int, zone: str) -> list[date]:
    """The day of this time in the zone, or the days that it can have if this node lacks the zone."""
    try:
        return [datetime.fromtimestamp(instant // 1000, ZoneInfo(zone)).date()]
    except ZoneInfoNotFoundError:
        return possible_days(instant - MAX_ZONE_OFFSET_MS, "UTC") + possible_days(instant + MAX_ZONE_OFFSET_MS, "UTC")
