"""Schedules in the history: their changes, and which schedule triggered a run."""

from __future__ import annotations

from functools import partial
from typing import Any, Final

from slimjobs.eventlog.events import schedules
from slimjobs.eventlog.events.definitions import Source
from slimjobs.projections.history.mapping import Located, RowMapper, Rules, operation
from slimjobs.projections.history.views import ChangeTopic


def has_trusted_author(mapper: RowMapper, schedule: schedules.ScheduleId) -> bool:
    """Whether a schedule is known not to come from an external caller."""
    known = mapper.current(ChangeTopic.SCHEDULE, schedules.schedule_id_text(schedule))
    if known is None or not isinstance(known.event, schedules.ScheduleAdded):
        return False
    return known.event.source is not Source.API or known.event.author is schedules.Author.INTERNAL


def _fire(mapper: RowMapper, _: Located, event: schedules.ScheduleFired | schedules.ScheduleMadeUp) -> None:
    if (row := mapper.rows.runs.get(event.run)) is not None:
        row.schedule, row.instant = event.schedule, event.instant
        row.trusted = has_trusted_author(mapper, event.schedule)


def _change(mapper: RowMapper, located: Located, event: Any, action: str = "") -> None:
    """With an `action`, the change shows no values. Without one, the event replaces or removes the schedule."""
    topic, name, index = ChangeTopic.SCHEDULE, schedules.schedule_id_text(event.schedule), located[0]
    before, is_unknown = mapper.previous(topic, name, index)
    job = event.job or getattr(before, "job", "")
    known, is_job_private = mapper.current(topic, name), mapper.is_job_private(job, index)
    private = is_job_private or (known is not None and known.private)
    if action:
        mapper.add_change(located, topic, name, action=action, job=job, private=private)
        return
    after = event if isinstance(event, schedules.ScheduleAdded) else None
    mapper.set_current(topic, name, index, after, private=is_job_private)
    mapper.add_change(located, topic, name, job=job, before=before, after=after, private=private, partial=is_unknown)


RULES: Final[Rules] = {
    schedules.ScheduleAdded: _change,
    schedules.ScheduleRemoved: _change,
    schedules.SchedulePaused: partial(_change, action="Paused"),
    schedules.ScheduleResumed: partial(_change, action="Resumed"),
    schedules.ScheduleFired: _fire,
    schedules.ScheduleMadeUp: _fire,
    schedules.JobDismissed: operation(ChangeTopic.QUEUE, "Dismissed", name_field="job"),
    schedules.BackupRestored: operation(ChangeTopic.CLUSTER, "Restored"),
    schedules.ScheduleRetimed: None,
    schedules.ScheduleSkipped: None,
    schedules.BackupExpected: None,
}
