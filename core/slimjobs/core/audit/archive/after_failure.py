"""Finds what followed failures in an archive. It collects the rows that a node's `after_failures` would look at.

Say Monday's dump has failed, and the job was dismissed a month later. The store gets:

    at once           all dismissals, recoveries, definitions and changes of schedules, which name no run
    for the failure   its retries, its group, the other runs for its time, and those that its `FailureUnlisted` names
    step by step      the job's successes after Monday, until one has ended the fault or the dismissal is reached
    step by step      the job's successes by hand, until Monday's time is settled, for at most a week

If the failure is older than the list and was dismissed within a day, the store also gets what else may have resolved
it: the items of a group, and newer triggers under `ReplaceQueued`.

The store only grows. So the failures of a list share this work, and a chain of tries is added once.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator
from contextlib import closing, contextmanager
from functools import lru_cache
from itertools import count
from pathlib import Path
from typing import Final, NamedTuple

from slimjobs.core.audit.archive.fired_successes import FiredSuccesses
from slimjobs.core.audit.archive.history import build_history
from slimjobs.core.audit.archive.index.entries import EntryType, hour_key
from slimjobs.core.audit.archive.seeds import SeededView
from slimjobs.core.audit.archive.selection import BATCH_RUNS, RunSelection, without_other_runs
from slimjobs.core.node.history.queries.after_failure import (
    AfterFailure,
    after_failures,
    is_run_dismissal,
    unresolved_at_dismissal,
    with_first_dismissals,
)
from slimjobs.core.node.history.queries.conditions import ALL_ROWS
from slimjobs.core.node.history.queries.listed import listed_periods, runs_named_by
from slimjobs.core.node.history.queries.make_ups import scheduled_times
from slimjobs.core.node.history.queries.open_faults import DismissedFailure
from slimjobs.core.node.history.queries.owed_times import REPAIR_WITHIN_MS, has_fired, owes_its_time
from slimjobs.core.node.history.queries.schedule_edits import Forms
from slimjobs.core.node.history.queries.schedule_inputs import ScheduleInputs
from slimjobs.core.node.history.store.schema import STORE_NAME, open_for_writing, remove_store
from slimjobs.core.node.history.store.tables import Tables
from slimjobs.eventlog.events.runs import RunId, parse_run_id, run_id_text
from slimjobs.eventlog.events.schedules import ScheduleFired, ScheduleMadeUp
from slimjobs.projections.history.mapping import NewRows
from slimjobs.projections.history.rows import POSITION_BITS, UNKNOWN_POSITIONS, StoredRun, StoredTrigger
from slimjobs.projections.history.views import HistoryStart

_CHANGE_TYPES: Final = frozenset(
    {"JobDismissed", "ClusterFounded", "ClockReset", "DefinitionDeclared", "ScheduleAdded", "ScheduleRemoved"}
    | {"ScheduleDismissed", "RunDismissed", "LevelRaised"}
)
_FIRST_SEARCH_PARTS: Final = 4
_SEARCH_GROWTH: Final = 4

_Followed = dict[RunId, AfterFailure]
_NamesByPart = dict[int, set[str]]


class _Search(NamedTuple):
    """A failure, and the parts in which to look for a success that has ended its fault."""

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
        self._fired = FiredSuccesses(view, self._tables)
        self._added: _NamesByPart = defaultdict(set)  # the jobs whose successes were added
        self._noted: _NamesByPart = defaultdict(set)  # the same, except that fired successes are only in `_fired`
        self._with_all_runs: _NamesByPart = defaultdict(set)
        self._snapshot_positions = count()
        self._last_part_until = lru_cache(1000)(view.last_part_until)

    def close(self) -> None:
        self._tables.connection.close()

    def what_followed(self, failures: Collection[str], start: HistoryStart) -> dict[RunId, AfterFailure]:
        """The fields for each of these failed runs."""
        self._add(failures)
        rows = self._tables.runs(_ids(failures))
        named = set[str]()
        found = rows
        while further := set(runs_named_by(self._tables, found)) - named:
            named |= further
            self._add(further)
            found = self._tables.runs(_ids(further))
        firsts = (each.first for each in listed_periods(self._tables, rows).values() if each.first.instant >= 0)
        asked = rows
        rows = list({row.seq: row for row in (*firsts, *asked)}.values())
        self._add(self._runs_for_times_of(rows))
        followed = self._query(rows, start)
        self._search_until_dismissals(rows, followed, start)
        self._search_until_settled(rows, followed, start)
        return self._query(asked, start)

    def _search_until_dismissals(self, rows: list[StoredRun], followed: _Followed, start: HistoryStart) -> None:
        """Adds what decides `dismissed_while_open`, and updates `followed`. A further run can only make it false."""
        dismissed = [row for row in rows if followed[row.id]["dismissal"] is not None]
        if not dismissed:
            return
        with self._reading():
            failures = with_first_dismissals(self._tables, ALL_ROWS, dismissed)
        failures = [each for each in failures if not is_run_dismissal(each.dismissal)]
        listed = listed_periods(self._tables, dismissed)
        # The rows of a listed failure say when it ended, unless it has a scheduled time.
        failures = [each for each in failures if each.row.seq not in listed or each.row.instant >= 0]
        candidates = self._unresolved([each for each in failures if each.row.seq not in listed])
        self._add(set(self._items_of([row for row, _ in candidates if row.is_group])))
        self._add_newer_triggers(candidates)
        followed |= self._query([row for row, _ in candidates], start)
        # No later success resolves a run without a schedule, so those need no search.
        decided = {row.seq for row, _ in self._unresolved(candidates) if self._first_run(row).schedule is None}
        searches = [
            _Search(row, range(self._first_part(row), self._part_at(dismissal.seq) + 1))
            for row, dismissal in failures
            if row.seq not in decided
        ]
        for searched, width in _steps():
            undecided = [search for search in searches if followed[search.row.id]["dismissed_while_open"] is not False]
            searches = [search for search in undecided if len(search.parts) > searched]
            if not searches:
                return
            step = (_Search(row, parts[searched:width]) for row, parts in searches)
            for successes, _ in self._successes(step, self._added):
                self._add(successes)
            followed |= self._query([search.row for search in searches], start)

    def _search_until_settled(self, rows: list[StoredRun], followed: _Followed, start: HistoryStart) -> None:
        """Adds what decides `settled_by`, and updates `followed`."""
        with self._reading():
            times = scheduled_times(self._tables, ALL_ROWS, rows)
        owing = [row for row in rows if owes_its_time(row, times)]
        if not owing:
            return
        inputs = ScheduleInputs(self._tables, {times[row.seq].forms for row in owing}, min(row.seq for row in owing))
        searches = [
            _Search(row, self._parts_until_removal(row, times[row.seq].forms, inputs))
            for row in owing
            if not (self._always_catches_up(row) and inputs.can_always_catch_up(times[row.seq].forms))
        ]
        for searched, width in _steps():
            searches = [self._narrowed(each, times[each.row.seq].forms, followed[each.row.id]) for each in searches]
            searches = [search for search in searches if len(search.parts) > searched]
            if not searches:
                return
            step = (_Search(row, parts[searched:width]) for row, parts in searches)
            for successes, parts in self._successes(step, self._noted):
                self._add(self._fired.note(successes, parts))
            followed |= self._query([search.row for search in searches], start)
            # The schedule's own runs are needed only to see whether one came before the run by hand.
            settled = [search for search in searches if followed[search.row.id]["settled_by"]]
            own_runs = (self._fired.runs_of(times[row.seq].forms, parts[:width]) for row, parts in settled)
            self._add(set().union(*own_runs))
            followed |= self._query([search.row for search in settled], start)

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

    def _unresolved(self, failures: list[DismissedFailure]) -> list[DismissedFailure]:
        """Those that their dismissal covers as unresolved, unless the store lacks a run that had resolved them."""
        with self._reading():
            found = unresolved_at_dismissal(self._tables, ALL_ROWS, failures)
        return [each for each in failures if each.row.seq in found]

    def _part_at(self, position: int) -> int:
        return self._view.part_of(min(position >> POSITION_BITS, self._view.last_index))

    def _first_part(self, row: StoredRun) -> int:
        """The first part in which a success may have ended a fault of this run."""
        first = self._view.part_of(row.index)
        if has_fired(row):  # a later time may have settled this one before this try existed
            return max(min(first, self._last_part_until(row.instant - 1)), 0)
        return first

    def _parts_until_removal(self, row: StoredRun, forms: Forms, inputs: ScheduleInputs) -> range:
        return range(self._first_part(row), self._part_at(inputs.removal_after(forms, row.seq)) + 1)

    def _always_catches_up(self, row: StoredRun) -> bool:
        """Whether its job has had `CatchUpSeconds` ever since."""
        select = "SELECT min(catches_up(body)) FROM definitions WHERE name IN (?, ?) AND number >= ?"
        return self._tables.number(select, (row.job, row.queue, row.definition)) == 1

    def _narrowed(self, search: _Search, forms: Forms, followed: AfterFailure) -> _Search:
        """The search without the parts after the first known end of its time."""
        row, parts = search
        runs = followed["succeeded_retry"], followed["made_up_by"], followed["settled_by"]
        ends = [row.ended_at + REPAIR_WITHIN_MS, *(run.finish_timestamp for run in runs if run is not None)]
        if followed["dismissal"] is not None:
            ends.append(followed["dismissal"].at)
        last = min([parts.stop - 1, *map(self._last_part_until, ends)])
        later_parts = range(self._view.part_of(row.index) + 1, last + 1)
        settled_in = self._fired.part_that_settles(forms, row.instant, later_parts)
        return _Search(row, range(parts.start, (last if settled_in is None else settled_in) + 1))

    def _first_run(self, row: StoredRun) -> StoredRun:
        """The oldest run that `retry_of` leads to."""
        select = """WITH RECURSIVE line (seq, retry_of) AS (
            SELECT ?, ? UNION ALL SELECT runs.seq, runs.retry_of FROM line CROSS JOIN runs ON runs.id = line.retry_of
        ) SELECT min(seq) FROM line"""
        return self._tables.at(StoredRun, "runs", [self._tables.number(select, (row.seq, row.retry_of))])[0]

    def _items_of(self, groups: list[StoredRun]) -> Iterator[str]:
        ids = {run_id_text(row.id) for row in groups}
        for number in self._seeded.parts_that_mention(ids, self._seeded.parts_that_enqueue(ids)):
            enqueued = ""  # the line about a group follows the line that enqueues its item
            for line in self._seeded.keys(number):
                if line.type == "RunEnqueued":
                    enqueued = line.run or ""
                elif line.type == "GroupHasItem" and line.run in ids:
                    yield enqueued

    def _add_newer_triggers(self, failures: Iterable[DismissedFailure]) -> None:
        """Adds the runs that may have superseded failures of `ReplaceQueued`, whatever became of those runs."""
        searches = []
        for row, dismissal in failures:
            first = self._first_run(row)
            if first.debounce_until is not None:
                searches.append(_Search(row, range(self._view.part_of(first.index), self._part_at(dismissal.seq) + 1)))
        for number, names in _new_names_by_part(searches, self._with_all_runs):
            lines = self._seeded.keys(number)
            self._add({line.run for line in lines if line.run and line.type == "RunEnqueued" and line.job in names})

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

    def _successes(self, searches: Iterable[_Search], done: _NamesByPart) -> Iterator[tuple[set[str], list[int]]]:
        """Batches of the runs of these jobs or definitions that succeed in these parts, each with its parts."""
        wanted: dict[str, set[str]] = {}
        parts: list[int] = []
        for number, names in _new_names_by_part(searches, done):
            lines = self._seeded.keys(number)
            wanted |= {line.run: names for line in lines if line.run and line.type == "RunSucceeded"}
            parts.append(number)
            if len(wanted) >= BATCH_RUNS:
                yield set(self._of_their_jobs(wanted)), parts
                wanted = {}
                parts = []
        if wanted:
            yield set(self._of_their_jobs(wanted)), parts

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


def _steps() -> Iterator[tuple[int, int]]:
    """For each step of a search, how many parts it has read before and after."""
    searched = 0
    while True:
        width = max(_SEARCH_GROWTH * searched, _FIRST_SEARCH_PARTS)
        yield searched, width
        searched = width


def _new_names_by_part(searches: Iterable[_Search], done: _NamesByPart) -> Iterator[tuple[int, set[str]]]:
    """Each part with the names that are not `done` yet. This marks them as done."""
    for number, names in sorted(_names_by_part(searches).items()):
        new = names - done[number]
        if new:
            done[number] |= new
            yield number, new


def _names_by_part(searches: Iterable[_Search]) -> _NamesByPart:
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
