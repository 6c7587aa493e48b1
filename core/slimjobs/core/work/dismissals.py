"""Tells which scheduled times an operator has dismissed, so that the make-up of a job leaves them out.

Say the customers A and B both lack Monday's invoice, and somebody dismisses A's schedule. The command for B's fault
covers the whole job, but must not bill A.

    the dismissal of one item     covers its time
    the dismissal of a schedule   covers the schedule's times until then
    the dismissal of the job      covers all times until then, but only with `CatchUpSeconds`
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from slimjobs.core.work.schedule_past import Row, SchedulePast

_ACTIONS: Final = frozenset({"Dismissed", "ScheduleDismissed", "RunDismissed"})
_NEVER: Final = -1


def is_dismissal(change: Row) -> bool:
    return change["Kind"] == "Queue" and change["Action"] in _ACTIONS


class Dismissals:
    """The time of the last dismissal of the job, of each schedule and of each scheduled time."""

    def __init__(self) -> None:
        self._of_job = _NEVER
        self._single: dict[tuple[str, int | None], int] = {}

    def add(self, change: Row) -> None:
        values = {each["Field"]: each["To"] for each in change["Fields"]}
        if change["Action"] == "Dismissed":
            self._of_job = max(self._of_job, change["At"])
        elif "Schedule" in values:
            key = values["Schedule"], values.get("Instant")
            self._single[key] = max(self._single.get(key, _NEVER), change["At"])

    def covers(self, schedule: SchedulePast, instant: int, run_ends: Iterable[int] = ()) -> bool:
        """Whether the time was dismissed after it was due, and after its runs had ended at these times."""
        keys = ((schedule_id, time) for schedule_id in schedule.ids() for time in (None, instant))
        singly = max(self._single.get(key, _NEVER) for key in keys)
        dismissed_at = max(singly, self._of_job) if schedule.catches_up else singly
        return dismissed_at >= max([instant, *run_ends])
