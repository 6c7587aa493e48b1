"""Decides which times were due for the schedules of a job, and what each needs. The first row that fits applies:

    the schedule is paused or removed now                   left out
    the time is before its addition, or during a pause      left out
    the time is outside the schedule's present bounds       left out
    a run of the time has succeeded                         nothing
    it has no run, and Forbid skipped it                    left out
    the schedule's times were changed since, or its past    unknown
      is not in the history
    it has no run, and Forbid may have skipped it           unknown
    otherwise                                               as for one schedule, see `make_up`

The times are those that the schedule had then. So a customer who has moved a report from 08:00 to 09:00 is asked for
yesterday's 08:00, which may have a success. Today's 08:00 may have been passed over by the reverse move. It was never
due, but it counts once somebody has given it a run. A time before a gap in the history may have been in any state, and
no pause is assumed for it.

There may be 10,000 schedules and a month of runs. Of a success, only its instant is kept.
"""

from __future__ import annotations

import enum
from array import array
from bisect import bisect_right
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, time, timedelta, tzinfo
from functools import cache, partial
from itertools import chain
from typing import Final, NamedTuple
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from slimjobs.core.configuration.cron import CronError, Timetable, parse_cron
from slimjobs.core.work.job_service import JobService
from slimjobs.core.work.make_up import InstantRun, PlannedInstant, plan_instant, scheduled_runs
from slimjobs.core.work.pieces import PieceOutcome
from slimjobs.core.work.schedule_past import Doubt, Row, SchedulePast, Span, Times, undo_changes

MAX_TIMES: Final = 1_000_000
MAX_OPEN_TIMES: Final = 100_000
PAGE_ROWS: Final = 500
_LARGEST_OFFSET_MS: Final = 15 * 3_600_000
_BEFORE_ALL: Final = -1


class PeriodTooLong(Exception):
    """The plan would take too much time or memory. The message names the limit."""


class LeftOut(enum.Enum):
    """What the plan leaves out. The first two count schedules, and the others count times."""

    PAUSED_SCHEDULE = enum.auto()
    REMOVED_SCHEDULE = enum.auto()
    BEFORE_ADDITION = enum.auto()
    DURING_PAUSE = enum.auto()
    OUT_OF_BOUNDS = enum.auto()
    SKIPPED_BY_FORBID = enum.auto()


class OpenTime(NamedTuple):
    """A due time without a success."""

    schedule: SchedulePast
    zone: tzinfo
    planned: PlannedInstant
    doubt: Doubt | None
    """Set if its state is unknown."""
    ended_runs: tuple[str, ...] = ()
    """If it is to get a new run: its runs that failed with the schedule's former input."""
    instead_of: str | None = None
    """The latest of these that is no try or retry."""


@dataclass
class JobPlan:
    """What the schedules of a job lack in a period."""

    selected: int = 0
    """The number of schedules in the list, including paused ones."""
    succeeded: int = 0
    open_times: list[OpenTime] = field(default_factory=list)
    """Oldest first."""
    left_out: Counter[LeftOut] = field(default_factory=Counter)
    unreadable: dict[str, str] = field(default_factory=dict)
    """The schedules whose times this program cannot compute, each with the reason."""
    policies: set[str] = field(default_factory=set)
    """The values of `ConcurrencyPolicy` among the schedules."""
    restored_at: int = 0
    since: int = 0
    """No time of the period is earlier, in any zone."""
    listed_at: int = 0
    """The plan knows the changes up to this index."""
    newest_run: str | None = None
    """The plan knows the runs up to this one."""


class _PeriodTimes(NamedTuple):
    zone: tzinfo
    instants: Sequence[int]


