"""Compares the faults that exist now with those that were reported, and decides when that is worth a message.

News is sent soon, and everything else in the *daily message*. That has the open faults, the notices, and the faults
that are *held back* because they have returned soon after their end. Take two failing jobs:

    Mon 09:00  `dump` fails       at once: dump began
    Mon 11:00  `report` fails     at once: report began
    Mon 12:00  `report` succeeds  at 13:00, or with an earlier message: report ended
    Tue 09:00                     the daily message: dump goes on
    Tue 10:00  `dump` succeeds    at once, since no fault is left: dump ended

The faults are compared once, and each webhook gets its *share* of the result. A webhook that sees only `report` would
hear of its end at 12:00, since nothing else is open for it. Times are Unix ms; `inf` means never.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from itertools import chain
from math import inf
from typing import Final

import msgspec
from msgspec.structs import replace

from slimjobs.core.machine.alerts.audience import Audience, Subscriber
from slimjobs.core.machine.alerts.growth import has_doubled
from slimjobs.core.machine.alerts.held_up import with_held_up_work
from slimjobs.core.machine.alerts.known_faults import forgotten_at, next_step, released, step_in_daily_message
from slimjobs.core.machine.alerts.names_under_default import names_under_default
from slimjobs.core.machine.alerts.new_faults import NewFaults
from slimjobs.core.machine.alerts.sightings import Sighting
from slimjobs.core.machine.alerts.steps import VISITS_PER_TEXT, Comparison, Move, Step
from slimjobs.core.machine.alerts.survey import Survey, survey_of
from slimjobs.core.machine.attention.pace import HOUR_MS
from slimjobs.core.machine.stepping import Steps
from slimjobs.eventlog.events.faults import TEAMS_LEVEL

DAILY_MESSAGE_MS: Final = 24 * HOUR_MS
"""The daily message comes this long after the last messages that left nothing out for any webhook."""

EARLY_DAILY_MESSAGE_MS: Final = HOUR_MS // 2
"""The shortest time between two daily messages. A webhook gets an early one for a new notice or doubled failures."""


class Share:
    """The steps that concern one webhook."""

    def __init__(self, subscriber: Subscriber) -> None:
        self.subscriber = subscriber
        self.by_move: dict[Move, list[Step]] = {move: [] for move in Move}
        self.held_back_count = 0
        """The held-back faults that exist now. A message counts them as ongoing, so it does not claim all is well."""
        self.unheard: set[str] = set()
        """The keys of the faults that go on, and of which it has not heard."""
        self.dropped: list[Step] = []
        """The faults that are open for it, but that it no longer gets."""
        self.is_owed_an_end = False

    @property
    def is_behind(self) -> bool:
        """Whether it needs a message although no fault has changed."""
        return bool(self.unheard or self.dropped or self.is_owed_an_end)

    @property
    def open_count(self) -> int:
        return len(self.by_move[Move.BEGINS]) + len(self.by_move[Move.GOES_ON]) + self.held_back_count


class Changes(msgspec.Struct):
    """The difference between the present faults and the reported ones."""

    survey: Survey
    steps: list[Step] = []
    shares: dict[str, Share] = {}
    """By webhook."""
    expired: set[str] = set()
    """The keys of the rows to remove, because their faults ended long ago."""
    doubled: set[str] = set()
    """The keys of the failures that have doubled since they were last reported, or follow a quiet day."""
    counted_ends: Counter[str] = msgspec.field(default_factory=Counter)
    """See `NewFaults.counted_ends`."""
    daily: frozenset[str] = frozenset()
    """The webhooks whose daily message is due."""
    leaves_nothing_out: bool = True
    """Whether no other webhook has anything that only a daily message says."""
    timers: dict[str, int] = {}
    """Since when each fault has been gone, or back (see `Timer`). The next comparison needs these times."""
    message_at: float = inf
    """When the changes are worth a message."""
    next_change_at: float = inf
    """When a comparison may next give another result, although nothing but the time has changed."""

    def is_daily_for_all(self, step: Step) -> bool:
        """A fault has one row for all its webhooks. So it is counted or released only if all get the daily message."""
        return bool(self.daily) and self.daily.issuperset(step.to)

    def may_change_at(self, at: float, now_ms: int) -> None:
        if at > now_ms:
            self.next_change_at = min(self.next_change_at, at)


def compare(comparison: Comparison, audience: Audience, sightings: Iterable[Sighting | None]) -> Steps[Changes]:
    """What the messages would say now. `Changes.message_at` tells whether to send them."""
    yield from audience.prepare(comparison.budget)
    sightings = chain(with_held_up_work(comparison, audience, sightings), names_under_default(comparison, audience))
    changes = Changes((yield from survey_of(comparison, audience, sightings)))
    yield from _add_known_faults(comparison, audience, changes)
    yield from _add_new_faults(comparison, audience, changes)
    yield from _release_held_faults(comparison, changes)
    yield from _decide_daily_message(comparison, audience, changes)
    yield from _share_out(comparison, audience, changes)
    changes.may_change_at(changes.message_at, comparison.now_ms)
    changes.may_change_at(changes.survey.next_due_at, comparison.now_ms)
    return changes


def _present(comparison: Comparison, changes: Changes, key: str) -> Mapping[str, Sighting]:
    """This fault's sighting, in the form that `known_faults` takes."""
    sighting = changes.survey.faults.get(key)
    whole = None if sighting is None else comparison.unabridged(sighting)
    return {} if whole is None else {key: whole}


