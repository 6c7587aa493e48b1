"""The failures whose work a newer run has taken over. `runs.deferral` decides whether they become final."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from slimjobs.eventlog.events.faults import FailedRun
from slimjobs.eventlog.events.levels import added, encode
from slimjobs.eventlog.events.runs import RunId, run_id_text
from slimjobs.eventlog.events.schedules import ScheduleId
from slimjobs.projections.notifications.tables import SentValue

DEFERRAL_LEVEL: Final = 9

MAX_BYTES: Final = 256 * 1024
"""Room for about 1,000 failures without shown values. A failure that does not fit is final at once."""

ROW_BYTES: Final = 150
"""The memory that a row takes besides its packed failures."""


@added(DEFERRAL_LEVEL)
class RunFailure(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """What a message needs to know of a failure. The failed run may have expired by then."""

    run: FailedRun
    parameters: tuple[SentValue, ...]
    """The run's shown values."""
    schedule: ScheduleId | None
    """The schedule for which the run was pending."""
    scheduled_at: int | None


unpack_failures: Final = msgspec.msgpack.Decoder(tuple[RunFailure, ...]).decode


class DeferredFailures(dict[RunId, bytes]):
    """The packed failures, by the unfinished run that has their work. Only its own methods may change it."""

    size = 0
    """In bytes. It follows from the rows alone, so every node has the same."""

    def has_room_for(self, failure: RunFailure) -> bool:
        return self.size + ROW_BYTES + len(encode((failure,))) <= MAX_BYTES

    def deferred_to(self, failed: RunId) -> RunId | None:
        """The run for which this run's failure waits. Searching for the id saves decoding every row."""
        packed_id = encode(run_id_text(failed))
        for newer, packed in self.items():
            if packed_id in packed and any(failure.run.run == failed for failure in unpack_failures(packed)):
                return newer
        return None

    def add(self, run: RunId, failures: Sequence[RunFailure]) -> None:
        if failures:
            packed = encode((*self.take(run), *failures))
            self.put_row(run, bytes(memoryview(packed)))  # the encoder's buffer has spare room, and a copy has none

    def put_row(self, run: RunId, packed: bytes) -> None:
        """The run must not have a row yet."""
        self[run] = packed
        self.size += ROW_BYTES + len(packed)

    def take(self, run: RunId) -> tuple[RunFailure, ...]:
        """Removes the failures whose work this run has, and returns them."""
        packed = self.pop(run, None)
        if packed is None:
            return ()
        self.size -= ROW_BYTES + len(packed)
        return unpack_failures(packed)

    def drop(self, is_dismissed: Callable[[RunFailure], bool]) -> None:
        for run in [run for run, packed in self.items() if any(map(is_dismissed, unpack_failures(packed)))]:
            self.add(run, [each for each in self.take(run) if not is_dismissed(each)])

    def rebase(self, at: int) -> None:
        """Clamp the times after a clock reset."""
        for run in list(self):
            self.add(run, [_clamped(each, at) for each in self.take(run)])


def _clamped(failure: RunFailure, at: int) -> RunFailure:
    run = replace(failure.run, ended_at=min(failure.run.ended_at, at))
    if (failure.scheduled_at or 0) > at:  # that time will be due again, so it is not owed yet
        return RunFailure(run, failure.parameters, None, None)
    return replace(failure, run=run)
