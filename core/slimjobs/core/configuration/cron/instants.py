"""The instants at which a schedule is due, in a time zone with clock changes.

An expression matches local times (wall-clock times). The instants of a match:

    local time                      instants
    occurs once                     that one
    skipped: clocks go forward      the moment of the change, which all skipped matches share
    occurs twice: clocks go back    the first; both if the hour field has every hour or a step

croniter finds the matching local times, as if there were no clock changes. It gets the numbers that our grammar found.
"""

from __future__ import annotations

import copy
from bisect import bisect_left
from collections.abc import Iterator
from datetime import UTC, date, datetime, time, timedelta
from typing import Final
from zoneinfo import ZoneInfo

lazy from croniter import croniter

from slimjobs.core.configuration.cron import bounds
from slimjobs.core.configuration.cron.grammar import LAST, CalendarDay, CronExpression, CronField
from slimjobs.eventlog.events.levels import EVENT_LEVEL
from slimjobs.eventlog.utc import EPOCH

LAST_SECOND: Final = int(datetime(9000, 1, 1, tzinfo=UTC).timestamp())
"""Nothing is due after this. Python's calendar ends with the year 9999."""

DAY_SECONDS: Final = 86_400

FULL_HOUR_RANGE_LEVEL: Final = 3
"""From this event level on, hours such as `0-23` are due twice when clocks go back, as `*` is."""

_EARLIEST_MS: Final = -(1 << 62)
_LATEST_MS: Final = 1 << 62

# No zone changes its clocks twice within this time.
_STEP_SECONDS: Final = 5 * DAY_SECONDS


