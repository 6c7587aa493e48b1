"""Answers history queries from the SQLite file, each in one transaction (see `HistoryQueries`)."""

from __future__ import annotations

import sqlite3
from array import array
from bisect import bisect_left
from collections.abc import Callable, Collection, Container, Iterable, Iterator, Mapping, Sequence
from functools import cache, partial, wraps
from itertools import chain
from typing import Any, Concatenate, Final

import msgspec

from slimjobs.core.decide.commands import DismissRun, DismissSchedule
from slimjobs.core.decide.errors import FieldError, Invalid
from slimjobs.core.decide.runs.retries import ItemsToRetry
from slimjobs.core.json.memory_cost import Shape, cost
from slimjobs.core.node.history import api, rendering
from slimjobs.core.node.history.queries import conditions as history_conditions
from slimjobs.core.node.history.queries import overview
from slimjobs.core.node.history.queries.failures import failure_fields, while_they_fit
from slimjobs.core.node.history.queries.groups import progress_of, without_hidden_groups
from slimjobs.core.node.history.queries.lost import find_lost_periods
from slimjobs.core.node.history.queries.parameter_filter import parameter_error
from slimjobs.core.node.history.queries.schedule_runs import newest_of_schedule
from slimjobs.core.node.history.queries.triggers import TriggerReader
from slimjobs.core.node.history.store.schema import is_damage
from slimjobs.core.node.history.store.tables import EACH, Tables, json_array, within
from slimjobs.core.node.history.work_status import FoundWork
from slimjobs.eventlog.events.definitions import Definition
from slimjobs.eventlog.events.runs import CANCELLED, RunId
from slimjobs.projections.history import rows as history_rows
from slimjobs.projections.history import views
from slimjobs.projections.history.gaps import gaps_of
from slimjobs.projections.history.marks import Axis
from slimjobs.projections.views import Progress
from slimjobs.projections.work.objections import Objection
lazy from slimjobs.core.node.history.queries import (
    attempts,
    dismissal_commands,
    group_retries,
    lanes,
    last_runs,
    retries,
    schedule_changes,
    shown_parameters,
    skips,
    work_status,
)
lazy from slimjobs.core.node.history.queries.after_failure import after_failures
lazy from slimjobs.core.node.history.queries.chains import started_anyway
lazy from slimjobs.core.node.history.queries.comparison import ComparisonQuery
lazy from slimjobs.core.node.history.queries.details import RESULT_SIZE, result_and_retries, run_detail, visible_result
lazy from slimjobs.core.node.history.queries.objections import find_objections
lazy from slimjobs.core.node.history.queries.superseded import MAX_FAILURES, pages_of
lazy from slimjobs.core.node.history.queries.time_runs import TimeSearch
lazy from slimjobs.core.node.history.queries.unresolved import newest_unresolved

PAGE_BYTES: Final = 512 * 1024
"""A page ends with the row that reaches this size."""

PAGE_MEMORY_BYTES: Final = 4 << 20
"""A page of runs is shortened further if their decoded overrides take more, or if memory is short."""

STILL_COPYING: Final = (
    "This node is still copying history from other nodes, and the request may concern runs that it lacks; nothing was "
    "done. Try again when 'slimjobs cluster status' exits with 0, ask another node, or begin the period later."
)

WORK_NOT_STORED: Final = (
    "This node's history does not have the latest state of this work yet. Try again, or ask another node."
)
STATUSES_TOO_LARGE: Final = (
    "This node is short of memory for the parameters and results of so many runs. Ask for fewer."
)

_CHECK_STEPS: Final = 200_000
"""SQLite runs this many instructions, a few ms, between two checks for cancellation."""


def _query[**P, T](method: Callable[Concatenate[HistoryReader, P], T]) -> Callable[Concatenate[HistoryReader, P], T]:
    @wraps(method)
    def in_transaction(reader: HistoryReader, /, *args: P.args, **keywords: P.kwargs) -> T:
        return reader.transact(partial(method, reader, *args, **keywords))

    return in_transaction


