"""Recognizes a *double*: a schedule with the same job, caller, times, input and concurrency key as another."""

from __future__ import annotations

import zlib
from array import array
from bisect import bisect_left, bisect_right
from typing import Final

from slimjobs.eventlog.events.definitions import Definition, Overrides
from slimjobs.eventlog.events.levels import encode
from slimjobs.eventlog.events.schedules import Plan, ScheduleId
from slimjobs.projections.schedules.inputs import effective_input

_NO_DEFAULTS: Final = Definition()
_INPUT_MASK: Final = 0xFFFFF000
"""These bits of a checksum depend only on the job and the input, so schedules with one input are neighbours."""
_REST_MASK: Final = 0x00000FFF


def is_double(one: Plan, other: Plan) -> bool:
    """Whether two plans have the same times, input and concurrency key."""
    return _times_and_input(one) == _times_and_input(other)


def _times_and_input(plan: Plan) -> tuple[object, ...]:
    key = plan.overrides.concurrency_key  # it may be all that tells two customers apart
    return *plan.timing, effective_input(plan.overrides, _NO_DEFAULTS), key


class DoubleIndex:
    """The schedules, sorted by a checksum. It spares a new schedule the comparison with thousands of others.

    Each takes twelve bytes, far less than in a dictionary.
    """

    def __init__(self) -> None:
        self._checksums = array("I")
        self._schedules: list[ScheduleId] = []

    def add(self, schedule: ScheduleId, job: str, added_by: str, plan: Plan) -> None:
        checksum = _checksum(job, added_by, plan)
        position = bisect_right(self._checksums, checksum)
        self._checksums.insert(position, checksum)
        self._schedules.insert(position, schedule)

    def remove(self, schedule: ScheduleId, job: str, added_by: str, plan: Plan) -> None:
        position = self._schedules.index(schedule, bisect_left(self._checksums, _checksum(job, added_by, plan)))
        del self._checksums[position], self._schedules[position]

    def candidates(self, job: str, added_by: str, plan: Plan) -> list[ScheduleId]:
        """All such schedules, and rarely another one."""
        checksum = _checksum(job, added_by, plan)
        return self._schedules[bisect_left(self._checksums, checksum) : bisect_right(self._checksums, checksum)]

    def with_input(self, job: str, overrides: Overrides) -> list[ScheduleId]:
        """The job's schedules with this input, and rarely another one."""
        first = _input_checksum(job, overrides)
        return self._schedules[bisect_left(self._checksums, first) : bisect_right(self._checksums, first | _REST_MASK)]


def _checksum(job: str, added_by: str, plan: Plan) -> int:
    rest = zlib.crc32(encode((added_by, *plan.timing, plan.overrides.concurrency_key)))
    return _input_checksum(job, plan.overrides) | rest & _REST_MASK


def _input_checksum(job: str, overrides: Overrides) -> int:
    return zlib.crc32(encode((job, effective_input(overrides, _NO_DEFAULTS)))) & _INPUT_MASK
