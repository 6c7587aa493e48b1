"""Recognizes a *double*: a schedule with the same job, caller, times and input as another one."""

from __future__ import annotations

import zlib
from array import array
from bisect import bisect_left, insort
from typing import Final

from slimjobs.eventlog.events.definitions import Definition
from slimjobs.eventlog.events.levels import encode
from slimjobs.eventlog.events.schedules import Plan
from slimjobs.projections.schedules.inputs import effective_input

_NO_DEFAULTS: Final = Definition()


def is_double(one: Plan, other: Plan) -> bool:
    """Whether two plans have the same times and input."""
    return _times_and_input(one) == _times_and_input(other)


def _times_and_input(plan: Plan) -> tuple[object, ...]:
    return plan.expression, plan.time_zone, effective_input(plan.overrides, _NO_DEFAULTS)


class DoubleIndex:
    """A checksum of four bytes for each schedule. It spares a new schedule the comparison with thousands of others."""

    def __init__(self) -> None:
        self._checksums = array("I")

    def add(self, job: str, added_by: str, plan: Plan) -> None:
        insort(self._checksums, _checksum(job, added_by, plan))

    def remove(self, job: str, added_by: str, plan: Plan) -> None:
        del self._checksums[bisect_left(self._checksums, _checksum(job, added_by, plan))]

    def may_have(self, job: str, added_by: str, plan: Plan) -> bool:
        """False if there certainly is no such schedule."""
        checksum = _checksum(job, added_by, plan)
        position = bisect_left(self._checksums, checksum)
        return checksum in self._checksums[position : position + 1]


def _checksum(job: str, added_by: str, plan: Plan) -> int:
    return zlib.crc32(encode((job, added_by, *_times_and_input(plan))))