class _Period:
    """The past instants of some days. Schedules with the same expression and zone share them, whatever their bounds."""

    def __init__(self, first: date, last: date, now: int) -> None:
        self._first = first
        self._last = last
        self._now = now
        self._computed = 0
        self._unbounded = cache(self._compute)

    def _compute(self, expression: str, zone_name: str) -> tuple[Timetable, ZoneInfo, Sequence[int]]:
        """Raises `CronError` or `ZoneInfoNotFoundError` if the service knows more than this program."""
        timetable = Timetable(parse_cron(expression), zone_name)
        zone = ZoneInfo(zone_name)
        start = _start_of(self._first, zone)
        end = min(_start_of(self._last + timedelta(days=1), zone) - 1, self._now)
        if start < end:
            self._computed += timetable.count(start, end)  # much faster than finding them
            _check_size(self._computed, MAX_TIMES, "scheduled times")
        return timetable, zone, array("q", timetable.upto(start - 1, end))

    def _of(self, times: Times) -> tuple[Timetable, ZoneInfo, Sequence[int]]:
        """The timetable with its bounds, the zone, and the period's instants regardless of the bounds."""
        expression, zone_name, not_before, not_after = times
        timetable, zone, instants = self._unbounded(expression, zone_name)
        return timetable.between(not_before, not_after), zone, instants

    def timetable_of(self, times: Times) -> Timetable:
        return self._of(times)[0]

    def all_of(self, times: Times) -> _PeriodTimes:
        """The instants within the bounds, whenever the schedule had these times."""
        timetable, zone, instants = self._of(times)
        return _PeriodTimes(zone, [each for each in instants if timetable.first_ms <= each <= timetable.last_ms])

    def by_span(self, spans: Sequence[Span]) -> Iterator[tuple[Span, _PeriodTimes]]:
        """The instants within each of these spans, which come newest first."""
        starts = chain((span.until for span in spans[1:]), [_BEFORE_ALL])
        for span, start in zip(spans, starts, strict=True):
            timetable, zone, instants = self._of(span.times)
            after = max(start, timetable.first_ms - 1)
            until = min(span.until, timetable.last_ms)
            yield span, _PeriodTimes(zone, instants[bisect_right(instants, after) : bisect_right(instants, until)])


def _start_of(day: date, zone: tzinfo) -> int:
    return int(datetime.combine(day, time(), zone).timestamp()) * 1000


def _check_size(count: int, limit: int, what: str) -> None:
    if count > limit:
        raise PeriodTooLong(f"the period has more than {limit:,} {what}")


class _ScheduleRuns:
    """The runs of the schedules, for instants from `since` to `until`."""

    def __init__(self, schedules: Iterable[SchedulePast], rows: Iterable[Row], since: int, until: int) -> None:
        self.successes: dict[str, array[int]] = defaultdict(partial(array, "q"))
        self.others: dict[tuple[str, int], list[InstantRun]] = defaultdict(list)
        self.newest: str | None = None
        successors: dict[str, list[tuple[str, int]]] = defaultdict(list)
        ids = set()
        for schedule in schedules:
            ids.add(schedule.id)
            for former_id, edited_at in schedule.former_ids:
                if former_id != schedule.id:  # an edit may have been taken back
                    successors[former_id].append((schedule.id, edited_at))
        for run in scheduled_runs(self._noting_newest(rows)):
            if not since <= run.instant <= until:
                continue
            if run.schedule in ids:
                self._add(run.schedule, run)
            for successor, edited_at in successors.get(run.schedule, ()):
                if run.accepted_at <= edited_at:
                    self._add(successor, run)

    def _noting_newest(self, rows: Iterable[Row]) -> Iterator[Row]:
        for row in rows:
            self.newest = self.newest or row["Id"]
            yield row

    def _add(self, schedule: str, run: InstantRun) -> None:
        if run.state is PieceOutcome.SUCCEEDED:
            self.successes[schedule].append(run.instant)
        elif run.instant not in self.successes[schedule]:
            self.others[schedule, run.instant].append(run)
            _check_size(len(self.others), MAX_OPEN_TIMES, "times without a success")


def plan_job(service: JobService, first: date, last: date) -> JobPlan:
    """The plan for these days in each schedule's zone, both included. Raises `PeriodTooLong`."""
    period = _Period(first, last, service.now())
    plan = JobPlan(since=max(_start_of(first, UTC) - _LARGEST_OFFSET_MS, 0))
    schedules = _read_schedules(service, period, plan)
    if not schedules:
        return plan
    until = _start_of(last + timedelta(days=1), UTC) + _LARGEST_OFFSET_MS
    runs = _ScheduleRuns(schedules, service.runs(plan.since, PAGE_ROWS), plan.since, until)
    plan.newest_run = runs.newest
    for schedule in schedules:
        _plan_schedule(service, schedule, period, runs, plan)
    plan.open_times.sort(key=lambda each: each.planned.instant)
    return plan


