"""Tells whether the leader still wants to make up a schedule's refused time, and whether webhooks have heard of it.

A handler of `schedule.skipped` may start the run itself. So it is notified only when the leader will not do that. Take
a report for 09:00 that may start an hour late:

    09:00  the queue is full                  the time is skipped and owed. Its notification is *deferred*
    10:00  the leader logs `MakeUpGivenUp`    the notification is pending, and the leader leaves the time alone

If the time gets a run before 10:00, or nobody wants one any more, the notification is never sent.
"""

from __future__ import annotations

from slimjobs.projections.schedules.ledger import LastOutcome, TimeStatus
from slimjobs.projections.schedules.tables import NEVER, Schedule
from slimjobs.projections.state import State
from slimjobs.projections.work.owed import SkipNotification
from slimjobs.projections.work.unmet import Cause


# The folds clear `missed_at` at a dismissal, a change of the times, a make-up, a run by hand and a full restore.
# Below event level 9 they keep no last outcome, so a time that was refused then never waits.
def awaits_make_up(state: State, schedule: Schedule) -> bool:
    """Whether the latest instant was refused, is still owed, has seen no pause since, and was not given up."""
    owed = state.owed.by_id.get(schedule.schedule)
    if owed is None or schedule.missed_at == NEVER or owed.skip_notification is SkipNotification.RELEASED:
        return False
    if schedule.is_paused or (owed.last_pause is not None and owed.last_pause[1] >= schedule.missed_at):
        return False
    if schedule.last_outcome != LastOutcome(TimeStatus.SKIPPED, schedule.missed_at):
        return False
    unmet = owed.unmet_at(schedule.missed_at)
    return unmet is not None and unmet.cause is Cause.REFUSED and unmet.run is None


def is_notification_deferred(state: State, schedule: Schedule) -> bool:
    """Whether the leader must log `MakeUpGivenUp` if it stops trying to make up the latest instant."""
    owed = state.owed.by_id.get(schedule.schedule)
    return owed is not None and owed.skip_notification is SkipNotification.DEFERRED and awaits_make_up(state, schedule)
