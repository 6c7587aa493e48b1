"""Compares the faults that there are now with those that were reported, and decides whether that is worth a message.

    unknown --due--> open --gone--> ended --a day--> unknown
                      ^             |   ^
                      |     returns |   | gone at the daily message
                      |             v   |
                      +--an hour--- held back

A fault stays open until its end is sent. The daily message has the open faults, the notices and all that was held back.
A fault of the service is never held back: if it returns within an hour, `reporter` delays its next end instead.

The state has a row for at most `REMEMBERED` faults of each kind, and an open fault takes the row of an ended one.
Further faults are only counted: a higher count means that some began, and a lower one that some ended. A beginning and
an end can cancel out, so the reminder comes every hour while one of these faults is newer than the last report.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable
from typing import Final

from msgspec.structs import replace

from slimjobs.core.attention import AttentionKind
from slimjobs.core.machine.alerts.outcomes import Outcomes
from slimjobs.core.machine.alerts.parts import REMEMBERED, Foremost, Part
from slimjobs.core.machine.alerts.sightings import RESTRICTIONS, Sighting, passed_failure
from slimjobs.core.machine.alerts.timers import Timers
from slimjobs.eventlog.events.faults import FaultsChanged, ReportedFault, failure_key
from slimjobs.projections.notifications.faults import ReportedFaults

HOUR_MS: Final = 3_600_000
REMINDER_MS: Final = 24 * HOUR_MS
RETURN_MS: Final = 24 * HOUR_MS
"""A job's fault is held back if it returns so soon after its end."""

NEW_NOTICE_MS: Final = HOUR_MS // 2
"""A new notice brings the daily message forward, but no closer to the last one than this."""

RETRY_MS: Final = 60_000
REMEMBERED_TEXT_LENGTH: Final = 150


