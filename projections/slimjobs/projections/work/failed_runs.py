"""The failed runs of a job that no schedule owes: triggered runs and follow-ups. `failed_run_folds` has the rules.

Take a job that is triggered for each customer:

    09:00  the invoice for A fails       A gets an entry
    09:05  the invoice for B succeeds    the entry stays
    09:10  a run for A is enqueued       the entry is under way (see `unfinished_work`)
    09:11  that run succeeds             the entry is removed

There may be 10,000 entries, so they are packed into bytes, sorted by the time of their failure.
"""

from __future__ import annotations

import enum
import struct
from bisect import bisect_right
from collections.abc import Iterable, Iterator
from itertools import starmap
from typing import Final, NamedTuple

import msgspec

from slimjobs.eventlog.events.levels import added
from slimjobs.eventlog.events.runs import RUN_ID_BYTES, RunId

LIST_LEVEL: Final = 11
"""From this event level on, the state lists failed runs, and what was given up. Older records of failures stop."""

ONCE_LEVEL: Final = 12
"""From this event level on, different work is never merged, and only a success or a decision ends missing work."""

MAX_FAILED_RUNS: Final = 10_000
"""For all jobs together. Beyond this, the oldest entries of the longest list are only counted."""

NO_RUN: Final = RunId(bytes(RUN_ID_BYTES))
NO_INPUT: Final = bytes(8)
ANY_ADMISSION: Final = 1 << 64
"""Above the admission number of every run."""

_ENTRY: Final = struct.Struct(">Q10s10s10s9s8s4s10sQQQ?B?")
_SORTED_BY: Final = struct.Struct(">Q10s")
ENTRY_BYTES: Final = _ENTRY.size
_PART_BYTES: Final = 100 * ENTRY_BYTES
_DROPPED_OFFSET: Final = ENTRY_BYTES - 3
_DOUBT_OFFSET: Final = ENTRY_BYTES - 2


class Field(enum.IntEnum):
    """The fields that can be searched, with their offsets in an entry."""

    RUN = 8
    PARENT = 28
    WORK = 38
    INPUT = 47
    NAME = 55
    FIRST = 59


_INPUT: Final = struct.Struct(f"{Field.INPUT}x{len(NO_INPUT)}s{ENTRY_BYTES - Field.NAME}x")
_NAME: Final = struct.Struct(f"{Field.NAME}x{Field.FIRST - Field.NAME}s{ENTRY_BYTES - Field.FIRST}x")


class Doubt(enum.IntEnum):
    """Why an entry's work may have been done. Snapshots have the numbers."""

    NONE = 0
    LOST_EVENTS = 1  # it may have succeeded in a cluster whose later events were lost by a restore or a recovery
    SIMILAR_RUN = 2  # `other_run` has had its input, and may be the same work sent again


@added(ONCE_LEVEL)
class Overtaking(enum.StrEnum):
    """What a success means for an unfinished run that fails later."""

    DONE = "Done"
    OUTDATED = "Outdated"  # any success counts
    SIMILAR = "Similar"


