"""The input of one comparison of faults, and its result for a single fault. Times are Unix ms; `inf` means never."""

from __future__ import annotations

import enum
from collections.abc import Callable, Mapping
from math import inf
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from slimjobs.core.machine.alerts.sightings import AnyFault, Sighting
from slimjobs.core.machine.stepping import StepBudget
from slimjobs.eventlog.events.faults import ReportedFault
from slimjobs.projections.state import State
from slimjobs.projections.work.missing import Summary

ROW_TEXT_LENGTH: Final = 150
"""How much of a fault's text its row keeps, for the message about its end."""

VISITS_PER_TEXT: Final = 10
"""Judging or describing one fault counts as so many visits (see `stepping`)."""


class Timer(NamedTuple):
    """Since when a fault has been gone, or back. It runs for as long as every comparison returns it."""

    name: str
    since: int


class Comparison(msgspec.Struct, frozen=True):
    """What a comparison reads, beside the sightings."""

    state: State
    now_ms: int
    kept_since: int
    """The history has the runs that ended since then."""
    unreported_before: dict[str, int]
    """The jobs' unreported failures when the comparison began. It reads the sightings in steps."""
    schedule_changes_before: int
    missing: Mapping[str, Summary]
    """The missing work of each job, once the sightings are read."""
    read_again: Callable[[str], Sighting | None]
    """See `MissingSightings`."""
    budget: StepBudget
    is_leader_new: bool
    """A leader that was just elected has yet to hear from the members, so a fault that it does not see may exist."""
    may_end: Callable[[ReportedFault], bool]
    """Whether an open fault that is gone may be reported as ended."""
    timers: Mapping[str, int]
    """Those that the previous comparison has returned. A new leader has none."""

    def timer(self, name: str) -> Timer:
        return Timer(name, self.timers.get(name, self.now_ms))

    def after(self, since: int, length_ms: int) -> int:
        """When a wait is over. One that begins far in the future is over now: another leader's clock was ahead."""
        return self.now_ms if since - self.now_ms >= length_ms else since + length_ms

    def unabridged[F: AnyFault](self, fault: F) -> F | Sighting | None:
        """None if the fault was abridged, and has gone since."""
        return self.read_again(fault.job) if isinstance(fault, Sighting) and fault.is_abridged else fault

    def began_at(self, key: str) -> int:
        """The time in a fault's id. A fault that is not open begins with this comparison's message."""
        row = self.state.faults.by_key.get(key)
        if row is None or row.ended_at is not None:
            return self.now_ms
        return row.seen_at if row.began_at is None else row.began_at

    def is_due(self, sighting: Sighting) -> bool:
        return sighting.due_at is not None and sighting.due_at <= self.now_ms

    def may_have_missed_work(self, job: str) -> bool:
        """Whether a run has failed between two steps, or an edit may have moved work to a schedule's new id."""
        failures = self.state.faults.failures.get(job)
        if failures is not None and failures.unreported != self.unreported_before.get(job, 0):
            return True
        has_schedules_changed = self.state.schedules.additions_and_removals != self.schedule_changes_before
        return has_schedules_changed and job in self.state.schedules.by_job


class Move(enum.Enum):
    """What happens to a fault. `known_faults` has the diagram."""

    BEGINS = enum.auto()
    GOES_ON = enum.auto()
    ENDS = enum.auto()
    IS_HELD_BACK = enum.auto()
    HAS_ENDED = enum.auto()  # earlier, but a webhook had no room for that message


class Step(NamedTuple):
    """What a message would say about one fault, if it were sent now."""

    move: Move
    fault: AnyFault
    sent_row: ReportedFault | None = None
    """The row to record together with that message."""
    noted_row: ReportedFault | None = None
    """The row to record even without a message."""
    send_at: float = inf
    """When this step alone is worth a message."""
    changes_at: float = inf
    """When time alone may turn it into another step."""
    timer: Timer | None = None
    to: tuple[str, ...] = ()
    """The webhooks that get the fault. `changes` adds them."""


def beginning(fault: AnyFault, *, has_returned: bool = False) -> Step:
    return Step(Move.BEGINS, fault, replace(row_of(fault), ended_at=None, has_returned=has_returned), send_at=0)


def ending(fault: AnyFault, now_ms: int) -> Step:
    return Step(Move.ENDS, fault, replace(row_of(fault), ended_at=now_ms, has_returned=False))


def row_of(fault: AnyFault) -> ReportedFault:
    if isinstance(fault, ReportedFault):
        return fault
    entry = fault.describe()
    text = entry.text
    if len(text) > ROW_TEXT_LENGTH:
        text = f"{text[:ROW_TEXT_LENGTH].rsplit(' ', 1)[0]}..."  # a part of a time or an id would mislead
    return ReportedFault(fault.key, fault.kind, fault.job, text, entry.nodes, fault.schedule, deadline=fault.deadline)
