"""Warns a role whose copy of a schedule lacks the `ConcurrencyKey` of the original.

Say a shop reads the schedule `acme-early`, and stores that body as `acme-late`. Only administrators see a key, so the
copy has none, and Acme's two runs may overlap. The body still has the `Id` of the original, by which this finds it.

Other hidden values need no warning: the body has their names, and is refused until the caller gives or removes them.
"""

from __future__ import annotations

from typing import Final

from slimjobs.core.machine.requests.queries import ListSchedules
from slimjobs.eventlog.events.schedules import ScheduleId, schedule_id_text
from slimjobs.http.context import ApiContext, RequestContext
from slimjobs.http.routes.schedules.schedule_body import ParsedSchedule
from slimjobs.projections.views import ScheduleList

_CONSEQUENCE: Final = "and this copy has none; if it needs one, send it with ConcurrencyKey"


async def lost_key_warnings(
    api: ApiContext, context: RequestContext, job: str, copy: ParsedSchedule, stored_as: ScheduleId
) -> tuple[str, ...]:
    """Call this after the copy was stored. An external caller must not learn that another's schedule has a key."""
    rights = context.rights
    if copy.original is None or copy.plan.overrides.concurrency_key is not None:
        return ()
    if rights.is_admin or not rights.has_role:
        return ()
    name = schedule_id_text(copy.original)
    if copy.original != stored_as:  # otherwise the original was removed, and the copy has taken its id
        query = ListSchedules(copy.original_job or job, schedule=copy.original, **rights.as_fields())
        found = (await api.view(query, stale=False)).value
        if isinstance(found, ScheduleList):
            if found.rows[0].plan.overrides.concurrency_key is None:
                return ()
            return (f"the schedule {name} has a ConcurrencyKey that is hidden from you, {_CONSEQUENCE}",)
    # The original cannot be read, for example after a change of its alias. Warn only if keys limit the job.
    version = api.service.definition_for(job)
    if version is None or version.definition.number_parallel_per_key is None:
        return ()
    return (f"the schedule {name} may have had a ConcurrencyKey that was hidden from you, {_CONSEQUENCE}",)
