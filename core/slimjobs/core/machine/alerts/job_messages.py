"""Writes the messages to a webhook with `Job`. That job opens and closes an incident for each fault, so it gets all.

If 25 faults begin at once, it gets three messages, with 10, 10 and 5 of them. Thousands of faults would exceed the
limit of pending notifications. So while the webhook has no *room*, the rows remember what it has not heard, and a later
comparison sends that. No other webhook waits for it. This is the only bound, since the notifier gives none of these
messages up.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import batched, chain, zip_longest
from typing import Final

from slimjobs.core.machine.alerts.changes import Share, awaiting_end
from slimjobs.core.machine.alerts.closure import history_command
from slimjobs.core.machine.alerts.entries import Entries
from slimjobs.core.machine.alerts.selection import MAX_LISTED
from slimjobs.core.machine.alerts.steps import Move, Step
from slimjobs.core.machine.stepping import Steps
from slimjobs.eventlog.events.faults import Fault, FaultList, FaultMessageQueued, FaultOutcome, ReportedFault

_LATE_END: Final = "its end had to wait for earlier messages"


class JobMessages:
    """For each record, call `begin_record`, then `tell` with each step, and then `take`."""

    def __init__(self, entries: Entries, share: Share, room_bytes: int) -> None:
        self._entries = entries
        self._state = entries.comparison.state
        self._share = share
        self._name = share.subscriber.name
        self._room_bytes = room_bytes
        self._has_room = True
        self._lists: dict[Move, list[Fault]] = {Move.BEGINS: [], Move.ENDS: [], Move.GOES_ON: []}
        self._notices = FaultList()

    @property
    def has_room(self) -> bool:
        return self._pending_bytes() < self._room_bytes

    def _pending_bytes(self) -> int:
        queue = self._state.notifications.queues.get(self._name)
        return 0 if queue is None else sum(map(len, queue.pending.values()))

    def prepare(self, once: Sequence[Fault], lasting: FaultList) -> Steps[None]:
        """The notices go into the first record. They have no rows, so they may take as much room again."""
        if self._pending_bytes() < 2 * self._room_bytes:
            self._notices = FaultList(len(once) + lasting.count, (*once, *lasting.listed))
        steps = chain.from_iterable(self._share.by_move.values())
        yield from self._entries.views[self._name].prepare(each.fault for each in steps if self._is_listed(each))

    def has_entry(self, step: Step) -> bool:
        """Whether `tell` adds an entry for this step, if there is room."""
        is_owed_an_end = self._was_open(step) and (self._ended_row(step) is not None or self._name not in step.to)
        return is_owed_an_end or self._is_listed(step)

    def begin_record(self) -> None:
        self._has_room = self.has_room

    def tell(self, step: Step) -> bool:
        """Adds the step's entries. Returns whether the webhook then awaits the fault's end."""
        is_open = self._was_open(step)
        ended = self._ended_row(step)
        if is_open and ended is not None:
            # If the fault has returned, its row is about to forget the earlier id. That end cannot wait.
            if not self._has_room and step.move not in (Move.BEGINS, Move.ENDS):
                return True
            self._lists[Move.ENDS].append(_late_end(ended))
            is_open = False
        if is_open and self._name not in step.to:
            if self._has_room:
                self._lists[Move.ENDS].append(self._entries.dropped(step))
            return not self._has_room
        if not self._is_listed(step):
            return is_open
        if not self._has_room:
            return step.move is Move.ENDS or (is_open and self._name not in self._entries.needing_all)
        self._lists[step.move].append(self._entries.of_step(self._name, step))
        return step.move is not Move.ENDS

    def take(self, *, is_last: bool) -> list[FaultMessageQueued]:
        """The messages of one record. Each counts all other open faults, so that none claims that all is well."""
        notices = self._notices
        unnamed_notices = notices.count - len(notices.listed)
        follows_loss = is_last and self._entries.follows_loss(self._name)
        columns = (batched(each, MAX_LISTED, strict=False) for each in (*self._lists.values(), notices.listed))
        parts = list(zip_longest(*columns, fillvalue=()))
        if follows_loss and not parts:
            parts = [((), (), (), ())]
        self._lists = {move: [] for move in self._lists}
        self._notices = FaultList()
        return [
            FaultMessageQueued(
                webhooks=(),
                written_at=self._entries.comparison.now_ms,
                began=FaultList(len(began), began),
                ended=FaultList(len(ended), ended),
                ongoing=FaultList(self._share.open_count - len(began), ongoing),
                output_lines=self._share.subscriber.output_lines,
                follows_loss=follows_loss and number == len(parts),
                notices=FaultList(len(named) + (unnamed_notices if number == 1 else 0), named),
            )
            for number, (began, ended, ongoing, named) in enumerate(parts, start=1)
        ]

    def _is_listed(self, step: Step) -> bool:
        name = self._name
        entries = self._entries
        if name not in step.to:
            return False
        if step.move is Move.GOES_ON:
            return step.fault.key in self._share.unheard or name in entries.changes.daily or name in entries.needing_all
        return step.move is Move.BEGINS or (step.move is Move.ENDS and not entries.audience.is_new(name))

    def _was_open(self, step: Step) -> bool:
        return self._name in awaiting_end(self._entries.comparison, self._entries.audience, step)

    def _ended_row(self, step: Step) -> ReportedFault | None:
        row = self._state.faults.by_key.get(step.fault.key)
        return None if row is None or row.ended_at is None else row


def _late_end(row: ReportedFault) -> Fault:
    outcome = row.outcome or FaultOutcome.CLOSED
    remedy = history_command(row.job) if row.job and outcome is FaultOutcome.CLOSED else ""
    return Fault(row.key, row.kind, row.job, _LATE_END, remedy, row.job, outcome=outcome, began_at=row.began_at)
