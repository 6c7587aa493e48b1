"""Packs what happened at a schedule's latest instants into one bytes object, its *ledger*.

There may be 10,000 schedules, so a ledger keeps only its last 32 rows, of 21 bytes each. The log has all of them
(`slimjobs schedule audit`). In memory, a ledger is either empty or has its full size:

    the last outcome, 19 bytes | unused rows | rows, the latest last

The last outcome shares the object because one of its own would take four times the memory. Snapshots have the rows in
a longer format, and the last outcomes in a separate table.
"""

from __future__ import annotations

import enum
import struct
from collections.abc import Iterator, Mapping
from itertools import starmap
from typing import Final, NamedTuple

import msgspec

from slimjobs.eventlog.events import schedules
from slimjobs.eventlog.events.runs import RUN_ID_BYTES, RunId

ROWS_KEPT: Final = 32
NEVER: Final = -1


class LedgerOutcome(enum.IntEnum):
    """What happened at an instant. Numbers must never change. Skips are named like their `SkipReason`."""

    FIRED = 0
    REPLACED = 1
    DEADLINE = 2
    NO_LEADER = 3
    OVERLAP = 4
    PAUSED = 5
    REFUSED = 6
    MADE_UP = 7
    PASSED_OVER = 8  # by an edit. The instant was never due


SKIPS: Final[Mapping[schedules.SkipReason, LedgerOutcome]] = {
    reason: LedgerOutcome[reason.name] for reason in schedules.SkipReason
}


class LedgerRow(msgspec.Struct, frozen=True):
    """A row of a ledger.

    It is either one instant whose `run` was fired `late_ms` late, or `count` skipped instants from `first` to `last`.
    """

    first: int
    last: int
    count: int
    outcome: LedgerOutcome
    late_ms: int
    run: RunId | None


class TimeStatus(enum.IntEnum):
    """How the work of a scheduled time went. Snapshots have the numbers, so they must never change."""

    SUCCEEDED = 0
    FAILED = 1
    CANCELLED = 2
    SKIPPED = 3
    UNFINISHED = 4


class LastOutcome(NamedTuple):
    """How a schedule's last time went."""

    status: TimeStatus
    instant: int
    run: RunId | None = None
    """The run that has succeeded, or else the time's latest run. None if it was skipped."""


# In memory: the first instant in 32 + 16 bits; how late, or how many; outcome; the run, or the last instant of a skip.
_ROW: Final = struct.Struct("<IHIB10s")
# In snapshots: first and last instant; how late, or how many; outcome; run (zeros for a skip).
_SNAPSHOT_ROW: Final = struct.Struct("<QQIB10s")
# In memory and in snapshots: status; instant; run (zeros for a skip).
_LAST_OUTCOME: Final = struct.Struct("<BQ10s")

_PADDING: Final = 0xFF  # each unused byte. Any instant or run is possible, but no outcome or status has this number
_ROWS_START: Final = _LAST_OUTCOME.size
_ROWS_BYTES: Final = ROWS_KEPT * _ROW.size
_WITH_RUN: Final = frozenset({LedgerOutcome.FIRED.value, LedgerOutcome.REPLACED.value, LedgerOutcome.MADE_UP.value})
_DUE_OUTCOMES: Final = {
    each.value: each for each in LedgerOutcome if each not in (LedgerOutcome.MADE_UP, LedgerOutcome.PASSED_OVER)
}
_OUTCOME_OFFSET: Final = _ROW.size - RUN_ID_BYTES - 1
_NO_RUN: Final = RunId(bytes(RUN_ID_BYTES))
_UINT32_MAX: Final = (1 << 32) - 1

# Python keeps objects of up to 512 bytes in arenas of its own, and larger ones in malloc's heap. Ledgers that grew row
# by row would move out of the arenas, and the other objects there would keep the emptied space from being returned.
_UNUSED: Final = bytes([_PADDING]) * (_ROWS_START + _ROWS_BYTES)

LEDGER_BYTES: Final = len(_UNUSED) + 48
"""The memory of a ledger that is not empty, with the headers of its object and of its allocation."""


def has_run(outcome: LedgerOutcome | None) -> bool:
    return outcome in _WITH_RUN


# Rows ---------------------------------------------------------------------------------------------------------------


def rows(ledger: bytes) -> Iterator[LedgerRow]:
    """The latest instants and what happened at them, the latest record first."""
    for first, last, number, outcome, run in reversed(_unpack_rows(ledger)):
        if outcome in _WITH_RUN:
            yield LedgerRow(first, last, 1, LedgerOutcome(outcome), number, RunId(run))
        else:
            yield LedgerRow(first, last, number, LedgerOutcome(outcome), 0, None)


def latest(ledger: bytes) -> tuple[LedgerOutcome | None, int]:
    """The outcome and the time of the latest instant that was due. Make-ups of earlier instants do not count."""
    made_up: tuple[int, ...] = ()
    start = len(ledger) - _ROW.size
    while start >= _ROWS_START:  # the first row usually ends it, and a `range` would cost as much as that row
        low, high, _, outcome, tail = _ROW.unpack_from(ledger, start)
        instant = high << 32 | low if outcome in _WITH_RUN else int.from_bytes(tail)
        if outcome in _DUE_OUTCOMES:
            return LedgerOutcome.MADE_UP if instant in made_up else _DUE_OUTCOMES[outcome], instant
        if outcome == _PADDING:
            break
        if outcome == LedgerOutcome.MADE_UP:
            made_up += (instant,)
        start -= _ROW.size
    return None, NEVER


