"""Plans the make-up of some days: `due_times` finds the times, and `make_up` decides what each one needs.

A day, week or month gets one line in the plan, however many times a move has given it (see `days`).

`plan_job` covers the times that were due, of all schedules that are not paused. `plan_schedule` covers a schedule that
the caller has named. That caller also wants the times from before its addition, and those that were dismissed or that
`Forbid` has skipped. Neither covers the times of a pause.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import date, timedelta
from functools import cached_property, lru_cache, partial
from itertools import chain, islice
from typing import Final, NamedTuple
from zoneinfo import ZoneInfoNotFoundError

from slimjobs.core.configuration.cron import CronError
from slimjobs.core.work.days import ScheduledTime, day_key, reach_days
from slimjobs.core.work.dismissals import Dismissals, is_dismissal
from slimjobs.core.work.due_times import LeftOut, keys_to_come, regular_times, time_of, times_never_due
from slimjobs.core.work.job_service import JobService
from slimjobs.core.work.make_up import (
    MAY_BE_DONE,
    InstantRun,
    PlannedInstant,
    ScheduleRuns,
    plan_instant,
    runs_of_schedules,
)
from slimjobs.core.work.period import MAX_TIMES, Period, PeriodTooLong, check_size, timetable_of
from slimjobs.core.work.pieces import PieceOutcome
from slimjobs.core.work.schedule_past import Doubt, Row, SchedulePast, undo_changes
from slimjobs.eventlog.utc import DAY_MS

MAX_OPEN_TIMES: Final = 100_000
MAX_TIMES_OF_ONE_SCHEDULE: Final = 10_000
PAGE_ROWS: Final = 500


class OpenTime(NamedTuple):
    """A time in a plan."""

    schedule: SchedulePast
    scheduled: ScheduledTime
    planned: PlannedInstant
    doubt: Doubt | None = None
    """Set if its state is unknown."""
    ended_runs: tuple[str, ...] = ()
    """If it is to get a new run: its runs that failed with the schedule's former input."""
    instead_of: str | None = None
    """The latest of these that is no try or retry."""

    def as_unknown(self, doubt: Doubt, run: InstantRun | None = None) -> OpenTime:
        planned = PlannedInstant(self.planned.instant, PieceOutcome.UNKNOWN, run)
        return OpenTime(self.schedule, self.scheduled, planned, doubt)


class _Skip(NamedTuple):
    first: int
    last: int
    reason: str
    days: Mapping[int, str]
    """The days of `first` and `last`; empty texts if they were not recorded."""


@dataclass
class JobPlan:
    """What the schedules of a job lack in a period."""

    renew: Callable[[], JobPlan]
    """Makes the same plan again, from the present facts."""
    selected: int = 0
    """The number of schedules in the list, including paused ones."""
    succeeded: int = 0
    open_times: list[OpenTime] = field(default_factory=list)
    """The times without a success, oldest first. The plan for one schedule also has those with a success."""
    left_out: Counter[LeftOut] = field(default_factory=Counter)
    unreadable: dict[str, str] = field(default_factory=dict)
    """The schedules whose times this program cannot compute, each with the reason."""
    policies: set[str] = field(default_factory=set)
    """The values of `ConcurrencyPolicy` among the schedules."""
    catching_up: int = 0
    """The number of schedules to which `CatchUpSeconds` applies."""
    unlisted: dict[str, int] = field(default_factory=dict)
    """For each of them that has any, the number of missing times that the service only counts."""
    includes_unknown: bool = False
    """The times that may have run before a restore need a run too."""
    restored_at: int = 0
    since: int = 0
    """The plan has read the history from this time on."""
    listed_at: int = 0
    """The plan knows the changes up to this index."""
    newest_run: str | None = None
    """The plan knows the runs up to this one."""


