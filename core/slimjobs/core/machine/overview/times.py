"""Finds the skipped and the coming times of a job's schedules, as marks of its lane.

Take a job with a schedule for each of 10,000 customers. Most of them have the same expression and zone, so the times of
each such *timing* are computed once, and counted for all its schedules. Computing 10,000 different timings would take a
second. So beyond `MAX_TIMINGS`, a schedule adds only what the state knows: its next time, and its skipped ranges whole.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Generator, Iterator, Sequence
from operator import attrgetter
from typing import Final, NamedTuple

from slimjobs.core.configuration.cron import Timetable, is_time_zone, parse_cron
from slimjobs.eventlog.events.schedules import ScheduleId, schedule_id_text
from slimjobs.projections.history.marks import Axis, LaneBuilder, Mark, MarkKind
from slimjobs.projections.schedules import ledger
from slimjobs.projections.schedules.tables import NEVER, Schedule
from slimjobs.projections.state import State

MAX_TIMINGS: Final = 100
"""How many timings of one job are computed, for skipped and for coming times each."""

MAX_SKIPS: Final = 10_000
"""After so many rows of a job's ledgers, each further schedule adds only its latest skip."""

SCHEDULES_PER_STEP: Final = 500
SKIPS_PER_STEP: Final = 250
TIMINGS_PER_STEP: Final = 10

_COMING_KEY: Final = attrgetter(
    "next_due", "needs_retiming", "plan.expression", "plan.time_zone", "plan.not_before", "plan.not_after"
)
"""All that the coming times of a schedule depend on."""


class _Timing(NamedTuple):
    """The times of an expression from `first_ms` to `last_ms`. For a skipped range, `instants` is their number."""

    expression: str
    zone: str
    first_ms: int
    last_ms: int
    instants: int = 0
    not_before: str | None = None
    not_after: str | None = None


def _in_steps(state: State, jobs: Sequence[str]) -> Iterator[list[Schedule]]:
    """The schedules of these names, in lists that each take one step. Those that are removed meanwhile are left out."""
    ids = [schedule for job in jobs for schedule in state.schedules.by_job.get(job, ())]
    for start in range(0, len(ids), SCHEDULES_PER_STEP):
        found = map(state.schedules.by_id.get, ids[start : start + SCHEDULES_PER_STEP])
        yield [schedule for schedule in found if schedule is not None]


def next_time(state: State, jobs: Sequence[str]) -> Generator[None, None, int | None]:
    """When the first schedule of these names is due. Paused and ended ones are not."""
    firsts = []
    for schedules in _in_steps(state, jobs):
        due = [each.next_due for each in schedules if each.paused_since == NEVER and each.next_due != NEVER]
        if due:
            firsts.append(min(due))
        if len(schedules) == SCHEDULES_PER_STEP:
            yield
    return min(firsts, default=None)


def marks_of_times(state: State, jobs: Sequence[str], axis: Axis) -> Generator[None, None, list[Mark]]:
    """The marks of the schedules of these names."""
    times = _Times(axis, state.level)
    for schedules in _in_steps(state, jobs):
        times.add_coming(schedules)
        skips_before = times.skips
        for schedule in [each for each in schedules if ledger.has_skips(each.ledger)]:
            times.add_skipped(schedule)
            if times.skips - skips_before >= SKIPS_PER_STEP:
                skips_before = times.skips
                yield
        if len(schedules) == SCHEDULES_PER_STEP:
            yield
    yield from times.compute_timings()
    return times.lane.marks()


