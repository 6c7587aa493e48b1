"""The audit of schedules: every expected instant, and what happened to it according to the log.

The expected instants come from the calendar alone, and the actual ones from events. Of what was computed at run time,
only the begin and end of each schedule are used.
"""

from __future__ import annotations

import enum
from collections.abc import Callable, Collection, Iterator
from typing import Final

import msgspec

from slimjobs.core.audit.fires import FireTable
from slimjobs.core.configuration.cron import Timetable
from slimjobs.eventlog.events.cluster import ClockReset
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.record import Record
from slimjobs.eventlog.events.runs import RunEnqueued, RunId
from slimjobs.eventlog.events.schedules import (
    Plan,
    ScheduleAdded,
    ScheduleFired,
    ScheduleId,
    SchedulePaused,
    ScheduleRemoved,
    ScheduleResumed,
    ScheduleSkipped,
)
from slimjobs.projections.schedules.tables import LATE_MS, NEVER, Schedules

MAX_FIRES_PER_PASS: Final = 100_000
"""How many fires are kept from one reading of the log: 2.6 MB."""

_SPAN_WEIGHT: Final = 8
"""A span of skipped instants takes as much memory as this many fires."""

_NO_OVERRIDES: Final = Overrides()


class InstantOutcome(enum.StrEnum):
    """What happened to an expected instant."""

    FIRED = "Fired"
    LATE = "Late"
    SKIPPED = "Skipped"
    UNACCOUNTED = "Unaccounted"
    TWICE = "Twice"


class AuditLine(msgspec.Struct, frozen=True):
    """One instant, or `count` instants up to `until` that were skipped together. `run` is empty unless it fired.

    `partial`: it is from a record without a state, so it was not compared with the calendar.
    """

    schedule: ScheduleId
    job: str
    instant: int
    until: int
    count: int
    verdict: InstantOutcome
    late_ms: int = 0
    reason: str = ""
    detail: str = ""
    run: RunId = RunId(b"")
    partial: bool = False


class _Span(msgspec.Struct, frozen=True):
    first: int
    last: int
    reason: str
    detail: str


class _Lifetime(msgspec.Struct):
    """A schedule from when it came into force (or the log begins) to its end (-1: it still is).

    `weight` counts its fires and skips. `fired` is None if they are not kept.
    """

    number: int
    schedule: ScheduleId
    job: str
    plan: Plan
    begin: int
    end: int = NEVER
    paused_since: int = NEVER
    weight: int = 0
    fired: FireTable | None = None
    skipped: list[_Span] = []

    def rebase(self, at: int) -> None:
        """Follow a clock reset to this time. Later instants are to be accounted for again."""
        self.begin, self.end, self.paused_since = min(self.begin, at), min(self.end, at), min(self.paused_since, at)
        if self.fired is not None:
            self.fired.drop_after(at)
        kept = (span for span in self.skipped if span.first <= at)
        self.skipped = [msgspec.structs.replace(span, last=min(span.last, at)) for span in kept]


class ScheduleAudit:
    """Reads records in order, then gives the result. `begun`: the schedules in force where the log begins.

    The result is ordered by schedule and the log by time, so a long log must be read several times to keep memory
    bounded. The first audit then has only `parts`, and an audit of the same records with each `part` has its lines.
    """

    def __init__(self, begun: Schedules, part: Collection[int] | None = None, limit: int = MAX_FIRES_PER_PASS) -> None:
        self.at = max(begun.snapshot_at, 0)
        self._part, self._limit, self._weight = part, limit, 0
        self._lives: dict[ScheduleId, _Lifetime] = {}
        self._over: list[_Lifetime] = []
        for each in begun.by_id.values():
            began = each.next_due if each.next_due != NEVER else max(each.added_at, self.at)
            self._begin(each.schedule, each.job, each.plan, began - 1, each.paused_since)

    def _begin(self, schedule: ScheduleId, job: str, plan: Plan, begin: int, paused_since: int) -> None:
        number, plan = len(self._over) + len(self._lives), msgspec.structs.replace(plan, overrides=_NO_OVERRIDES)
        fired = FireTable() if self._part is None or number in self._part else None
        self._lives[schedule] = _Lifetime(number, schedule, job, plan, begin, paused_since=paused_since, fired=fired)

    def _count(self, schedule: ScheduleId, weight: int) -> _Lifetime:
        """Count a fire or a skip. Above the limit, the first audit forgets them all."""
        life = self._lives[schedule]
        life.weight += weight
        self._weight += weight
        if self._part is None and self._weight > self._limit:
            self._part = ()
            for each in (*self._over, *self._lives.values()):
                each.fired, each.skipped = None, []
        return life

    def parts(self, job: str | None) -> list[set[int]]:
        """The parts for further readings, in the order of their lines; none if this audit has all lines itself."""
        parts: list[set[int]] = []
        weight = 0
        for life in (*self._over, *self._lives.values()):
            if life.fired is None and job in (None, life.job):
                if not parts or weight + life.weight > self._limit:
                    parts.append(set())
                    weight = 0
                parts[-1].add(life.number)
                weight += life.weight
        return parts

    def read(self, record: Record) -> None:
        """Take in a record."""
        self.at = record.at
        for event in record.events:
            match event:
                case ScheduleAdded(schedule, job, _, plan, next_due):
                    self._end(schedule, record.at)
                    # A schedule from a backup may have past instants that are still to be accounted for.
                    begin = record.at if next_due == NEVER else min(record.at, next_due - 1)
                    self._begin(schedule, job, plan, begin, event.paused_since)
                case ScheduleRemoved(schedule):
                    self._end(schedule, record.at)
                case SchedulePaused(schedule):
                    self._lives[schedule].paused_since = record.at
                case ScheduleResumed(schedule):
                    self._lives[schedule].paused_since = NEVER
                case ScheduleFired(schedule, instant, run):
                    if (fired := self._count(schedule, 1).fired) is not None:
                        fired.add(instant, record.at, run)
                case ScheduleSkipped(schedule, first, last, _, reason, _, detail):
                    if (life := self._count(schedule, _SPAN_WEIGHT)).fired is not None:
                        life.skipped.append(_Span(first, last, str(reason), detail))
                case ClockReset(to_ms=at):
                    for life in (*self._over, *self._lives.values()):
                        life.rebase(at)

    def _end(self, schedule: ScheduleId, at: int) -> None:
        if (life := self._lives.pop(schedule, None)) is not None:
            life.end = at
            self._over.append(life)

    def time_zones(self) -> set[str]:
        """The time zones that are needed to compute the instants."""
        return {life.plan.time_zone for life in (*self._over, *self._lives.values())}

    def lines(self, from_ms: int, to_ms: int, calendar: Callable[[Plan], Timetable]) -> Iterator[AuditLine]:
        """What happened to every instant of this period, schedule by schedule, up to the end of the log."""
        for life in (*self._over, *self._lives.values()):
            if life.fired is not None:
                first, last = max(from_ms, life.begin + 1), min(to_ms, self.at)
                yield from _lines(life, life.fired, first, last, calendar(life.plan))

    def first_due_after_log(
        self, from_ms: int, to_ms: int, job: str | None, calendar: Callable[[Plan], Timetable]
    ) -> int | None:
        """The first instant of this period after the last record, which so has no outcome; None if there is none."""
        lives = (life for life in self._lives.values() if life.paused_since == NEVER and job in (None, life.job))
        firsts = (next(iter(calendar(life.plan).upto(max(from_ms - 1, self.at), to_ms)), None) for life in lives)
        return min((first for first in firsts if first is not None), default=None)


