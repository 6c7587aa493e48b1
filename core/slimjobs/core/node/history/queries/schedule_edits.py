"""Finds the other ids of a schedule, and through them the other runs for a scheduled time (see `links`).

Say a reload moves a dump from 02:00 to 03:00. Its record removes the schedule A, with the successor B. A and B are then
the *forms* of that schedule.
"""

from __future__ import annotations

from typing import Final

from slimjobs.eventlog.events.schedules import ScheduleId

Forms = tuple[ScheduleId, ...]
"""All known ids of one schedule, sorted."""

OWN: Final = "origins AS own CROSS JOIN runs AS own_run NOT INDEXED ON own_run.seq = own.seq"
"""SQL that follows FROM: the runs whose times are looked up."""


def select_forms(schedule: str, edited: str, *, only_later: bool = False) -> str:
    """SQL that selects each `form` of a schedule. Only the edits count whose row in `changes` fits `edited`."""
    linked = "old = form" if only_later else "(old = form OR new = form)"
    return f"""WITH RECURSIVE forms (form) AS (
        SELECT {schedule}
        UNION
        SELECT CASE WHEN old = form THEN new ELSE old END FROM forms CROSS JOIN edits
        WHERE {linked} AND +old != +new AND EXISTS (SELECT 1 FROM changes WHERE seq = edits.seq AND {edited})
    ) SELECT form FROM forms"""


def other_runs(conditions: str) -> str:
    """SQL that follows FROM: each run for the time of `OWN`, as the row `run` with the origin `other`.

    It compares jobs, because a follow-up of another job may have the same schedule and time.
    """
    return f"""origins AS other INDEXED BY origins_by_time CROSS JOIN runs AS run NOT INDEXED ON run.seq = other.seq
        WHERE other.instant = own.instant AND run.job = own_run.job AND {conditions}"""


def own_forms(edited: str = "1") -> str:
    """`select_forms` for `OWN`. An id that was replaced before its time may be another schedule by then."""
    return select_forms("own.schedule", f"(at >= own.instant OR seq > own.root) AND {edited}")