class Timetable:
    """When an expression is due in a time zone. Instants are Unix ms, and whole minutes of local time.

    `level` is for audits of old logs: it gives the instants that a cluster at that event level has fired.
    `first_ms` and `last_ms` are its bounds. No time outside them is an instant.
    """

    def __init__(self, expression: CronExpression, zone: str, level: int = EVENT_LEVEL) -> None:
        self.expression = expression
        self.zone = ZoneInfo(zone)
        self._built_croniter: list[croniter] = []  # a list, so that the copies of `between` share it
        self._last_found = 0, 0
        self.first_ms = _EARLIEST_MS
        self.last_ms = _LATEST_MS
        hours = expression.hours
        self._repeats = hours.wildcard or hours.stepped or (len(hours.values) == 24 and level >= FULL_HOUR_RANGE_LEVEL)

    @property
    def _croniter(self) -> croniter:
        if not self._built_croniter:
            self._built_croniter.append(_new_croniter(self.expression))  # slow, and some methods do without it
        return self._built_croniter[0]

    def between(self, not_before: str | None, not_after: str | None) -> Timetable:
        """A timetable with only the instants within these valid `bounds`."""
        if not_before is None and not_after is None:
            return self
        bounded = copy.copy(self)
        if not_before is not None:
            bounded.first_ms = self._start_ms(bounds.start_ms(not_before, self.zone), not_before)
        if not_after is not None:
            bounded.last_ms = self._start_ms(bounds.end_ms(not_after, self.zone) + 1, not_after) - 1
        return bounded

    def _start_ms(self, start_ms: int, bound: str) -> int:
        """Where a day begins, an instant may still be for the day before: see `date_of`."""
        if start_ms >= LAST_SECOND * 1000:
            return LAST_SECOND * 1000
        is_for_day_before = bounds.is_day(bound) and self.date_of(start_ms) < self.date_of(start_ms + 1000)
        return start_ms + 1 if is_for_day_before else start_ms

    def next_after(self, instant_ms: int) -> int | None:
        """The first instant after this one; None if there is none before the end or the year 9000."""
        found_ms = self._next_match(max(instant_ms, self.first_ms - 1))
        return None if found_ms is None or found_ms > self.last_ms else found_ms

    def _next_match(self, instant_ms: int) -> int | None:
        after_ms, found_ms = self._last_found
        if not after_ms <= instant_ms < found_ms:
            found = self._find(instant_ms // 1000)
            if found is None:
                return None
            self._last_found = instant_ms, found * 1000
        return self._last_found[1]

    def _find(self, at: int) -> int | None:
        offset = self._offset(at)
        wall = self._match_after(at + offset)
        while wall is not None:
            due = wall - offset
            change = self._next_change(at, due)
            if change is None:
                if self._is_due(due):
                    return due
                at, wall = due, self._match_after(wall)
                continue
            before, offset = offset, self._offset(change)
            if change + before <= wall < change + offset:
                return change
            # A match at the very moment of a change belongs to the new local time.
            at, wall = change, self._match_after(change + offset - 1)
            # The fifth Monday of February may be 40 years ahead. Clock changes long before it do not matter.
            if wall is not None and wall - _STEP_SECONDS > at + _STEP_SECONDS:
                at = wall - _STEP_SECONDS
                offset = self._offset(at)
        return None

    def latest(self, until_ms: int, first_ms: int) -> int:
        """The last instant up to and including `until_ms`. `first_ms` is a known instant that is not later."""
        until_ms = min(until_ms, self.last_ms)
        following = self.next_after(first_ms)
        if following is None or following > until_ms:
            return first_ms
        end, periods = until_ms // 1000, self._periods(first_ms // 1000, until_ms // 1000)
        while periods:
            start, offset = periods.pop()
            before = periods[-1][1] if periods else offset
            wall = self._match_upto(end + offset)
            while wall is not None and wall - offset >= start:
                if self._is_due(wall - offset):
                    return (wall - offset) * 1000
                wall = self._match_upto(wall - 1)
            if self._count_matches(start + before, start + offset):
                return start * 1000
            end = start - 1
        return first_ms

    def _periods(self, begin: int, end: int) -> list[tuple[int, int]]:
        """The periods without a clock change: the start of each, and how far local time is ahead of UTC in it."""
        periods = [(begin, self._offset(begin))]
        while (change := self._next_change(periods[-1][0], end)) is not None:
            periods.append((change, self._offset(change)))
        return periods

    def count(self, first_ms: int, last_ms: int) -> int:
        """The number of instants from the first to the last, both included. Fast even if they are years apart."""
        if first_ms == last_ms:
            return 1
        first_ms = max(first_ms, -(-self.first_ms // 1000) * 1000)
        last_ms = min(last_ms, self.last_ms)
        if first_ms > last_ms:
            return 0
        at, last = first_ms // 1000 - 1, last_ms // 1000  # the first may be the moment of a clock change
        found, offset = 0, self._offset(at)
        while (change := self._next_change(at, last)) is not None:
            found += self._count_matches(at + offset, change + offset)
            before, offset = offset, self._offset(change)
            first = change + offset
            if offset > before and self._count_matches(change + before, first):
                # All skipped matches fire once, at the change. Count that instant unless it matches anyway.
                found += not self._count_matches(first, first + 60)
            at = change
            if offset < before and not self._repeats:
                found -= self._count_matches(first, min(change + before, last + offset + 1))
        return found + self._count_matches(at + offset, last + offset + 1)

    def has(self, at_ms: int) -> bool:
        """Whether this time is an instant. It is much faster than a search."""
        return at_ms % 1000 == 0 and self.count(at_ms, at_ms + 1) > 0

    def upto(self, after_ms: int, until_ms: int) -> Iterator[int]:
        """The instants after `after_ms` and up to `until_ms`, in order."""
        due = self.next_after(after_ms)
        while due is not None and due <= until_ms:
            yield due
            due = self.next_after(due)

    def bursts(self, first_ms: int, last_ms: int, span_ms: int) -> Iterator[tuple[int, int, int]]:
        """The instants from the first time to the last, both included, in groups that are shorter than `span_ms`.

        It yields the first and last instant of each group, and their number. Like `count`, it visits no single instant.
        """
        begin = -(-max(first_ms, self.first_ms) // 1000)
        end = min(last_ms, self.last_ms, LAST_SECOND * 1000) // 1000 + 1
        if begin >= end:
            return
        periods = self._periods(begin - 2 * DAY_SECONDS, end - 1)  # it may begin among repeated local times
        before = periods[0][1]
        for (change, offset), (next_change, _) in zip(periods, [*periods[1:], (end, 0)], strict=True):
            start = change
            if offset > before and self._count_matches(change + before, change + offset):
                start = change + 1  # the skipped matches share one instant, also with a match at that very moment
                if change >= begin:
                    yield change * 1000, change * 1000, 1
            elif offset < before and not self._repeats:
                start = change + before - offset
            walls = self._bursts_of_matches(max(start, begin) + offset, next_change + offset, -(-span_ms // 1000))
            for first, last, count in walls:
                yield (first - offset) * 1000, (last - offset) * 1000, count
            before = offset

    def _bursts_of_matches(self, begin: int, end: int, span: int) -> Iterator[tuple[int, int, int]]:
        """Like `bursts`, for the local times from `begin` until before `end`, in seconds."""
        for midnight in range(begin - begin % DAY_SECONDS, end, DAY_SECONDS):
            if not matches_day(self.expression, midnight // DAY_SECONDS):
                continue
            number = self._matches_before(max(begin - midnight, 0))
            total = self._matches_before(min(end - midnight, DAY_SECONDS))
            while number < total:
                first = self._second_of_match(number)
                following = min(self._matches_before(first + span), total)
                yield midnight + first, midnight + self._second_of_match(following - 1), following - number
                number = following

    def _second_of_match(self, number: int) -> int:
        """The second of a matching day at which it has this match, counted from 0."""
        hours, minutes = self.expression.hours.values, self.expression.minutes.values
        hour, minute = divmod(number, len(minutes))
        return hours[hour] * 3600 + minutes[minute] * 60

    def instant_on(self, day: date) -> int | None:
        """The first instant that is for this local day. It is much faster than a search."""
        number = (day - EPOCH.date()).days
        if not matches_day(self.expression, number):
            return None
        local = datetime.combine(day, time(self.expression.hours.values[0], self.expression.minutes.values[0]))
        at_ms = self.moment_of(int(local.replace(tzinfo=UTC).timestamp()))
        return at_ms if self.first_ms <= at_ms <= self.last_ms else None

    def moment_of(self, wall: int) -> int:
        """When this local time (in seconds, as if it were UTC) first comes, or when the clocks skip it."""
        at = int(datetime.fromtimestamp(wall, UTC).replace(tzinfo=self.zone).timestamp())
        if at + self._offset(at) != wall:
            at = self._next_change(at - DAY_SECONDS, at) or at
        return at * 1000

    def date_of(self, instant_ms: int) -> str:
        """The local day that an instant is for, such as `2026-03-29`.

        Where clocks jump from 23:00 to midnight, a schedule for 23:30 fires at midnight. Its date is still that of the
        day before. The instant may be an owed one of the schedule's former plan.
        """
        at = instant_ms // 1000
        wall = at + self._offset(at)
        is_moved = self._offset(at - 1) != self._offset(at) and not self._count_matches(wall, wall + 60)
        return datetime.fromtimestamp(wall - 1 if is_moved else wall, UTC).date().isoformat()

    def moved_ms(self, instant_ms: int) -> int:
        """How far the clocks have moved an instant: 30 minutes for 02:30, if they jump from 02:00 to 03:00."""
        at = instant_ms // 1000
        wall = at + self._offset(at)
        if not self._count_matches(at + self._offset(at - 1), wall) or self._count_matches(wall, wall + 60):
            return 0
        return 1000 * (wall - (self._match_upto(wall) or wall))

    def _count_matches(self, begin: int, end: int) -> int:
        """The number of matches in the local times from `begin` until before `end`."""
        if begin >= end:
            return 0
        days = range(begin // DAY_SECONDS, (end - 1) // DAY_SECONDS + 1)
        found = sum(matches_day(self.expression, day) for day in days) * self._matches_before(DAY_SECONDS)
        if matches_day(self.expression, days[0]):
            found -= self._matches_before(begin - days[0] * DAY_SECONDS)
        if matches_day(self.expression, days[-1]):
            found -= self._matches_before(DAY_SECONDS) - self._matches_before(end - days[-1] * DAY_SECONDS)
        return found

    def _matches_before(self, second: int) -> int:
        """The number of matches before this second of a day that matches."""
        hours, minutes = self.expression.hours.values, self.expression.minutes.values
        hour, rest = divmod(second, 3600)
        whole = bisect_left(hours, hour)
        is_on = whole < len(hours) and hours[whole] == hour
        return whole * len(minutes) + (bisect_left(minutes, -(-rest // 60)) if is_on else 0)

    def _is_due(self, due: int) -> bool:
        return self._repeats or not self._local(due).fold

    def _match_after(self, wall: int) -> int | None:
        """The first match after this local time (in seconds, as if it were UTC)."""
        if wall >= LAST_SECOND:
            return None
        self._croniter.set_current(wall, force=True)
        try:
            return int(self._croniter.get_next(float))
        except ValueError:  # croniter has reached the end of its search
            return None

    def _match_upto(self, wall: int) -> int | None:
        """The last match up to and including this local time."""
        self._croniter.set_current(wall + 1, force=True)
        try:
            return int(self._croniter.get_prev(float))
        except ValueError:  # croniter has reached the end of its search
            return None

    def _local(self, at: int) -> datetime:
        return datetime.fromtimestamp(at, self.zone)

    def _offset(self, at: int) -> int:
        """How far local time is ahead of UTC at this instant, in seconds."""
        return _offset_of(self._local(at))

    def _next_change(self, after: int, until: int) -> int | None:
        """The first clock change after `after` and up to `until`."""
        offset = self._offset(after)
        while after < until:
            end = min(after + _STEP_SECONDS, until)
            if self._offset(end) != offset:
                return self._bisect_change(after, end, offset)
            after = end
        return None

    def _bisect_change(self, same: int, other: int, offset: int) -> int:
        while other - same > 1:
            middle = (same + other) // 2
            if self._offset(middle) == offset:
                same = middle
            else:
                other = middle
        return other


def utc_offset_at(zone: str, at_ms: int) -> int:
    """How far the zone's local time is ahead of UTC at this time, in seconds."""
    return _offset_of(datetime.fromtimestamp(at_ms // 1000, ZoneInfo(zone)))


def _offset_of(local: datetime) -> int:
    offset = local.utcoffset()
    assert offset is not None
    return int(offset.total_seconds())


def _new_croniter(expression: CronExpression) -> croniter:
    return croniter(_croniter_expression(expression), 0)


def _croniter_expression(expression: CronExpression) -> str:
    """The expression as croniter understands it.

    croniter treats a day field that lists all days as `*`, and then requires both day fields to match. If a match of
    either field is enough, such a list means every day, so both fields are written as `*`.
    """
    either = expression.either_day and any(
        len(field.values) == size for field, size in ((expression.days, 31), (expression.weekdays, 7))
    )
    days, weekdays = ("*", "*") if either else (_list(expression.days), _list(expression.weekdays))
    if isinstance(expression.days, CalendarDay):
        days = "L"
    elif isinstance(expression.weekdays, CalendarDay):
        ordinal = expression.weekdays.ordinal
        weekdays = f"L{weekdays}" if ordinal == LAST else f"{weekdays}#{ordinal}"
    return " ".join((_list(expression.minutes), _list(expression.hours), days, _list(expression.months), weekdays))


def _list(field: CronField) -> str:
    return "*" if field.wildcard else ",".join(map(str, field.values))


def matches_day(expression: CronExpression, day: int) -> bool:
    """Whether the expression matches any time of this day, counted from 1 January 1970."""
    moment = datetime.fromtimestamp(day * DAY_SECONDS, UTC)
    on_day, on_weekday = moment.day in expression.days.values, moment.isoweekday() % 7 in expression.weekdays.values
    on = (on_day or on_weekday) if expression.either_day else (on_day and on_weekday)
    if on and (calendar_day := expression.calendar_day) is not None:
        if calendar_day.ordinal == LAST:
            on = (moment + timedelta(days=1 if calendar_day is expression.days else 7)).month != moment.month
        else:
            on = (moment.day + 6) // 7 == calendar_day.ordinal
    return on and moment.month in expression.months.values
