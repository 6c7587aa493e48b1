"""Chooses which waiting times the leader tries to make up next, so that a turn tries only a few.

Take 10,000 reports that were refused at 09:00. Each is tried once, and then waits for whatever could help it:

    the queue was full       it stays in its job's list. Only the first of a list is tried, at most once a second
    its input is invalid     it is forgotten, until its schedule or a definition changes
    a run blocks it          it is forgotten, until that run ends. But it stays if no other run could start either
    the leader is too new    it is forgotten, until all schedules are searched again

A list is sorted by each schedule's oldest waiting time. A schedule gets one run, and then moves back to the place of
its next time. So Monday's total of 23:50 comes after all of Monday's collections, and before Tuesday's.

The lists only hold candidates. The state decides which times wait, so a new leader finds them all again.
"""

from __future__ import annotations

import enum
from array import array
from bisect import bisect_left, bisect_right
from collections import deque
from collections.abc import Callable, Iterable
from typing import Final

from slimjobs.core.decide.schedules.waiting import expiry, first_listed, give_up_expired, may_wait
from slimjobs.eventlog.events.schedules import MakeUpGivenUp, ScheduleId
from slimjobs.projections.schedules.tables import Schedule
from slimjobs.projections.state import DEFAULT_DEFINITION, State
from slimjobs.projections.work.owed import SURE_ENTRIES

TRIES_PER_TURN: Final = 8
RETRY_INTERVAL_MS: Final = 1000


class TryResult(enum.Enum):
    """What came of trying to make up a schedule's time."""

    DONE = enum.auto()  # it has its run, or does not wait, or waits for `Schedules.changed` or the next search
    MORE = enum.auto()  # it has its run, and a further time of the schedule waits
    LATER = enum.auto()  # it stays the first of its job, and waits for a change in the queue
    NO_ROOM = enum.auto()  # it stays the first of its job, and waits for memory or disk space
    TOO_LARGE = enum.auto()  # its run does not fit into the queue. A smaller one may, so it goes behind the others


class _Candidates:
    """Schedules, sorted by a time and then by id. For 10,000, a heap of pairs would take a megabyte more."""

    def __init__(self) -> None:
        self.times = array("q")
        self.ids: list[ScheduleId] = []

    def add(self, time: int, schedule: ScheduleId) -> None:
        end = bisect_right(self.times, time)
        place = bisect_left(self.ids, schedule, bisect_left(self.times, time), end)
        if place == end or self.ids[place] != schedule:
            self.times.insert(place, time)
            self.ids.insert(place, schedule)

    def drop_first(self) -> None:
        del self.times[0], self.ids[0]


