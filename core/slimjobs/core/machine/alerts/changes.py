"""Compares the faults that exist now with those that were reported, and decides when that is worth a message.

News is sent soon, and everything else in the *daily message*. That has the open faults, the notices, and the faults
that are *held back* because they have returned soon after their end. Take two failing jobs:

    Mon 09:00  `dump` fails       at once: dump began
    Mon 11:00  `report` fails     at once: report began
    Mon 12:00  `report` succeeds  at 13:00, or with an earlier message: report ended
    Tue 09:00                     the daily message: dump goes on
    Tue 10:00  `dump` succeeds    at once, since no fault is left: dump ended

A *row* is what the state keeps of one reported fault. Beyond a limit, faults get none and are only counted (see
`new_faults`). Times are Unix ms; `inf` means never.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from math import inf
from typing import Final

import msgspec

from slimjobs.core.machine.alerts.growth import has_doubled
from slimjobs.core.machine.alerts.known_faults import (
    forgotten_at,
    next_step,
    step_in_daily_message,
    with_released_faults,
)
from slimjobs.core.machine.alerts.new_faults import Tally, tallies_of
from slimjobs.core.machine.alerts.sightings import AnyFault, Sighting
from slimjobs.core.machine.alerts.steps import Comparison, Move, Step
from slimjobs.core.machine.alerts.survey import Survey, survey_of
from slimjobs.core.machine.attention.pace import HOUR_MS
from slimjobs.core.machine.stepping import Steps
from slimjobs.projections.state import State
from slimjobs.projections.work.missing import find_item

DAILY_MESSAGE_MS: Final = 24 * HOUR_MS
"""The daily message comes this long after the previous one, or after any message that left nothing for it to list."""

EARLY_DAILY_MESSAGE_MS: Final = HOUR_MS // 2
"""The shortest time between two daily messages. A new notice or doubled failures (`growth`) bring one forward."""

BULK_MESSAGE_MS: Final = HOUR_MS
"""Faults without a row cause a message only this long after the last one.