def partial_lines(record: Record) -> Iterator[AuditLine]:
    """The fires and skips in a record for which the schedules in force are unknown."""
    jobs = {event.run: event.job for event in record.events if isinstance(event, RunEnqueued)}
    for event in record.events:
        if isinstance(event, ScheduleFired):
            late_ms = max(record.at - event.instant, 0)
            verdict = InstantOutcome.LATE if late_ms > LATE_MS else InstantOutcome.FIRED
            job, span = jobs.get(event.run, ""), (event.instant, event.instant, 1)
            yield AuditLine(event.schedule, job, *span, verdict, late_ms, run=event.run, partial=True)
        elif isinstance(event, ScheduleSkipped):
            span = event.first, event.last, event.count
            yield AuditLine(
                event.schedule,
                event.job,
                *span,
                InstantOutcome.SKIPPED,
                0,
                str(event.reason),
                event.detail,
                partial=True,
            )


def _lines(life: _Lifetime, fired: FireTable, from_ms: int, to_ms: int, timetable: Timetable) -> Iterator[AuditLine]:
    # The record that ends a schedule takes a moment to be written. An instant in that moment may or may not be
    # accounted for.
    last_sure = to_ms if life.end == NEVER else min(to_ms, life.end - LATE_MS)
    spans = iter(life.skipped)
    span = next(spans, None)
    skipped: AuditLine | None = None
    for instant in timetable.upto(from_ms - 1, to_ms if life.end == NEVER else min(to_ms, life.end)):
        fires = fired.of(instant)
        if skipped is not None and span is not None and (fires or span.last < instant):
            yield skipped
            skipped = None
        while span is not None and span.last < instant:
            span = next(spans, None)
        if skipped is not None:
            skipped = msgspec.structs.replace(skipped, until=instant, count=skipped.count + 1)
        elif span is not None and span.first <= instant and not fires:
            skipped = AuditLine(
                life.schedule, life.job, instant, instant, 1, InstantOutcome.SKIPPED, 0, span.reason, span.detail
            )
        elif (line := _judged(life, instant, fires)).verdict is not InstantOutcome.UNACCOUNTED or instant <= last_sure:
            yield line
    if skipped is not None:
        yield skipped


def _judged(life: _Lifetime, instant: int, fires: list[tuple[int, RunId]]) -> AuditLine:
    if not fires and life.paused_since != NEVER and instant >= life.paused_since:
        return AuditLine(life.schedule, life.job, instant, instant, 1, InstantOutcome.SKIPPED, reason="Paused")
    if not fires:
        return AuditLine(life.schedule, life.job, instant, instant, 1, InstantOutcome.UNACCOUNTED)
    at, run = fires[0]
    late_ms = max(at - instant, 0)
    verdict = InstantOutcome.LATE if late_ms > LATE_MS else InstantOutcome.FIRED
    if len(fires) > 1:
        verdict = InstantOutcome.TWICE
    return AuditLine(life.schedule, life.job, instant, instant, 1, verdict, late_ms, run=run)
