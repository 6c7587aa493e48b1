"""The due times that each schedule still owes.

    due --fired--> pending --success--> settled, together with all earlier times
     |              |   ^
     |      failure,|   | a retry or
     |      replaced|   | a make-up
     |              v   |
     +--skipped-->  unmet

A pending time has an unfinished run. An unmet one has none, so only a later success settles it. There may be 10,000
schedules, so both lists are packed, and a schedule without such times has no row.
"""

from __future__ import annotations

import enum
import struct
from bisect import bisect_right
from collections.abc import Callable, Iterator
from itertools import starmap
from typing import Final, NamedTuple

import msgspec

from slimjobs.eventlog.events.levels import added
from slimjobs.eventlog.events.runs import RUN_ID_BYTES, RunId
from slimjobs.eventlog.events.schedules import ScheduleId
from slimjobs.projections.runs.packed_table import PackedTable
from slimjobs.projections.schedules.tables import Schedule
from slimjobs.projections.work.outcomes import WORK_LEVEL, Interval, clamped
from slimjobs.projections.work.usual_time import USUAL_TIME_LEVEL

ROW_BYTES: Final = 200
"""The memory that one row takes when its schedule keeps failing or being skipped."""

_HOUR_MS: Final = 3_600_000
_INSTANT: Final = struct.Struct(">Q")  # big-endian, so that packed rows sort by time
_PENDING: Final = struct.Struct(">QB10s")
_UNMET: Final = struct.Struct(">QB10sq?")
_NO_RUN: Final = bytes(RUN_ID_BYTES)


class Cause(enum.IntEnum):
    """Why a time is unmet. Snapshots have the numbers, so they must never change."""

    FAILED = 0
    NO_LEADER = 1
    DEADLINE = 2
    REFUSED = 3
    OVERLAP = 4  # skipped under `Forbid`
    STOPPED = 5  # its run was replaced, or ended by an external caller, before the program started
    INTERRUPTED = 6  # like `STOPPED`, but the program was running


MISSED: Final = frozenset({Cause.NO_LEADER, Cause.DEADLINE, Cause.REFUSED})
_FAILED: Final = frozenset({Cause.FAILED})
_CAUSES: Final = tuple(Cause)
_CLASSES: Final = {each.value: (each is Cause.FAILED, each in MISSED) for each in Cause}


class Claim(enum.IntEnum):
    """What a schedule expects of an unfinished run. Snapshots have the numbers, so they must never change."""

    DUE = 0  # the schedule owes the run's time
    REPEAT = 1  # a retry, a make-up or a dismissed run. If it fails, the time is unmet
    SETTLED = 2  # a later success has done its work. It is kept only to know the run's schedule


class Pending(NamedTuple):
    """A time (Unix ms) with an unfinished run."""

    instant: int
    claim: int
    """A `Claim`."""
    run: RunId


class Unmet(NamedTuple):
    """A time (Unix ms) whose work was not done."""

    instant: int
    cause: Cause
    run: RunId | None = None
    """Its last run; None if it never had one."""
    ended_at: int = 0
    is_outdated: bool = False
    """The schedule's input has been edited since that run, so a retry would repeat the old input."""

    def run_to_retry(self, kept_since: int) -> RunId | None:
        """The run to retry for this time, or None if the time needs a new run.

        `kept_since` is the time from which the history has the runs that ended.
        """
        return None if self.is_outdated or self.ended_at < kept_since else self.run


