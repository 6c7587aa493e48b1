"""Builds the records that update the rows of the reported faults after a comparison, together with the messages.

Most changes fit one record. If 5,000 jobs fail at once, the first record has the messages to URLs and the rows of the
faults that they name. The other rows follow in small records, each with its own messages to jobs. So if the leader
changes midway, the next one reports the faults that have no row yet: people may get a count twice, but nothing is lost.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import batched
from typing import Final

from msgspec.structs import replace

from slimjobs.core.machine.alerts.audience import Audience
from slimjobs.core.machine.alerts.changes import Changes, awaiting_end
from slimjobs.core.machine.alerts.closure import closure
from slimjobs.core.machine.alerts.growth import with_counts
from slimjobs.core.machine.alerts.messages import MessageWriter
from slimjobs.core.machine.alerts.sightings import Sighting, is_missing_work
from slimjobs.core.machine.alerts.steps import Comparison, Move, Step
from slimjobs.core.machine.stepping import Steps
from slimjobs.eventlog.events.faults import TEAMS_LEVEL, FaultEvent, FaultOutcome, FaultsChanged, ReportedFault
from slimjobs.projections.work.missing import find_item

ENTRIES_PER_RECORD: Final = 50
"""Rows, and entries of messages to jobs. The first record may have more, since 16 webhooks can name more faults."""

FORGOTTEN_PER_RECORD: Final = 500


class RecordWriter:
    """Each record must be applied before the next one is asked for. None ends a step."""

    def __init__(self, comparison: Comparison, audience: Audience, changes: Changes) -> None:
        self._comparison = comparison
        self._state = comparison.state
        self._audience = audience
        self._changes = changes

    def without_messages(self) -> Iterator[Sequence[FaultEvent] | None]:
        """What must be recorded even if no message is sent."""
        rows: list[ReportedFault] = []
        for step in self._changes.steps:
            before = self._state.faults.by_key.get(step.fault.key)
            lacks_webhooks = before is not None and before.ended_at is None and before.heard_by is None
            if step.noted_row is not None or (lacks_webhooks and self._state.level >= TEAMS_LEVEL):
                heard_by = awaiting_end(self._comparison, self._audience, step)
                rows.append(self._next_row(step._replace(sent_row=None), heard_by, is_counted=False))
            if len(rows) == ENTRIES_PER_RECORD:
                yield [self._event(rows)]
                rows = []
                yield None
            yield from self._comparison.budget.spend()
        if rows:
            yield [self._event(rows)]
        if len(self._changes.expired) >= ENTRIES_PER_RECORD:  # fewer wait for a message, so that an idle log rests
            yield from self._forgetting(sorted(self._changes.expired))

    def with_messages(self, writer: MessageWriter) -> Iterator[Sequence[FaultEvent] | None]:
        """The messages, and the events that make the state agree with them."""
        yield from writer.prepare()
        first, *further = yield from self._batches(writer)
        if any(self._is_outdated(each) for each in first if each.fault.key in writer.named):
            return  # the next comparison knows better
        expired = sorted(self._changes.expired)
        messages, event = self._record(writer, first, is_last=not further)
        event = replace(event, warned=tuple((each.job, each.deadline) for each in writer.warnings))
        yield [*messages, self._as_first(event, expired[:FORGOTTEN_PER_RECORD])]
        for steps in further:
            yield None
            messages, event = self._record(writer, steps, is_last=steps is further[-1])
            if messages or event.changed or event.counted:
                yield [*messages, event]
        yield from self._forgetting(expired[FORGOTTEN_PER_RECORD:])

    def _batches(self, writer: MessageWriter) -> Steps[list[list[Step]]]:
        """The steps that change a row or are sent to a job, by record."""
        batches = [[each for each in self._changes.steps if each.fault.key in writer.named]]
        size = len(batches[0])
        for step in self._changes.steps:
            yield from self._comparison.budget.spend(self._audience.visits_per_fault)
            if step.fault.key in writer.named:
                continue
            entries = writer.entry_count(step)
            is_heard_by_others = step.move is Move.GOES_ON and step.to != self._heard_before(step)
            if entries or step.sent_row or step.noted_row or self._is_counted(step) or is_heard_by_others:
                if size >= ENTRIES_PER_RECORD:
                    batches.append([])
                    size = 0
                batches[-1].append(step)
                size += max(entries, 1)
        return batches

    def _heard_before(self, step: Step) -> tuple[str, ...] | None:
        row = self._state.faults.by_key.get(step.fault.key)
        return step.to if row is None or self._state.level < TEAMS_LEVEL else row.heard_by

    def _is_outdated(self, step: Step) -> bool:
        """Whether the step has become wrong since it was decided.

        If someone has given work up before any row could count it, the fault's end would be called resolved.
        """
        fault = step.fault
        if step.move is Move.ENDS:
            return self._comparison.may_have_missed_work(fault.job)
        if step.move is not Move.BEGINS or not isinstance(fault, Sighting):
            return False
        if self._state.faults.awaits_end(fault.job, fault.key):
            return False
        if fault.is_abridged:
            return self._comparison.unabridged(fault) is None
        newest = None if fault.missing is None else fault.missing.newest
        return newest is not None and find_item(self._state, fault.job, newest.id) is None

    def _is_counted(self, step: Step) -> bool:
        """Whether the messages count this fault's failures or missing times."""
        is_in_daily = step.move is Move.GOES_ON and self._changes.is_daily_for_all(step)
        return is_missing_work(step.fault) and (is_in_daily or step.move in (Move.BEGINS, Move.ENDS))

    def _record(
        self, writer: MessageWriter, steps: Sequence[Step], *, is_last: bool
    ) -> tuple[Sequence[FaultEvent], FaultsChanged]:
        reported = self._state.faults
        steps = [each for each in steps if not self._is_outdated(each)]
        messages, heard_by = writer.of_record(steps, is_last=is_last)
        rows = []
        counted = []
        for step, names in zip(steps, heard_by, strict=True):
            is_counted = self._is_counted(step)
            row = self._next_row(step, self._audience.shared(names), is_counted=is_counted)
            if row != reported.by_key.get(row.key):
                rows.append(row)
            failures = reported.failures.get(row.job) if is_counted else None
            unreported = 0 if failures is None else failures.unreported
            # If a run has failed since a message was written, the next message counts them all.
            if unreported and writer.failures_told.get(row.job, unreported) == unreported:
                counted.append(row.job)
        event = replace(self._event(rows), counted=tuple(counted))
        self._comparison.unreported_before.update(dict.fromkeys(counted, 0))
        return messages, event

    def _next_row(self, step: Step, heard_by: tuple[str, ...], *, is_counted: bool) -> ReportedFault:
        comparison = self._comparison
        key = step.fault.key
        before = self._state.faults.by_key.get(key)
        row = step.sent_row or step.noted_row
        row = self._state.faults.by_key[key] if row is None else replace(row, seen_at=row.seen_at or comparison.now_ms)
        if is_counted:
            row = with_counts(comparison, comparison.unabridged(step.fault) or row, row)
        if self._state.level < TEAMS_LEVEL:
            return row
        if step.sent_row is None and before is not None and before.ended_at is not None and row.ended_at is not None:
            return replace(row, began_at=before.began_at, heard_by=heard_by, outcome=before.outcome)
        outcome = None
        if row.ended_at is not None and heard_by:
            outcome = FaultOutcome.RESOLVED if closure(comparison, step.fault) is None else FaultOutcome.CLOSED
        return replace(row, began_at=comparison.began_at(key), heard_by=heard_by, outcome=outcome)

    def _event(self, rows: Sequence[ReportedFault] = ()) -> FaultsChanged:
        """A fault that gets its row is no longer among those that an older release has only counted."""
        reported = self._state.faults
        new_rows = Counter(each.kind for each in rows if each.key not in reported.by_key)
        return FaultsChanged(
            webhooks=reported.webhooks,
            changed=tuple(rows),
            others=_without(reported.others, new_rows),
            reminded_at=reported.reminded_at,
            noticed=reported.noticed,
            early_at=reported.early_at,
        )

    def _as_first(self, event: FaultsChanged, forgotten: Sequence[str]) -> FaultsChanged:
        changes = self._changes
        now_ms = self._comparison.now_ms
        others = _without(event.others, changes.counted_ends)
        event = replace(event, webhooks=tuple(changes.shares), forgotten=tuple(forgotten), others=others)
        if changes.leaves_nothing_out:
            return replace(event, reminded_at=now_ms, early_at=0, noticed=changes.survey.noticed(changes.shares))
        if changes.daily:  # every webhook with a new notice is among them
            return replace(event, early_at=now_ms, noticed=changes.survey.noticed(changes.shares))
        return event

    def _forgetting(self, keys: Sequence[str]) -> Iterator[Sequence[FaultEvent] | None]:
        for some in batched(keys, FORGOTTEN_PER_RECORD, strict=False):
            yield None
            yield [replace(self._event(), forgotten=some)]


def _without(counts: tuple[tuple[str, int], ...], fewer: Counter[str]) -> tuple[tuple[str, int], ...]:
    return tuple((kind, count - fewer[kind]) for kind, count in counts if count > fewer[kind])