class Changes:
    """The difference between the present faults and the reported ones.

    `may_end` tells whether a fault that is gone may be reported as ended. It gets None for faults without a row.
    """

    def __init__(
        self,
        reported: ReportedFaults,
        sightings: Iterable[Sighting],
        outcomes: Outcomes,
        may_end: Callable[[ReportedFault | None], bool],
        timers: Timers,
    ) -> None:
        self.began, self.ended, self.ongoing, self.notices = Part(), Part(), Part(), Part()
        self._reported = reported
        self._outcomes = outcomes
        self._may_end = may_end
        self._timers = timers
        self._rows = {key: each for key, each in reported.by_key.items() if not self._has_expired(each)}
        self._others = dict(reported.others)
        self._noted: dict[str, ReportedFault] = {}
        """The changes of rows that need no message."""
        self._sent: dict[str, ReportedFault] = {}
        """The changes of rows that are recorded only together with a message."""
        self._present: dict[str, Sighting] = {}
        """The faults that have a row, or have just got one."""
        self._failing: set[str] = set()
        self._held: list[Sighting | ReportedFault] = []
        self._notices = Foremost()
        self._is_urgent = self._has_unnamed_news = self._has_new_notice = False
        self._compare(sightings)
        self.is_daily = self._is_daily_due()
        if self.is_daily:
            self._release()
        self.held_back = sum(each.key in self._present for each in self._held)
        """The number of faults that have returned and are not named yet. Messages only count them."""

    def _has_expired(self, row: ReportedFault) -> bool:
        if row.ended_at is None or row.is_held_back:
            return False
        return self._timers.has_passed(row.ended_at, RETURN_MS if row.job else HOUR_MS)

    def _compare(self, sightings: Iterable[Sighting]) -> None:
        without_row, due = Counter[str](), defaultdict[str, Foremost](Foremost)
        for each in sightings:
            is_due = self._timers.is_due(each.due_at)
            if each.is_notice:
                self._add_notice(each, is_due)
            elif each.key in self._rows:
                self._present.setdefault(each.key, each)
            else:
                without_row[each.kind] += 1
                if is_due:
                    due[each.kind].add(each, each.at > self._reported.written_at)
                if each.kind == AttentionKind.RUN_FAILED and each.job in self._reported.failures:
                    self._failing.add(each.job)
        for row in self._rows.values():
            compare = self._compare_open if row.ended_at is None else self._compare_ended
            compare(row, self._present.get(row.key))
        for kind in sorted({*without_row, *self._others}):
            self._compare_counts(kind, without_row[kind], due[kind])
        self._add_passed_failures()

    def _add_notice(self, notice: Sighting, is_due: bool) -> None:
        row, noticed = self._rows.get(notice.key), self._reported.noticed
        if is_due and not (row is not None and row.awaits_end):
            is_unsent = len(noticed) < REMEMBERED and notice.key not in noticed
            is_new = is_unsent or (notice.due_at or 0) > self._reported.reminded_at
            self._has_new_notice |= is_new
            self._notices.add(notice, is_new)

    # Faults with a row ----------------------------------------------------------------------------------------------

    def _compare_open(self, row: ReportedFault, sighting: Sighting | None) -> None:
        if sighting is not None and self._timers.is_due(sighting.due_at):
            self.ongoing.named.append(sighting)
            if row.nodes and (nodes := sighting.describe().nodes) != row.nodes:
                self._noted[row.key] = replace(row, nodes=nodes)
        elif self._goes_on(row) or not self._may_end(row) or self._may_be_retried(row):
            self.ongoing.named.append(row)
        else:
            self._end(row)
            self._is_urgent |= self._timers.has_lasted(f"gone {row.key}", HOUR_MS)

    def _may_be_retried(self, row: ReportedFault) -> bool:
        """A hung run is cancelled and then retried. A message between these steps would advise a second retry."""
        is_closed = row.kind == AttentionKind.WORK_LATE and self._outcomes.closure(row) is not None
        return is_closed and not self._timers.has_lasted(f"gone {row.key}", RETRY_MS)

    def _compare_ended(self, row: ReportedFault, sighting: Sighting | None) -> None:
        due = sighting if sighting is not None and self._timers.is_due(sighting.due_at) else None
        if due is not None and (not row.job or row.kind in RESTRICTIONS):  # a pause is due when it has lasted an hour
            self._begin(due, has_returned=not row.job)
            return
        fault = due or self._passed_failure(row.job, row.key) or row
        if not row.is_held_back:
            if fault is row:
                return
            self._noted[row.key] = replace(_row(fault), ended_at=row.ended_at, has_returned=True)
        if self._goes_on(row) and self._timers.has_lasted(f"back {row.key}", HOUR_MS) and due is not None:
            self._begin(due)
        else:
            self._held.append(fault)

    def _goes_on(self, row: ReportedFault) -> bool:
        return row.key in self._present or self._outcomes.goes_on(row, self._present)

    def _begin(self, fault: Sighting | ReportedFault, has_returned: bool = False) -> None:
        self.began.named.append(fault)
        self._sent[fault.key] = replace(_row(fault), ended_at=None, has_returned=has_returned)
        self._is_urgent = True

    def _end(self, fault: Sighting | ReportedFault) -> None:
        self.ended.named.append(fault)
        self._sent[fault.key] = replace(_row(fault), ended_at=self._timers.now_ms, has_returned=False)

    # Faults without a row -------------------------------------------------------------------------------------------

    def _compare_counts(self, kind: str, present: int, due: Foremost) -> None:
        """Sort the faults of a kind into new, ongoing and ended ones, and give rows to as many as fit."""
        before = self._others.pop(kind, 0)
        going_on = min(before, present) if self._may_end(None) else before
        new, named = max(due.count - before, 0), due.kept()
        self.began.add(named, new)
        self.ongoing.add(named[new:], going_on)
        self.ended.others += before - going_on
        self._has_unnamed_news |= any(each.at > self._reported.written_at for each in named[new:])
        self._make_room(kind, len(named))
        remembered = {each.key: each for each in named[: self._room(kind)]}
        self._present |= remembered
        self._sent |= {key: _row(each) for key, each in remembered.items()}
        self._is_urgent |= bool(new and remembered)
        if others := going_on + new - len(remembered):
            self._others[kind] = others

    def _room(self, kind: str) -> int:
        return REMEMBERED - sum(each.kind == kind for each in (self._rows | self._sent).values())

    def _make_room(self, kind: str, count: int) -> None:
        """Forget the faults that ended first, until this many rows are free."""
        rows = (self._rows | self._noted).values()
        ended = (each for each in rows if each.kind == kind and not each.awaits_end and each.key not in self._sent)
        for row in sorted(ended, key=lambda each: each.ended_at or 0)[: max(count - self._room(kind), 0)]:
            del self._rows[row.key]

    def _add_passed_failures(self) -> None:
        """A first failure begins a fault even if the job has recovered. The next comparison finds it gone."""
        kind = AttentionKind.RUN_FAILED
        room = self._room(kind)
        for job in reversed(self._reported.failures):
            key = failure_key(job)
            if job in self._failing or key in self._rows or (sighting := self._passed_failure(job, key)) is None:
                continue
            if (room := room - 1) >= 0:
                self._begin(sighting)
            else:
                self.began.named.append(sighting)
                self._others[kind] = self._others.get(kind, 0) + 1

    def _passed_failure(self, job: str, key: str) -> Sighting | None:
        failures = self._reported.failures.get(job) if key == failure_key(job) else None
        return passed_failure(job, failures.last) if failures is not None and failures.unreported else None

    # Messages -------------------------------------------------------------------------------------------------------

    @property
    def _awaits_daily(self) -> bool:
        return bool(self.ongoing or self._held or self._notices.count)

    def _is_daily_due(self) -> bool:
        reported, has_passed = self._reported, self._timers.has_passed
        if self._held and not self._may_end(None):  # a new leader cannot tell yet which of them are gone
            return False
        return self._awaits_daily and (
            has_passed(reported.reminded_at, NEW_NOTICE_MS if self._has_new_notice else REMINDER_MS)
            or (self._has_unnamed_news and has_passed(reported.written_at, HOUR_MS))
        )

    def _release(self) -> None:
        for fault in self._held:
            if self._goes_on(self._rows[fault.key]):
                self._begin(fault)
            else:
                self._end(fault)
        self._held = []
        self.notices.add(self._notices.kept(), self._notices.count)

    def is_worth_a_message(self) -> bool:
        """Whether the changes should be sent now.

        Faults without a row cannot be held back one by one, so together they cause at most one message an hour.
        """
        if self._is_urgent or self.is_daily or (self.ended and not (self.ongoing or self.began)):
            return True
        return bool(self.began or self.ended.others) and self._timers.has_passed(self._reported.written_at, HOUR_MS)

    def event(self, webhooks: tuple[str, ...]) -> FaultsChanged:
        """The event that makes the state agree with the messages."""
        reported, event = self._reported, self._event(self._noted | self._sent)
        named = (*self.began.named, *self.ended.named, *(self.ongoing.named if self.is_daily else ()))
        counted = self._failing | {each.job for each in named if each.kind == AttentionKind.RUN_FAILED}
        if self.is_daily or not self._awaits_daily:
            noticed = tuple(each.key for each in self.notices.named)
            event = replace(event, reminded_at=self._timers.now_ms, noticed=noticed)
        return replace(
            event,
            webhooks=webhooks,
            forgotten=tuple(key for key in reported.by_key if key not in self._rows),
            others=tuple(sorted(self._others.items())),
            counted=tuple(job for job, each in reported.failures.items() if each.unreported and job in counted),
        )

    def silent_event(self) -> FaultsChanged | None:
        """What must be recorded even if no message is sent; None if there is nothing."""
        event = self._event(self._noted)
        return event if event.changed or event.affected else None

    def _event(self, changed: dict[str, ReportedFault]) -> FaultsChanged:
        reported, rows = self._reported, self._rows | changed
        due = (each for key, each in self._present.items() if key in rows and self._timers.is_due(each.due_at))
        return FaultsChanged(
            webhooks=reported.webhooks,
            changed=tuple(changed.values()),
            others=reported.others,
            reminded_at=reported.reminded_at,
            noticed=reported.noticed,
            affected=tuple(work for each in due for work in self._outcomes.unnoted_work(each)),
        )


def _row(fault: Sighting | ReportedFault) -> ReportedFault:
    if isinstance(fault, ReportedFault):
        return fault
    entry = fault.describe()
    text = entry.text if len(entry.text) <= REMEMBERED_TEXT_LENGTH else f"{entry.text[:REMEMBERED_TEXT_LENGTH]}..."
    return ReportedFault(fault.key, fault.kind, fault.job, text, entry.nodes, fault.schedule)