class WaitingTimes:
    """The schedules with a time that may wait for its run, on the leader."""

    def __init__(self) -> None:
        self._by_definition: dict[str, _Candidates] = {}
        self._to_try: deque[str] = deque()  # the definitions whose lists are not waiting for room
        self._searched_rules: tuple[int, ...] = ()  # the `_rules_version` when all schedules were last searched
        self._retried_at = 0
        self._tried_queue: tuple[int, ...] | None = None
        """The `_queue_version` at the last retry. The next retry waits until it changes, unless this is None."""
        self._next_expiry: int | None = None
        """No schedule has an `expiry` before this. None if none has one."""
        self._next_search: int | None = None
        """When all schedules must be searched again, although no rule has changed."""

    def on_elected(self) -> None:
        self._searched_rules = ()

    def search_again_at(self, at: int) -> None:
        """Find the forgotten schedules again at this time (Unix ms)."""
        self._next_search = at

    def next_try_ms(self, state: State) -> int | None:
        """When `try_some` or `expired` has something to do (Unix ms). That may be in the past."""
        self._collect(state)
        if self._to_try:
            return 0
        times = (self._retry_ms(state), self._next_expiry, self._next_search)
        return min((each for each in times if each is not None), default=None)

    def expired(self, state: State, at: int, limit: int) -> list[MakeUpGivenUp]:
        """The events for up to `limit` schedules whose `expiry` has come. It repeats any that are not logged.

        A schedule with a long list of times counts as several.
        """
        self._collect(state)
        events: list[MakeUpGivenUp] = []
        if self._next_expiry is None or at < self._next_expiry:
            return events
        self._next_expiry = None
        cost = 0
        for schedule in state.schedules.by_id.values():
            expires_at = expiry(state, schedule)
            if expires_at is not None and expires_at <= at:
                events += give_up_expired(state, schedule, at)
                cost += 1 + state.owed.by_id[schedule.schedule].entry_count // SURE_ENTRIES
            else:
                self._note_expiry(expires_at)
            if events and cost >= limit:
                break
        if events:
            self._next_expiry = at  # more may have expired, or the disk may be too full for these events
        return events

    def _note_expiry(self, expires_at: int | None) -> None:
        if expires_at is not None and (self._next_expiry is None or expires_at < self._next_expiry):
            self._next_expiry = expires_at

    def try_some(self, state: State, at: int, try_one: Callable[[Schedule], TryResult]) -> None:
        """Try at most `TRIES_PER_TURN` schedules. The definitions take turns."""
        self._collect(state)
        if self._next_search is not None and self._next_search <= at:
            self._search(state)
        retry_ms = self._retry_ms(state)
        if retry_ms is not None and retry_ms <= at and not self._to_try:
            self._to_try.extend(self._by_definition)
            self._retried_at = at
            self._tried_queue = _queue_version(state)
        for _ in range(TRIES_PER_TURN):
            if not self._to_try:
                return
            self._try_first(state, self._to_try.popleft(), at, try_one)

    def _try_first(self, state: State, definition: str, at: int, try_one: Callable[[Schedule], TryResult]) -> None:
        candidates = self._by_definition[definition]
        first = candidates.ids[0]
        schedule = state.schedules.by_id.get(first)
        if schedule is None:
            result = TryResult.DONE
        elif _oldest_time(state, schedule) > candidates.times[0]:
            result = TryResult.MORE  # that time has expired, was dismissed, or got its run in another way
        else:
            result = try_one(schedule)
        if result in (TryResult.NO_ROOM, TryResult.TOO_LARGE):
            self._tried_queue = None
        if result in (TryResult.LATER, TryResult.NO_ROOM):
            return
        candidates.drop_first()
        if result is TryResult.TOO_LARGE:
            candidates.add(at, first)
            return
        if result is TryResult.MORE:
            candidates.add(_oldest_time(state, state.schedules.by_id[first]), first)
        if candidates.ids:
            self._to_try.append(definition)
        else:
            del self._by_definition[definition]

    # Retries are at whole seconds, so that a what-if simulation finds the same times.
    def _retry_ms(self, state: State) -> int | None:
        if not self._by_definition or self._tried_queue == _queue_version(state):
            return None
        return (self._retried_at // RETRY_INTERVAL_MS + 1) * RETRY_INTERVAL_MS

    def _collect(self, state: State) -> None:
        """Add the schedules that have changed. If the rules have changed, search all schedules again."""
        changed, by_id = state.schedules.changed, state.schedules.by_id
        rules = _rules_version(state)
        if rules != self._searched_rules or len(changed) == changed.maxlen:
            self._search(state)
            self._searched_rules = rules
        elif changed:
            self._add(state, (by_id[each] for each in changed if each in by_id))
            # A schedule is added again when its time changes, so a list that waits for long has duplicates.
            if sum(len(each.ids) for each in self._by_definition.values()) > 2 * len(by_id):
                self._search(state)
        changed.clear()

    def _search(self, state: State) -> None:
        self._by_definition.clear()
        self._to_try.clear()
        self._next_search = None
        self._retried_at = 0  # the clock may have been reset
        by_id = state.schedules.by_id
        self._add(state, map(by_id.__getitem__, sorted(by_id)))

    def _add(self, state: State, schedules: Iterable[Schedule]) -> None:
        for schedule in schedules:
            self._note_expiry(expiry(state, schedule))
            if may_wait(state, schedule):
                definition = schedule.job if schedule.job in state.current else DEFAULT_DEFINITION
                if definition not in self._by_definition:
                    self._by_definition[definition] = _Candidates()
                    self._to_try.append(definition)
                self._by_definition[definition].add(_oldest_time(state, schedule), schedule.schedule)


def _oldest_time(state: State, schedule: Schedule) -> int:
    return first_listed(state, schedule) or schedule.blocked_instant or schedule.missed_at


def _rules_version(state: State) -> tuple[int, ...]:
    """It changes whenever a time may begin to wait, or may be accepted, although its schedule is unchanged."""
    return state.level, state.clock.resets, state.next_version, len(state.current), len(state.refused)


# The index would be enough for a leader. A what-if simulation also changes its state between two indices.
def _queue_version(state: State) -> tuple[int, ...]:
    """It changes whenever a queue may have more room."""
    return state.index, state.at, state.next_admission