There can be thousands, and without a row nothing tells a fault that keeps returning from a new one.
"""


class MessagePart(msgspec.Struct, frozen=True):
    """The faults for one list of a message, such as `Began`, before that list is shortened."""

    named: Sequence[AnyFault] = ()
    """Those that the message could name."""
    unnamed: int = 0
    """The number of further ones, which were only counted."""


class Changes(msgspec.Struct, frozen=True):
    """The difference between the present faults and the reported ones."""

    survey: Survey
    """The present faults and notices."""
    steps: Sequence[Step]
    """What happens to each fault that is known by its key."""
    tallies: Sequence[Tally]
    """The counts of the faults without a row, by kind."""
    expired: Collection[str]
    """The keys of the rows to remove, because their faults ended long ago."""
    doubled: Collection[str]
    """The keys of the failures that have doubled since they were last reported, or follow a quiet day."""
    is_daily: bool = False
    """Whether the daily message is due."""

    def part(self, move: Move) -> MessagePart:
        named = [each.fault for each in self.steps if each.move is move]
        return MessagePart(named, sum(each.unnamed.get(move, 0) for each in self.tallies))

    def has(self, move: Move) -> bool:
        part = self.part(move)
        return bool(part.named or part.unnamed)

    @property
    def notices(self) -> MessagePart:
        if not self.is_daily:
            return MessagePart()
        notices = self.survey.notices
        return MessagePart(notices.kept, notices.total - len(notices.kept))

    @property
    def present(self) -> Mapping[str, Sighting]:
        """The sightings of the faults that have a row or are about to get one, by key."""
        getting_row = {key: sighting for each in self.tallies for key, sighting in each.getting_row.items()}
        return {**self.survey.with_row, **getting_row}

    @property
    def held_back_count(self) -> int:
        """How many held-back faults exist now. A message counts them as ongoing, so it does not claim all is well."""
        return sum(each.key in self.survey.with_row for each in self.part(Move.IS_HELD_BACK).named)

    @property
    def awaits_daily(self) -> bool:
        """Whether there is something that only the daily message says."""
        return self.has(Move.GOES_ON) or self.has(Move.IS_HELD_BACK) or self.survey.notices.total > 0

    @property
    def timers(self) -> dict[str, int]:
        """Since when each fault has been gone, or back (see `Timer`). The next comparison needs these times."""
        return dict(each.timer for each in self.steps if each.timer is not None)


def compare(comparison: Comparison, sightings: Iterable[Sighting | None]) -> Steps[Changes]:
    """What a message would say now. `message_at` tells whether to send it."""
    state = comparison.state
    rows = {key: row for key, row in state.faults.by_key.items() if forgotten_at(comparison, row) > comparison.now_ms}
    expired = state.faults.by_key.keys() - rows.keys()
    survey = yield from survey_of(comparison, rows, sightings)

    known_steps = [step for row in rows.values() if (step := next_step(comparison, row, survey.with_row))]
    known_steps = with_released_faults(comparison, known_steps, survey.with_row)
    tallies = tallies_of(comparison, survey, rows, in_use={step.fault.key for step in known_steps})
    new_steps = [step for tally in tallies for step in tally.steps]
    steps = known_steps + new_steps

    # A fault that begins is sent anyway. For the others, doubled failures bring the daily message forward.
    not_beginning = (step.fault for step in known_steps if step.move is not Move.BEGINS)
    doubled = {fault.key for fault in not_beginning if has_doubled(comparison, fault)}
    changes = Changes(survey, steps, tallies, expired, doubled)
    if _daily_at(comparison, changes) <= comparison.now_ms:
        return _as_daily_message(comparison, changes)
    return changes


def begins_with_work_that_is_gone(state: State, changes: Changes) -> bool:
    """Whether someone has given work up between two steps, before any row could count it. Its end would be resolved."""
    for fault in changes.part(Move.BEGINS).named:
        newest = fault.missing.newest if isinstance(fault, Sighting) and fault.missing else None
        is_counted = state.faults.awaits_end(fault.job, fault.key)
        if newest is not None and not is_counted and find_item(state, fault.job, newest.id) is None:
            return True
    return False


def message_at(comparison: Comparison, changes: Changes) -> float:
    """When the changes are worth a message."""
    has_last_fault_ended = changes.has(Move.ENDS) and not (changes.has(Move.GOES_ON) or changes.has(Move.BEGINS))
    if changes.is_daily or has_last_fault_ended:
        return comparison.now_ms
    times = [_daily_at(comparison, changes), *(each.send_at for each in changes.steps)]
    if changes.has(Move.BEGINS) or changes.part(Move.ENDS).unnamed:  # some of these have no `send_at` of their own
        times.append(comparison.after(comparison.state.faults.written_at, BULK_MESSAGE_MS))
    return min(times)


def next_change_at(comparison: Comparison, changes: Changes) -> float:
    """When a comparison may next give another result, although nothing but the time has changed."""
    times = [message_at(comparison, changes), changes.survey.next_due_at]
    times += (each.changes_at for each in changes.steps)
    times += (forgotten_at(comparison, row) for row in comparison.state.faults.by_key.values())
    return min((each for each in times if each > comparison.now_ms), default=inf)


def _daily_at(comparison: Comparison, changes: Changes) -> float:
    """When the daily message is due."""
    if not changes.awaits_daily:
        return inf
    if comparison.is_leader_new and changes.has(Move.IS_HELD_BACK):
        # The daily message ends each held-back fault that seems gone, and a new leader may just not have heard of it.
        return inf
    reported = comparison.state.faults
    has_news = changes.survey.has_new_notice or bool(changes.doubled)
    at = comparison.after(reported.reminded_at, EARLY_DAILY_MESSAGE_MS if has_news else DAILY_MESSAGE_MS)
    # Among faults that are only counted, an end can cancel out a beginning. Only this message then shows the new fault.
    if any(each.has_unnamed_news for each in changes.tallies):
        return min(at, comparison.after(reported.written_at, BULK_MESSAGE_MS))
    return at


def _as_daily_message(comparison: Comparison, changes: Changes) -> Changes:
    """The same changes, but each held-back fault now begins or ends."""
    present = changes.present
    held = [each for each in changes.steps if each.move is Move.IS_HELD_BACK]
    steps = [each for each in changes.steps if each.move is not Move.IS_HELD_BACK]
    steps += (step_in_daily_message(comparison, each, present) for each in held)
    return msgspec.structs.replace(changes, steps=steps, is_daily=True)