def _read_schedules(service: JobService, period: _Period, plan: JobPlan) -> list[SchedulePast]:
    """The schedules to plan for, with their past. The others are counted in the plan."""
    listed = []
    for row in service.schedules():
        listed.append(SchedulePast(row))
        plan.policies.add(row["ConcurrencyPolicy"])
    plan.selected = len(listed)
    if not listed:
        return []
    plan.listed_at = service.listed_at()
    restores = service.restores()
    plan.restored_at = max(restores, default=0)
    changes = (change for change in service.changes(plan.since, PAGE_ROWS) if change["Index"] <= plan.listed_at)
    for span in undo_changes(listed, changes, restores):
        try:
            plan.left_out[LeftOut.REMOVED_SCHEDULE] += any(times.instants for _, times in period.by_span([span]))
        except (CronError, ZoneInfoNotFoundError):
            plan.left_out[LeftOut.REMOVED_SCHEDULE] += 1
    schedules = []
    total = 0
    for schedule in listed:
        if schedule.is_paused:
            plan.left_out[LeftOut.PAUSED_SCHEDULE] += 1
            continue
        try:
            total += sum(len(times.instants) for span, times in period.by_span(schedule.spans) if span.is_added)
        except CronError as error:
            plan.unreadable[schedule.id] = f"this version cannot read its expression: {error}"
        except ZoneInfoNotFoundError:
            plan.unreadable[schedule.id] = "this machine does not know its time zone; update the package tzdata"
        else:
            schedules.append(schedule)
        _check_size(total, MAX_TIMES, "scheduled times")
    return schedules


def _plan_schedule(
    service: JobService, schedule: SchedulePast, period: _Period, runs: _ScheduleRuns, plan: JobPlan
) -> None:
    successes = set(runs.successes.pop(schedule.id, ()))
    complete_from = service.complete_from()
    fires = cache(partial(service.fires, schedule.id))
    present = period.timetable_of(schedule.spans[0].times)
    planned: set[int] = set()
    for span, (zone, instants) in period.by_span(schedule.spans):
        planned.update(instants)
        if not span.is_added:
            plan.left_out[LeftOut.BEFORE_ADDITION] += len(instants)
            continue
        for instant in instants:
            if not present.first_ms <= instant <= present.last_ms:
                plan.left_out[LeftOut.OUT_OF_BOUNDS] += 1
                continue
            if span.is_paused and instant >= complete_from:
                plan.left_out[LeftOut.DURING_PAUSE] += 1
                continue
            if instant in successes:
                plan.succeeded += 1
                continue
            own = runs.others.pop((schedule.id, instant), [])
            doubt = span.doubt
            # After an outage, the successor of an edited schedule decides about times from before the edit.
            if not own and (span.forbids or schedule.spans[0].forbids):
                reason = _skip_reason(fires(), instant)
                if reason == "Overlap":
                    plan.left_out[LeftOut.SKIPPED_BY_FORBID] += 1
                    continue
                if reason is None and span.forbids and instant >= complete_from:
                    doubt = doubt or Doubt.FORBID
            plan.open_times.append(_open_time(schedule, zone, instant, own, doubt, complete_from))
            _check_size(len(plan.open_times), MAX_OPEN_TIMES, "times without a success")
    zone, instants = period.all_of(schedule.spans[0].times)
    for instant in instants:
        if instant in planned or not _was_active(schedule, instant):
            continue
        # The schedule had other times then, so an edit may have passed this one over.
        if instant in successes:
            plan.succeeded += 1
        elif own := runs.others.pop((schedule.id, instant), []):
            plan.open_times.append(_open_time(schedule, zone, instant, own, None, complete_from))


def _was_active(schedule: SchedulePast, instant: int) -> bool:
    """Whether the schedule had been added at this time, and was not paused."""
    span = next((each for each in reversed(schedule.spans) if each.until >= instant), schedule.spans[0])
    return span.is_added and not span.is_paused


def _skip_reason(fires: Iterable[Row], instant: int) -> str | None:
    skips = (fire for fire in fires if fire["Outcome"] == "Skipped")
    return next((skip["Reason"] for skip in skips if skip["Instant"] <= instant <= skip["Until"]), None)


def _open_time(
    schedule: SchedulePast, zone: tzinfo, instant: int, runs: list[InstantRun], doubt: Doubt | None, complete_from: int
) -> OpenTime:
    # An edit first fires a time that is due. So a run from the edit's own millisecond may have the former input.
    planned = plan_instant(instant, runs, schedule.id, schedule.replaced_at + 1, complete_from)
    if doubt is not None:
        newest = min(runs, key=lambda run: run.age, default=None)
        return OpenTime(schedule, zone, PlannedInstant(instant, PieceOutcome.UNKNOWN, newest), doubt)
    if planned.state is PieceOutcome.UNKNOWN:
        return OpenTime(schedule, zone, planned, Doubt.HISTORY if planned.run is None else Doubt.LOST_OUTCOME)
    ended = sorted(runs) if planned.state is PieceOutcome.MISSED else []  # the newest first
    instead_of = next((run.id for run in ended if not run.is_retry), None)
    return OpenTime(schedule, zone, planned, None, tuple(run.id for run in ended), instead_of)
