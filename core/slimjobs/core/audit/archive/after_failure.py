"""Finds what followed failures in an archive. It collects the rows that a node's `after_failures` would look at.

Say Monday's dump has failed, and the job was dismissed a month later. The store gets:

    at once           all dismissals, recoveries, definitions and changes of schedules, which name no run
    for the failure   its retries, its group, and the other runs for its scheduled time, which the index knows
    step by step      the job's successes after Monday, until one has ended the fault or the dismissal is reached

The store only grows. So the failures of a list share this work, and a chain of tries is added once.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator
from contextlib import closing, contextmanager
from functools import cache
from itertools import count
from pathlib import Path
from typing import Final, NamedTuple

from slimjobs.core.audit.archive.history import build_history
from slimjobs.core.audit.archive.index.entries import EntryType, hour_key
from slimjobs.core.audit.archive.seeds import SeededView
from slimjobs.core.audit.archive.selection import BATCH_RUNS, RunSelection, without_other_runs
from slimjobs.core.node.history.queries.after_failure import AfterFailure, after_failures
from slimjobs.core.node.history.queries.conditions import ALL_ROWS
from slimjobs.core.node.history.queries.make_ups import scheduled_times
from slimjobs.core.node.history.queries.open_faults import has_fired
from slimjobs.core.node.history.store.schema import STORE_NAME, open_for_writing, remove_store
from slimjobs.core.node.history.store.tables import Tables
from slimjobs.eventlog.events.runs import RunId, parse_run_id, run_id_text
from slimjobs.eventlog.events.schedules import ScheduleFired, ScheduleMadeUp
from slimjobs.projections.history.mapping import NewRows
from slimjobs.projections.history.rows import POSITION_BITS, UNKNOWN_POSITIONS, StoredRun, StoredTrigger
from slimjobs.projections.history.views import HistoryStart

_CHANGE_TYPES: Final = frozenset(
    {"JobDismissed", "ClusterFounded", "ClockReset", "DefinitionDeclared", "ScheduleAdded", "ScheduleRemoved"}
    | {"ScheduleDismissed", "RunDismissed"}
)
_FIRST_SEARCH_PARTS: Final = 4
_SEARCH_GROWTH: Final = 4


class _Search(NamedTuple):
    """A dismissed failure, and the parts in which to look for a success that has ended its fault."""

    row: StoredRun
    parts: range


class FailureStore:
    """A history store in this folder. All methods raise `ArchiveError`."""

    def __init__(self, seeded: SeededView, folder: Path) -> None:
        self._seeded = seeded
        self._view = view = seeded.view
        self._scratch = folder / "selection.sqlite"
        records = view.records(view.parts_with_types(_CHANGE_TYPES), lambda line: line.type in _CHANGE_TYPES)
        without_runs = ((index, without_other_runs(record, ())) for index, record in records)
        seeds = [seed._replace(runs=[]) for seed in seeded.seeds]
        build_history(without_runs, seeds, folder / STORE_NAME, HistoryStart(), 0).close()
        self._tables = Tables(open_for_writing(folder / STORE_NAME))
        self._tables.connection.executescript("PRAGMA synchronous = OFF; PRAGMA wal_autocheckpoint = 2000")
        select = "SELECT number, name FROM definitions"
        self._definition_names = dict(self._tables.tuples(tuple[int, str], "number, name", select))
        self._searched: dict[int, set[str]] = defaultdict(set)  # for each part, the jobs whose successes were added
        self._snapshot_positions = count()
        self._last_part_with_change_at = cache(self._find_last_part_with_change_at)

    def close(self) -> None:
        self._tables.connection.close()

    def what_followed(self, failures: Collection[str], start: HistoryStart) -> dict[RunId, AfterFailure]:
        """The fields for each of these failed runs."""
        self._add(failures)
        rows = self._tables.runs(_ids(failures))
        self._add(self._runs_for_times_of(rows))
        followed = self._query(rows, start)
        searches = [_Search(row, self._parts_until_dismissal(row, followed[row.id])) for row in rows]
        searched = 0
        while True:
            undecided = [search for search in searches if followed[search.row.id]["dismissed_while_open"] is not False]
            searches = [search for search in undecided if len(search.parts) > searched]
            if not searches:
                return followed
            width = max(_SEARCH_GROWTH * searched, _FIRST_SEARCH_PARTS)
            self._add_successes(_names_by_part(_Search(row, parts[searched:width]) for row, parts in searches))
            followed |= self._query([search.row for search in searches], start)
            searched = width

    @contextmanager
    def _reading(self) -> Iterator[None]:
        self._tables.connection.execute("BEGIN")
        try:
            yield
        finally:
            self._tables.connection.rollback()  # this drops the temporary tables

    def _query(self, rows: list[StoredRun], start: HistoryStart) -> dict[RunId, AfterFailure]:
        with self._reading():
            found = after_failures(self._tables, ALL_ROWS, rows, start)
        return {row.id: found[row.seq] for row in rows}

    def _parts_until_dismissal(self, row: StoredRun, followed: AfterFailure) -> range:
        """The parts in which a success may have ended the fault before the dismissal."""
        if followed["dismissal"] is None:
            return range(0)
        first = self._view.part_of(row.index)
        if has_fired(row):  # a later time may have settled this one before this try existed
            first = max(min(first, self._view.last_part_until(row.instant)), 0)
        return range(first, self._last_part_with_change_at(followed["dismissal"].at) + 1)

    def _find_last_part_with_change_at(self, at: int) -> int:
        seq = self._tables.number("SELECT max(seq) FROM changes WHERE at = ?", (at,))
        return self._view.part_of(seq >> POSITION_BITS)

    def _runs_for_times_of(self, rows: Iterable[StoredRun]) -> set[str]:
        """The runs that were fired or made up for the schedules and times of these runs."""
        with self._reading():
            scheduled = scheduled_times(self._tables, ALL_ROWS, rows).values()
        times = {(form, time.instant) for time in scheduled for form in time.forms}
        instants = {instant for _, instant in times}
        parts = self._view.tree.find(EntryType.HOUR, sorted(set(map(hour_key, instants))))
        records = self._view.records(parts, lambda line: line.instant in instants)
        return {
            run_id_text(event.run)
            for _, record in records
            for event in record.events
            if isinstance(event, ScheduleFired | ScheduleMadeUp) and (event.schedule, event.instant) in times
        }

    def _add_successes(self, names_by_part: dict[int, set[str]]) -> None:
        """Add the runs of these jobs or definitions that succeed in these parts."""
        wanted: dict[str, set[str]] = {}
        for number, all_names in sorted(names_by_part.items()):
            names = all_names - self._searched[number]
            if names:
                self._searched[number] |= names
                lines = self._seeded.keys(number)
                wanted |= {line.run: names for line in lines if line.run and line.type == "RunSucceeded"}
            if len(wanted) >= BATCH_RUNS:
                self._add(set(self._of_their_jobs(wanted)))
                wanted = {}
        self._add(set(self._of_their_jobs(wanted)))

    def _of_their_jobs(self, wanted: dict[str, set[str]]) -> Iterator[str]:
        """Those of these runs whose job or definition has one of the names given for the run."""
        for number in self._seeded.parts_that_enqueue(wanted):
            for line in self._seeded.keys(number):
                names = line.job, self._definition_names.get(line.version)
                if line.type == "RunEnqueued" and line.run in wanted and not wanted[line.run].isdisjoint(names):
                    yield line.run

    def _add(self, runs: Collection[str]) -> None:
        """Add these runs with all that `RetryOf` links to them, and the same for their groups."""
        missing = set(runs) - {run_id_text(row.id) for row in self._tables.runs(_ids(runs))}
        if not missing:
            return
        selection = RunSelection(self._seeded, missing, self._seeded.parts_that_enqueue(missing), only_retries=True)
        connection = build_history(selection.records(), selection.seeds(), self._scratch, HistoryStart(), 0)
        with closing(connection):
            rows = Tables(connection).bodies(StoredRun, "SELECT body FROM runs")
            triggers = Tables(connection).bodies(StoredTrigger, "SELECT body FROM triggers")
        remove_store(self._scratch)
        self._save(rows, triggers)
        self._add({run_id_text(row.group) for row in rows if row.group is not None})

    def _save(self, rows: list[StoredRun], triggers: list[StoredTrigger]) -> None:
        # Each selection numbers the runs from snapshots again, so two of them may give different runs the same `seq`.
        new_seqs = {}
        for row in sorted(rows, key=lambda each: each.seq):
            if row.is_from_snapshot:
                position = UNKNOWN_POSITIONS + next(self._snapshot_positions) % UNKNOWN_POSITIONS
                new_seqs[row.seq] = row.index << POSITION_BITS | position
                row.seq = new_seqs[row.seq]
        for trigger in triggers:
            trigger.seq = new_seqs.get(trigger.seq, trigger.seq)
        self._tables.connection.execute("BEGIN IMMEDIATE")
        self._tables.save(NewRows(runs={row.id: row for row in rows}, triggers=triggers))
        self._tables.connection.execute("COMMIT")


def _names_by_part(searches: Iterable[_Search]) -> dict[int, set[str]]:
    """The jobs and definitions to look for in each part. The searches of a chain of tries overlap almost wholly."""
    names_by_part: dict[int, set[str]] = defaultdict(set)
    covered_until: dict[str, int] = defaultdict(int)
    for row, parts in sorted(searches, key=lambda search: search.parts.start):
        for name in (row.job, row.queue or row.job):
            for number in range(max(parts.start, covered_until[name]), parts.stop):
                names_by_part[number].add(name)
            covered_until[name] = max(covered_until[name], parts.stop)
    return names_by_part


def _ids(runs: Iterable[str]) -> list[RunId]:
    return [run for run in map(parse_run_id, runs) if run is not None]