class _Times:
    """Collects the times of one job. It first counts the schedules of each timing, and then computes the timings."""

    def __init__(self, axis: Axis, level: int) -> None:
        self.lane = LaneBuilder(axis)
        self._axis = axis
        self._level = level
        self.skips = 0
        self._timings: dict[MarkKind, dict[_Timing, tuple[int, ScheduleId]]] = {
            MarkKind.SKIPPED: {},
            MarkKind.COMING: {},
        }
        """For each timing, how many schedules have it, and one of them."""

    def add_skipped(self, schedule: Schedule) -> None:
        axis, plan = self._axis, schedule.plan
        for first, last, count in ledger.skips(schedule.ledger):
            self.skips += 1
            if first == last:
                self._add(MarkKind.SKIPPED, first, last, count, schedule.schedule)
            elif last >= axis.from_ms and first < axis.to_ms:
                timing = _Timing(plan.expression, plan.time_zone, first, last, count)
                if not self._count_timing(MarkKind.SKIPPED, timing, schedule):
                    self._add_whole_range(timing, 1)
            if self.skips > MAX_SKIPS:
                return

    def add_coming(self, schedules: Sequence[Schedule]) -> None:
        """Equal schedules are counted first, since that is much faster than looking at each."""
        to_ms = self._axis.to_ms
        due = [each for each in schedules if NEVER < each.next_due < to_ms and each.paused_since == NEVER]
        keys = list(map(_COMING_KEY, due))
        examples = dict(zip(keys, due, strict=True))
        only_next = Counter[int]()
        ids = {}
        for key, count in Counter(keys).items():
            schedule = examples[key]
            is_counted = self._count_timing(MarkKind.COMING, self._coming(schedule), schedule, count)
            if not is_counted and not schedule.needs_retiming and is_time_zone(schedule.plan.time_zone):
                only_next[schedule.next_due] += count
                ids[schedule.next_due] = schedule.schedule
        for at, count in only_next.items():
            if at > self._axis.now_ms:
                self._add(MarkKind.COMING, at, at, count, ids[at])

    def _coming(self, schedule: Schedule) -> _Timing:
        axis, plan = self._axis, schedule.plan
        first = max(schedule.next_due, axis.now_ms + 1, axis.from_ms)
        # The next time is within the bounds, so schedules that differ only in their start can share a timing.
        not_before = plan.not_before if schedule.needs_retiming else None
        return _Timing(plan.expression, plan.time_zone, first, axis.to_ms - 1, 0, not_before, plan.not_after)

    def _count_timing(self, kind: MarkKind, timing: _Timing, schedule: Schedule, count: int = 1) -> bool:
        """Note the timing of `count` schedules, to be computed. False if there are too many, or its zone is unknown."""
        timings = self._timings[kind]
        known = timings.get(timing)
        if known is None and (len(timings) == MAX_TIMINGS or not is_time_zone(timing.zone)):
            return False
        timings[timing] = (count if known is None else known[0] + count), schedule.schedule
        return True

    def compute_timings(self) -> Iterator[None]:
        for kind, timings in self._timings.items():
            for number, (timing, (schedules, schedule)) in enumerate(timings.items(), 1):
                self._compute(kind, timing, schedules, schedule)
                if number % TIMINGS_PER_STEP == 0:
                    yield

    def _compute(self, kind: MarkKind, timing: _Timing, schedules: int, schedule: ScheduleId) -> None:
        axis = self._axis
        timetable = Timetable(parse_cron(timing.expression), timing.zone, self._level)
        timetable = timetable.between(timing.not_before, timing.not_after)
        if kind is MarkKind.SKIPPED and not _has_range(timetable, timing):  # the schedule was edited since
            self._add_whole_range(timing, schedules)
            return
        first_ms = max(timing.first_ms, axis.from_ms)
        last_ms = min(timing.last_ms, axis.to_ms - 1)
        for first, last, count in timetable.bursts(first_ms, last_ms, axis.slice_ms):
            self._add(kind, first, last, count * schedules, schedule)

    def _add_whole_range(self, skipped: _Timing, schedules: int) -> None:
        self.lane.add(Mark(MarkKind.SKIPPED, skipped.first_ms, skipped.last_ms, skipped.instants * schedules))

    def _add(self, kind: MarkKind, first: int, last: int, count: int, schedule: ScheduleId) -> None:
        if last >= self._axis.from_ms:
            self.lane.add(Mark(kind, first, last, count, schedule_id_text(schedule) if count == 1 else ""))


def _has_range(timetable: Timetable, skipped: _Timing) -> bool:
    """Whether a skipped range consists of the instants of this timetable."""
    has_ends = all(any(timetable.bursts(end, end, 1)) for end in (skipped.first_ms, skipped.last_ms))
    return has_ends and timetable.count(skipped.first_ms, skipped.last_ms) == skipped.instants