@added(USUAL_TIME_LEVEL)
class Lag(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """Tells whether a schedule with a backlog is catching up. A run's lag is the time from its instant to its start."""

    longest_ms: int
    """The longest lag of a success in this backlog."""
    shortest_ms: int
    """The shortest since then. It moves in steps of at least an hour, so that one quick run does not count."""
    shrank_at: int | None = None
    """When it last moved."""


@added(WORK_LEVEL)
@added(USUAL_TIME_LEVEL, "lag")
class Owed(msgspec.Struct, array_like=True, gc=False):
    """What one schedule owes. Both lists are sorted by time."""

    packed_pending: bytes = b""
    packed_unmet: bytes = b""
    by_hand: RunId | None = None
    """The last run with the schedule's input that was triggered while a time was unmet."""
    last_pause: Interval | None = None
    lag: Lag | None = None

    def note_lag(self, lag_ms: int, at: int) -> None:
        """Notes the lag of a success."""
        if lag_ms < _HOUR_MS:
            self.lag = None
        elif self.lag is None or lag_ms >= self.lag.longest_ms:
            self.lag = Lag(lag_ms, lag_ms)
        elif lag_ms <= self.lag.shortest_ms - _HOUR_MS:
            self.lag = Lag(self.lag.longest_ms, lag_ms, at)

    @property
    def oldest(self) -> int:
        """The first of its times."""
        pending, unmet = self.packed_pending[: _INSTANT.size], self.packed_unmet[: _INSTANT.size]
        return int.from_bytes(min(pending or unmet, unmet or pending))

    def has(self, *causes: Cause) -> bool:
        """Whether a time is unmet for one of these causes. It is much faster than `unmet`."""
        return any(map(causes.__contains__, self.packed_unmet[_INSTANT.size :: _UNMET.size]))

    def pending(self) -> Iterator[Pending]:
        return map(Pending._make, _PENDING.iter_unpack(self.packed_pending))

    def runs_for(self, instant: int) -> list[RunId]:
        """The unfinished runs of one time, the newest last."""
        packed = self.packed_pending
        rows = packed[_offset_after(packed, instant - 1) : _offset_after(packed, instant)]
        return [run for _, _, run in _PENDING.iter_unpack(rows)]

    def latest_pending(self) -> Pending | None:
        packed = self.packed_pending
        return Pending._make(_PENDING.unpack(packed[-_PENDING.size :])) if packed else None

    def unmet(self) -> list[Unmet]:
        return list(starmap(_unpack_unmet, _UNMET.iter_unpack(self.packed_unmet)))

    def latest(self, causes: frozenset[Cause]) -> Unmet | None:
        """The latest time that is unmet for one of these causes."""
        packed = self.packed_unmet
        for start in range(len(packed) - _UNMET.size, -1, -_UNMET.size):
            if packed[start + _INSTANT.size] in causes:
                return _unpack_unmet(*_UNMET.unpack_from(packed, start))
        return None

    @property
    def failure(self) -> Unmet | None:
        return self.latest(_FAILED)


class OwedTable:
    """The rows by schedule, and an index of their pending runs.

    `edited` maps the new id of an edited schedule to its former version. An entry lasts from `ScheduleRemoved` to the
    `ScheduleAdded` of the same record, so it is empty between records.
    """

    def __init__(self) -> None:
        self.by_id: dict[ScheduleId, Owed] = {}
        self.edited: dict[ScheduleId, Schedule] = {}
        self._schedule_of = PackedTable()

    def schedule_of(self, run: RunId) -> ScheduleId | None:
        """The schedule for which this run is pending."""
        return ScheduleId(self._schedule_of[run]) if run in self._schedule_of else None

    def is_settled(self, run: RunId | None) -> bool:
        """Whether this run is unfinished, but a later success has done its work."""
        schedule = None if run is None else self.schedule_of(run)
        pending = () if schedule is None else self.by_id[schedule].pending()
        return any(each.run == run and each.claim == Claim.SETTLED for each in pending)

    def growth(self, schedules: int) -> int:
        """The bytes by which the table may still grow for this number of schedules.

        Rows are added without a request that could be refused, so this memory is set aside.
        """
        return ROW_BYTES * max(schedules - len(self.by_id), 0)

    def latest_unmet(self, schedule: ScheduleId) -> Unmet | None:
        owed = self.by_id.get(schedule)
        return owed.unmet()[-1] if owed is not None and owed.packed_unmet else None

    def enter(self, schedule: ScheduleId, owed: Owed) -> None:
        """Adds the row of a schedule that has none."""
        self.by_id[schedule] = owed
        for each in owed.pending():
            self._schedule_of.append(each.run, schedule)

    def leave(self, schedule: ScheduleId) -> Owed | None:
        """Removes the row of a schedule, and returns it."""
        owed = self.by_id.pop(schedule, None)
        for each in () if owed is None else owed.pending():
            self._schedule_of.take(each.run)
        return owed

    def add_pending(self, schedule: ScheduleId, pending: Pending) -> None:
        """Adds a run, unless it is pending already."""
        if pending.run not in self._schedule_of:
            owed = self.by_id.setdefault(schedule, Owed())
            packed, at = owed.packed_pending, _offset_after(owed.packed_pending, pending.instant)
            owed.packed_pending = b"".join((packed[:at], _PENDING.pack(*pending), packed[at:]))
            self._schedule_of.append(pending.run, schedule)

    def take_pending(self, run: RunId) -> tuple[ScheduleId, Pending] | None:
        """Removes a run that has ended. Returns its schedule and its time, if it was pending."""
        if (schedule := self.schedule_of(run)) is None:
            return None
        self._schedule_of.take(run)
        owed, run_offset = self.by_id[schedule], _PENDING.size - RUN_ID_BYTES
        packed = owed.packed_pending
        found = packed.index(run)
        while found % _PENDING.size != run_offset:
            found = packed.index(run, found + 1)
        start = found - run_offset
        owed.packed_pending = packed[:start] + packed[start + _PENDING.size :]
        self._drop_if_empty(schedule)
        return schedule, Pending._make(_PENDING.unpack_from(packed, start))

    def put_unmet(self, schedule: ScheduleId, unmet: Unmet) -> None:
        """Adds a time, or replaces what is known of it.

        Of the failed, the missed and the other times, only the first and the last are kept. The first tells how late
        the schedule is, and the success of the last settles all between them.
        """
        owed = self.by_id.setdefault(schedule, Owed())
        packed, new = owed.packed_unmet, _pack_unmet([unmet])
        known = (packed[start : start + _UNMET.size] for start in range(0, len(packed), _UNMET.size))
        rows = sorted([new, *(each for each in known if not each.startswith(new[: _INSTANT.size]))])
        last = {_CLASSES[each[_INSTANT.size]]: each for each in rows}
        first = {_CLASSES[each[_INSTANT.size]]: each for each in reversed(rows)}
        owed.packed_unmet = b"".join(sorted({*first.values(), *last.values()}))

    def drop_unmet(self, schedule: ScheduleId, is_settled: Callable[[Unmet], bool]) -> None:
        """Removes the unmet times that the function selects."""
        if (owed := self.by_id.get(schedule)) is not None:
            owed.packed_unmet = _pack_unmet([each for each in owed.unmet() if not is_settled(each)])
            self._drop_if_empty(schedule)

    def settle(self, schedule: ScheduleId, through: int) -> None:
        """Settles this time and all earlier ones."""
        if (owed := self.by_id.get(schedule)) is not None:
            packed, end = bytearray(owed.packed_pending), _offset_after(owed.packed_pending, through)
            packed[_INSTANT.size : end : _PENDING.size] = bytes([Claim.SETTLED]) * (end // _PENDING.size)
            owed.packed_pending = bytes(packed)
            self.drop_unmet(schedule, lambda each: each.instant <= through)

    def settle_after(self, schedule: ScheduleId, last: int) -> None:
        """Settles all times after this one. If it lies within a range of missed times, it now ends that range."""
        if (owed := self.by_id.get(schedule)) is not None:
            rows = (each._replace(claim=Claim.SETTLED) if each.instant > last else each for each in owed.pending())
            owed.packed_pending = b"".join(starmap(_PENDING.pack, rows))
            missed = [each for each in owed.unmet() if each.cause in MISSED]
            is_known = any(each.instant == last for each in owed.unmet())
            self.drop_unmet(schedule, lambda each: each.instant > last)
            if missed and missed[0].instant < last < missed[-1].instant and not is_known:
                self.put_unmet(schedule, Unmet(last, missed[0].cause))

    def dismiss(self, schedule: ScheduleId) -> None:
        """Settles all times. A run that fails afterwards makes its time unmet again."""
        if (owed := self.by_id.get(schedule)) is not None:
            rows = (each._replace(claim=max(each.claim, Claim.REPEAT)) for each in owed.pending())
            owed.packed_pending = b"".join(starmap(_PENDING.pack, rows))
            self.drop_unmet(schedule, lambda _: True)

    def mark_outdated(self, schedule: ScheduleId) -> None:
        """Marks the unmet times as outdated, after an edit has changed the schedule's input."""
        owed = self.by_id[schedule]
        owed.packed_unmet = _pack_unmet([each._replace(is_outdated=True) for each in owed.unmet()])

    def rebase(self, at: int) -> None:
        """Follows a clock reset. Later times will be due again, so they are not owed yet."""
        for schedule in list(self.by_id):
            owed = self.leave(schedule)
            assert owed is not None
            owed.packed_pending = owed.packed_pending[: _offset_after(owed.packed_pending, at)]
            rows = [each._replace(ended_at=min(each.ended_at, at)) for each in owed.unmet() if each.instant <= at]
            owed.packed_unmet = _pack_unmet(rows)
            owed.last_pause, owed.lag = clamped(owed.last_pause, at), None
            self.enter(schedule, owed)
            self._drop_if_empty(schedule)

    def _drop_if_empty(self, schedule: ScheduleId) -> None:
        owed = self.by_id[schedule]
        if not (owed.packed_pending or owed.packed_unmet):
            del self.by_id[schedule]


def _unpack_unmet(instant: int, cause: int, run: RunId, ended_at: int, is_outdated: bool) -> Unmet:
    return Unmet(instant, _CAUSES[cause], None if run == _NO_RUN else run, ended_at, is_outdated)


def _pack_unmet(rows: list[Unmet]) -> bytes:
    return b"".join(_UNMET.pack(each.instant, each.cause, each.run or _NO_RUN, *each[3:]) for each in rows)


def _offset_after(packed: bytes, instant: int) -> int:
    """Where the pending times after this one begin."""
    starts = range(0, len(packed), _PENDING.size)
    return _PENDING.size * bisect_right(starts, instant, key=lambda start: _PENDING.unpack_from(packed, start)[0])
