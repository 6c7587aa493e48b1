"""Answers history queries from an archive, with the same code that answers them on a node.

That code reads a history store, which is an SQLite file. Building one for years of records would take too long. So each
query builds a small temporary store of only the records that it needs (`selection`):

    one run          the run, its relatives and its definition; if it waited, also the runs that it may have waited for
    a list of runs   one *batch* of parts at a time, newest first, for as long as the caller asks for more pages
    changes          all records that are changes, without any run

What followed a failure may lie anywhere later, so it has a store of its own (`after_failure`).
"""

from __future__ import annotations

import sys
from collections.abc import Iterable, Iterator
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager, nullcontext
from functools import cached_property, lru_cache
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final, NamedTuple

from msgspec.structs import replace

from slimjobs.core.audit.archive.after_failure import FailureStore
from slimjobs.core.audit.archive.history import build_history
from slimjobs.core.audit.archive.index.files import temporary_file_errors
from slimjobs.core.audit.archive.search import UnsearchedFields, is_real_match
from slimjobs.core.audit.archive.seeds import GapSeed, SeededView
from slimjobs.core.audit.archive.selection import RunSelection, has_waited, in_batches, without_other_runs
from slimjobs.core.audit.archive.view import ArchiveView
from slimjobs.core.node.history.queries.after_failure import AfterFailure
from slimjobs.core.node.history.queries.conditions import ALL_ROWS
from slimjobs.core.node.history.queries.reader import HistoryReader
from slimjobs.core.node.history.rendering import ChangeJson, HistoryRunDetailJson, HistoryRunJson
from slimjobs.core.node.history.store.schema import STORE_NAME
from slimjobs.eventlog.events.cluster import DependencyChanged
from slimjobs.eventlog.events.record import TYPE_NAMES, Record
from slimjobs.eventlog.events.runs import RunId, run_id_text
from slimjobs.projections.history import views
from slimjobs.projections.history.rows import NO_TRIGGER, POSITION_BITS, StoredRun, StoredTrigger
from slimjobs.projections.history.rules import CHANGE_EVENTS
from slimjobs.projections.runs.effective import effective

_CHANGE_TYPES: Final = frozenset(TYPE_NAMES[kind] for kind in CHANGE_EVENTS - {DependencyChanged})


class _Batch(NamedTuple):
    """The history store for one batch of a list of runs."""

    history: HistoryReader
    runs: set[str]
    """The runs that the batch's parts enqueue. The store also has their relatives."""
    first_seq: int
    """The position in the log (`StoredRun.seq`) before which the next batch lists its runs. 0 if this is the last."""
    next_scale: int
    """See `RunSelection`."""
    listed_failures: set[str]
    """The failed runs of the page that was returned last."""