def plan_job(service: JobService, first: date, last: date, *, includes_unknown: bool = False) -> JobPlan:
    """The plan for these days in each schedule's zone, both included. Raises `PeriodTooLong`.

    `includes_unknown`: the times that may have run before a restore need a run too.
    """
    period = Period(first, last, service.now())
    renew = partial(plan_job, service, first, last, includes_unknown=includes_unknown)
    plan = JobPlan(renew, includes_unknown=includes_unknown)
    planner = _Planner(service, plan, is_named=False)
    if not planner.listed:
        return plan
    unpaused = [each for each in planner.listed if not each.present.is_paused]
    plan.left_out[LeftOut.PAUSED_SCHEDULE] = len(planner.listed) - len(unpaused)
    # A move before the period can have given its first week or month another time.
    plan.since = period.widened(_reach_days(filter(planner.can_read, unpaused))).since
    for schedule in planner.read_changes():
        try:
            plan.left_out[LeftOut.REMOVED_SCHEDULE] += any(times for _, times in period.by_span(schedule.spans[:1]))
        except CronError, ZoneInfoNotFoundError:
            plan.left_out[LeftOut.REMOVED_SCHEDULE] += 1
    schedules = list(filter(planner.can_read, unpaused))
    total = sum(len(times) for each in schedules for span, times in period.by_span(each.spans) if span.is_added)
    check_size(total, MAX_TIMES, "scheduled times")
    plan.since = period.widened(_reach_days(each for each in schedules if each.is_moved)).since
    planner.add_times(period, schedules)
    return plan


def plan_schedule(service: JobService, first: date, last: date, *, includes_unknown: bool = False) -> JobPlan:
    """The plan for the only schedule that the service lists. Raises `PeriodTooLong`."""
    renew = partial(plan_schedule, service, first, last, includes_unknown=includes_unknown)
    plan = JobPlan(renew, includes_unknown=includes_unknown)
    now = service.now()
    planner = _Planner(service, plan, is_named=True)
    [schedule] = planner.listed
    if not planner.can_read(schedule):
        return plan
    period = Period(first, last, now).narrowed_to(schedule.present.bounds)
    _check_length(schedule, period)
    plan.since = period.widened(_reach_days([schedule])).since
    # Before aliases, one edited a schedule by removing it and adding another. An alias names a customer of its own.
    removed = [each for each in planner.read_changes() if each.alias is None and schedule.alias is None]
    if planner.can_read(schedule):
        planner.add_times(period, [schedule], removed)
    return plan


def _reach_days(schedules: Iterable[SchedulePast]) -> int:
    recurrences = {recurrence for schedule in schedules for recurrence in schedule.recurrences()}
    return max((reach_days(timetable_of(each).expression) for each in recurrences), default=0)


def _check_length(schedule: SchedulePast, period: Period) -> None:
    timetable = timetable_of(schedule.present.recurrence, schedule.present.bounds)
    start, end = period.extent(timetable.zone)
    for beyond in islice(timetable.upto(start - 1, end), MAX_TIMES_OF_ONE_SCHEDULE, None):
        day = date.fromisoformat(timetable.date_of(beyond)) - timedelta(days=1)
        raise PeriodTooLong(
            f"the period has more than {MAX_TIMES_OF_ONE_SCHEDULE:,} scheduled times; begin with --to {day}"
        )


def _deciding_time(times: Sequence[ScheduledTime], runs: Sequence[InstantRun], owed: Sequence[int]) -> ScheduledTime:
    """The time that stands for its day. `runs` come newest first, and the others oldest first."""
    by_instant = {time.instant: time for time in times}
    done = (run.instant for run in runs if run.state in MAY_BE_DONE)
    instants = chain(done, reversed(owed), (run.instant for run in runs))
    return next((by_instant[each] for each in instants if each in by_instant), times[-1])


def _with_other_runs(time: OpenTime, runs: Sequence[InstantRun]) -> OpenTime:
    """Judges a time that was never due by the runs that other plans, or removed schedules, have had on its day."""
    instant, _, timetable, _ = time.scheduled
    exact = plan_instant(instant, (run for run in runs if run.instant == instant), time.schedule, complete_from=0)
    if not exact.needs_run:
        doubt = Doubt.LOST_OUTCOME if exact.state is PieceOutcome.UNKNOWN else None
        return time._replace(planned=exact, doubt=doubt)
    is_only_time = reach_days(timetable.expression) > 0
    others = (run for run in runs if is_only_time or not timetable.has(run.instant))
    other = next((run for run in others if run.state in MAY_BE_DONE), None)
    return time if other is None else time.as_unknown(Doubt.REMOVED, other)


