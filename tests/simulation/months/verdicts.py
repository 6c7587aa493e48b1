"""What the judge says about a job."""

from enum import Enum
from typing import NamedTuple

from tests.simulation.months.facts import MINUTE

SLACK = MINUTE
MISSING_KINDS = ("RunFailed", "ScheduleSkipped")
"""The kinds that a job's one fault for missing work can have."""


class Fault(Enum):
    REQUIRED = "required"
    ALLOWED = "allowed"
    FORBIDDEN = "forbidden"


class Piece(NamedTuple):
    """A piece of work: the first argument of its runs, and its scheduled time."""

    work: str | None
    time: float | None


class Verdict(NamedTuple):
    fault: Fault
    reason: str
    piece: Piece | None = None


class Bounds(NamedTuple):
    lower: float
    upper: float


def fault_verdict(is_sure, reason, piece=None):
    return Verdict(Fault.REQUIRED if is_sure else Fault.ALLOWED, reason, piece)
