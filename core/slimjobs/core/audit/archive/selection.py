"""Selects the records that are needed to compute the history's rows of some runs, as the whole archive would.

A row depends on the run's own events, on its definition, and on its relatives: retries, group, items and parent. To
explain a wait, the history also needs the runs that were unfinished meanwhile, and what restricted the queue.
A selected run comes with all its events, or it would seem to hold its slot for ever.
"""

from __future__ import annotations

import sys
from collections.abc import Collection, Iterable, Iterator
from itertools import takewhile
from typing import Final

from msgspec.structs import replace

from slimjobs.core.audit.archive.index.entries import EntryType, LineKeys
from slimjobs.core.audit.archive.seeds import GapSeed, SeededView
from slimjobs.core.audit.archive.view import ArchiveView, merged
from slimjobs.eventlog.events.cluster import Checkpoint
from slimjobs.eventlog.events.definitions import Definition
from slimjobs.eventlog.events.record import Record
from slimjobs.eventlog.events.runs import RunDue, RunEnqueued, run_id_text
from slimjobs.projections.history.rows import StoredRun
from slimjobs.projections.queues.history import min_hold_of, pools_of
from slimjobs.projections.queues.holds import min_hold_seconds

BATCH_PARTS: Final = 64
BATCH_RUNS: Final = 1000

_NO_EVENT: Final = Checkpoint()
"""A placeholder for the `RunEnqueued` of a run that is not selected, so that other events keep their positions.

The history then skips that run's later events, since it does not know the run.
"""


def in_batches(seeded: SeededView, origins: Iterable[int]) -> Iterator[tuple[set[str], list[int]]]:
    """Divide parts into batches that fit in memory. Yields the runs that each enqueues, and its parts."""
    runs, numbers = set[str](), []
    for number in origins:
        numbers.append(number)
        runs.update(line.run for line in seeded.keys(number) if line.run and line.type == "RunEnqueued")
        if len(numbers) == BATCH_PARTS or len(runs) >= BATCH_RUNS:
            yield runs, numbers
            runs, numbers = set(), []
    if numbers:
        yield runs, numbers


def has_waited(view: ArchiveView, row: StoredRun) -> bool:
    """Whether a run has a wait to explain.

    It has none if it never became due. Nor has it if it left its queue in the record in which it became due, before any
    other run was admitted.
    """
    if row.is_delayed:
        return False
    events = list(row.later_events())
    due_index = next((each.index for each in events if isinstance(each.event, RunDue)), row.index)
    left = next((each for each in events if not isinstance(each.event, RunDue)), None)
    if left is None or left.index > due_index:
        return True
    lines = view.part(view.part_of(left.index)).keys
    return any(line.index == left.index and line.event < left.position and line.type == "RunAdmitted" for line in lines)


