"""Measures waits, slots and skipped instants from events, whether recorded or simulated."""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Iterable
from itertools import accumulate

import msgspec

from slimjobs.eventlog.events import runs as run_events
from slimjobs.eventlog.events.cluster import ClockReset
from slimjobs.eventlog.events.record import Event
from slimjobs.eventlog.events.schedules import ScheduleSkipped
from slimjobs.projections.history.statistics import rounded
from slimjobs.projections.state import DEFAULT_DEFINITION, State, queued_numbers, unpack_queued, waiting_since


class WaitFigures(msgspec.Struct, frozen=True, rename="pascal"):
    """Waits in milliseconds. The percentiles have two significant digits."""

    p50: int
    p95: int
    worst: int


class JobFigures(msgspec.Struct, frozen=True, rename="pascal"):
    """One job in one period. `waiting`: the due runs that were still queued at its end.

    `refused`: triggers that were not accepted, and dropped follow-ups. `skipped`: instants by `SkipReason`.
    """

    admitted: int = 0
    waiting: int = 0
    wait_milliseconds: WaitFigures | None = None
    peak_slots: int = 0
    refused: int = 0
    skipped: dict[str, int] = {}


class DurationCounts:
    """Durations counted by their first two digits, which takes at most 90 counters per decade."""

    def __init__(self) -> None:
        self.counts = Counter[int]()
        self.longest = 0

    def add(self, duration_ms: int) -> None:
        self.counts[rounded(duration_ms)] += 1
        self.longest = max(self.longest, duration_ms)

    def percentile(self, percent: int) -> int:
        """By the nearest-rank method. There must be a duration."""
        durations = sorted(self.counts)
        ranks = list(accumulate(self.counts[each] for each in durations))
        return min(durations[bisect_left(ranks, ranks[-1] * percent / 100)], self.longest)


class _Job:
    def __init__(self) -> None:
        self.waits = DurationCounts()
        self.slots = self.peak_slots = self.refused = 0
        self.skipped = Counter[str]()


class _Run(msgspec.Struct, gc=False):
    """A run that is queued or holds a slot. `since` is None unless it is queued and due."""

    job: str
    since: int | None = None
    holds_slot: bool = False
    is_bound: bool = False


class PeriodMeter:
    """Follows the events of a period that begins with this state.

    Names that are not in `defined` count as Default: callers choose them freely, so they are unbounded.
    """

    def __init__(self, state: State, defined: Iterable[str]) -> None:
        self.defined = {*defined, *(version.name for version in state.versions.values())}
        self._jobs = defaultdict[str, _Job](_Job)
        self._runs: dict[run_events.RunId, _Run] = {}
        for run, packed in state.queued.items():
            queued = unpack_queued(packed)
            since = None if queued.is_delayed else waiting_since(queued_numbers(packed), queued)
            self._runs[run_events.RunId(run)] = _Run(self.name_of(queued.job), since)
        holders = [(each.run, each.job, bool(each.uid)) for each in state.active.values()]
        holders += [(each.run, each.job, True) for each in state.deleted.values() if each.holds_slot]
        for run, job, is_bound in holders:
            self._runs[run] = _Run(self.name_of(job), is_bound=is_bound)
            self._take_slot(self._runs[run])
        for run in state.groups.keys() & self._runs.keys():  # like a bound run, a deleted group keeps its slot
            self._runs[run].is_bound = True

    def name_of(self, job: str) -> str:
        """The name under which a job is reported."""
        return job if job in self.defined else DEFAULT_DEFINITION

    def count_refusal(self, job: str) -> None:
        self._jobs[self.name_of(job)].refused += 1

    def read(self, events: Iterable[Event], at: int) -> None:
        """Process the events of a record of this time."""
        runs = self._runs
        for event in events:
            if type(event) is run_events.RunEnqueued:
                runs[event.run] = _Run(self.name_of(event.job), at if event.overrides.not_before is None else None)
            elif type(event) is run_events.RunAdmitted:
                run = runs[event.run]
                self._jobs[run.job].waits.add(at - (at if run.since is None else run.since))
                self._take_slot(run)
            elif type(event) is run_events.RunBound or type(event) is run_events.GroupEnqueued:
                runs[event.run].is_bound = True
            elif (
                type(event) is run_events.RunSucceeded
                or type(event) is run_events.RunFailed
                or type(event) is run_events.RunGone
            ):
                self._release(event.run)
            elif type(event) is run_events.RunDeleted:
                if event.run in runs and not runs[event.run].is_bound:
                    self._release(event.run)
            elif type(event) is run_events.RunDue:
                runs[event.run].since = at
            elif type(event) is ScheduleSkipped:
                self._jobs[self.name_of(event.job)].skipped[event.reason.value] += event.count
            elif type(event) is run_events.FollowUpDropped:
                self.count_refusal(event.target)
            elif type(event) is ClockReset:
                for run in runs.values():
                    run.since = run.since and min(run.since, at)

    def _take_slot(self, run: _Run) -> None:
        run.since, run.holds_slot, job = None, True, self._jobs[run.job]
        job.slots += 1
        job.peak_slots = max(job.peak_slots, job.slots)

    def _release(self, run: run_events.RunId) -> None:
        if (left := self._runs.pop(run, None)) is not None and left.holds_slot:
            self._jobs[left.job].slots -= 1

    # Without the runs that still wait, a cap so low that nothing starts would show the shortest waits.
    def figures(self, at: int) -> dict[str, JobFigures]:
        """The figures of a period that ends at this time. Runs that are still queued count with their wait so far."""
        waits = defaultdict[str, DurationCounts](DurationCounts)
        for run in self._runs.values():
            if run.since is not None:
                waits[run.job].add(max(0, at - run.since))
        figures = {}
        for name in {*self._jobs, *waits}:
            job, both = self._jobs[name], waits[name]
            waiting = both.counts.total()
            both.counts.update(job.waits.counts)
            both.longest = max(both.longest, job.waits.longest)
            wait = WaitFigures(both.percentile(50), both.percentile(95), both.longest) if both.counts else None
            admitted, skipped = job.waits.counts.total(), dict(sorted(job.skipped.items()))
            figures[name] = JobFigures(admitted, waiting, wait, job.peak_slots, job.refused, skipped)
        return figures
