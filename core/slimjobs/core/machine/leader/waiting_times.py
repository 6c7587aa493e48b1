"""Chooses which waiting times the leader tries to make up next, so that a turn tries only a few.

Take 10,000 reports that were refused at 09:00. Each is tried once, and then waits for whatever could help it:

    the queue was full       it stays in its job's list. Only the first of a list is tried, at most once a second
    its input is invalid     it is forgotten, until its schedule or a definition changes
    a run blocks it          it is forgotten, until that run ends
    the leader is too new    it is forgotten, until all schedules are searched again

A schedule with several waiting times gets one run, and then goes to the end of its list. So the oldest times of all
schedules come first.

The lists only hold candidates. The state decides which times wait, so a new leader finds them all again.
"""

from __future__ import annotations

import enum
import math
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
    HALF_FULL = enum.auto()  # no refused time of its job is made up now
    NO_ROOM = enum.auto()  # its run does not fit into the queue, the memory or the disk. A smaller one may


class WaitingTimes:
    """The schedules with a time that may wait for its run, on the leader."""

    def __init__(self) -> None:
        self._by_definition: dict[str, list[ScheduleId]] = {}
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
        """Find the forgotten schedules again at this time (Unix ms), rounded up like the time of a retry."""
        self._next_search = math.ceil(at / RETRY_INTERVAL_MS) * RETRY_INTERVAL_MS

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
            self._try_first(state, self._to_try.popleft(), try_one)

    def _try_first(self, state: State, definition: str, try_one: Callable[[Schedule], TryResult]) -> None:
        candidates = self._by_definition[definition]
        schedule = state.schedules.by_id.get(candidates[0])
        result = TryResult.DONE if schedule is None else try_one(schedule)
        if result is TryResult.HALF_FULL:
            return
        first = candidates.pop(0)
        if result is not TryResult.DONE:
            candidates.append(first)
        if result is TryResult.NO_ROOM:
            self._tried_queue = None
        elif candidates:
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
            # A schedule is added each time that it changes, so a list that waits for long has duplicates.
            if sum(map(len, self._by_definition.values())) > 2 * len(by_id):
                self._search(state)
        changed.clear()

    def _search(self, state: State) -> None:
        self._by_definition.clear()
        self._to_try.clear()
        self._next_search = None
        self._retried_at = 0  # the clock may have been reset
        by_id = state.schedules.by_id
        self._add(state, map(by_id.__getitem__, sorted(by_id)))
        for candidates in self._by_definition.values():  # into the order in which they were due
            candidates.sort(key=lambda each: first_listed(state, by_id[each]) or by_id[each].missed_at)

    def _add(self, state: State, schedules: Iterable[Schedule]) -> None:
        for schedule in schedules:
            self._note_expiry(expiry(state, schedule))
            if may_wait(state, schedule):
                definition = schedule.job if schedule.job in state.current else DEFAULT_DEFINITION
                if definition not in self._by_definition:
                    self._by_definition[definition] = []
                    self._to_try.append(definition)
                self._by_definition[definition].append(schedule.schedule)


def _rules_version(state: State) -> tuple[int, ...]:
    """It changes whenever a time may begin to wait, or may be accepted, although its schedule is unchanged."""
    return state.level, state.clock.resets, state.next_version, len(state.current), len(state.refused)


# The index would be enough for a leader. A what-if simulation also changes its state between two indices.
def _queue_version(state: State) -> tuple[int, ...]:
    """It changes whenever a queue may have more room."""
    return state.index, state.at, state.next_admission
