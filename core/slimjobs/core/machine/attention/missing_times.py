"""Counts and describes a job's missing times. After four days down, a skip's text and remedy are:

    ... because the service was down; 4 times since 2030-01-02 have no run
    slimjobs schedule run --from 2030-01-02 --to 2030-01-05 report

These are the skipped times without a run (`work.skipped_times`). With `CatchUpSeconds`, every time counts until it has
succeeded (`work.catch_up`), so failures get such an ending too:

    ... because the service was down; 4 times since 2030-01-02 are missing, and slimjobs is making them up
    wait, or see their runs: slimjobs list report

As in the make-up command, the times of a paused schedule are left out.
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import date, datetime
from itertools import pairwise
from typing import Final, NamedTuple
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from slimjobs.core.configuration.cron import Timetable, is_time_zone, parse_cron
from slimjobs.core.machine.stepping import StepBudget, Steps, remaining_schedules
from slimjobs.eventlog.events.schedules import schedule_id_text
from slimjobs.eventlog.utc import DAY_MS
from slimjobs.projections.schedules.tables import NEVER, Schedule
from slimjobs.projections.state import DEFAULT_DEFINITION, State
from slimjobs.projections.work import skipped_times
from slimjobs.projections.work.catch_up import has_key, window_ms
from slimjobs.projections.work.owed import Owed
from slimjobs.projections.work.removed_times import RemovedTimes
from slimjobs.projections.work.skipped_times import SkippedTimes
from slimjobs.projections.work.unmet import END_OF_TIME, MISSED, MISSING, Cause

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
    are_only_skips: bool = False
    """They are the skipped times of a schedule without `CatchUpSeconds`."""
    is_complete: bool = True
    """False if there may be more than `total`."""
    unknown: int = 0
    """Those that may have run before a restore."""
    exceeds_window: bool = False
    """A skipped time is too old for the leader to make it up."""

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
            is_complete=self.is_complete and other.is_complete,
            unknown=self.unknown + other.unknown,
            exceeds_window=self.exceeds_window or other.exceeds_window,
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
        if self.are_only_skips:
            return f"; {self._count_since} {'has' if self.total == 1 else 'have'} no run"
        text = self._progress_text
        if self.unknown:
            text += f"; {self.unknown} may have run before a restore"
        if self.exceeds_window:
            text += "; slimjobs makes up no time that is older than CatchUpSeconds"
        return text

    @property
    def _progress_text(self) -> str:
        if self.total == 1:
            progress = ", and slimjobs is making it up" if self.in_progress else ""
            return f"; {self._count_since} is missing{progress}"
        text = f"; {self._count_since} are missing"
        if not self.in_progress:
            return text
        return f"{text}, and slimjobs is making {f'up {self.in_progress} of them' if self.needs_person else 'them up'}"

    @property
    def text_at_end(self) -> str:
        """It continues the text of a skip's fault that has ended."""
        return f"; {self._count_since} got no run of {'its' if self.total == 1 else 'their'} own"

    @property
    def _count_since(self) -> str:
        count = f"{'' if self.is_complete else 'at least '}{self.total}"
        return f"{count} {'time' if self.total == 1 else 'times'} since {self.first_day}"

    def remedy(self, kept_since: int) -> str:
        """`kept_since`: the history, by which the make-up command judges, has the runs that ended since then."""
        if not (self.needs_person or self.unknown):
            return f"wait, or see their runs: slimjobs list {self.job}"
        command = period_command(self.job, self.first_day, self.last_day)
        if not (self.unlisted or self.unknown) and self.oldest >= kept_since:
            return command
        target = f"{self.job}/{'SCHEDULE' if self.schedule is None else schedule_id_text(self.schedule.schedule)}"
        dismiss = f"slimjobs dismiss {self.job if self.schedule is None else target}"
        unknown = f"for a time that it lists as unknown: slimjobs schedule run {target} --for TIME"
        if self.unknown and self.unknown >= self.total - self.in_progress:
            return check_unknown(target, dismiss)
        if self.unlisted:
            return f"{command}; {unknown}; then, since {self.unlisted} of the times are only counted: {dismiss}"
        return f"{command}; {unknown}; to give up the rest: {dismiss}"


