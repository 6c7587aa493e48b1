"""Adds to a view what the snapshots after its gaps know about runs.

A snapshot has the events of its runs, also those that fell into a gap. These count as lines of the part that records
the gap. So a run that was enqueued in a gap is found and selected like any other.
"""

from __future__ import annotations

import heapq
import sys
from bisect import bisect_right
from collections.abc import Collection, Iterable, Iterator
from functools import cache
from itertools import groupby
from typing import Final, NamedTuple

from slimjobs.core.audit.archive.gaps import period_of
from slimjobs.core.audit.archive.index.entries import LineKeys, keys_of
from slimjobs.core.audit.archive.lines import record_lines
from slimjobs.core.audit.archive.view import ArchiveView, MissingEntries, merged
from slimjobs.eventlog.events import runs as run_events
from slimjobs.eventlog.events.record import TYPE_NAMES, Record
from slimjobs.projections.history.gaps import start_after, union
from slimjobs.projections.history.views import HistoryGap, HistoryStart
from slimjobs.projections.snapshot import events_of_runs, restore, snapshot_frames
from slimjobs.projections.state import LoggedEvent, State

PROGRESS_EVENTS: Final = (
    run_events.RunDue,
    run_events.RunAdmitted,
    run_events.RunBound,
    run_events.AttemptStarted,
    run_events.AttemptEnded,
    run_events.RunStopping,
    run_events.RunSucceeded,
    run_events.RunFailed,
)
"""The events that prove that their run had not ended earlier."""

_PROGRESS_TYPES: Final = frozenset(TYPE_NAMES[kind] for kind in PROGRESS_EVENTS)


class SnapshotRun(NamedTuple):
    id: str
    origin: int
    """The part that enqueues it, or that records the gap in which it was enqueued."""
    events: list[LoggedEvent]


class GapSeed(NamedTuple):
    """A gap, and the first snapshot between it and the next one."""

    gap: MissingEntries
    from_ms: int
    state: State | None
    """The snapshot's state, without its runs. None if there is no such snapshot."""
    runs: list[SnapshotRun]

    @property
    def is_immediate(self) -> bool:
        """Whether the snapshot is at the end of the gap. Otherwise runs may have come and gone before it."""
        return self.state is not None and self.state.index == self.gap.last


class SeededView:
    """Finds runs as `ArchiveView` does, including those of the `seeds`. All methods raise `ArchiveError`."""

    def __init__(self, view: ArchiveView) -> None:
        self.view, self._gaps = view, view.gaps()
        self._periods = {gap: period_of(view, gap) for gap in self._gaps}
        self.seeds = list(map(self._load, self._gaps))
        self._lines: dict[int, list[LineKeys]] = {}
        for each in (event for seed in self.seeds for run in seed.runs for event in run.events):
            if (gap := self._gap_at(each.index)) is not None:
                lines = record_lines(each.index, Record(each.at, "", (each.event,)), None)
                self._lines.setdefault(gap.part, []).extend(keys_of(lines))
        self._named = {number: {line.run for line in lines} for number, lines in sorted(self._lines.items())}
        self._origins = {run.id: run.origin for seed in self.seeds for run in seed.runs}
        self._resets = list(view.clock_resets(self._gaps[0].last, sys.maxsize)) if self._gaps else []
        self._gaps_with_runs_at = cache(self._find_gaps_with_runs_at)

    def _load(self, gap: MissingEntries) -> GapSeed:
        view, from_ms = self.view, self._periods[gap][0]
        last = next((each.first - 1 for each in self._gaps if each.first > gap.first), view.last_index)
        if (state := view.snapshots.load_first(view.snapshots.between(gap.last, last))) is None:
            return GapSeed(gap, from_ms, None, [])
        frames = list(snapshot_frames(state))
        return GapSeed(gap, from_ms, restore(frames, with_runs=False), list(self._runs_in(frames)))

    def _runs_in(self, frames: Iterable[bytes]) -> Iterator[SnapshotRun]:
        for events in events_of_runs(frames):
            enqueued = events[0].event
            assert isinstance(enqueued, run_events.RunEnqueued)
            yield SnapshotRun(run_events.run_id_text(enqueued.run), self.view.part_of(events[0].index), events)

    def _gap_at(self, index: int) -> MissingEntries | None:
        return next((gap for gap in self._gaps if gap.first <= index <= gap.last), None)

    def keys(self, number: int) -> list[LineKeys]:
        """The keys of a part's lines. For a gap's part, these are the events that a snapshot has kept from the gap."""
        return self._lines.get(number) or self.view.part(number).keys

    def enqueuing(self, runs: Collection[str]) -> Iterator[int]:
        return merged(self.view.enqueuing(runs), sorted(self._origins[run] for run in runs if run in self._origins))

    def naming(self, runs: Collection[str], origins: Iterable[int]) -> Iterator[int]:
        in_gaps = (number for number, named in self._named.items() if not named.isdisjoint(runs))
        return merged(self.view.naming(runs, origins), in_gaps)

    def origins_in(self, from_ms: int, to_ms: int, last: int = sys.maxsize) -> Iterator[int]:
        in_gaps = sorted((number for number in self._gaps_with_runs_at(from_ms) if number <= last), reverse=True)
        both = heapq.merge(self.view.origins_in(from_ms, to_ms, last), in_gaps, reverse=True)
        return (number for number, _ in groupby(both))

    # The index does not know how long the runs from a gap last. Without this, every question would read them all.
    def _find_gaps_with_runs_at(self, from_ms: int) -> set[int]:
        """The parts of the gaps whose runs may be unfinished at this time or later."""
        if not self._lines:
            return set()
        view, first = self.view, self.view.first_range_from(from_ms)
        earlier = view.snapshots.between(0, view.tree.path_to(first - 1)[-1].index)
        if (state := view.snapshots.load_first(each for each in reversed(earlier) if each.at < from_ms)) is None:
            return set(self._lines)
        kept = {run.origin for run in self._runs_in(snapshot_frames(state))}
        return {number for number in self._lines if number in kept or number > view.part_of(state.index)}

    def note_lost_runs(self, numbers: Iterable[int], known: Collection[str]) -> None:
        """Extend a gap's period if these parts have later events of a run whose `RunEnqueued` was lost in the gap.

        The period then reaches to the last such event.
        """
        for number in numbers:
            position = bisect_right(self._gaps, number, key=lambda gap: gap.part)
            if not position or (seed := self.seeds[position - 1]).is_immediate:
                continue
            for line in reversed(self.keys(number)):
                from_ms, to_ms = self._periods[seed.gap]
                is_suspect = line.at >= to_ms and line.type in _PROGRESS_TYPES and line.run not in known
                if is_suspect and next(self.enqueuing([line.run or ""]), None) is None:
                    self._periods[seed.gap] = from_ms, line.at + 1

    def start(self) -> HistoryStart:
        """What the history lacks. As on a node, a clock reset lowers the times of earlier gaps."""
        missing = []
        for gap, period in self._periods.items():
            limit = min((reset.to_ms for index, reset in self._resets if index > gap.last), default=sys.maxsize)
            from_ms, to_ms = (min(at, limit) for at in period)
            missing.append(HistoryGap(gap.first, from_ms, end=gap.last + 1, to_ms=to_ms, partial=True))
        return start_after(union(missing))