class RunSelection:
    """These runs, which the parts `origins` enqueue, and their relatives. All methods raise `ArchiveError`."""

    def __init__(self, seeded: SeededView, runs: set[str], origins: Iterable[int]) -> None:
        self._seeded, self._view = seeded, seeded.view
        self._runs: set[str] = set()
        self._parts: set[int] = set()
        self._whole_parts: set[int] = set()  # all runs that these enqueue are selected
        self._versions: set[int] = set()
        originals, later, earlier = self._add(runs, origins)
        while originals := originals - self._runs:  # a try has the caller and the schedule of the first one
            originals, retries, _ = self._add(originals, seeded.enqueuing(originals))
            later |= retries
        while missing := later.keys() - self._runs:  # any retry of a retry may be the one that succeeded
            _, later, _ = self._add(missing, {later[run] for run in missing})
        earlier -= self._runs
        self._add(earlier, seeded.enqueuing(earlier))

    def _add(self, runs: set[str], origins: Iterable[int]) -> tuple[set[str], dict[str, int], set[str]]:
        """Select these runs, and return their relatives.

        The three results are the runs that they repeat, their retries and items (each with its part), and their groups
        and parents.
        """
        self._runs |= runs
        originals, earlier, later = set[str](), set[str](), dict[str, int]()
        items: dict[str, dict[str, int]] = {}
        for number in self._seeded.naming(runs, origins):
            main = ""  # the run of the event that a further line belongs to
            for line in self._seeded.keys(number):
                run = line.run or ""
                if line.type in ("RunEnqueued", "FollowUpEnqueued"):
                    main = run
                elif line.type in ("RunRetried", "GroupHasItem") and main in runs:
                    (originals if line.type == "RunRetried" else earlier).add(run)
                if run not in runs:
                    continue
                self._parts.add(number)
                match line.type:
                    case "RunEnqueued":
                        self._versions.add(line.version)
                    case "RunRetried":
                        later[main] = number
                    case "RunIsFollowUp":
                        earlier.add(main)
                    case "GroupHasItem":
                        items.setdefault(run, {})[main] = number
                    # `GroupEnded` has the counts of the items, so the items themselves are not needed.
                    case "GroupEnded":
                        items.pop(run, None)
        for each in items.values():
            later |= each
        return originals, later, earlier

    def add_wait(self, row: StoredRun, definition: Definition) -> None:
        """Add what explains the wait of a selected run, whose effective definition this is."""
        seeded, view, events = self._seeded, self._view, list(row.later_events())
        dues = sum(isinstance(each.event, RunDue) for each in events)
        left_index, left_at = (events[dues].index, events[dues].at) if dues < len(events) else (sys.maxsize,) * 2
        times = [left_at, *([each.at for each in events[:dues]] or (row.recorded_at, row.enqueued_at))]
        for _, reset in view.clock_resets(row.index, left_index):
            times += reset.from_ms, reset.to_ms
        since = min(times) - self._longest_hold_ms(definition)
        for runs, origins in in_batches(seeded, seeded.origins_in(since, max(times))):
            self._whole_parts.update(origins)
            self._parts.update(seeded.naming(runs, origins))
            lines = (line for number in origins for line in seeded.keys(number))
            self._versions.update(line.version for line in lines if line.type == "RunEnqueued")
        queue, queued_in = row.queue or row.job, view.parts_between(row.index, left_index)
        subjects = [f"pause/{queue}", f"limit/{queue}", *(f"dependency/{name}" for name in definition.depends_on)]
        subjects += (f"{kind}/{pool}" for pool in pools_of(definition) for kind in ("pool", "pool-pause"))
        for subject in subjects:
            self._add_changes(subject, queued_in)

    def _longest_hold_ms(self, definition: Definition) -> int:
        """How long after their end runs may have held slots of this definition's pools."""
        subjects = [f"pool/{pool}" for pool in pools_of(definition)]
        parts = self._view.tree.find_texts(EntryType.NAME, subjects)
        records = self._view.records(parts, lambda line: line.subject in subjects)
        seconds = [min_hold_of(event) for _, record in records for event in record.events]
        after_gaps = (seed.state for seed in self._seeded.seeds if seed.state is not None)
        seconds += (min_hold_seconds(state, pool) for state in after_gaps for pool in pools_of(definition))
        return 1000 * max(seconds, default=0)

    def _add_changes(self, subject: str, within: range) -> None:
        """Add the changes of a subject in these parts, and the last one before them."""
        found = takewhile(lambda number: number < within.stop, self._view.tree.find_texts(EntryType.NAME, [subject]))
        for number in reversed(list(found)):
            self._parts.add(number)
            if number < within.start and any(line.subject == subject for line in self._view.part(number).keys):
                return

    def records(self) -> Iterator[tuple[int, Record]]:
        """The selected records, in order."""
        declaring = self._view.tree.find_texts(EntryType.NAME, (f"version/{each}" for each in self._versions))
        first = min(self._parts, default=sys.maxsize)
        resets = (number for number in self._view.with_types(["ClockReset"]) if number >= first)
        for number in merged(sorted(self._parts), declaring, resets):
            for index, record in self._view.records([number], self._is_wanted):
                yield index, record if number in self._whole_parts else enqueuing_only(record, self._runs)

    def seeds(self) -> list[GapSeed]:
        """All gaps, with the selected runs of their snapshots."""
        return [
            seed._replace(runs=[run for run in seed.runs if run.id in self._runs or run.origin in self._whole_parts])
            for seed in self._seeded.seeds
        ]

    def _is_wanted(self, line: LineKeys) -> bool:
        return bool(self._whole_parts) or line.run in self._runs or line.type in ("DefinitionDeclared", "ClockReset")


def enqueuing_only(record: Record, runs: Collection[str]) -> Record:
    events = (
        _NO_EVENT if type(each) is RunEnqueued and run_id_text(each.run) not in runs else each for each in record.events
    )
    return replace(record, events=tuple(events))