class HistoryReader:
    """The queries of one caller, limited to its `scope`.

    A query is interrupted once `is_cancelled` says so, and refused while the store is before `min_index`. While
    the store `is_copying`, a selection of runs for an action is refused if the copy may still change it.
    `groups` has the progress of the unfinished groups in the node's state. `take_memory` is asked for the bytes
    that rows will need, and says whether they are available. `clusters` are the state's `cluster_ids`.
    """

    def __init__(
        self,
        connection: sqlite3.Connection,
        scope: history_conditions.Scope,
        is_cancelled: Callable[[], bool] = lambda: False,
        min_index: int = 0,
        is_copying: bool = False,
        groups: Mapping[RunId, Progress] | None = None,
        take_memory: Callable[[int], bool] = lambda _: True,
        clusters: Sequence[str] = (),
    ) -> None:
        self._take_memory, self._clusters = take_memory, clusters
        self.tables = Tables(connection)
        self._scope, self._is_cancelled, self._min_index = scope, is_cancelled, min_index
        self._is_copying, self._groups = is_copying, groups or {}
        self._definitions: dict[int, Definition | None] = {}
        connection.set_progress_handler(is_cancelled, _CHECK_STEPS)

    def transact[T](self, query: Callable[[], T]) -> T:
        """Run a query in a read transaction, with `progress` as of then. Raises `HistoryError`."""
        connection = self.tables.connection
        try:
            connection.execute("BEGIN")
            meta = self.tables.meta()
            if meta is None:
                raise api.HistoryDamaged("The history is being rebuilt from the log.")
            if meta.seeding is not None or meta.progress.index < self._min_index:
                raise api.HistoryUnavailable("The history is catching up with the log.")
            self.progress = meta.progress
            return query()
        except Exception as error:
            if getattr(error, "sqlite_errorcode", None) == sqlite3.SQLITE_INTERRUPT:
                raise api.HistoryTimeout(api.TOO_SLOW) from None
            if is_damage(error):
                raise api.HistoryDamaged(f"The history is damaged, and a new one is being built: {error}.") from error
            if isinstance(error, sqlite3.Error):
                raise api.HistoryUnavailable(f"The history cannot be read: {error}.") from error
            raise
        finally:
            self._definitions.clear()
            connection.rollback()

    def _result[T](self, value: T, cursor: int | None = None) -> views.HistoryResult[T]:
        progress = self.progress
        lost = find_lost_periods(self.tables, progress.start, progress.at) if self._scope.viewer.has_role else ()
        return views.HistoryResult(value, progress.start, progress.index, cursor, progress.at, lost)

    def _search(
        self, selected: views.RunFilter, before: int | None = None
    ) -> tuple[str, history_conditions.Conditions]:
        """The INDEXED BY clause and the conditions that find these runs."""
        return history_conditions.index_for(self.tables, self._scope, selected), history_conditions.of_runs(
            self.tables, self._scope, selected, before
        )

    def _page(self, select: str, where: history_conditions.Conditions, limit: int) -> tuple[list[int], bool]:
        """The `seq` of a page's rows, and whether more follow. `select` gives `seq` and `size`."""
        select = f"{select} WHERE {where.sql} ORDER BY seq DESC LIMIT ?"
        sizes = self.tables.tuples(
            tuple[int, int], "seq, size", select, (*where.parameters, history_conditions.bindable(limit + 1))
        )
        seqs = within(sorted(sizes, reverse=True)[:limit], PAGE_BYTES)
        size_of = dict(sizes)
        while not self._take_memory(cost(Shape(sum(size_of[seq] for seq in seqs)))) and len(seqs) > 1:
            del seqs[len(seqs) // 2 :]
        return seqs, len(seqs) < len(sizes)

    # Runs -----------------------------------------------------------------------------------------------------------

    @_query
    def check_parameters(self, where: views.RunFilter) -> None:
        """See `HistoryQueries`."""
        if error := parameter_error(self.tables, self._scope.viewer, where):
            raise api.HistoryRefused(Invalid((FieldError("", error),)))

    def runs(
        self, where: views.RunFilter, limit: int, before: int | None = None
    ) -> views.HistoryResult[list[rendering.HistoryRunJson]]:
        """See `HistoryQueries`."""
        return self.extended_runs(views.RunExtras(), where, limit, before)

    @_query
    def extended_runs(
        self, extras: views.RunExtras, where: views.RunFilter, limit: int, before: int | None = None
    ) -> views.HistoryResult[list[rendering.HistoryRunJson]]:
        """See `HistoryQueries`."""
        rows, page = self._page_of_runs(where, limit, before, RESULT_SIZE if extras.results else "0")
        if extras == views.RunExtras():
            return page
        failures: Sequence[dict[str, Any]] = [{}] * len(rows)
        if extras.tail is not None:
            pairs = zip(rows, page.value, strict=True)
            fields = (
                failure_fields(self.tables, each, extras.tail, self._scope.viewer, self._failed_item) for each in pairs
            )
            failures = while_they_fit(fields, PAGE_BYTES, self._take_memory)
        followed = self._after_failures(rows) if extras.results else {}
        listed: list[rendering.HistoryRunJson] = []
        for row, summary, failure in zip(rows, page.value, failures, strict=False):
            result = result_and_retries(self.tables, self._scope, row, summary) if extras.results else {}
            result |= followed.get(row.seq, {})
            added = result | failure
            listed.append(rendering.ListedRunJson(**msgspec.structs.asdict(summary), **added) if added else summary)
        return self._result(listed, page.next if len(listed) == len(rows) else rows[len(listed) - 1].seq)

    def _failed_item(self, group: RunId) -> tuple[history_rows.StoredRun, rendering.HistoryRunJson] | None:
        """The latest, unless it was only cancelled and one shortly before it has really failed."""
        where = views.RunFilter(group=group, statuses=(views.HistoryStatus.FAILED,))
        rows, page = self._page_of_runs(where, 5, None, "0")
        return min(zip(rows, page.value, strict=True), key=lambda each: each[0].reason == CANCELLED, default=None)

    def _after_failures(self, rows: Sequence[history_rows.StoredRun]) -> Mapping[int, Mapping[str, Any]]:
        """See `after_failures`."""
        if not any(row.status is views.HistoryStatus.FAILED for row in rows):
            return {}
        return after_failures(self.tables, self._scope, rows, self.progress.start)

    def _page_of_runs(
        self, where: views.RunFilter, limit: int, before: int | None, further_size: str
    ) -> tuple[list[history_rows.StoredRun], views.HistoryResult[list[rendering.HistoryRunJson]]]:
        """Read a page of runs, and return both its stored rows and their JSON.

        `further_size` is SQL for the bytes that the caller will add to a row.
        """
        size = f"""{further_size} + length(body) + coalesce(
            (SELECT length(body) FROM triggers WHERE triggers.seq = runs.seq), 0
        ) + coalesce((SELECT length(args) FROM definitions WHERE number = definition), 0)"""
        index, conditions = self._search_to_list(where, limit, before)
        seqs, has_more = self._page(f"SELECT seq, {size} AS size FROM runs {index}", conditions, limit)
        triggers = TriggerReader(self.tables, self._take_memory, PAGE_MEMORY_BYTES).read_leading(seqs)
        rows = sorted(self.tables.at(history_rows.StoredRun, "runs", triggers), key=lambda row: -row.seq)
        has_more |= len(rows) < len(seqs)
        return rows, self._result(self._runs_json(rows, triggers), rows[-1].seq if has_more else None)

    def _search_to_list(
        self, selected: views.RunFilter, limit: int, before: int | None
    ) -> tuple[str, history_conditions.Conditions]:
        """Like `_search`, for one page of a list. Unlike a bulk action, it takes the retries of a schedule's runs."""
        if selected.unresolved is not None:
            seqs = newest_unresolved(self.tables, self._scope, selected, before, limit + 1)
        elif selected.schedule is not None:
            seqs = newest_of_schedule(self.tables, self._scope, selected, before, limit + 1)
        else:
            return self._search(selected, before)
        conditions = history_conditions.Conditions()
        conditions.add(f"seq IN {EACH}", json_array(seqs))
        return "NOT INDEXED", conditions

    def _definition(self, number: int) -> Definition | None:
        if number not in self._definitions:
            declared = self.tables.definition(number)
            if len(self._definitions) == 32:
                self._definitions.clear()
            self._definitions[number] = None if declared is None else declared.definition
        return self._definitions[number]

    def _present_number(self, number: int) -> int:
        """See `Tables.present_number`. It is looked up only if this definition has parameters with `Shown`."""
        definition = self._definition(number)
        has_shown = definition is not None and any(each.shown for each in definition.parameters)
        return self.tables.present_number(number) if has_shown else number

    def _runs_json(
        self, rows: list[history_rows.StoredRun], triggers: Mapping[int, history_rows.StoredTrigger]
    ) -> list[rendering.HistoryRunJson]:
        seqs = [row.seq for row in rows]
        select = f"SELECT seq FROM runs WHERE seq IN {EACH} AND {retries.has_retry('runs')}"
        retried = set(self.tables.tuples(tuple[int], "seq", select, (json_array(seqs),)))
        present_number = cache(self._present_number)
        return [
            rendering.run_json(
                row,
                triggers[row.seq].overrides,
                self._definition(row.definition),
                present=self._definition(present_number(row.definition)),
                retried=(row.seq,) in retried,
                progress=progress_of(self.tables, row, self._groups.get(row.id)) if row.is_group else None,
                viewer=self._scope.viewer,
            )
            for row in without_hidden_groups(self.tables, self._scope, rows)
        ]

    def _find(self, run: RunId) -> history_rows.StoredRun | None:
        where = history_conditions.visible(self._scope)
        where.add("id = ?", run)
        select = f"SELECT body FROM runs INDEXED BY runs_by_id WHERE {where.sql} ORDER BY seq DESC LIMIT 1"
        return next(iter(self.tables.bodies(history_rows.StoredRun, select, where.parameters)), None)

    @_query
    def row(self, run: RunId) -> views.HistoryResult[history_rows.StoredRun | None]:
        """See `HistoryQueries`."""
        return self._result(self._find(run))

    @_query
    def complete_dismissal(self, command: DismissRun | DismissSchedule) -> DismissRun | DismissSchedule:
        """See `HistoryQueries`."""
        if isinstance(command, DismissSchedule):
            return dismissal_commands.for_schedule(self.tables, command)
        row = self._find(command.run)
        return command if row is None else dismissal_commands.for_run(self.tables, command, row)

    @_query
    def run(self, run: RunId) -> views.HistoryResult[rendering.HistoryRunDetailJson | None]:
        """See `HistoryQueries`."""
        if (row := self._find(run)) is None:
            return self._result(None)
        followed = self._after_failures([row]).get(row.seq)
        detail = self._detail(row)
        return self._result(detail if followed is None else msgspec.structs.replace(detail, **followed))

    @_query
    def run_alone(self, run: RunId) -> views.HistoryResult[rendering.HistoryRunDetailJson | None]:
        """Like `run`, without the fields that say what followed a failure."""
        row = self._find(run)
        return self._result(None if row is None else self._detail(row))

    def _detail(self, row: history_rows.StoredRun) -> rendering.HistoryRunDetailJson:
        (trigger,) = self.tables.at(history_rows.StoredTrigger, "triggers", [row.seq]) or [history_rows.NO_TRIGGER]
        (summary,) = self._runs_json([row], {row.seq: trigger})
        return run_detail(self.tables, self._scope, row, trigger, self._definition(row.definition), summary)

    @_query
    def comparison(self, run: RunId) -> views.HistoryResult[rendering.ComparisonJson | None]:
        """See `HistoryQueries`."""
        row, query = self._find(run), ComparisonQuery(self.tables, self._scope, self._take_memory)
        return self._result(None if row is None else query.compare(row, gaps_of(self.progress.start)))

    @_query
    def output(self, run: RunId, attempt: int | None = None) -> views.HistoryResult[views.HistoryOutput | None]:
        """See `HistoryQueries`."""
        row = self._find(run)
        if row is None:
            return self._result(None)
        select = f"""SELECT body FROM outputs WHERE seq = ? AND attempt = coalesce(?, attempt)
            AND attempt != {history_rows.RESULT_ATTEMPT} ORDER BY attempt DESC LIMIT 1"""
        return self._result(
            next(
                iter(self.tables.bodies(views.HistoryOutput, select, (row.seq, history_conditions.bindable(attempt)))),
                None,
            )
        )

    @_query
    def attempts(
        self, where: views.RunFilter, limit: int, first_seq: int | None, first_attempt: int | None
    ) -> views.HistoryResult[list[api.PastAttempt]]:
        """See `HistoryQueries`."""
        before = None if first_seq is None else first_seq + 1
        if where.group is None or where.unresolved is not None:
            index, conditions = self._search_to_list(where, limit, before)
        else:
            index, conditions = "NOT INDEXED", attempts.all_tries(self.tables, self._scope, where, before)
        seqs, has_more = self._page(f"SELECT seq, length(body) AS size FROM runs {index}", conditions, limit)
        rows = sorted(self.tables.at(history_rows.StoredRun, "runs", seqs), key=lambda row: -row.seq)
        listed = attempts.attempts_of(self.tables, self._scope, where, rows, first_seq, first_attempt)
        page, is_all = attempts.with_kept_output(self.tables, listed, limit, PAGE_BYTES // 2)
        if not is_all:
            return self._result(page, page[-1].run.seq)
        return self._result(page, seqs[-1] if has_more else None)

    @_query
    def result(self, run: RunId) -> views.HistoryResult[dict[str, Any]]:
        """See `HistoryQueries`."""
        row = self._find(run)
        return self._result({} if row is None else visible_result(self.tables, self._scope, row))

    @_query
    def work_statuses(self, runs: Sequence[RunId]) -> views.HistoryResult[list[FoundWork]]:
        """See `HistoryQueries`."""
        latest = work_status.latest_tries(self.tables, self._scope, runs, self._clusters)
        lacks_outcomes = any(map(work_status.lacks_outcome, latest.values()))
        # A snapshot has the ends of its runs, but their results and expired retries come only with the copy.
        has_old_end = any(row.ended_at >= 0 and row.index < self.progress.start.index for row in latest.values())
        if self._is_copying and (lacks_outcomes or has_old_end or len(latest) < len(set(runs))):
            raise api.HistoryIncomplete(WORK_NOT_STORED)
        if self.progress.events_ahead and lacks_outcomes:
            raise api.HistoryUnavailable(WORK_NOT_STORED)
        asked_for: dict[RunId, list[RunId]] = {}
        for run in filter(latest.__contains__, runs):
            asked_for.setdefault(latest[run].id, []).append(run)
        found, total = {}, 0
        for row, summary in self._summaries(tuple(asked_for)):
            for run in asked_for[row.id]:
                found[run] = work = work_status.work_of(self.tables, self._scope, run, row, summary)
                total += (size := len(msgspec.json.encode(work.status)))
                if total > PAGE_BYTES and not self._take_memory(size):
                    raise api.HistoryUnavailable(STATUSES_TOO_LARGE)
        return self._result([found[run] for run in runs if run in found])

    def _summaries(self, ids: tuple[RunId, ...]) -> Iterator[tuple[history_rows.StoredRun, rendering.HistoryRunJson]]:
        """The rows and the JSON of these runs. Only a page of their inputs is in memory at a time."""
        before, has_more = None, bool(ids)
        while has_more:
            rows, page = self._page_of_runs(views.RunFilter(ids=ids), len(ids), before, RESULT_SIZE)
            yield from zip(rows, page.value, strict=True)
            before, has_more = page.next, page.next is not None

    # Selections for cancelling, deleting and retrying ---------------------------------------------------------------

    @_query
    def runs_of_time(self, question: api.TimeQuestion) -> views.HistoryResult[api.TimeAnswer]:
        """See `HistoryQueries`."""
        search = TimeSearch(self.tables, question)
        self._require_rows(views.RunFilter(job=question.job, from_ms=search.since))
        return self._result(search.answer())

    @_query
    def last_try(self, run: RunId) -> history_rows.StoredRun | None:
        """See `HistoryQueries`."""
        row = self._find(run)
        while row is not None and row.failure is not None and row.failure.requeued_as is not None:
            row = self._find(row.failure.requeued_as)
        return row

    @_query
    def definition_of(self, run: RunId) -> Definition | None:
        """See `HistoryQueries`."""
        row = self._find(run)
        return None if row is None else self._definition(row.definition)

    @_query
    def listed_ids(self, where: views.RunFilter, limit: int) -> views.HistoryResult[bytearray]:
        """See `HistoryQueries`."""
        if where.caller is not None or where.schedule is not None:
            self._require_details(where)
        ids = bytearray()
        for seqs in self._matches(*self._search(where), "listed", limit, 2000):
            rows = self.tables.tuples(
                tuple[int, str], "seq, hex(id)", f"SELECT * FROM runs WHERE seq IN {EACH}", (json_array(seqs),)
            )
            ids += bytes.fromhex("".join(digits for _, digits in sorted(rows)))
        return self._result(ids)

    @_query
    def retry_counts(self, where: views.RunFilter, skips: views.RetrySkips) -> views.HistoryResult[views.RetryCounts]:
        """See `HistoryQueries`."""
        self._require_rows(where)
        query = retries.RetryQuery(self.tables, *self._search_to_retry(where), skips)
        return self._result(query.counts(query.count_taken()))

    @_query
    def retry_sources(
        self, where: views.RunFilter, skips: views.RetrySkips, limit: int, max_bytes: int
    ) -> views.HistoryResult[views.RetrySelection]:
        """See `HistoryQueries`."""
        self._require_rows(where)
        sources: list[views.RetrySource] = []
        index, conditions = self._search_to_retry(where)
        query = retries.RetryQuery(self.tables, index, conditions, skips)
        size, triggers = 0, TriggerReader(self.tables, self._take_memory)
        for seqs in self._matches(index, conditions, query.is_taken, limit, 100):
            size += self.tables.number(
                f"SELECT sum(length(body)) FROM triggers WHERE seq IN {EACH}", (json_array(seqs),)
            )
            if size > max_bytes and len(sources) + len(seqs) > 1:
                raise api.too_many_bytes("overrides and paths of the matching runs", max_bytes)
            sources += retries.sources_at(self.tables, triggers, seqs)
        return self._result(views.RetrySelection(sources, query.counts(len(sources))))

    @_query
    def retry_matches(self, where: views.RunFilter, skips: views.RetrySkips) -> views.HistoryResult[views.RetryMatches]:
        """See `HistoryQueries`."""
        self._require_rows(where)
        index, conditions = self._search_to_retry(where)
        query = retries.RetryQuery(self.tables, index, conditions, skips)
        seqs = array("q", chain.from_iterable(self._matches(index, conditions, query.is_taken, MAX_FAILURES, 1000)))
        return self._result(views.RetryMatches(seqs, query.counts(len(seqs))))

    @_query
    def last_retry_sources(self, seqs: Sequence[int], max_bytes: int) -> tuple[list[views.RetrySource], int]:
        """See `HistoryQueries`."""
        sources: list[views.RetrySource] = []
        triggers = TriggerReader(self.tables, self._take_memory)
        size = 0
        for page in pages_of(self.tables, f"runs WHERE seq IN {EACH}", (json_array(seqs),)):
            sources[:0] = retries.sources_at(self.tables, triggers, page)
            size += self.tables.number(
                f"SELECT sum(length(body)) FROM triggers WHERE seq IN {EACH}", (json_array(page),)
            )
            if size > max_bytes:
                return sources, len(seqs) - bisect_left(seqs, page[-1])
        return sources, len(seqs)

    @_query
    def objections(self, question: api.RetryQuestion) -> dict[RunId, list[Objection]]:
        """See `HistoryQueries`."""
        return find_objections(self.tables, question)

    @_query
    def objections_to_items(self, runs: Collection[RunId]) -> dict[RunId, list[Objection]]:
        """See `HistoryQueries`."""
        return group_retries.objections_to_items(self.tables, runs, self._take_memory)

    @_query
    def repeated_anyway(self, taken: Collection[RunId], skips: views.RetrySkips) -> set[RunId]:
        """See `HistoryQueries`."""
        triggers = group_retries.triggers_for_items(self.tables, taken, self._take_memory) if skips.retried else set()
        return triggers | started_anyway(self.tables, taken, each_once=skips.repeated_successes)

    @_query
    def taken_over_by(self, failed: history_rows.StoredRun) -> Objection:
        """See `HistoryQueries`."""
        return retries.taken_over_by(self.tables, self._scope, failed)

    @_query
    def newest_retry(self, failed: history_rows.StoredRun) -> RunId | None:
        """See `HistoryQueries`."""
        return retries.newest_retry(self.tables, self._scope, failed)

    @_query
    def items_to_retry(self, groups: list[RunId], skips: views.RetrySkips, max_bytes: int) -> dict[RunId, ItemsToRetry]:
        """See `HistoryQueries`."""
        return group_retries.items_to_retry(self.tables, groups, skips, max_bytes, self._take_memory)

    def _search_to_retry(self, selected: views.RunFilter) -> tuple[str, history_conditions.Conditions]:
        index, conditions = self._search(selected)
        if selected.day is not None:  # a retry reads its matches five times, and no index has the day
            matching = f"SELECT seq FROM runs {index} WHERE {conditions.sql}"
            self.tables.connection.execute(f"CREATE TEMP TABLE of_day AS {matching}", conditions.parameters)
            index = "NOT INDEXED"
            conditions = history_conditions.Conditions()
            conditions.add("seq IN (SELECT seq FROM of_day)")
        retries.skip_mixed_groups(self.tables, conditions, self._scope, selected.parameters or ())
        return index, conditions

    # The end of the period does not matter: a run from before a gap may have ended, or been retried, within it.
    def _require_rows(self, selected: views.RunFilter) -> None:
        """Raise `HistoryIncomplete` if runs or details that match the filter may still have to be copied from peers."""
        if not self._is_copying:
            return
        if selected.ids:
            rows = map(self._find, selected.ids)
            is_known = all(row is not None and row.index >= self.progress.start.index for row in rows)
        else:
            is_known = selected.earliest_end > self.progress.start.at
        if not is_known:
            raise api.HistoryIncomplete(STILL_COPYING)
        self._require_details(selected)

    def _require_details(self, selected: views.RunFilter) -> None:
        """Raise `HistoryIncomplete` if the filter may match a run whose caller and schedule are still to be copied."""
        if not self._is_copying:
            return
        selected = msgspec.structs.replace(selected, caller=None, schedule=None)
        index, where = self._search(selected, self.progress.start.index << history_rows.POSITION_BITS)
        select = f"SELECT 1 FROM runs {index} WHERE {where.sql} AND seq & {history_rows.UNKNOWN_POSITIONS}"
        if self.tables.value(select, where.parameters):
            raise api.HistoryIncomplete(STILL_COPYING)

    def _matches(
        self, index: str, where: history_conditions.Conditions, condition: str, limit: int, page_rows: int
    ) -> Iterator[list[int]]:
        """The `seq` of all matching runs in pages, oldest first. Raises `HistoryTooLarge` before the first page."""
        select = f"SELECT seq FROM runs {index} WHERE {where.sql} AND {condition} LIMIT {limit + 1}"
        if limit == 1 and len(found := self.tables.tuples(tuple[int], "seq", select, where.parameters)) == 1:
            yield list(found[0])  # a new table would make SQLite prepare all statements again
            return
        # A table in SQLite's memory takes a dozen bytes per run, and a list of Python's integers forty.
        connection = self.tables.connection
        connection.execute("CREATE TEMP TABLE matches (seq INTEGER PRIMARY KEY)")  # gone with the transaction
        if connection.execute(f"INSERT INTO matches {select}", where.parameters).rowcount > limit:
            raise api.HistoryTooLarge(f"More than {limit} runs match; nothing was done. Narrow the filter.")
        page, after = "SELECT seq FROM matches WHERE seq > ? ORDER BY seq LIMIT ?", -1
        while seqs := sorted(seq for (seq,) in self.tables.tuples(tuple[int], "seq", page, (after, page_rows))):
            yield seqs
            after = seqs[-1]

    # All jobs at once -----------------------------------------------------------------------------------------------

    @_query
    def last_ended(self, names: Iterable[str] | None = None) -> views.HistoryResult[dict[str, history_rows.StoredRun]]:
        """See `HistoryQueries`."""
        ids = self.progress.last_ended
        rows = self.tables.runs(ids.values() if names is None else [ids[name] for name in names if name in ids])
        rows = [row for row in rows if self._scope.includes_run(row)]
        return self._result({row.queue or row.job: row for row in rows})

    @_query
    def recent(self, limit: int) -> views.HistoryResult[list[rendering.RecentJson]]:
        """See `HistoryQueries`."""
        return self._result(overview.recent_outcomes(self.tables, self._scope, limit))

    @_query
    def last_failures(self, except_for: Container[str] = ()) -> dict[str, rendering.OutcomeJson]:
        """See `HistoryQueries`."""
        return overview.last_failures(self.tables, self._scope, except_for)

    @_query
    def last_ends(self) -> dict[str, views.LastEnd]:
        """See `HistoryQueries`."""
        return last_runs.last_ends(self.tables, self._scope, self._take_memory)

    @_query
    def failure_rates(self, from_ms: int, to_ms: int) -> dict[str, float]:
        """See `HistoryQueries`."""
        return last_runs.failure_rates(self.tables, self._scope, from_ms, to_ms, self._is_cancelled, self._take_memory)

    @_query
    def job_pasts(
        self, last_ends: Mapping[str, views.LastEnd | None], axis: Axis, with_deadline: Sequence[str] = ()
    ) -> views.HistoryResult[dict[str, api.JobPast]]:
        """See `HistoryQueries`."""
        axis = axis._replace(now_ms=max(axis.now_ms, self.progress.at))  # a run may have ended since the request came
        query = lanes.LaneQuery(self.tables, self._scope, list(last_ends), axis, self._is_cancelled)
        marks = query.lanes(with_deadline)
        pasts = {}
        for name, end in last_ends.items():
            last_run, usual_ms = last_runs.with_usual_duration(self.tables, self._scope, end, self._take_memory)
            pasts[name] = api.JobPast(last_run, usual_ms, marks[name])
        return self._result(pasts)

    @_query
    def loads(self, at: int, job: str | None = None) -> views.HistoryResult[list[views.JobLoad]]:
        """See `HistoryQueries`."""
        return self._result(overview.loads_at(self.tables, self._scope, at, job))

    @_query
    def stats(self, where: views.StatsFilter) -> views.HistoryResult[list[rendering.StatsJson]]:
        """See `HistoryQueries`."""
        return self._result(overview.stats(self.tables, self._scope, where, self._is_cancelled, self._take_memory))

    # Changes --------------------------------------------------------------------------------------------------------

    @_query
    def changes(
        self, where: views.ChangeFilter, limit: int, before: int | None = None
    ) -> views.HistoryResult[list[rendering.ChangeJson]]:
        """See `HistoryQueries`."""
        conditions, viewer = history_conditions.visible(self._scope), self._scope.viewer
        if where.kind is views.ChangeTopic.CLUSTER and viewer.grant is not None and viewer.only_owner is None:
            conditions = history_conditions.restores()  # after a restore, runs of any job may be missing
        for sql, value in (
            ("job = ?", where.job),
            ("kind = ?", where.kind and where.kind.value),
            ("at >= ?", where.from_ms),
            ("at < ?", where.to_ms),
            ("seq < ?", before),
        ):
            if value is not None:
                conditions.add(sql, value)
        if where.caller is not None:
            history_conditions.add_caller(conditions, self._scope, where.caller)
        if where.schedule is not None:
            schedule_changes.add_schedule(conditions, self.tables, viewer, where.schedule)
        # As fields, a change takes several times the memory of its row.
        seqs, has_more = self._page("SELECT seq, 4 * length(body) AS size FROM changes", conditions, limit)
        rows = sorted(self.tables.at(history_rows.StoredChange, "changes", seqs), key=lambda row: -row.seq)
        aliases = schedule_changes.aliases_of(self.tables, rows) if viewer.has_role else {}
        complete_from = self.progress.start.index
        shown = {} if viewer.is_admin else shown_parameters.shown_in_changes(self.tables, rows, complete_from)
        changes = [
            rendering.change_json(
                row, viewer, aliases.get(schedule_changes.schedule_of(row), ""), shown.get(row.seq, ())
            )
            for row in rows
        ]
        return self._result(changes, seqs[-1] if has_more else None)

    @_query
    def skips(
        self, where: views.SkipFilter, limit: int, before: int | None = None
    ) -> views.HistoryResult[list[rendering.SkipJson]]:
        """See `HistoryQueries`."""
        seqs, has_more = self._page(skips.SELECT_SIZES, skips.matching(self._scope, where, before), limit)
        return self._result(skips.skips_at(self.tables, seqs, where.from_ms or 0), seqs[-1] if has_more else None)