def all_passed_over(ledger: bytes) -> Iterator[int]:
    """The instants that edits have passed over, also earlier ones than `passed_over`. It decodes no other row."""
    outcomes = ledger[_ROWS_START + _OUTCOME_OFFSET :: _ROW.size]
    number = len(outcomes)
    while (number := outcomes.rfind(LedgerOutcome.PASSED_OVER, 0, number)) >= 0:
        low, high, _, _, _ = _ROW.unpack_from(ledger, _ROWS_START + number * _ROW.size)
        yield high << 32 | low


def passed_over(ledger: bytes) -> int | None:
    """The instant that an edit has passed over, until it is made up for or the schedule is due again."""
    found = _find_passed_over(ledger)
    return None if found is None else found[1]


def with_passed_over(ledger: bytes, instant: int | None) -> bytes:
    """Sets or withdraws the `passed_over` instant. Earlier ones stay among the rows."""
    found = _find_passed_over(ledger)
    if found is not None:
        start = found[0]
        ledger = ledger[:_ROWS_START] + _UNUSED[: _ROW.size] + ledger[_ROWS_START:start] + ledger[start + _ROW.size :]
    if instant is not None:
        return _with_rows(ledger, _pack_row(instant, instant, 1, LedgerOutcome.PASSED_OVER, _NO_RUN))
    return b"" if ledger == _UNUSED else ledger


def _find_passed_over(ledger: bytes) -> tuple[int, int] | None:
    """The offset of the row of `passed_over`, and its instant."""
    made_up = set()
    for start in reversed(range(_ROWS_START, len(ledger), _ROW.size)):
        low, high, _, outcome, _ = _ROW.unpack_from(ledger, start)
        instant = high << 32 | low
        if outcome != LedgerOutcome.MADE_UP:
            return (start, instant) if outcome == LedgerOutcome.PASSED_OVER and instant not in made_up else None
        made_up.add(instant)
    return None


def with_run(ledger: bytes, instant: int, run: RunId, outcome: LedgerOutcome, late_ms: int) -> bytes:
    return _with_rows(ledger, _pack_row(instant, instant, min(late_ms, _UINT32_MAX), outcome, run))


def with_skip(ledger: bytes, event: schedules.ScheduleSkipped) -> bytes:
    count = min(event.count, _UINT32_MAX)
    return _with_rows(ledger, _pack_row(event.first, event.last, count, SKIPS[event.reason], _NO_RUN))


def with_replaced_run(ledger: bytes, run: RunId) -> bytes:
    """Changes the outcome in the row of a run, if that row is still kept."""
    for start in range(_ROWS_START, len(ledger), _ROW.size):
        low, high, number, outcome, fired = _ROW.unpack_from(ledger, start)
        if fired == run and outcome in _WITH_RUN:
            row = _ROW.pack(low, high, number, LedgerOutcome.REPLACED, run)
            return ledger[:start] + row + ledger[start + _ROW.size :]
    return ledger


def to_snapshot_rows(ledger: bytes) -> bytes:
    return b"".join(starmap(_SNAPSHOT_ROW.pack, _unpack_rows(ledger)))


def from_snapshot_rows(saved: bytes) -> bytes:
    return _with_rows(b"", b"".join(starmap(_pack_row, _SNAPSHOT_ROW.iter_unpack(saved))))


def _with_rows(ledger: bytes, new_rows: bytes) -> bytes:
    ledger = ledger or _UNUSED
    return ledger[:_ROWS_START] + (ledger[_ROWS_START:] + new_rows)[-_ROWS_BYTES:]


def _pack_row(first: int, last: int, number: int, outcome: int, run: bytes) -> bytes:
    return _ROW.pack(
        first & _UINT32_MAX, first >> 32, number, outcome, run if outcome in _WITH_RUN else last.to_bytes(10)
    )


def _unpack_rows(ledger: bytes) -> list[tuple[int, int, int, int, bytes]]:
    """The arguments of `_pack_row` for each row that is in use."""
    return [
        (first := high << 32 | low, first, number, outcome, tail)
        if outcome in _WITH_RUN
        else (high << 32 | low, int.from_bytes(tail), number, outcome, _NO_RUN)
        for low, high, number, outcome, tail in _ROW.iter_unpack(ledger[_ROWS_START:])
        if outcome != _PADDING
    ]


# The last outcome ---------------------------------------------------------------------------------------------------


def packed_last_outcome(ledger: bytes) -> bytes:
    """The form in which snapshots and views have the last outcome. It is empty if the outcome is unknown."""
    return ledger[:_ROWS_START] if ledger and ledger[0] != _PADDING else b""


def last_status(ledger: bytes) -> int | None:
    """The number of the last outcome's `TimeStatus`. It decodes nothing, since a search asks this of every schedule."""
    return ledger[0] if ledger and ledger[0] != _UNUSED[0] else None


def unpack_last_outcome(packed: bytes) -> LastOutcome | None:
    if not packed:
        return None
    status, instant, run = _LAST_OUTCOME.unpack(packed)
    return LastOutcome(TimeStatus(status), instant, None if status == TimeStatus.SKIPPED else run)


def with_last_outcome(ledger: bytes, outcome: LastOutcome | None) -> bytes:
    if outcome is None:
        without = _UNUSED[:_ROWS_START] + (ledger or _UNUSED)[_ROWS_START:]
        return b"" if without == _UNUSED else without
    packed = _LAST_OUTCOME.pack(outcome.status, outcome.instant, outcome.run or _NO_RUN)
    return packed + (ledger or _UNUSED)[_ROWS_START:]
