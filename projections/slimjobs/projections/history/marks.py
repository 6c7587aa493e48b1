"""Turns a job's runs and scheduled times into the few marks of its lane in the dashboard's overview.

Marks of one kind merge into a *band* if less than a sixtieth of the time axis lies between them. On an axis of 30
hours, a job that runs every minute and has failed once has three marks:

    Succeeded   a band of 1,439 runs, from yesterday until now
    Failed      the one run, since kinds never merge with each other
    Coming      a band of 360 times

The axis is cut into sixty *slices*. Whatever ends in one slice is close enough to merge. So a source may add up each
slice by itself, and a lane never holds more than one mark for each kind and slice. Skipped times that were
made up count as a kind of their own, and so do marks with a late success. But a made-up time never covers one that
had no run: if one of four customers has got the run for 02:00, the lane has one mark for all four.
"""

from __future__ import annotations

import enum
from collections.abc import Iterable
from typing import Final, NamedTuple

import msgspec

SLICES: Final = 60
MAX_MARKS: Final = 80


class MarkKind(enum.StrEnum):
    """What a mark stands for. `Cancelled` includes runs that were deleted before their end."""

    SUCCEEDED = "Succeeded"
    FAILED = "Failed"
    CANCELLED = "Cancelled"
    RUNNING = "Running"
    SKIPPED = "Skipped"
    COMING = "Coming"
    DEADLINE = "Deadline"


class Mark(msgspec.Struct, frozen=True, rename="pascal", omit_defaults=True, gc=False):
    """A run or a scheduled time, or a band of `Count` of them. `Id` is the run or the schedule. A band has none.

    A run lasts from its start to its end, or until now, and may reach beyond the axis. If it never started, both times
    are its end. `MadeUp` counts the skipped times that have since got a successful run of their own.
    `Late` counts the runs that have succeeded after their deadline. A `Deadline` has no `Id`, and a rough `Count`.

    Dense lanes are approximate, but no failed run is left out. A band of successes may begin too late if they overlap.
    A job with thousands of failed or cancelled runs may have its runs by whole hours, without ids or `Late`. If a job's
    schedules have over 100 different timings, or thousands of skips, bands of their times may be too short and count
    too few.
    """

    kind: MarkKind
    from_ms: int = msgspec.field(name="From")
    to_ms: int = msgspec.field(name="To")
    count: int
    id: str = ""
    made_up: int = 0
    late: int = 0

    @property
    def stands_apart(self) -> bool:
        """Such marks merge only with each other, so that a lane shows which times were made up, or done late."""
        return self.made_up == self.count or self.late > 0


class Axis(NamedTuple):
    """The period of the lanes, without `to_ms` itself, and the present time (Unix ms)."""

    from_ms: int
    to_ms: int
    now_ms: int

    @property
    def slice_ms(self) -> int:
        return -((self.from_ms - self.to_ms) // SLICES)

    def slice_of(self, at_ms: int) -> int:
        """The number of a time's slice. Times after the axis share one."""
        return SLICES if at_ms >= self.to_ms else (at_ms - self.from_ms) // self.slice_ms


class LaneBuilder:
    """Collects the marks of one job, in any order."""

    def __init__(self, axis: Axis) -> None:
        self._axis = axis
        self._marks: dict[tuple[MarkKind, bool, int], Mark] = {}

    def add(self, mark: Mark) -> None:
        """Add a mark, unless it is outside the axis."""
        if mark.to_ms < self._axis.from_ms or mark.from_ms >= self._axis.to_ms:
            return
        key = mark.kind, mark.stands_apart, self._axis.slice_of(mark.to_ms)
        known = self._marks.get(key)
        self._marks[key] = mark if known is None else _band(known, mark)

    def count_in(self, kind: MarkKind, slice_number: int) -> int:
        """How many runs of this kind have ended in a slice."""
        mark = self._marks.get((kind, False, slice_number))
        return 0 if mark is None else mark.count

    def marks(self) -> list[Mark]:
        """The merged marks."""
        return lane_of(self._axis, self._marks.values())


def deadline_marks(axis: Axis, deadlines: Iterable[int]) -> list[Mark]:
    """The marks of those deadlines that lie on the axis. One deadline from each slice is enough for a band."""
    lane = LaneBuilder(axis)
    for at in set(deadlines):
        lane.add(Mark(MarkKind.DEADLINE, at, at, 1))
    return _merged(lane.marks(), 2 * axis.slice_ms)


def lane_of(axis: Axis, marks: Iterable[Mark]) -> list[Mark]:
    """Merge marks, and sort them by their start. The distance doubles until at most `MAX_MARKS` are left."""
    distance_ms = axis.slice_ms
    lane = _merged(marks, distance_ms)
    while len(lane) > MAX_MARKS:
        distance_ms *= 2
        lane = _merged(lane, distance_ms)
    skips = _without_covering((mark for mark in lane if mark.kind is MarkKind.SKIPPED), axis.slice_ms)
    others = [mark for mark in lane if mark.kind is not MarkKind.SKIPPED]
    return sorted(skips + others, key=lambda mark: (mark.from_ms, mark.kind))


def _without_covering(skips: Iterable[Mark], distance_ms: int) -> list[Mark]:
    """Merge the marks that overlap, or of which one reaches less than this distance beyond the other."""
    merged: list[Mark] = []
    for mark in sorted(skips, key=lambda mark: mark.from_ms):
        if merged and not _are_both_visible(merged[-1], mark, distance_ms):
            merged[-1] = _band(merged[-1], mark)
        else:
            merged.append(mark)
    return merged


def _are_both_visible(earlier: Mark, later: Mark, distance_ms: int) -> bool:
    shift_ms = min(later.from_ms - earlier.from_ms, later.to_ms - earlier.to_ms)
    return earlier.to_ms < later.from_ms and shift_ms >= distance_ms


def _merged(marks: Iterable[Mark], distance_ms: int) -> list[Mark]:
    merged: list[Mark] = []
    for mark in sorted(marks, key=lambda mark: (mark.kind, mark.stands_apart, mark.from_ms)):
        is_alike = merged and merged[-1].kind is mark.kind and merged[-1].stands_apart == mark.stands_apart
        if is_alike and mark.from_ms - merged[-1].to_ms < distance_ms:
            merged[-1] = _band(merged[-1], mark)
        else:
            merged.append(mark)
    return merged


def _band(one: Mark, other: Mark) -> Mark:
    from_ms = min(one.from_ms, other.from_ms)
    to_ms = max(one.to_ms, other.to_ms)
    made_up = one.made_up + other.made_up
    return Mark(one.kind, from_ms, to_ms, one.count + other.count, made_up=made_up, late=one.late + other.late)
