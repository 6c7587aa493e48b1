"""When each definition in force last succeeded, whether it is failing, and whether it is overdue.

    on time -- deadline, `JobOverdue` --> overdue -- a success --> recovering -- `JobRecovered` --> on time

The deadline is `ExpectSuccessSeconds` after the last success, or after the key was set if that is later. The time from
a missed deadline to the next success is a *lapse*. If a new definition or a clock reset takes the missed deadline away,
the lapse ends without `JobRecovered`, since nothing has succeeded.
"""

from __future__ import annotations

from bisect import bisect_left, insort
from itertools import takewhile
from typing import Final

import msgspec
from msgspec.structs import replace

from slimjobs.eventlog.events.levels import added
from slimjobs.eventlog.events.notifications import JobOverdue, JobRecovered

HEALTH_LEVEL: Final = 3
"""Below this event level, successes and failures of runs are not recorded here."""

FAILING_NAMES_KEPT: Final = 100
"""The most failing job names that are kept for one definition.

Callers choose the names under `Default` freely, so there must be a limit. The next failure of a forgotten name counts
as its first.
"""

EVENTS_AT_ONCE: Final = 256


@added(HEALTH_LEVEL)
class JobHealth(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The health of one definition. Times are Unix ms, or -1.

    - `failing`: the job names whose last run failed. Only `Default` can have several
    - `expected_seconds`, `expected_since`: `ExpectSuccessSeconds`, and since when the definition has that key
    - `overdue_since`: the deadline that it has missed
    - `recovering_from`: the same for a lapse that has ended, until its `JobRecovered`
    """

    last_success: int = -1
    failing: tuple[str, ...] = ()
    expected_seconds: int = 0
    expected_since: int = -1
    overdue_since: int = -1
    recovering_from: int = -1

    @property
    def is_overdue(self) -> bool:
        return self.overdue_since >= 0

    @property
    def counted_from(self) -> int:
        """The start of the time in which a success is expected."""
        return max(self.last_success, self.expected_since)

    @property
    def deadline(self) -> int:
        return self.counted_from + 1000 * self.expected_seconds

    @property
    def next_event_at(self) -> int | None:
        """When the leader has to record `JobOverdue` or `JobRecovered`."""
        if self.recovering_from >= 0:
            return 0
        return self.deadline if self.expected_seconds and not self.is_overdue else None


_UNKNOWN: Final = JobHealth()


class HealthTable:
    """The health of the definitions. Its indexes let a node find deadlines and `overdue` names without a scan."""

    def __init__(self) -> None:
        self.by_name: dict[str, JobHealth] = {}
        self.overdue: set[str] = set()
        self._due: list[tuple[int, str]] = []

    def of(self, name: str) -> JobHealth:
        """The health of a definition; the defaults if nothing is known."""
        return self.by_name.get(name, _UNKNOWN)

    @property
    def next_event_at(self) -> int | None:
        """The earliest time at which `due_events` returns an event; None if none is expected."""
        return self._due[0][0] if self._due else None

    def due_events(self, at: int) -> list[JobOverdue | JobRecovered]:
        """The next events that the leader has to record at this time. More may be due once they are applied."""
        if not self._due or self._due[0][0] > at:
            return []
        due = takewhile(lambda each: each[0] <= at, self._due[:EVENTS_AT_ONCE])
        return [self._next_event(name) for _, name in due]

    def _next_event(self, name: str) -> JobOverdue | JobRecovered:
        health = self.by_name[name]
        if health.recovering_from >= 0:
            return JobRecovered(name, health.recovering_from)
        return JobOverdue(name, health.counted_from, health.expected_seconds)

    def expect(self, name: str, seconds: int | None, at: int) -> None:
        """Take `ExpectSuccessSeconds` from a new version of a definition. Another value does not restart the count."""
        health = self.of(name)
        since = -1 if not seconds else health.expected_since if health.expected_seconds else at
        self.put(name, _reassessed(replace(health, expected_seconds=seconds or 0, expected_since=since), at))

    def succeed(self, name: str, job: str, at: int) -> None:
        """Note that a run of `job` has succeeded in the queue of the definition `name`."""
        health = self.of(name)
        if health.is_overdue:
            health = replace(health, overdue_since=-1, recovering_from=health.overdue_since)
        self.put(name, replace(health, last_success=at, failing=tuple(each for each in health.failing if each != job)))

    def fail(self, name: str, job: str) -> None:
        """Note that a run of `job` has failed for good."""
        health = self.of(name)
        if job not in health.failing:
            self.put(name, replace(health, failing=(*health.failing, job)[-FAILING_NAMES_KEPT:]))

    def rebase(self, at: int) -> None:
        """Clamp the times after a clock reset."""
        for name, health in list(self.by_name.items()):
            clamped = replace(
                health, last_success=min(health.last_success, at), expected_since=min(health.expected_since, at)
            )
            self.put(name, _reassessed(clamped, at))

    def put(self, name: str, health: JobHealth) -> None:
        """Replace the health of a definition."""
        self.remove(name)
        if health != _UNKNOWN:
            self.by_name[name] = health
        if health.is_overdue:
            self.overdue.add(name)
        if (at := health.next_event_at) is not None:
            insort(self._due, (at, name))

    def remove(self, name: str) -> None:
        """Forget a definition."""
        self.overdue.discard(name)
        if (at := self.by_name.pop(name, _UNKNOWN).next_event_at) is not None:
            del self._due[bisect_left(self._due, (at, name))]


def _reassessed(health: JobHealth, at: int) -> JobHealth:
    """Recompute whether a job is overdue after its deadline has moved.

    It stays so only if the new one has passed too.
    """
    goes_on = health.is_overdue and health.expected_seconds and health.deadline <= at
    return replace(health, overdue_since=health.deadline if goes_on else -1)
