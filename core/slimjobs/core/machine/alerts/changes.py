"""Compares the faults that there are now with those that were reported.

    unknown --due--> open --gone--> ended --an hour--> unknown

A job's fault does not begin again while it is `ended`, so a job that flaps causes one pair of messages an hour. Its
failures are counted meanwhile. A fault of the service does begin again at once, and `reporter` then delays its end.

The state has a row for at most `REMEMBERED` faults of each kind, and an open fault takes the row of an ended one.
Further faults are only counted: a higher count means that some began, and a lower one that some ended. A beginning and
an end can cancel out, so the reminder comes every hour while one of these faults is newer than the last report.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable
from functools import partial
from heapq import heappush, heappushpop
from typing import Final

from msgspec.structs import replace

from slimjobs.core.attention import AttentionKind
from slimjobs.core.machine.alerts.sightings import Sighting, fault_key
from slimjobs.core.machine.attention.failures import failure_entry
from slimjobs.eventlog.events.faults import FaultsChanged, ReportedFault
from slimjobs.projections.notifications.faults import ReportedFaults

REMEMBERED: Final = 100
HOUR_MS: Final = 3_600_000
REMINDER_MS: Final = 24 * HOUR_MS
REMEMBERED_TEXT_LENGTH: Final = 150


class Part:
    """The faults that have begun, have ended or go on."""

    def __init__(self) -> None:
        self.named: list[Sighting | ReportedFault] = []
        self.others = 0

    def __len__(self) -> int:
        return len(self.named) + self.others


class _Unknown:
    """The faults of one kind that have no row."""

    def __init__(self) -> None:
        self.present = self.due = 0
        self._latest: list[tuple[int, int, Sighting]] = []

    def add(self, sighting: Sighting, is_due: bool) -> None:
        self.present += 1
        if is_due:
            self.due += 1
            add = heappush if len(self._latest) < REMEMBERED else heappushpop
            add(self._latest, (sighting.at, -self.due, sighting))

    def latest(self) -> list[Sighting]:
        return [each[2] for each in sorted(self._latest, reverse=True)]


class Changes:
    """The difference between the present faults and the reported ones.

    `may_end` tells whether a fault that is gone may be reported as ended. It gets None for faults without a row.
    Elapsed times are absolute differences, since another leader's clock may have been far ahead.
    """

    def __init__(
        self,
        reported: ReportedFaults,
        sightings: Iterable[Sighting],
        may_end: Callable[[ReportedFault | None], bool],
        now_ms: int,
    ) -> None:
        self.began, self.ended, self.ongoing = Part(), Part(), Part()
        self.held_back = 0
        """The number of faults of jobs that have returned within an hour of their end. Messages only count them."""
        self.next_ms: int | None = None
        """When the result may next change by time alone."""
        self._reported = reported
        self._may_end = may_end
        self._now_ms = now_ms
        self._rows = {key: each for key, each in reported.by_key.items() if not self._has_expired(each)}
        self._room = defaultdict[str, int](lambda: REMEMBERED)
        for each in self._rows.values():
            self._room[each.kind] -= 1
        self._changed: list[ReportedFault] = []
        self._others = dict(reported.others)
        self._counted: set[str] = set()
        self._seen: set[str] = set()
        self._failing: set[str] = set()
        self._unnamed: list[Sighting] = []
        unknown = defaultdict[str, _Unknown](_Unknown)
        for sighting in sightings:
            self._sort(sighting, unknown[sighting.kind])
        self._end_missing()
        ends = Counter({kind: self._count_unknown(kind, unknown[kind]) for kind in sorted({*unknown, *self._others})})
        # A job that has recovered is named if it has unreported failures. It must not be counted again.
        ends[AttentionKind.RUN_FAILED] -= self._add_passed_failures()
        self.ended.others += (+ends).total()
        has_news = any(each.at > reported.written_at for each in self._unnamed)
        self.is_reminder = bool(self.ongoing) and (
            self._has_passed(reported.reminded_at, REMINDER_MS)
            or (has_news and self._has_passed(reported.written_at, HOUR_MS))
        )

    def _has_passed(self, since: int, length_ms: int) -> bool:
        if abs(self._now_ms - since) >= length_ms:
            return True
        self._wake_at(since + length_ms)
        return False

    def _wake_at(self, at: int) -> None:
        self.next_ms = at if self.next_ms is None else min(self.next_ms, at)

    def _has_expired(self, row: ReportedFault) -> bool:
        return row.ended_at is not None and self._has_passed(row.ended_at, HOUR_MS)

    def _sort(self, sighting: Sighting, unknown: _Unknown) -> None:
        row, is_due = self._rows.get(sighting.key), sighting.is_due(self._now_ms)
        if sighting.key in self._seen:
            return
        if not is_due and sighting.due_at is not None:
            self._wake_at(sighting.due_at)
        has_failures = sighting.kind == AttentionKind.RUN_FAILED and sighting.job in self._reported.failures
        if has_failures:
            self._failing.add(sighting.job)
        if row is None:
            unknown.add(sighting, is_due)
            if has_failures and is_due:
                self._counted.add(sighting.job)
            return
        self._seen.add(sighting.key)
        if row.ended_at is None:
            self.ongoing.named.append(sighting if is_due else row)
            if row.nodes and is_due and (nodes := sighting.describe().nodes) != row.nodes:
                self._changed.append(replace(row, nodes=nodes))
        elif is_due and row.job:
            self.held_back += 1
        elif is_due:
            self.began.named.append(sighting)
            self._changed.append(replace(_row(sighting), has_returned=True))

    def _end_missing(self) -> None:
        for key, row in self._rows.items():
            if row.ended_at is None and key not in self._seen:
                if self._may_end(row):
                    self.ended.named.append(row)
                    self._changed.append(replace(row, ended_at=self._now_ms))
                else:
                    self.ongoing.named.append(row)

    def _count_unknown(self, kind: str, unknown: _Unknown) -> int:
        """Sort the faults of a kind that have no row into new and ongoing ones. Returns how many have ended."""
        before = self._others.pop(kind, 0)
        going_on = min(before, unknown.present) if self._may_end(None) else before
        new, latest = max(unknown.due - before, 0), unknown.latest()
        for part, count, named in ((self.began, new, latest[:new]), (self.ongoing, going_on, latest[new:])):
            part.named += named[:count]
            part.others += count - len(named[:count])
        self._unnamed += latest[new:]
        self._make_room(kind, len(latest))
        remembered = latest[: self._room[kind]]
        self._room[kind] -= len(remembered)
        self._changed += map(_row, remembered)
        if others := going_on + new - len(remembered):
            self._others[kind] = others
        return before - going_on

    def _make_room(self, kind: str, count: int) -> None:
        """Forget the faults that ended first, until this many rows are free."""
        changed = {each.key for each in self._changed}
        ended = (
            each for each in self._rows.values() if each.kind == kind and each.ended_at and each.key not in changed
        )
        for row in sorted(ended, key=lambda each: each.ended_at or 0)[: max(count - self._room[kind], 0)]:
            del self._rows[row.key]
            self._room[kind] += 1

    def _add_passed_failures(self) -> int:
        """Report the jobs that have failed and recovered since they were last named. Returns their number."""
        kind, count = AttentionKind.RUN_FAILED, 0
        for job, failures in reversed(self._reported.failures.items()):
            if failures.unreported and job not in self._failing and (key := fault_key(kind, job)) not in self._rows:
                run = failures.last
                describe = partial(failure_entry, job, run.id, run.ended_at)
                self.ended.named.append(sighting := Sighting(key, kind, job, run.ended_at, describe))
                count += 1
                if self._room[kind] > 0:
                    self._room[kind] -= 1
                    self._changed.append(replace(_row(sighting), ended_at=self._now_ms))
        return count

    def is_worth_a_record(self) -> bool:
        """Whether the changes should be recorded and sent now.

        Faults without a row cannot be held back one by one, so together they cause at most one message an hour.
        """
        if self._changed or self.is_reminder or (self._reported.others and not self._others):
            return True
        return bool(self.began or self.ended) and self._has_passed(self._reported.written_at, HOUR_MS)

    def event(self, webhooks: tuple[str, ...]) -> FaultsChanged:
        """The event that makes the state agree with the messages."""
        reported = self._reported
        named = (*self.ended.named, *(self.ongoing.named if self.is_reminder else ()))
        counted = self._counted | {each.job for each in named if each.kind == AttentionKind.RUN_FAILED}
        return FaultsChanged(
            webhooks=webhooks,
            changed=tuple(self._changed),
            forgotten=tuple(key for key in reported.by_key if key not in self._rows),
            others=tuple(sorted(self._others.items())),
            counted=tuple(job for job, each in reported.failures.items() if each.unreported and job in counted),
            reminded_at=self._now_ms if self.is_reminder or not self.ongoing else reported.reminded_at,
        )


def _row(sighting: Sighting) -> ReportedFault:
    entry = sighting.describe()
    text = entry.text if len(entry.text) <= REMEMBERED_TEXT_LENGTH else f"{entry.text[:REMEMBERED_TEXT_LENGTH]}..."
    return ReportedFault(sighting.key, sighting.kind, sighting.job, text, entry.nodes, sighting.schedule)