class _Planner:
    """Reads the facts for one plan, and judges times by them."""

    def __init__(self, service: JobService, plan: JobPlan, *, is_named: bool) -> None:
        self._service = service
        self._plan = plan
        self._is_named = is_named
        self._fires = lru_cache(maxsize=1)(service.fires)
        self._owed = lru_cache(maxsize=1)(lambda schedule: set(self._fires(schedule).get("Owed", ())))
        self._runs: dict[SchedulePast, ScheduleRuns] = defaultdict(ScheduleRuns)
        self._runs_by_day: dict[int, list[InstantRun]] = defaultdict(list)
        """For a named schedule: its runs and those of removed schedules, by `day_key` in its present plan."""
        self._dismissals = Dismissals()
        self.listed = []
        for row in service.schedules():
            self.listed.append(SchedulePast(row))
            plan.policies.add(row.get("ConcurrencyPolicy", "Allow"))
            if row.get("UnlistedTimes") and not row["Paused"]:
                plan.unlisted[row["Id"]] = row["UnlistedTimes"]
        plan.catching_up = sum(each.catches_up for each in self.listed)
        plan.selected = len(self.listed)
        plan.listed_at = service.listed_at()

    def read_changes(self) -> list[SchedulePast]:
        """Gives the listed schedules their past, and returns the removed ones."""
        plan = self._plan
        restores = self._service.restores()
        plan.restored_at = max(restores, default=0)
        removed = undo_changes(self.listed, self._changes_of_schedules(), restores)
        for schedule in self.listed:
            if schedule.is_declared and not all(span.is_added for span in schedule.spans):
                refused = [skip.last for skip in self._skips_of(schedule) if skip.reason == "Refused"]
                schedule.count_absences_with(refused)
        return removed

    def _changes_of_schedules(self) -> Iterator[Row]:
        """It notes the dismissals on its way."""
        for change in self._service.changes(self._plan.since, PAGE_ROWS):
            if is_dismissal(change):
                self._dismissals.add(change)
            elif change["Kind"] == "Schedule" and change["Index"] <= self._plan.listed_at:
                yield change

    def can_read(self, schedule: SchedulePast) -> bool:
        """Whether this program can compute its times. If not, the plan gets the reason."""
        try:
            for recurrence in schedule.recurrences():
                timetable_of(recurrence)
        except CronError as error:
            self._plan.unreadable[schedule.id] = f"this version cannot read its expression: {error}"
        except ZoneInfoNotFoundError:
            self._plan.unreadable[schedule.id] = "this machine does not know its time zone; update the package tzdata"
        return schedule.id not in self._plan.unreadable

    def add_times(
        self, period: Period, schedules: Sequence[SchedulePast], removed: Collection[SchedulePast] = ()
    ) -> None:
        """Judges each day, week or month of these schedules. The runs of `removed` schedules may be their work."""
        plan = self._plan
        self._read_runs(period, schedules, removed)
        for schedule in schedules:
            to_come = keys_to_come(schedule, period.now)
            successes = set(self._runs[schedule].successes)
            for key, times in self._times_by_key(schedule, period).items():
                if key in successes and not self._is_outside_life(schedule, times):
                    plan.succeeded += 1
                    continue
                judged = self._judge(schedule, times, period.now, is_to_come=key in to_come)
                if isinstance(judged, LeftOut):
                    plan.left_out[judged] += 1
                elif judged.planned.state is PieceOutcome.SUCCEEDED and not self._is_named:
                    plan.succeeded += 1
                else:
                    plan.open_times.append(judged)
                    check_size(len(plan.open_times), MAX_OPEN_TIMES, "times without a success")
        plan.open_times.sort(key=lambda each: each.planned.instant)

    def _read_runs(self, period: Period, schedules: Sequence[SchedulePast], removed: Collection[SchedulePast]) -> None:
        rows = iter(self._service.runs(self._plan.since, PAGE_ROWS) if schedules else ())
        newest = list(islice(rows, 1))
        self._plan.newest_run = newest[0]["Id"] if newest else None
        # After a move, a run from outside the period may have done the work of a week or month within it.
        around = period.widened(_reach_days(each for each in schedules if self._is_named or each.is_moved))
        open_times = 0
        for schedule, run in runs_of_schedules([*schedules, *removed], chain(newest, rows)):
            if not around.since <= run.instant <= around.until and not schedule.is_moved:
                continue
            if self._is_named:
                present = timetable_of(schedules[0].present.recurrence)
                day = date.fromisoformat(run.day or present.date_of(run.instant))
                self._runs_by_day[day_key(present, day)].append(run)
            if schedule.is_removed:
                continue
            runs = self._runs[schedule]
            time = time_of(schedule, run.instant, run.day)
            if run.state is PieceOutcome.SUCCEEDED and not self._is_named and not schedule.is_moved:
                runs.successes.append(time.key)
            elif time.key not in runs.successes:
                open_times += run.state is not PieceOutcome.SUCCEEDED and time.key not in runs.by_key
                check_size(open_times, MAX_OPEN_TIMES, "times without a success")
                runs.by_key.setdefault(time.key, []).append(run)

    def _times_by_key(self, schedule: SchedulePast, period: Period) -> dict[int, list[ScheduledTime]]:
        """Each key with a day in the period, and its known times, oldest first."""
        found: dict[int, dict[int, ScheduledTime]] = defaultdict(dict)
        for time in regular_times(schedule, period):
            if not self._is_named or schedule.span_at(time.instant).is_added:
                found[time.key][time.instant] = time
        recorded = list(self._recorded_times(schedule))
        keys = {*found, *(time.key for time in recorded if period.has(time.day))}
        for time in (each for each in recorded if each.key in keys):
            if not schedule.is_moved and time.key in found and time.instant not in found[time.key]:
                found[time.key].clear()  # new time zone data has shifted the regular time
            found[time.key][time.instant] = time
        for time in times_never_due(schedule, period) if self._is_named else ():
            found.setdefault(time.key, {time.instant: time})
        return {key: [times[each] for each in sorted(times)] for key, times in found.items()}

    def _recorded_times(self, schedule: SchedulePast) -> Iterator[ScheduledTime]:
        """The times of its runs. After a move, the calendar may also lack times that were skipped or are missing."""
        of_runs = {(run.instant, run.day) for runs in self._runs[schedule].by_key.values() for run in runs}
        days: dict[int, str] = {}
        if schedule.is_moved:
            days = dict.fromkeys(self._owed(schedule.id), "")
            days.update(
                end for skip in self._skips_of(schedule) if skip.reason != "Paused" for end in skip.days.items()
            )
            for instant, _ in of_runs:
                days.pop(instant, None)
        return (time_of(schedule, instant, day) for instant, day in sorted({*of_runs, *days.items()}))

    def _judge(
        self, schedule: SchedulePast, times: Sequence[ScheduledTime], now: int, *, is_to_come: bool
    ) -> OpenTime | LeftOut:
        """The state of a day, week or month that has had these times."""
        runs = sorted(self._runs_of(schedule, times))  # the newest first
        owed = [time.instant for time in times if schedule.is_moved and time.instant in self._owed(schedule.id)]
        runs = [run for run in runs if run.instant >= max(owed, default=0)]  # earlier ones have left that time missing
        reasons = {time: self._reason_to_leave_out(schedule, time, runs, now) for time in times}
        due = [time for time, reason in reasons.items() if reason is None]
        time = _deciding_time(due or times, runs, owed)
        judged = self._open_time(schedule, time, runs, self._doubt(schedule, time.instant, runs, now))
        is_counted = not (self._is_named or self._is_outside_life(schedule, times))
        if judged.planned.state is PieceOutcome.SUCCEEDED and (due or is_counted):
            return judged
        if (reason := reasons[time]) is not None:
            return reason
        if judged.planned.state is PieceOutcome.UNFINISHED:
            return judged
        if is_to_come:
            return LeftOut.MOVED
        if not self._is_named:
            return LeftOut.DISMISSED if self._is_dismissed(schedule, times, runs) else judged
        span = schedule.span_at(time.instant)
        if runs or (span.is_added and span.doubt is None):
            return judged
        return _with_other_runs(judged, self._runs_by_day[day_key(time.timetable, time.day)])

    def _is_outside_life(self, schedule: SchedulePast, times: Sequence[ScheduledTime]) -> bool:
        """A plan for the whole job leaves these times out, even if one has succeeded."""
        bounds = schedule.present.bounds
        return not any(schedule.span_at(time.instant).is_added and time.is_within(bounds) for time in times)

    def _runs_of(self, schedule: SchedulePast, times: Sequence[ScheduledTime]) -> Iterator[InstantRun]:
        """After a move from weeks to days, say, a run with another key may have done the day too."""
        by_key = self._runs[schedule].by_key
        yield from by_key.get(times[0].key, ())
        if schedule.is_moved:
            for key in {key for time in times for key in time.keys_of_day()} - {times[0].key}:
                days = {time.day.isoformat() for time in times}
                yield from (run for run in by_key.get(key, ()) if run.day in days and run.state in MAY_BE_DONE)

    def _reason_to_leave_out(
        self, schedule: SchedulePast, time: ScheduledTime, runs: Sequence[InstantRun], now: int
    ) -> LeftOut | None:
        if schedule.is_moved and time.instant in self._owed(schedule.id):
            return None  # a move may have passed over a time that the calendar does not have
        if schedule.is_moved and self._skip_reason(schedule, time.instant) == "PassedOver":
            return None if time.is_within(schedule.present.bounds) else LeftOut.OUT_OF_BOUNDS
        span = schedule.span_at(time.instant)
        if not span.is_added and not self._is_named:
            return LeftOut.BEFORE_ADDITION
        if not time.is_within(schedule.present.bounds):
            return LeftOut.OUT_OF_BOUNDS
        if not span.is_added or any(run.instant == time.instant for run in runs):
            return None
        # Before a gap, or before the restore that added it, the schedule may have been in any state.
        if span.is_paused and span.doubt is None and time.instant >= self._service.complete_from():
            return LeftOut.DURING_PAUSE
        # After an outage, the successor of an edited schedule decides about times from before the edit.
        may_be_forbidden = not self._is_named and any(each.forbids for each in schedule.spans)
        if may_be_forbidden and schedule.has_decided(time.instant, now) and self._is_forbidden(schedule, time.instant):
            return LeftOut.SKIPPED_BY_FORBID
        return LeftOut.MOVED if self._was_day_decided(schedule, time, now) else None

    def _was_day_decided(self, schedule: SchedulePast, time: ScheduledTime, now: int) -> bool:
        """With `CatchUpSeconds`, the service neither fires nor skips a time if it has decided its day before a move."""
        span = schedule.span_at(time.instant)
        since_gap_ms = time.instant - self._service.complete_from()
        may_be_moved = schedule.is_moved or since_gap_ms < reach_days(time.timetable.expression) * DAY_MS
        if not (schedule.catches_up and may_be_moved and since_gap_ms >= 0 and span.doubt is None):
            return False
        was_due = timetable_of(span.recurrence, span.bounds).has(time.instant)
        return was_due and schedule.has_decided(time.instant, now) and not self._skip_reason(schedule, time.instant)

    def _doubt(self, schedule: SchedulePast, instant: int, runs: Sequence[InstantRun], now: int) -> Doubt | None:
        """Why it is not certain that this time was due. Whoever names a schedule wants its times anyway."""
        span = schedule.span_at(instant)
        if self._is_named:
            return None if span.doubt is Doubt.RESTORED else span.doubt
        is_skipped = not runs and instant >= self._service.complete_from() and schedule.has_decided(instant, now)
        if span.doubt is None and span.forbids and is_skipped and self._skip_reason(schedule, instant) is None:
            return Doubt.FORBID
        return span.doubt

    def _is_dismissed(self, schedule: SchedulePast, times: Sequence[ScheduledTime], runs: Sequence[InstantRun]) -> bool:
        failure_ends = [run.ended_at for run in runs if run.state is not PieceOutcome.CANCELLED]  # it may cancel them
        instants = {time.instant for time in times}
        is_covered = any(self._dismissals.covers(schedule, each, failure_ends) for each in instants)
        return is_covered and instants.isdisjoint(self._owed(schedule.id))

    @cached_property
    def _skips(self) -> Mapping[str, list[_Skip]]:
        """Each schedule's skips, in order."""
        skips = defaultdict(list)
        for row in self._service.skips(self._plan.since, PAGE_ROWS):
            days = {row["Until"]: row.get("LastDate", ""), row["Instant"]: row.get("FirstDate", "")}
            skips[row["Schedule"]].append(_Skip(row["Instant"], row["Until"], row["Reason"], days))
        return {schedule: sorted(ranges, key=lambda each: each.first) for schedule, ranges in skips.items()}

    def _skips_of(self, schedule: SchedulePast) -> Iterator[_Skip]:
        return chain.from_iterable(self._skips.get(each, ()) for each in schedule.ids())

    def _is_forbidden(self, schedule: SchedulePast, instant: int) -> bool:
        """With `CatchUpSeconds`, a time that `Forbid` has skipped needs its run, unless it is older than the key."""
        if self._skip_reason(schedule, instant) != "Overlap":
            return False
        may_be_owed = schedule.id in self._plan.unlisted or self._dismissals.covers(schedule, instant)
        return not schedule.catches_up or not (may_be_owed or instant in self._owed(schedule.id))

    def _skip_reason(self, schedule: SchedulePast, instant: int) -> str | None:
        for schedule_id in schedule.ids():
            ranges = self._skips.get(schedule_id, [])
            position = bisect_right(ranges, instant, key=lambda each: each.first)
            if position and instant <= ranges[position - 1].last:
                return ranges[position - 1].reason
        # A history from before 0.10.0 may lack the skip. The schedule's last outcomes may still have it.
        skips = (fire for fire in self._fires(schedule.id)["Fires"] if fire["Outcome"] == "Skipped")
        return next((skip["Reason"] for skip in skips if skip["Instant"] <= instant <= skip["Until"]), None)

    def _open_time(
        self, schedule: SchedulePast, time: ScheduledTime, runs: Sequence[InstantRun], doubt: Doubt | None
    ) -> OpenTime:
        may_have_run = self._may_have_run(schedule, time.instant, runs)
        if may_have_run and self._plan.includes_unknown:
            return self._time_to_repeat(schedule, time, runs)
        doubt = Doubt.MAY_HAVE_RUN if may_have_run else doubt
        complete_from = self._service.complete_from()
        planned = plan_instant(time.instant, runs, schedule, complete_from)
        if planned.state is PieceOutcome.CANCELLED and self._is_owed(schedule, time.instant):
            # Stopping the run has given nothing up. The time stays a fault, so it needs a run like a failed one.
            runs = [run._replace(state=PieceOutcome.FAILED) for run in runs]
            planned = plan_instant(time.instant, runs, schedule, complete_from)
        is_in_gap = planned.state is PieceOutcome.UNKNOWN and planned.run is None
        if is_in_gap and self._is_owed(schedule, time.instant):
            planned = plan_instant(time.instant, runs, schedule, complete_from=0)
        judged = OpenTime(schedule, time, planned)
        if doubt is not None and planned.state not in (PieceOutcome.SUCCEEDED, PieceOutcome.UNFINISHED):
            was_requested = any(run.accepted_at > schedule.span_at(time.instant).until for run in runs)
            if may_have_run or not was_requested:
                return judged.as_unknown(doubt, next(iter(runs), None))
        if planned.state is PieceOutcome.UNKNOWN:
            return judged._replace(doubt=Doubt.HISTORY if is_in_gap else Doubt.LOST_OUTCOME)
        return _with_ended_runs(judged, runs)

    def _may_have_run(self, schedule: SchedulePast, instant: int, runs: Sequence[InstantRun]) -> bool:
        """Whether the time is from before a restore or another customer's input, and has got no run since.

        Without `CatchUpSeconds`, that holds only while the time is missing.
        """
        restored_at = max(schedule.unknown_until, self._plan.restored_at)
        if instant > restored_at:
            return False
        if not schedule.catches_up and not (instant <= schedule.unknown_until and instant in self._owed(schedule.id)):
            return False
        if runs and runs[0].state is PieceOutcome.CANCELLED and instant > schedule.unknown_until:
            return False  # it was given up
        return all(run.queued_at <= restored_at for run in runs)

    def _time_to_repeat(self, schedule: SchedulePast, time: ScheduledTime, runs: Sequence[InstantRun]) -> OpenTime:
        runs = [run._replace(state=PieceOutcome.FAILED) if run.state is PieceOutcome.UNKNOWN else run for run in runs]
        planned = plan_instant(time.instant, runs, schedule, complete_from=0)
        return _with_ended_runs(OpenTime(schedule, time, planned), runs)

    def _is_owed(self, schedule: SchedulePast, instant: int) -> bool:
        """Whether the state knows that the time lacks a success. It cannot know what a former cluster has done."""
        return instant > self._plan.restored_at and instant in self._owed(schedule.id)


def _with_ended_runs(time: OpenTime, runs: Sequence[InstantRun]) -> OpenTime:
    is_missed = time.planned.state is PieceOutcome.MISSED
    ended = [run for run in runs if is_missed and run.instant == time.planned.instant]
    instead_of = next((run.id for run in ended if not run.is_retry), None)
    return time._replace(ended_runs=tuple(run.id for run in ended), instead_of=instead_of)