def check_unknown(schedule: str, dismiss: str) -> str:
    """The advice for times that may have run. No command in it runs one unless the reader names its time."""
    return f"check whether the work was done; if not: slimjobs schedule run {schedule} --for TIME; if it was: {dismiss}"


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
    for job in state.schedules.by_job.keys() | state.removed_times.keys() if counts else ():
        count = yield from count_of_job(state, job, budget)
        count += state.removed_times.get(job, RemovedTimes()).total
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
    assert first is not None
    # After a change of zone, a later time can have an earlier day. So each plan's times are looked at.
    plan_ends = [0, *(last for last, _, _ in schedule.former_plans), END_OF_TIME]
    ends = [each for since, until in pairwise(plan_ends) for each in owed.ends_of_missing(since + 1, until)]
    days = [day for instant in ends for day in possible_days(instant, schedule.plan_of(instant).time_zone)]
    return MissingTimes(
        job=schedule.job,
        total=total,
        in_progress=owed.count_in_progress(),
        first_day=min(days),
        last_day=max(days),
        oldest=first.first_time,
        unlisted=owed.unlisted_total,
        is_complete=owed.lists_all,
        unknown=owed.unknown_count,
        exceeds_window=_exceeds_window(state, schedule, owed),
        schedule=schedule,
    )


def _exceeds_window(state: State, schedule: Schedule, owed: Owed) -> bool:
    first = owed.first(MISSED - {Cause.UNKNOWN})
    if first is None or first.run is not None or owed.runs_for(first.instant) or first.first_time <= owed.restored_at:
        return False
    return state.at - first.first_time > window_ms(state, schedule)


def of_skip(state: State, schedule: Schedule) -> MissingTimes | None:
    """What the open fault of a skip adds to its text. None if that text names the only such time."""
    if schedule.is_paused:
        return None
    if window_ms(state, schedule):
        return of_schedule(state, schedule)
    if state.owed.by_id.get(schedule.schedule, Owed()).unknown_count:
        return None  # the key was removed after a restore, and the command for a period would now take such times
    skipped = without_run(state, schedule)
    if skipped is None or skipped.total > 1 or not skipped.is_complete:
        return skipped
    latest = state.owed.by_id.get(schedule.schedule, Owed()).latest(MISSED)
    named = schedule.missed_at if latest is None else latest.instant
    return None if named in (skipped.oldest, NEVER) else skipped


def without_run(state: State, schedule: Schedule) -> MissingTimes | None:
    """The skipped times without a run, settled or not. With `CatchUpSeconds`, only those from before the key."""
    if window_ms(state, schedule) and schedule.schedule not in state.skipped_times:
        return None
    times = _within_plan(skipped_times.of(state, schedule.schedule), schedule)
    if not times.total:
        return None
    first = times.periods[0][0]
    last = times.periods[-1][1]
    days = [day for instant in (first, last) for day in possible_days(instant, schedule.plan_of(instant).time_zone)]
    return MissingTimes(
        job=schedule.job,
        total=times.total,
        in_progress=0,
        first_day=min(days),
        last_day=max(days),
        oldest=first,
        unlisted=0,
        schedule=schedule,
        are_only_skips=True,
        is_complete=times.is_complete,
    )


def _within_plan(times: SkippedTimes, schedule: Schedule) -> SkippedTimes:
    """Applies what a fold cannot: a new start or end leaves times out, and a make-up moves the first or last time."""
    plan = schedule.plan
    has_bounds = plan.not_before is not None or plan.not_after is not None
    is_as_skipped = times.is_complete and all(end % 1000 == 0 for period in times.periods for end in period)
    if not times.fits_plan or (is_as_skipped and not has_bounds) or not is_time_zone(plan.time_zone):
        return times
    timetable = Timetable(parse_cron(plan.expression), plan.time_zone).between(plan.not_before, plan.not_after)
    periods = []
    for since, until in times.periods:
        first = timetable.next_after(since - 1)
        if first is not None and first <= until:
            periods.append((first, timetable.latest(until, first)))
    return SkippedTimes(sum(timetable.count(*each) for each in periods), tuple(periods))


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
