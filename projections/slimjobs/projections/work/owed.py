"""Tracks which scheduled times still lack a successful run. Alerts and `slimjobs status` read this.

A schedule *owes* such a time. Take a dump that is scheduled for 02:30:

    02:30  the schedule fires       02:30 is *pending*: a run for it is under way
    02:31  that run fails           02:30 is *unmet*: it lacks a success, and nothing is working on it
    09:00  someone retries the run  02:30 is pending again. Its unmet entry stays until the retry succeeds
    09:01  the retry succeeds       02:30 is *settled*, and forgotten. So are all earlier times of the schedule

A time that is skipped outside a pause is unmet at once. `run_folds` and `schedule_folds` have the rules for each event.

There may be 10,000 schedules, so the times are packed into bytes, and a schedule that owes nothing has no row.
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
from slimjobs.eventlog.utc import HOUR_MS
from slimjobs.projections.runs.packed_table import PackedTable
from slimjobs.projections.schedules.tables import Schedule
from slimjobs.projections.work.outcomes import WORK_LEVEL, Interval, clamped
from slimjobs.projections.work.usual_time import USUAL_TIME_LEVEL

ROW_BYTES: Final = 200
"""The memory that one `Owed` takes when its schedule keeps failing or being skipped."""

DEFERRED_SKIP_LEVEL: Final = 10
"""From this event level on, webhooks are notified of a refused time only when the leader gives it up."""

MIN_BACKLOG_LAG_MS: Final = HOUR_MS
"""A schedule has a backlog only if its runs start at least this long after their scheduled times."""

MIN_CATCH_UP_MS: Final = HOUR_MS
"""A backlog counts as shrinking when its lag falls by this much. Otherwise one quick run would look like progress."""

# A packed entry has the fields of `Pending` or `Unmet`. It begins with the time, in big-endian order, so that sorting
# entries as bytes sorts them by time. The byte after the time is the claim or the cause.
_INSTANT: Final = struct.Struct(">Q")
_PENDING: Final = struct.Struct(">QB10s")
_UNMET: Final = struct.Struct(">QB10sq?")
_NO_RUN: Final = bytes(RUN_ID_BYTES)


class Cause(enum.IntEnum):
    """Why a time is unmet. Snapshots have the numbers, so they must never change."""

    FAILED = 0  # its run has failed for good
    NO_LEADER = 1  # skipped, because the cluster had no leader
    DEADLINE = 2  # skipped, because the schedule's starting deadline had passed
    REFUSED = 3  # skipped, because the run was refused, for example by a full queue
    OVERLAP = 4  # skipped by the policy `Forbid`, because an earlier run was unfinished
    STOPPED = 5  # its run was replaced, or ended by an external caller, before the program started
    INTERRUPTED = 6  # like `STOPPED`, but the program was running


MISSED: Final = frozenset({Cause.NO_LEADER, Cause.DEADLINE, Cause.REFUSED})
"""The causes for which the service could not start a run. `OVERLAP` is not one, since `Forbid` asks for that skip."""

_FAILED: Final = frozenset({Cause.FAILED})
_CAUSES: Final = tuple(Cause)
_GROUP_OF_CAUSE: Final = {each.value: (each is Cause.FAILED, each in MISSED) for each in Cause}
"""Sorts the causes into three groups for `put_unmet`: failed, missed, and all others."""


class Claim(enum.IntEnum):
    """How much a schedule depends on a pending run. Snapshots have the numbers, so they must never change."""

    DUE = 0  # the schedule has fired this run, and needs its success
    REPEAT = 1  # a retry, a make-up, or a run of a dismissed job. A failure makes its time unmet; a stop does not
    SETTLED = 2  # the time is no longer owed, usually after a later success. The entry only tells the run's schedule
    REFUSED = 3  # the leader's make-up of a refused time. Like REPEAT, but the concurrency policy counts the run


class SkipNotification(enum.StrEnum):
    """What became of a notification about a refused time that was not sent at once (see `refusals`)."""

    DEFERRED = "Deferred"  # it is sent if the leader gives the time up
    RELEASED = "Released"  # the leader has given the time up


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
    """When that run ended or was stopped; 0 without a run."""
    is_outdated: bool = False
    """The schedule's input has been edited since that run, so a retry would repeat the old input."""

    def run_to_retry(self, kept_since: int) -> RunId | None:
        """The run to retry for this time, or None if the time needs a new run.

        A retry needs the run from the history, which has only the runs that ended since `kept_since`.
        """
        return None if self.is_outdated or self.ended_at < kept_since else self.run