def _to_keep(changes: Changes, step: Step, to: tuple[str, ...]) -> Step:
    """The step with its webhooks. A sighting that was read again is abridged again, and its new rows get no text."""
    seen = changes.survey.faults.get(step.fault.key)
    is_abridged = seen is not None and seen.is_abridged and isinstance(step.fault, Sighting) and step.fault.missing
    if seen is None or not is_abridged:
        return step._replace(to=to)
    sent_row, noted_row = (row and replace(row, text="") for row in (step.sent_row, step.noted_row))
    return step._replace(to=to, fault=seen, sent_row=sent_row, noted_row=noted_row)


def _add_known_faults(comparison: Comparison, audience: Audience, changes: Changes) -> Steps[None]:
    rows = comparison.state.faults.by_key
    for key in list(rows):
        row = rows[key]
        is_end_owed = row.ended_at is not None and bool(audience.awaiting_end(row, ()))
        if forgotten_at(comparison, row) <= comparison.now_ms and not is_end_owed:
            changes.expired.add(key)
            yield from comparison.budget.spend()
            continue
        changes.may_change_at(forgotten_at(comparison, row), comparison.now_ms)
        step = next_step(comparison, row, _present(comparison, changes, key))
        if step is not None:
            # A fault that begins is sent anyway. For the others, doubled failures bring the daily message forward.
            if step.move is not Move.BEGINS and has_doubled(comparison, step.fault):
                changes.doubled.add(key)
            changes.steps.append(_to_keep(changes, step, audience.of(step.fault)))
        elif is_end_owed:
            changes.steps.append(Step(Move.HAS_ENDED, row))
        yield from comparison.budget.spend(1 if step is None else VISITS_PER_TEXT + audience.visits_per_fault)


def _add_new_faults(comparison: Comparison, audience: Audience, changes: Changes) -> Steps[None]:
    with_row = comparison.state.faults.by_key.keys() - changes.expired
    new = NewFaults(comparison)

    def add(step: Step) -> None:
        changes.expired.discard(step.fault.key)  # its new row replaces the old one
        changes.steps.append(_to_keep(changes, step, audience.of(step.fault)))

    for key, sighting in changes.survey.faults.items():
        whole = None if key in with_row else comparison.unabridged(sighting)
        step = None if whole is None else new.step_of(whole)
        if step is not None:
            add(step)
        yield from comparison.budget.spend(1 if whole is None else VISITS_PER_TEXT + audience.visits_per_fault)
    for step in new.of_recovered_jobs(with_row, changes.survey.faults):
        add(step)
        yield from comparison.budget.spend(VISITS_PER_TEXT + audience.visits_per_fault)
    changes.counted_ends = new.counted_ends


def _held_back(steps: Sequence[Step]) -> list[int]:
    return [position for position, step in enumerate(steps) if step.move is Move.IS_HELD_BACK]


def _release_held_faults(comparison: Comparison, changes: Changes) -> Steps[None]:
    """A held-back fault begins when another fault of its job ends. That end alone would say that the job is well."""
    jobs_with_an_end = {step.fault.job for step in changes.steps if step.move is Move.ENDS}
    for position in _held_back(changes.steps) if jobs_with_an_end else ():
        held = changes.steps[position]
        if held.fault.job in jobs_with_an_end:
            step = released(comparison, held, _present(comparison, changes, held.fault.key))
            changes.steps[position] = _to_keep(changes, step, held.to)
            if step.move is Move.BEGINS:
                changes.doubled.discard(step.fault.key)
            yield from comparison.budget.spend(VISITS_PER_TEXT)