class ArchiveQueries:
    """Implements `HistoryLookups` for an administrator. All methods also raise `ArchiveError`."""

    def __init__(self, view: ArchiveView) -> None:
        self._view = view
        self._stack = ExitStack()
        self.seeded = SeededView(view)
        self.unsearched = UnsearchedFields()
        """The fields that the filters so far asked about, but of which the archive has only digests."""
        self._batch_stack = self._stack.enter_context(ExitStack())
        self._batch: _Batch | None = None
        # The `where` and `before` with which `runs` is called if the caller wants the next page of the open batch.
        self._continuation: tuple[views.RunFilter, int | None] | None = None
        self._last_run = lru_cache(1)(self._run_with_waits)  # `show` asks twice
        self._followed: dict[RunId, AfterFailure] = {}

    def close(self) -> None:
        self._stack.close()

    def run(self, run: RunId) -> views.HistoryResult[HistoryRunDetailJson | None]:
        return self._last_run(run)

    def _run_with_waits(self, run: RunId) -> views.HistoryResult[HistoryRunDetailJson | None]:
        """A first store shows whether and when the run waited. If it did, a larger second store shows why."""
        selection = self._select(run)
        with self._selected_history(selection) as history:
            row = history.row(run).value
            declared = None if row is None else history.tables.definition(row.definition)
            if row is None or declared is None or not has_waited(self._view, row):
                return self._detail(history, run)
            trigger = next(iter(history.tables.at(StoredTrigger, "triggers", [row.seq])), NO_TRIGGER)
        selection.add_wait(row, effective(declared.definition, trigger.overrides))
        with self._selected_history(selection) as history:
            return self._detail(history, run)

    def run_without_waits(self, run: RunId) -> views.HistoryResult[HistoryRunDetailJson | None]:
        """Like `run`, but faster, since it does not explain the run's waits. The result's `waits` are not valid."""
        with self._history_of(run) as history:
            return self._detail(history, run)

    def _detail(self, history: HistoryReader, run: RunId) -> views.HistoryResult[HistoryRunDetailJson | None]:
        """A run of this store. For a failed run, this adds what followed, which the store's selection lacks."""
        result = history.run_alone(run)
        if result.value is None or result.value.status is not views.HistoryStatus.FAILED:
            return result
        if run not in self._followed:
            failures = {result.value.id}
            if self._batch is not None and result.value.id in self._batch.listed_failures:
                failures = self._batch.listed_failures  # the caller will ask about the others next
            with temporary_file_errors():
                self._followed = self._failure_store.what_followed(failures, result.start)
        return replace(result, value=replace(result.value, **self._followed[run]))

    @cached_property
    def _failure_store(self) -> FailureStore:
        with temporary_file_errors():
            folder = Path(self._stack.enter_context(TemporaryDirectory(prefix="slimjobs-history-")))
            return self._stack.enter_context(closing(FailureStore(self.seeded, folder)))

    def row(self, run: RunId) -> views.HistoryResult[StoredRun | None]:
        """The stored row of a run. Its counts of other runs are not valid, since the store has only a selection."""
        with self._history_of(run) as history:
            return history.row(run)

    def output(self, run: RunId, attempt: int | None = None) -> views.HistoryResult[views.HistoryOutput | None]:
        with self._history_of(run) as history:
            return history.output(run, attempt)

    def check_parameters(self, where: views.RunFilter) -> None:
        """This reads all changes, since a batch has only the definitions of its own runs."""
        self._all_changes.check_parameters(where)

    def runs(
        self, where: views.RunFilter, limit: int, before: int | None = None
    ) -> views.HistoryResult[list[HistoryRunJson]]:
        return self.extended_runs(views.RunExtras(), where, limit, before)

    def extended_runs(
        self, extras: views.RunExtras, where: views.RunFilter, limit: int, before: int | None = None
    ) -> views.HistoryResult[list[HistoryRunJson]]:
        """A page has runs of one batch of parts. It may be empty although more follow.

        Of the extras, it has only the causes of failures: the archive has digests of outputs and results.
        """
        if self._batch is None or self._continuation != (where, before):
            self._batch = self._open_batch(where, before)
        history, runs, first_seq, _, _ = self._batch
        page = history.extended_runs(views.RunExtras(tail=None if extras.tail is None else 0), where, limit, before)
        has_more = page.next is not None and page.next > first_seq
        self._continuation = (where, page.next) if has_more else None
        # The store also has relatives of the batch's runs. They are left out here, and listed with their own batch.
        listed = [each for each in page.value if each.id in runs and is_real_match(each, where.text)]
        failures = {each.id for each in listed if each.status is views.HistoryStatus.FAILED}
        self._batch = self._batch._replace(listed_failures=failures)
        if has_more:
            return replace(page, value=listed)
        return replace(page, value=listed, next=first_seq or None)

    def changes(
        self, where: views.ChangeFilter, limit: int, before: int | None = None
    ) -> views.HistoryResult[list[ChangeJson]]:
        return self._all_changes.changes(where, limit, before)

    # A change shows the value that it replaces. That value may have been set years before, so all changes are read.
    @cached_property
    def _all_changes(self) -> HistoryReader:
        records = self._view.records(
            self._view.parts_with_types(_CHANGE_TYPES), lambda line: line.type in _CHANGE_TYPES
        )
        without_runs = ((index, without_other_runs(each, ())) for index, each in records)
        seeds = [seed._replace(runs=[]) for seed in self.seeded.seeds]
        return self._stack.enter_context(self._history(without_runs, seeds))

    def _history_of(self, run: RunId) -> AbstractContextManager[HistoryReader]:
        if self._batch is not None and run_id_text(run) in self._batch.runs:  # a list asks about each of its rows
            return nullcontext(self._batch.history)
        return self._selected_history(self._select(run))

    def _select(self, run: RunId) -> RunSelection:
        runs = {run_id_text(run)}
        return RunSelection(self.seeded, runs, self.seeded.parts_that_enqueue(runs))

    def _open_batch(self, where: views.RunFilter, before: int | None) -> _Batch:
        """Build the store for the newest batch of runs before the position `before`, and remove the previous store."""
        view = self._view
        last_part = view.tree.last_part if before is None else view.part_of((before - 1) >> POSITION_BITS)
        scale = 1 if self._batch is None else self._batch.next_scale
        batches = in_batches(self.seeded, self._candidate_parts(where, last_part), scale)
        runs, enqueuing_parts = next(batches, (set(), []))
        self.seeded.extend_gaps_for_lost_runs(enqueuing_parts, runs)
        self._batch_stack.close()
        selection = RunSelection(self.seeded, runs, enqueuing_parts)
        history = self._batch_stack.enter_context(self._selected_history(selection))
        self.unsearched.add(history.tables, where)
        last_batch = _Batch(history, runs, 0, selection.next_scale, set())
        if not enqueuing_parts:
            return last_batch
        part_before_batch = enqueuing_parts[-1] - 1
        if next(self._candidate_parts(where, part_before_batch), None) is None:
            return last_batch
        first_index = view.tree.span_of_part(part_before_batch).index + 1
        return last_batch._replace(first_seq=first_index << POSITION_BITS)

    def _candidate_parts(self, where: views.RunFilter, last: int) -> Iterator[int]:
        """The parts up to `last` that may enqueue a matching run, newest first."""
        if where.group is not None:
            group = [run_id_text(where.group)]  # the event that enqueues an item has a line that names the group
            mentioning = self.seeded.parts_that_mention(group, self.seeded.parts_that_enqueue(group))
            return reversed([each for each in mentioning if each <= last])
        to_ms = min(each for each in (where.to_ms, where.active_at, sys.maxsize) if each is not None)
        return self.seeded.enqueuing_parts_during(where.earliest_end, to_ms, last)

    def _selected_history(self, selection: RunSelection) -> AbstractContextManager[HistoryReader]:
        return self._history(selection.records(), selection.seeds())

    @contextmanager
    def _history(self, records: Iterable[tuple[int, Record]], seeds: list[GapSeed]) -> Iterator[HistoryReader]:
        with ExitStack() as stack:
            with temporary_file_errors():
                path = Path(stack.enter_context(TemporaryDirectory(prefix="slimjobs-history-"))) / STORE_NAME
                connection = build_history(records, seeds, path, self.seeded.start(), self._ends_at)
            yield HistoryReader(stack.enter_context(closing(connection)), ALL_ROWS)

    @cached_property
    def _ends_at(self) -> int:
        last = self._view.last_line(self._view.last_index)
        return 0 if last is None else last.at
