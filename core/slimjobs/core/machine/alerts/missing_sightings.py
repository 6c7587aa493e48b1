"""Makes the sightings of missing work, and bounds the memory that they take during a comparison.

A job's `Summary` takes about a kilobyte, and an outage can leave work missing under 10,000 names. So only the first 200
are kept, and those that are slow to read. Any other sighting is *abridged*: it has no summary and no text, and the
job's work is read again whenever a step or a message needs more. Its row has no text either.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import partial
from math import inf
from typing import Final, NoReturn

from slimjobs.core.machine.alerts.sightings import AT_ONCE, Sighting, unreported_failure
from slimjobs.core.machine.attention.missing_fault import kind_of, missing_entry
from slimjobs.core.machine.attention.missing_work import MissingWork
from slimjobs.core.machine.attention.pace import DAY_MS
from slimjobs.core.machine.attention.remedies import Remedies
from slimjobs.core.machine.stepping import at_once
from slimjobs.eventlog.events.faults import failure_key
from slimjobs.projections.state import DEFAULT_DEFINITION
from slimjobs.projections.work.missing import Summary

CATCH_UP_DELAY_MS: Final = DAY_MS
"""Skipped times that are under way need nobody. They are late this long after the first, or after its outage."""

MAX_KEPT: Final = 200

MAX_READ_AGAIN: Final = 20
"""The summary of a job with more schedules and failed runs is always kept. Few jobs can have so many."""


class MissingSightings(Mapping[str, Summary]):
    """By job, the missing work that one comparison has found, also if all of it is paused."""

    def __init__(self, remedies: Remedies) -> None:
        self._state = remedies.state
        self._remedies = remedies
        self._kept: dict[str, Summary] = {}
        self._abridged: set[str] = set()

    def add(self, job: str, summary: Summary) -> Sighting | None:
        """Returns its sighting, unless all the work is paused."""
        schedule_count = len(self._state.schedules.by_job.get(job, ()))
        size = schedule_count + summary.total - summary.of_schedules
        sighting = self._sighting(job, summary)
        if len(self._kept) < MAX_KEPT or size > MAX_READ_AGAIN or job == DEFAULT_DEFINITION:
            self._kept[job] = summary
            return sighting
        self._abridged.add(job)
        return sighting and sighting._replace(describe=_not_kept, missing=None, is_abridged=True)

    def read_again(self, job: str) -> Sighting | None:
        """The whole sighting, as it is now. None if the work is no longer missing."""
        return self._sighting(job, self[job])

    def __getitem__(self, job: str) -> Summary:
        if job in self._abridged:
            return at_once(MissingWork(self._state, self._remedies.viewer).summary_of_fault(job))
        return self._kept[job]

    def __iter__(self) -> Iterator[str]:
        return iter((*self._kept, *self._abridged))

    def __len__(self) -> int:
        return len(self._kept) + len(self._abridged)

    def _sighting(self, job: str, summary: Summary) -> Sighting | None:
        if not summary.total:
            return None
        due_at = AT_ONCE
        if summary.is_catching_up and unreported_failure(self._state, job) is None:
            back_at = (each.until for each in self._state.outages if each.since <= summary.since)
            due_at = max([summary.since, *back_at]) + CATCH_UP_DELAY_MS
        newest = summary.newest
        return Sighting(
            failure_key(job),
            kind_of(summary),
            job,
            summary.since if newest is None else newest.at,
            partial(missing_entry, job, summary, self._remedies, with_details=False),
            due_at,
            schedule=None if newest is None or newest.schedule is None else newest.schedule.schedule,
            next_run_at=summary.next_chance if summary.total == summary.of_schedules else inf,
            missing=summary,
        )


def _not_kept() -> NoReturn:
    raise AssertionError("an abridged sighting has no text")