def _decide_daily_message(comparison: Comparison, audience: Audience, changes: Changes) -> Steps[None]:
    """All webhooks get the daily message at one time, so that a fault is counted once. Only news brings it earlier."""
    reported = comparison.state.faults
    notices = changes.survey.notices
    held = _held_back(changes.steps)
    waiting = _webhooks_of(each for each in changes.steps if each.move in (Move.GOES_ON, Move.IS_HELD_BACK))
    waiting |= {name for name, each in notices.items() if each.total}
    with_news = _webhooks_of(each for each in changes.steps if each.fault.key in changes.doubled)
    with_news |= {name for name, each in notices.items() if each.has_new}
    yield from comparison.budget.spend(len(changes.steps) // 10)

    # The daily message ends each held-back fault that seems gone, and a new leader may just not have heard of it.
    if (waiting or held) and not (held and comparison.is_leader_new):
        regular_at = comparison.after(reported.reminded_at, DAILY_MESSAGE_MS)
        early_at = comparison.after(reported.last_daily_at, EARLY_DAILY_MESSAGE_MS) if with_news else inf
        changes.message_at = min(regular_at, early_at)
        if changes.message_at <= comparison.now_ms:
            is_for_all = regular_at <= comparison.now_ms or comparison.state.level < TEAMS_LEVEL
            changes.daily = frozenset(audience.subscribers if is_for_all else with_news)
    changes.leaves_nothing_out = changes.daily.issuperset(waiting)

    for position in held:
        step = changes.steps[position]
        if changes.is_daily_for_all(step):
            present = _present(comparison, changes, step.fault.key)
            fault = comparison.unabridged(step.fault) or reported.by_key[step.fault.key]
            decided = step_in_daily_message(comparison, step._replace(fault=fault), present)
            changes.steps[position] = _to_keep(changes, decided, step.to)
            yield from comparison.budget.spend(VISITS_PER_TEXT)


def _webhooks_of(steps: Iterable[Step]) -> set[str]:
    return {name for to in {each.to for each in steps} for name in to}


def _share_out(comparison: Comparison, audience: Audience, changes: Changes) -> Steps[None]:
    shares = changes.shares = {name: Share(each) for name, each in audience.subscribers.items()}
    for step in changes.steps:
        _add_to_shares(comparison, audience, changes, step)
        changes.message_at = min(changes.message_at, step.send_at)
        changes.may_change_at(step.changes_at, comparison.now_ms)
        if step.timer is not None:
            changes.timers[step.timer.name] = step.timer.since
        yield from comparison.budget.spend(audience.visits_per_fault)
    if changes.counted_ends or any(_has_last_fault_ended(each.by_move) for each in shares.values()):
        changes.message_at = comparison.now_ms


def _add_to_shares(comparison: Comparison, audience: Audience, changes: Changes, step: Step) -> None:
    key = step.fault.key
    heard_by = awaiting_end(comparison, audience, step)
    for name in step.to:
        share = changes.shares[name]
        share.by_move[step.move].append(step)
        share.held_back_count += step.move is Move.IS_HELD_BACK and key in changes.survey.faults
        if step.move is Move.GOES_ON and name not in heard_by:
            share.unheard.add(key)
    row = comparison.state.faults.by_key.get(key)
    for name in heard_by if row is not None else ():
        if row is not None and row.ended_at is not None:
            changes.shares[name].is_owed_an_end = bool(audience.subscribers[name].job)
        elif name not in step.to:
            changes.shares[name].dropped.append(step)


def awaiting_end(comparison: Comparison, audience: Audience, step: Step) -> tuple[str, ...]:
    """The webhooks for which the step's fault is open so far. One that goes on without a row was only counted."""
    row = comparison.state.faults.by_key.get(step.fault.key)
    return audience.awaiting_end(step.noted_row if row is None else row, step.to)


def _has_last_fault_ended(by_move: Mapping[Move, Collection[Step]]) -> bool:
    return bool(by_move[Move.ENDS]) and not (by_move[Move.GOES_ON] or by_move[Move.BEGINS])