@added(ONCE_LEVEL)
class Overtaken(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """See `overtaken_folds`."""

    by: RunId
    how: Overtaking
    ends_tries: bool = False
    """The run's automatic tries would repeat the work, or write older input over newer."""


class Failed(NamedTuple):
    """One piece of work whose last run has failed for good, or was never enqueued. Times are Unix ms."""

    at: int
    run: RunId
    other_run: RunId
    """It has a meaning only with `Doubt.SIMILAR_RUN`."""
    parent: RunId
    """For a follow-up; otherwise `NO_RUN`."""
    work: bytes
    """Equal for the runs that do the same work."""
    input: bytes
    """A digest of the input with which a run by hand does this work; `NO_INPUT` if none does."""
    name: bytes
    """A digest of the name under which it was triggered, which tells the names of `Default` apart."""
    first: RunId
    """The first run that failed at this work."""
    since: int
    """When this work first failed."""
    admission: int
    """A run that was admitted before this number is not a later one."""
    instant: int
    """The scheduled time that it was for, or 0."""
    is_dropped: bool = False
    """It is a follow-up that could not be enqueued. `run` is the id that it would have had."""
    doubt: int = Doubt.NONE
    """A `Doubt`."""
    ends_with_any_success: bool = False


@added(LIST_LEVEL)
class FailedRuns(msgspec.Struct, array_like=True, gc=False):
    """The list of one definition. It exists while it has an entry or a count. Times are Unix ms."""

    packed: bytearray = msgspec.field(default_factory=bytearray)
    counted: int = 0
    """How many entries were removed to make room."""
    counted_since: int = 0
    counted_until: int = 0
    succeeded_at: int = 0
    """When a newly triggered run last succeeded."""

    @property
    def length(self) -> int:
        return len(self.packed) // ENTRY_BYTES

    @property
    def has_any_success_entry(self) -> bool:
        return 1 in self.packed[ENTRY_BYTES - 1 :: ENTRY_BYTES]

    def at(self, position: int) -> Failed:
        return Failed(*_ENTRY.unpack_from(self.packed, position * ENTRY_BYTES))

    def entries(self, after: tuple[int, RunId] = (0, NO_RUN)) -> Iterator[Failed]:
        """Those that are sorted after this `at` and `run`. The list may change while they are read."""
        while True:
            start = self.position_after(*after) * ENTRY_BYTES
            part = list(starmap(Failed, _ENTRY.iter_unpack(self.packed[start : start + _PART_BYTES])))
            if not part:
                return
            yield from part
            after = part[-1].at, part[-1].run

    def find(self, field: Field, value: bytes) -> list[int]:
        """The positions of the entries with this value."""
        return list(self.search(field, value))

    def find_any(self, values: Iterable[bytes], *fields: Field) -> list[int]:
        """The sorted positions of the entries that have one of these values in one of these fields."""
        return sorted({position for value in values for field in fields for position in self.search(field, value)})

    def search(self, field: Field, value: bytes, *, without_doubt: bool = False) -> Iterator[int]:
        """Like `find`, one at a time. Searching only one byte of each entry is ten times as fast."""
        last_bytes: bytes | bytearray = self.packed[field + len(value) - 1 :: ENTRY_BYTES]
        if without_doubt:  # a doubt changes the byte, so that thousands of such entries cost no step each
            doubts = self.packed[_DOUBT_OFFSET::ENTRY_BYTES]
            last_bytes = (int.from_bytes(last_bytes) ^ int.from_bytes(doubts)).to_bytes(len(doubts))
        position = last_bytes.find(value[-1])
        while position >= 0:
            if self.packed.startswith(value, position * ENTRY_BYTES + field):
                yield position
            position = last_bytes.find(value[-1], position + 1)

    def last_dropped(self) -> Failed | None:
        position = self.packed[_DROPPED_OFFSET::ENTRY_BYTES].rfind(1)
        return None if position < 0 else self.at(position)

    def inputs(self) -> Iterator[bytes]:
        return (digest for (digest,) in _INPUT.iter_unpack(self.packed))

    def names(self) -> Iterator[bytes]:
        return (digest for (digest,) in _NAME.iter_unpack(self.packed))

    def position_after(self, at: int, run: RunId) -> int:
        """Where the entries begin that are sorted after one with these fields."""
        starts = range(0, len(self.packed), ENTRY_BYTES)
        return bisect_right(starts, (at, run), key=lambda start: _SORTED_BY.unpack_from(self.packed, start))

    def add(self, entry: Failed) -> None:
        start = self.position_after(entry.at, entry.run) * ENTRY_BYTES
        self.packed[start:start] = _ENTRY.pack(*entry)

    def put(self, position: int, entry: Failed) -> None:
        """`at` and `run` must stay as they are."""
        _ENTRY.pack_into(self.packed, position * ENTRY_BYTES, *entry)

    def remove(self, positions: list[int]) -> None:
        """The positions must be sorted."""
        for position in reversed(positions):
            del self.packed[position * ENTRY_BYTES : (position + 1) * ENTRY_BYTES]

    def count_oldest(self) -> None:
        oldest = self.at(0)
        self.counted_since = min(self.counted_since, oldest.since) if self.counted else oldest.since
        self.counted_until = max(self.counted_until, oldest.at)
        self.counted += 1
        self.remove([0])
