"""How a decision gets the times of a plan."""

from __future__ import annotations

from collections.abc import Callable

from slimjobs.core.configuration.cron import Timetable
from slimjobs.eventlog.events.schedules import Plan
from slimjobs.projections.schedules.tables import NEVER

Calendar = Callable[[Plan], Timetable]
"""The timetable of a plan. Timetables are cached, since many schedules share one."""


def next_instant(timetable: Timetable, at: int) -> int:
    """The first instant after this time, as events contain it; NEVER if there is none."""
    due = timetable.next_after(at)
    return NEVER if due is None else due
