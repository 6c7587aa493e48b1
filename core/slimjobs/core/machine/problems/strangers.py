"""Tells which problems the schedule of an external caller may have caused. Anybody can add one to a public job.

These problems are about a job and not about one run, so this judges by the schedules that the job has.
"""

from __future__ import annotations

from collections.abc import Iterable

from slimjobs.eventlog.events.schedules import Author
from slimjobs.projections.state import State


class StrangersSchedules:
    """The schedules of external callers in one state, by the name of the definition that runs them."""

    def __init__(self, state: State) -> None:
        self._jobs: set[str] = set()
        self._dependencies: set[tuple[str, str]] = set()
        trusted: set[tuple[str, str]] = set()
        for schedule in state.schedules.by_id.values():
            if (version := state.definition_for(schedule.job)) is None:
                continue
            own = (
                name for name in schedule.plan.overrides.depends_on or () if name not in version.definition.depends_on
            )
            is_external = schedule.author is Author.EXTERNAL
            (self._dependencies if is_external else trusted).update((version.name, name) for name in own)
            if is_external:
                self._jobs.add(version.name)
        self._dependencies -= trusted

    def exist_for(self, jobs: Iterable[str]) -> bool:
        """Whether one of these jobs has such a schedule."""
        return not self._jobs.isdisjoint(jobs)

    def alone_need(self, job: str, name: str) -> bool:
        """Whether such a schedule names this dependency, and neither the job nor its other schedules do."""
        return (job, name) in self._dependencies