@added(USUAL_TIME_LEVEL)
class Lag(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """Tells whether a schedule with a backlog is catching up. A run's *lag* is how long after its time it was admitted.

    After successes with lags of 2, 5, 4.5 and 3 hours, `longest_ms` is 5 hours and `shortest_ms` is 3 hours.
    """

    longest_ms: int
    """The longest lag of a success in this backlog."""
    shortest_ms: int
    """The shortest lag since the longest. It is lowered only by at least `MIN_CATCH_UP_MS` at once."""
    shrank_at: int | None = None
    """When `shortest_ms` was last lowered; None if that has not happened since the longest lag."""


@added(WORK_LEVEL)
@added(USUAL_TIME_LEVEL, "lag")
@added(DEFERRED_SKIP_LEVEL, "skip_notification")
class Owed(msgspec.Struct, array_like=True, gc=False):
    """The times that one schedule owes."""

    packed_pending: bytes = b""
    """`Pending` entries, sorted by time."""
    packed_unmet: bytes = b""
    """`Unmet` entries, sorted by time."""
    by_hand: RunId | None = None
    """The last run that someone triggered with the schedule's input while a time was unmet. It may have ended."""
    last_pause: Interval | None = None
    """The schedule's last pause that ended while it owed a time. That period does not make the work late."""
    lag: Lag | None = None
    """None unless the schedule has a backlog."""
    skip_notification: SkipNotification | None = None
    """Belongs to the schedule's last skip. None if its notification was not deferred."""

    def note_lag(self, lag_ms: int, at: int) -> None:
        """Notes the lag of a run that has succeeded at the time `at`."""
        if lag_ms < MIN_BACKLOG_LAG_MS:
            self.lag = None
        elif self.lag is None or lag_ms >= self.lag.longest_ms:
            self.lag = Lag(longest_ms=lag_ms, shortest_ms=lag_ms)
        elif lag_ms <= self.lag.shortest_ms - MIN_CATCH_UP_MS:
            self.lag = Lag(longest_ms=self.lag.longest_ms, shortest_ms=lag_ms, shrank_at=at)

    @property
    def oldest(self) -> int:
        """The earliest time that is pending or unmet."""
        first_pending = self.packed_pending[: _INSTANT.size]
        first_unmet = self.packed_unmet[: _INSTANT.size]
        if first_pending and first_unmet:
            return int.from_bytes(min(first_pending, first_unmet))
        return int.from_bytes(first_pending or first_unmet)

    def has(self, *causes: Cause) -> bool:
        """Whether a time is unmet for one of these causes. It unpacks nothing, so it is much faster than `unmet`."""
        stored_causes = self.packed_unmet[_INSTANT.size :: _UNMET.size]
        return any(map(causes.__contains__, stored_causes))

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
        """The latest time that is unmet because its run has failed."""
        return self.latest(_FAILED)


class OwedTable:
    """The `Owed` row of each schedule that owes a time, and an index from pending runs to their schedules."""

    def __init__(self) -> None:
        self.by_id: dict[ScheduleId, Owed] = {}
        self.edited: dict[ScheduleId, Schedule] = {}
        """Maps the new id of an edited schedule to its former version.

        An entry lasts from `ScheduleRemoved` to the `ScheduleAdded` of the same record, so no snapshot needs it.
        """
        self._schedule_of = PackedTable()

    def schedule_of(self, run: RunId) -> ScheduleId | None:
        """The schedule for which this run is pending."""
        return ScheduleId(self._schedule_of[run]) if run in self._schedule_of else None

    def is_settled(self, run: RunId | None) -> bool:
        """Whether this run is unfinished, but its time is no longer owed (`Claim.SETTLED`)."""
        schedule = None if run is None else self.schedule_of(run)
        if schedule is None:
            return False
        return any(each.run == run and each.claim == Claim.SETTLED for each in self.by_id[schedule].pending())

    def growth(self, schedules: int) -> int:
        """How many more bytes the table would take if each of this many schedules had a row.

        A failure or a skip adds a row, and neither can be refused. So the node sets this memory aside in advance.
        """
        return ROW_BYTES * max(schedules - len(self.by_id), 0)

    def latest_unmet(self, schedule: ScheduleId) -> Unmet | None:
        owed = self.by_id.get(schedule)
        return owed.unmet()[-1] if owed is not None and owed.packed_unmet else None

    def enter(self, schedule: ScheduleId, owed: Owed) -> None:
        """Adds the row of a schedule that has none."""
        self.by_id[schedule] = owed
        for pending in owed.pending():
            self._schedule_of.append(pending.run, schedule)

    def leave(self, schedule: ScheduleId) -> Owed | None:
        """Removes the row of a schedule, and returns it."""
        owed = self.by_id.pop(schedule, None)
        if owed is not None:
            for pending in owed.pending():
                self._schedule_of.take(pending.run)
        return owed

    def add_pending(self, schedule: ScheduleId, pending: Pending) -> None:
        """Adds a run, unless it is pending already."""
        if pending.run in self._schedule_of:
            return
        owed = self.by_id.setdefault(schedule, Owed())
        packed = owed.packed_pending
        offset = _offset_after(packed, pending.instant)
        owed.packed_pending = b"".join((packed[:offset], _PENDING.pack(*pending), packed[offset:]))
        self._schedule_of.append(pending.run, schedule)

    def take_pending(self, run: RunId) -> tuple[ScheduleId, Pending] | None:
        """Removes a run that has ended. Returns its schedule and its time, if it was pending."""
        schedule = self.schedule_of(run)
        if schedule is None:
            return None
        self._schedule_of.take(run)
        owed = self.by_id[schedule]
        packed = owed.packed_pending
        start = _offset_of_run(packed, run)
        owed.packed_pending = packed[:start] + packed[start + _PENDING.size :]
        self._drop_if_empty(schedule)
        return schedule, Pending._make(_PENDING.unpack_from(packed, start))

    def put_unmet(self, schedule: ScheduleId, unmet: Unmet) -> None:
        """Adds an unmet time, or replaces its entry.

        To bound the row, only the first and the last time of each group of causes are kept. If 01:00, 02:00 and 03:00
        fail, 02:00 has no entry. 01:00 tells how late the schedule is, and a success for 03:00 settles all three.
        """
        owed = self.by_id.setdefault(schedule, Owed())
        packed = owed.packed_unmet
        new = _pack_unmet([unmet])
        new_instant = new[: _INSTANT.size]
        known = (packed[start : start + _UNMET.size] for start in range(0, len(packed), _UNMET.size))
        of_other_times = (entry for entry in known if not entry.startswith(new_instant))
        entries = sorted([new, *of_other_times])
        last_by_group = {_GROUP_OF_CAUSE[entry[_INSTANT.size]]: entry for entry in entries}
        first_by_group = {_GROUP_OF_CAUSE[entry[_INSTANT.size]]: entry for entry in reversed(entries)}
        owed.packed_unmet = b"".join(sorted({*first_by_group.values(), *last_by_group.values()}))

    def drop_unmet(self, schedule: ScheduleId, is_settled: Callable[[Unmet], bool]) -> None:
        """Removes the unmet times that the function selects."""
        owed = self.by_id.get(schedule)
        if owed is None:
            return
        owed.packed_unmet = _pack_unmet([each for each in owed.unmet() if not is_settled(each)])
        self._drop_if_empty(schedule)

    def settle(self, schedule: ScheduleId, through: int) -> None:
        """Settles this time and all earlier ones. Their unfinished runs stay pending, with the claim `SETTLED`."""
        owed = self.by_id.get(schedule)
        if owed is None:
            return
        # Overwrite the claim of each of these entries in place, which saves unpacking a long backlog.
        packed = bytearray(owed.packed_pending)
        end = _offset_after(owed.packed_pending, through)
        packed[_INSTANT.size : end : _PENDING.size] = bytes([Claim.SETTLED]) * (end // _PENDING.size)
        owed.packed_pending = bytes(packed)
        self.drop_unmet(schedule, lambda each: each.instant <= through)

    def settle_after(self, schedule: ScheduleId, last: int) -> None:
        """Settles all times after `last`, because an edit has made the schedule end there.

        Say every hour from 01:00 to 05:00 was missed, so that only 01:00 and 05:00 have an entry (see `put_unmet`). If
        `last` is 03:00, then 05:00 is dropped, and 03:00 gets an entry as the last missed time.
        """
        owed = self.by_id.get(schedule)
        if owed is None:
            return
        pending = (each._replace(claim=Claim.SETTLED) if each.instant > last else each for each in owed.pending())
        owed.packed_pending = b"".join(starmap(_PENDING.pack, pending))
        missed = [each for each in owed.unmet() if each.cause in MISSED]
        last_has_entry = any(each.instant == last for each in owed.unmet())
        self.drop_unmet(schedule, lambda each: each.instant > last)
        if missed and missed[0].instant < last < missed[-1].instant and not last_has_entry:
            self.put_unmet(schedule, Unmet(last, missed[0].cause))

    def dismiss(self, schedule: ScheduleId) -> None:
        """Drops all unmet times. The pending runs need no longer succeed, but if one fails, its time is unmet."""
        owed = self.by_id.get(schedule)
        if owed is None:
            return
        pending = (each._replace(claim=Claim.REPEAT) if each.claim == Claim.DUE else each for each in owed.pending())
        owed.packed_pending = b"".join(starmap(_PENDING.pack, pending))
        self.drop_unmet(schedule, lambda _: True)

    def mark_outdated(self, schedule: ScheduleId) -> None:
        """Marks the unmet times as outdated, after an edit has changed the schedule's input."""
        owed = self.by_id[schedule]
        owed.packed_unmet = _pack_unmet([each._replace(is_outdated=True) for each in owed.unmet()])

    def rebase(self, at: int) -> None:
        """Follows a clock reset to `at`. The times after `at` will be due again, so they are not owed yet."""
        for schedule in list(self.by_id):
            owed = self.leave(schedule)
            assert owed is not None
            owed.packed_pending = owed.packed_pending[: _offset_after(owed.packed_pending, at)]
            rows = [each._replace(ended_at=min(each.ended_at, at)) for each in owed.unmet() if each.instant <= at]
            owed.packed_unmet = _pack_unmet(rows)
            owed.last_pause = clamped(owed.last_pause, at)
            owed.lag = None
            self.enter(schedule, owed)
            self._drop_if_empty(schedule)

    def _drop_if_empty(self, schedule: ScheduleId) -> None:
        owed = self.by_id[schedule]
        if not (owed.packed_pending or owed.packed_unmet):
            del self.by_id[schedule]


def _unpack_unmet(instant: int, cause: int, run: RunId, ended_at: int, is_outdated: bool) -> Unmet:
    return Unmet(instant, _CAUSES[cause], None if run == _NO_RUN else run, ended_at, is_outdated)


def _pack_unmet(rows: list[Unmet]) -> bytes:
    return b"".join(
        _UNMET.pack(each.instant, each.cause, each.run or _NO_RUN, each.ended_at, each.is_outdated) for each in rows
    )


def _offset_of_run(packed: bytes, run: RunId) -> int:
    """Where the pending entry of this run begins."""
    id_offset = _PENDING.size - RUN_ID_BYTES  # the id is the entry's last field
    found = packed.index(run)
    while found % _PENDING.size != id_offset:  # the same bytes may also occur across two fields
        found = packed.index(run, found + 1)
    return found - id_offset


def _offset_after(packed: bytes, instant: int) -> int:
    """Where the first pending entry with a later time begins."""
    starts = range(0, len(packed), _PENDING.size)
    return _PENDING.size * bisect_right(starts, instant, key=lambda start: _PENDING.unpack_from(packed, start)[0])
