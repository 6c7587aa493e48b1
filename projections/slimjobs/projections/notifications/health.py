"""Tracks whether each job is failing or overdue, for the notifications `FirstFailure`, `Overdue` and `Recovered`.

Take a job with `ExpectSuccessSeconds: 3600`:

    09:00  a run succeeds                    the deadline is 10:00
    10:00  the leader logs `JobOverdue`      the job is *overdue*
    10:40  a run succeeds                    the job is *recovering*, and the deadline is 11:40
    10:40  the leader logs `JobRecovered`    the job is on time again

The time from 10:00 to 10:40 is a *lapse*. If `ExpectSuccessSeconds` was set after the last success, the deadline counts
from then. If someone removes or raises that setting, or a clock reset puts the deadline in the future, the lapse ends
without `JobRecovered`, since nothing has succeeded.

A success ends a failure or a lapse, but the notification `Recovered` also needs all the job's work to be done:

    09:00  Acme's invoice fails         the job is failing, and that invoice is missing
    09:05  Globex's invoice succeeds    the job is no longer failing, but its recovery is *held back*
    10:00  Acme's retry succeeds        nothing is missing, so this success is sent as `Recovered`

Had somebody given Acme's invoice up instead, no `Recovered` would follow.
"""

from __future__ import annotations

from bisect import bisect_left, insort
from collections.abc import Callable
from itertools import takewhile
from typing import Final

import msgspec
from msgspec.structs import replace

from slimjobs.eventlog.events.levels import added
from slimjobs.eventlog.events.notifications import JobOverdue, JobRecovered

HEALTH_LEVEL: Final = 3
"""Below this event level, successes and failures of runs are not recorded here."""

HOLD_BACK_LEVEL: Final = 12
"""From this event level on, `Recovered` waits for all missing work. Before, it waited only for failed schedules."""

FAILING_NAMES_KEPT: Final = 100
"""The most failing job names that are kept for one definition.

Callers choose the names under `Default` freely, so there must be a limit. The next failure of a forgotten name counts
as its first.
"""

MAX_EVENTS_AT_ONCE: Final = 256
"""The most events that one call of `HealthTable.due_events` returns."""


@added(HEALTH_LEVEL)
@added(HOLD_BACK_LEVEL, "held_back", "is_lapse_held_back")
class JobHealth(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The health of one definition. Times are Unix ms, or -1 if there is none."""

    last_success: int = -1
    failing: tuple[str, ...] = ()
    """The job names whose failure no success has ended. Only `Default` can have several, since it runs many names."""
    expected_seconds: int = 0
    """The definition's `ExpectSuccessSeconds`; 0 without that setting."""
    expected_since: int = -1
    """Since when the definition has that setting."""
    overdue_since: int = -1
    """The deadline that the job has missed, while it is overdue."""
    recovering_from: int = -1
    """The deadline that it had missed, from its next success until the leader has logged `JobRecovered`."""
    held_back: tuple[str, ...] = ()
    """The job names that have succeeded after a failure, but whose `Recovered` waits for missing work."""
    is_lapse_held_back: bool = False
    """The same for the end of a lapse."""

    def has_unrecovered_failure(self, job: str) -> bool:
        return job in self.failing or job in self.held_back

    @property
    def has_unrecovered_lapse(self) -> bool:
        return self.is_overdue or self.is_lapse_held_back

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
            return 0  # at once
        return self.deadline if self.expected_seconds and not self.is_overdue else None


_UNKNOWN: Final = JobHealth()


class HealthTable:
    """The health of the definitions, with indexes so that a node finds deadlines and overdue jobs without a scan."""

    def __init__(self) -> None:
        self.by_name: dict[str, JobHealth] = {}
        self.overdue: set[str] = set()
        self._due: list[tuple[int, str]] = []
        """Each definition's `next_event_at` with its name, sorted."""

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
        due = takewhile(lambda each: each[0] <= at, self._due[:MAX_EVENTS_AT_ONCE])
        return [self._next_event(name) for _, name in due]

    def _next_event(self, name: str) -> JobOverdue | JobRecovered:
        health = self.by_name[name]
        if health.recovering_from >= 0:
            return JobRecovered(name, health.recovering_from)
        return JobOverdue(name, health.counted_from, health.expected_seconds)

    def expect(self, name: str, seconds: int | None, at: int) -> None:
        """Take `ExpectSuccessSeconds` from a new version of a definition."""
        health = self.of(name)
        if not seconds:
            since = -1
        elif health.expected_seconds:
            since = health.expected_since  # changing the value does not restart the count
        else:
            since = at
        changed = replace(health, expected_seconds=seconds or 0, expected_since=since)
        self.put(name, _after_deadline_moved(changed, at))

    def succeed(self, name: str, job: str, at: int) -> None:
        """Note that a run of `job` has succeeded in the queue of the definition `name`."""
        health = self.of(name)
        if health.is_overdue:
            health = replace(health, overdue_since=-1, recovering_from=health.overdue_since)
        self.put(name, replace(_without(health, job.__eq__), last_success=at))

    def hold_back(self, name: str, job: str, before: JobHealth) -> None:
        """Keep the recovery of `job` for a later success. `before` is the health before the present success."""
        health = self.of(name)
        held_back = (*health.held_back, job) if before.has_unrecovered_failure(job) else health.held_back
        held_back = held_back[-FAILING_NAMES_KEPT:]
        self.put(name, replace(health, held_back=held_back, is_lapse_held_back=before.has_unrecovered_lapse))

    def give_up(self, name: str, is_given_up: Callable[[str], bool]) -> None:
        """Forget the failures of these job names. No `Recovered` follows, and their next failure is a first one."""
        self.put(name, _without(self.of(name), is_given_up))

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
            self.put(name, _after_deadline_moved(clamped, at))

    def put(self, name: str, health: JobHealth) -> None:
        """Replace the health of a definition."""
        self.remove(name)
        if health != _UNKNOWN:
            self.by_name[name] = health
        if health.is_overdue:
            self.overdue.add(name)
        at = health.next_event_at
        if at is not None:
            insort(self._due, (at, name))

    def remove(self, name: str) -> None:
        """Forget a definition."""
        self.overdue.discard(name)
        removed = self.by_name.pop(name, _UNKNOWN)
        at = removed.next_event_at
        if at is not None:
            del self._due[bisect_left(self._due, (at, name))]


def _without(health: JobHealth, is_selected: Callable[[str], bool]) -> JobHealth:
    """The health without the failures of these job names, and without a lapse that is held back."""
    failing = tuple(job for job in health.failing if not is_selected(job))
    held_back = tuple(job for job in health.held_back if not is_selected(job))
    return replace(health, failing=failing, held_back=held_back, is_lapse_held_back=False)


def _after_deadline_moved(health: JobHealth, at: int) -> JobHealth:
    """An overdue job stays overdue only if its new deadline has passed too."""
    goes_on = health.is_overdue and health.expected_seconds and health.deadline <= at
    return replace(health, overdue_since=health.deadline if goes_on else -1)
