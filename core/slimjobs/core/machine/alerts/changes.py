"""Compares the faults that there are now with those that were reported, and decides when that is worth a message.

The daily message has the open faults, the notices and all that was held back. Times are Unix ms; `inf` means never.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from math import inf
from typing import Final

import msgspec

from slimjobs.core.attention import AttentionKind
from slimjobs.core.machine.alerts.growth import has_doubled
from slimjobs.core.machine.alerts.known_faults import forgotten_at, next_step, released
from slimjobs.core.machine.alerts.new_faults import Tally, skips_by_job, tallies_of
from slimjobs.core.machine.alerts.outcomes import AnyFault
from slimjobs.core.machine.alerts.sightings import Sighting
from slimjobs.core.machine.alerts.steps import Comparison, Move, Step
from slimjobs.core.machine.alerts.survey import Survey, survey_of
from slimjobs.core.machine.attention.pace import HOUR_MS

REMINDER_MS: Final = 24 * HOUR_MS

EARLY_REMINDER_MS: Final = HOUR_MS // 2
"""A new notice or doubled failures bring the daily message forward, but no closer to the last one than this."""

URGENT_SKIPS: Final = 3
"""So many skips of a job are sent at once. Its schedules may be due at every minute, so further ones wait an hour."""


class Part(msgspec.Struct, frozen=True):
    """One list of a message, before it is shortened."""

    named: Sequence[AnyFault] = ()
    others: int = 0


class Changes(msgspec.Struct, frozen=True):
    """The difference between the present faults and the reported ones."""

    survey: Survey
    steps: Sequence[Step]
    tallies: Sequence[Tally]
    expired: Collection[str]
    """The keys of the faults whose end need not be remembered any longer."""
    doubled: Collection[str]
    """The keys of the failures that have doubled since they were last reported."""
    is_daily: bool = False

    def part(self, move: Move) -> Part:
        named = [each.fault for each in self.steps if each.move is move]
        return Part(named, sum(each.unnamed.get(move, 0) for each in self.tallies))

    def has(self, move: Move) -> bool:
        part = self.part(move)
        return bool(part.named or part.others)

    @property
    def notices(self) -> Part:
        notices = self.survey.notices
        return Part(notices.first, notices.total - len(notices.first)) if self.is_daily else Part()

    @property
    def present(self) -> Mapping[str, Sighting]:
        """The sightings of the faults that have a row or are about to get one, by key."""
        remembered = {key: sighting for each in self.tallies for key, sighting in each.remembered.items()}
        return {**self.survey.with_row, **remembered}

    @property
    def held_back(self) -> int:
        """The number of faults that have returned and are not named yet. Messages only count them."""
        return sum(each.key in self.survey.with_row for each in self.part(Move.IS_HELD_BACK).named)

    @property
    def awaits_daily(self) -> bool:
        """Whether there is something that only the daily message says."""
        return self.has(Move.GOES_ON) or self.has(Move.IS_HELD_BACK) or self.survey.notices.total > 0

    @property
    def timers(self) -> dict[str, int]:
        """For the next comparison."""
        return dict(each.timer for each in self.steps if each.timer is not None)


def compare(comparison: Comparison, sightings: Iterable[Sighting]) -> Changes:
    """What a message would say now. `message_at` tells whether to send it."""
    reported = comparison.state.faults.by_key
    rows = {key: row for key, row in reported.items() if forgotten_at(comparison, row) > comparison.now_ms}
    survey = survey_of(comparison, rows, sightings)
    of_rows = [step for row in rows.values() if (step := next_step(comparison, row, survey.with_row))]
    tallies = tallies_of(comparison, survey, rows, in_use={each.fault.key for each in of_rows})
    steps = [*of_rows, *(step for each in tallies for step in each.steps)]
    skips = skips_by_job(rows)
    steps = [each._replace(send_at=inf) if _is_further_skip(each, skips, rows) else each for each in steps]
    waiting = (each.fault for each in of_rows if each.move is not Move.BEGINS)
    doubled = {fault.key for fault in waiting if has_doubled(comparison.state, fault)}
    changes = Changes(survey, steps, tallies, expired=reported.keys() - rows.keys(), doubled=doubled)
    if _daily_at(comparison, changes) <= comparison.now_ms:
        return _as_daily(comparison, changes)
    return changes


def _is_further_skip(step: Step, skips: Mapping[str, int], keys: Collection[str]) -> bool:
    """Whether a skip begins although `URGENT_SKIPS` others of its job have a row. `keys` has those of all rows."""
    if step.move is not Move.BEGINS or step.fault.kind != AttentionKind.SCHEDULE_SKIPPED:
        return False
    others = skips.get(step.fault.job, 0) - (step.fault.key in keys)
    return others >= URGENT_SKIPS


def message_at(comparison: Comparison, changes: Changes) -> float:
    """When the changes are worth a message."""
    has_all_ended = changes.has(Move.ENDS) and not (changes.has(Move.GOES_ON) or changes.has(Move.BEGINS))
    if changes.is_daily or has_all_ended:
        return comparison.now_ms
    times = [_daily_at(comparison, changes), *(each.send_at for each in changes.steps)]
    # Faults without a row cannot be held back one by one, so they and further skips share one message an hour.
    if changes.has(Move.BEGINS) or changes.part(Move.ENDS).others:
        times.append(comparison.after(comparison.state.faults.written_at, HOUR_MS))
    return min(times)


def next_change_at(comparison: Comparison, changes: Changes) -> float:
    """When time alone may give another result."""
    times = [message_at(comparison, changes), changes.survey.next_due_at]
    times += (each.changes_at for each in changes.steps)
    times += (forgotten_at(comparison, row) for row in comparison.state.faults.by_key.values())
    return min((each for each in times if each > comparison.now_ms), default=inf)


def _daily_at(comparison: Comparison, changes: Changes) -> float:
    if not changes.awaits_daily:
        return inf
    if changes.has(Move.IS_HELD_BACK) and not comparison.may_end(None):
        return inf  # a new leader cannot tell yet which of them are gone
    reported = comparison.state.faults
    has_news = changes.survey.has_new_notice or bool(changes.doubled)
    at = comparison.after(reported.reminded_at, EARLY_REMINDER_MS if has_news else REMINDER_MS)
    if any(each.has_unnamed_news for each in changes.tallies):
        return min(at, comparison.after(reported.written_at, HOUR_MS))
    return at


def _as_daily(comparison: Comparison, changes: Changes) -> Changes:
    present = changes.present
    steps = [each for each in changes.steps if each.move is not Move.IS_HELD_BACK]
    steps += (released(comparison, each, present) for each in changes.steps if each.move is Move.IS_HELD_BACK)
    return msgspec.structs.replace(changes, steps=steps, is_daily=True)
