"""Answers history queries from the SQLite file (see `HistoryQueries`). Users' values are always bound parameters."""

from __future__ import annotations

import sqlite3
from collections.abc import Callable, Iterable, Iterator
from functools import partial, wraps
from typing import Concatenate, Final, NamedTuple, ParamSpec, TypeVar

import msgspec

from slimjobs.core.node.event_feed.rendering import OUTSIDE
from slimjobs.core.node.history.api import (
    HistoryDamaged,
    HistoryIncomplete,
    HistoryTimeout,
    HistoryTooLarge,
    HistoryUnavailable,
)
from slimjobs.core.node.history.differences import changed_fields
from slimjobs.core.node.history.overview import loads_at, recent_outcomes
from slimjobs.core.node.history.schema import NOT_SUCCEEDED, PERIOD_MS, STATUS_CODES, is_damage
from slimjobs.core.node.history.tables import EACH, LAST_SEQ, Tables, Value, json_array, within
from slimjobs.eventlog.events.cluster import ClockReset
from slimjobs.eventlog.events.definitions import Definition, Overrides
from slimjobs.eventlog.events.runs import CANCELLED, FollowUpEvent, RunBound, RunEnqueued, RunId, run_id_text
from slimjobs.projections.history.rows import (
    OUTCOME_UNKNOWN,
    POSITION_BITS,
    UNKNOWN_POSITIONS,
    StoredChange,
    StoredDependency,
    StoredRun,
    StoredTrigger,
)
from slimjobs.projections.history.statistics import DAY_MS, HOUR_MS, Sums, sums_prefix
from slimjobs.projections.history.views import (
    ChangeFilter,
    ChangeSubject,
    HistoryChange,
    HistoryOutput,
    HistoryResult,
    HistoryRun,
    HistoryRunDetail,
    HistoryRunEvent,
    HistoryStatus,
    HistoryWait,
    JobLoad,
    RecentOutcome,
    RetryCounts,
    RetrySelection,
    RetrySkips,
    RetrySource,
    RunFilter,
    StatsFilter,
    StepStats,
)
from slimjobs.projections.history.waiting import (
    attempts_of,
    overtaking_of,
    queue_exit,
    rebased,
    split_at_delay,
    waits_of,
)
from slimjobs.projections.queues.history import with_restrictions
from slimjobs.projections.runs.effective import effective
from slimjobs.projections.runs.why import MAX_IDS

PAGE_BYTES: Final = 512 * 1024
"""A page ends with the row that reaches this size."""

MAX_STATS_ROWS: Final = 10_000
MAX_DEPENDENCY_CHANGES: Final = 200
"""For each dependency of a run, the last changes during its wait that are considered."""

MAX_RETRIES_SHOWN: Final = 100

MAX_INDEXED_CALLERS: Final = 32
"""A name that more callers have, such as `Internal`, is found faster by a scan."""

TOO_SLOW: Final = "The query took too long and was cancelled. Narrow it by job or by time."

_HAS_RETRY: Final = "EXISTS (SELECT 1 FROM runs AS retry INDEXED BY runs_by_original WHERE retry.retry_of = runs.id)"
STILL_COPYING: Final = (
    "This node is still copying history from other nodes, and the request may concern runs that it lacks; nothing was "
    "done. Try again when 'slimjobs cluster status' exits with 0, ask another node, or begin the period later."
)

_LAST_MS: Final = 10**17
_CHECK_STEPS: Final = 200_000
"""SQLite runs this many instructions, a few ms, between two checks for cancellation."""
_STATUSES: Final = tuple(HistoryStatus)
_NO_TRIGGER: Final = StoredTrigger(0, Overrides(), "")
_NO_DEFINITION: Final = Definition()

_P = ParamSpec("_P")
_T = TypeVar("_T")


class PublicJobs(NamedTuple):
    """The jobs that external callers may see: these `names`, or with `inverted` all others."""

    names: frozenset[str]
    inverted: bool

    def includes(self, job: str) -> bool:
        return (job in self.names) != self.inverted


class _Conditions:
    """A WHERE clause and its parameters."""

    def __init__(self) -> None:
        self.sql = "1"
        self.parameters: list[Value] = []

    def add(self, sql: str, *parameters: Value) -> None:
        self.sql += f" AND {sql}"
        self.parameters += map(_bindable, parameters)


def _query(method: Callable[Concatenate[HistoryReader, _P], _T]) -> Callable[Concatenate[HistoryReader, _P], _T]:
    @wraps(method)
    def in_transaction(reader: HistoryReader, /, *args: _P.args, **keywords: _P.kwargs) -> _T:
        return reader.transact(partial(method, reader, *args, **keywords))

    return in_transaction


class HistoryReader:
    """The queries of one caller, who is internal unless `public` is given.

    A query is interrupted once `is_cancelled` says so, and refused while the store is before `min_index`. While
    the store `is_copying`, a selection of runs for an action is refused if the copy may still change it.
    """

    def __init__(
        self,
        connection: sqlite3.Connection,
        public: PublicJobs | None = None,
        is_cancelled: Callable[[], bool] = bool,
        min_index: int = 0,
        is_copying: bool = False,
    ) -> None:
        self.tables = Tables(connection)
        self._public, self._is_cancelled, self._min_index = public, is_cancelled, min_index
        self._is_copying = is_copying
        self._definitions: dict[int, Definition | None] = {}
        connection.set_progress_handler(is_cancelled, _CHECK_STEPS)

    def transact(self, query: Callable[[], _T]) -> _T:
        """Run a query in a read transaction, with `progress` as of then. Raises `HistoryError`."""
        connection = self.tables.connection
        try:
            connection.execute("BEGIN")
            meta = self.tables.meta()
            if meta is None:
                raise HistoryDamaged("The history is being rebuilt from the log.")
            if meta.seeding is not None or meta.progress.index < self._min_index:
                raise HistoryUnavailable("The history is catching up with the log.")
            self.progress = meta.progress
            return query()
        except Exception as error:
            if getattr(error, "sqlite_errorcode", None) == sqlite3.SQLITE_INTERRUPT:
                raise HistoryTimeout(TOO_SLOW) from None
            if is_damage(error):
                raise HistoryDamaged(f"The history is damaged, and a new one is being built: {error}.") from error
            if isinstance(error, sqlite3.Error):
                raise HistoryUnavailable(f"The history cannot be read: {error}.") from error
            raise
        finally:
            self._definitions.clear()
            connection.rollback()

    def _result(self, value: _T, cursor: int | None = None) -> HistoryResult[_T]:
        return HistoryResult(value, self.progress.start, self.progress.index, cursor, self.progress.at)

    def _visible(self, is_private: str) -> _Conditions:
        where = _Conditions()
        if self._public is not None:
            among = "NOT IN" if self._public.inverted else "IN"
            where.add(f"NOT ({is_private}) AND +job {among} {EACH}", json_array(self._public.names))
        return where

    # A run that a private definition accepted stays hidden when its job becomes public.
    def _visible_runs(self) -> _Conditions:
        return self._visible("private")

    def _add_caller(self, where: _Conditions, name: str) -> None:
        if self._public is None:
            where.add("caller IN (SELECT caller FROM callers WHERE name = ?)", name.casefold())
        else:
            where.add("caller IS NOT NULL AND caller IS NULL")

    def _page(self, select: str, where: _Conditions, limit: int) -> tuple[list[int], bool]:
        """The `seq` of a page's rows, and whether more follow. `select` gives `seq` and `size`."""
        select = f"{select} WHERE {where.sql} ORDER BY seq DESC LIMIT ?"
        sizes = self.tables.tuples(tuple[int, int], "seq, size", select, (*where.parameters, _bindable(limit + 1)))
        seqs = within(sorted(sizes, reverse=True)[:limit], PAGE_BYTES)
        return seqs, len(seqs) < len(sizes)

    # Runs -----------------------------------------------------------------------------------------------------------

    @_query
    def runs(self, where: RunFilter, limit: int, before: int | None = None) -> HistoryResult[list[HistoryRun]]:
        """See `HistoryQueries`."""
        size = """length(body) + coalesce(
            (SELECT length(body) FROM triggers WHERE triggers.seq = runs.seq), 0
        ) + coalesce((SELECT length(args) FROM definitions WHERE number = definition), 0)"""
        select = f"SELECT seq, {size} AS size FROM runs {self._index_for(where)}"
        seqs, has_more = self._page(select, self._run_conditions(where, before), limit)
        rows = sorted(self.tables.at(StoredRun, "runs", seqs), key=lambda row: -row.seq)
        return self._result(self._views(rows, seqs), seqs[-1] if has_more else None)

    @_query
    def listed_ids(self, where: RunFilter, limit: int) -> HistoryResult[bytearray]:
        """See `HistoryQueries`."""
        if where.caller is not None or where.schedule is not None:
            self._require_details(where)
        ids = bytearray()
        for seqs in self._matches(where, "listed", limit, 2000):
            rows = self.tables.tuples(
                tuple[int, str], "seq, hex(id)", f"SELECT * FROM runs WHERE seq IN {EACH}", (json_array(seqs),)
            )
            ids += bytes.fromhex("".join(digits for _, digits in sorted(rows)))
        return self._result(ids)

    @_query
    def retry_counts(self, where: RunFilter, skips: RetrySkips) -> HistoryResult[RetryCounts]:
        """See `HistoryQueries`."""
        self._require_rows(where)
        return self._result(self._retry_counts(where, skips))

    def _retry_counts(self, selected: RunFilter, skips: RetrySkips) -> RetryCounts:
        where = self._run_conditions(selected, None)
        select = f"SELECT {_skip_reason(skips)} AS skip FROM runs {self._index_for(selected)} WHERE {where.sql}"
        sums = "total(skip IS NULL), total(skip = 'retried'), total(skip = 'cancelled')"
        counts = self.tables.connection.execute(f"SELECT {sums} FROM ({select})", where.parameters).fetchone()
        return RetryCounts(*map(int, counts))

    @_query
    def retry_sources(
        self, where: RunFilter, skips: RetrySkips, limit: int, max_bytes: int
    ) -> HistoryResult[RetrySelection]:
        """See `HistoryQueries`."""
        self._require_rows(where)
        sources: list[RetrySource] = []
        size = 0
        for seqs in self._matches(where, f"{_skip_reason(skips)} IS NULL", limit, 100):
            size += self.tables.number(
                f"SELECT sum(length(body)) FROM triggers WHERE seq IN {EACH}", (json_array(seqs),)
            )
            if size > max_bytes and len(sources) + len(seqs) > 1:
                raise HistoryTooLarge(
                    f"The overrides and paths of the matching runs have more than {max_bytes} bytes "
                    "(SlimFaas__MaxBatchBytes); nothing was done. Narrow the filter."
                )
            triggers = {each.seq: each for each in self.tables.at(StoredTrigger, "triggers", seqs)}
            for row in sorted(self.tables.at(StoredRun, "runs", seqs), key=lambda row: row.seq):
                trigger = triggers.get(row.seq, _NO_TRIGGER)
                origin = row.instant, row.cause == OUTSIDE, row.trusted, trigger.declared
                sources.append(
                    RetrySource(row.id, row.job, row.status, row.reason, trigger.overrides, trigger.path, *origin)
                )
        return self._result(RetrySelection(sources, self._retry_counts(where, skips)))

    # The end of the period does not matter: a run from before a gap may have ended, or been retried, within it.
    def _require_rows(self, selected: RunFilter) -> None:
        """Raise `HistoryIncomplete` if the copy may bring further runs, or details, that the filter concerns."""
        if not self._is_copying:
            return
        since = max(selected.from_ms or 0, selected.active_at or 0, selected.queued_at or 0)
        if selected.ids:
            rows = map(self._find, selected.ids)
            is_known = all(row is not None and row.index >= self.progress.start.index for row in rows)
        else:
            is_known = since > self.progress.start.at
        if not is_known:
            raise HistoryIncomplete(STILL_COPYING)
        self._require_details(selected)

    def _require_details(self, selected: RunFilter) -> None:
        """Raise `HistoryIncomplete` if the filter may match a run whose caller and schedule are still to be copied."""
        if not self._is_copying:
            return
        selected = msgspec.structs.replace(selected, caller=None, schedule=None)
        where = self._run_conditions(selected, self.progress.start.index << POSITION_BITS)
        select = f"SELECT 1 FROM runs {self._index_for(selected)} WHERE {where.sql} AND seq & {UNKNOWN_POSITIONS}"
        if self.tables.value(select, where.parameters):
            raise HistoryIncomplete(STILL_COPYING)

    def _matches(self, selected: RunFilter, condition: str, limit: int, page_rows: int) -> Iterator[list[int]]:
        """The `seq` of all matching runs in pages, oldest first. Raises `HistoryTooLarge` before the first page."""
        where = self._run_conditions(selected, None)
        where.add(condition)
        select = f"SELECT seq FROM runs {self._index_for(selected)} WHERE {where.sql} LIMIT {limit + 1}"
        # A table in SQLite's memory takes a dozen bytes per run, and a list of Python's integers forty.
        connection = self.tables.connection
        connection.execute("CREATE TEMP TABLE matches (seq INTEGER PRIMARY KEY)")  # gone with the transaction
        if connection.execute(f"INSERT INTO matches {select}", where.parameters).rowcount > limit:
            raise HistoryTooLarge(f"More than {limit} runs match; nothing was done. Narrow the filter.")
        page, after = "SELECT seq FROM matches WHERE seq > ? ORDER BY seq LIMIT ?", -1
        while seqs := sorted(seq for (seq,) in self.tables.tuples(tuple[int], "seq", page, (after, page_rows))):
            yield seqs
            after = seqs[-1]

    def _index_for(self, where: RunFilter) -> str:
        """The index that probably leaves the fewest rows. The file has no statistics for SQLite's planner."""
        if where.ids:
            return "INDEXED BY runs_by_id"
        if where.schedule is not None:
            return "INDEXED BY runs_by_schedule"
        if where.reason:
            return "INDEXED BY runs_by_reason"
        if where.statuses and HistoryStatus.SUCCEEDED not in where.statuses:
            return "INDEXED BY runs_by_status"
        if where.caller is not None and self._public is None:
            count = "SELECT count(*) FROM callers WHERE name = ?"
            if self.tables.number(count, (_bindable(where.caller.casefold()),)) <= MAX_INDEXED_CALLERS:
                return "INDEXED BY runs_by_caller"
        return "NOT INDEXED" if where.job is None else "INDEXED BY runs_by_job"

    def _run_conditions(self, selected: RunFilter, before: int | None) -> _Conditions:
        where = self._visible_runs()
        for column, value in (
            ("job", selected.job),
            ("reason", selected.reason or None),
            ("schedule", selected.schedule),
        ):
            if value is not None:
                where.add(f"{column} = ?", value)
        if selected.ids:
            where.add(f"id IN ({', '.join('?' * len(selected.ids))})", *selected.ids)
        if selected.statuses:
            where.add(f"status IN ({', '.join(sorted({str(STATUS_CODES[each]) for each in selected.statuses}))})")
            if HistoryStatus.SUCCEEDED not in selected.statuses:
                where.add(NOT_SUCCEEDED)
        if selected.caller is not None:
            self._add_caller(where, selected.caller)
        if selected.text:
            shown = "1" if self._public is None else "NOT has_template"
            where.add(
                f"""coalesce(
                    (SELECT instr(args, ?) FROM triggers WHERE triggers.seq = runs.seq),
                    definition IN (SELECT number FROM definitions WHERE {shown} AND instr(args, ?)))""",
                *[selected.text.casefold()] * 2,
            )
        ended_from, enqueued_before = selected.from_ms, selected.to_ms
        if selected.strict_from and selected.from_ms is not None:
            where.add("(ended_at IS NOT NULL OR enqueued_at >= ?)", selected.from_ms)
        if selected.started is not None:
            where.add("(admitted_at IS NOT NULL) = ?", selected.started)
        for sql, at in (("admitted_at <= ?", selected.active_at), ("coalesce(admitted_at > ?, 1)", selected.queued_at)):
            if at is not None:
                where.add(sql, at)
                ended_from = max(at + 1, ended_from or 0)
                enqueued_before = min(at + 1, _LAST_MS if enqueued_before is None else enqueued_before)
        low, high = 0, LAST_SEQ if before is None else before - 1
        if ended_from is not None:
            where.add("(ended_at IS NULL OR ended_at >= ?)", ended_from)
            period = _bindable(ended_from // PERIOD_MS)
            low = min(
                self.tables.number("SELECT min(first_ended) FROM periods WHERE period >= ?", (period,), LAST_SEQ),
                self.tables.number("SELECT min(seq) FROM runs WHERE ended_at IS NULL", (), LAST_SEQ),
            )
        if enqueued_before is not None:
            where.add("enqueued_at < ?", enqueued_before)
            period = _bindable(enqueued_before // PERIOD_MS)
            high = min(high, self.tables.number("SELECT max(last_enqueued) FROM periods WHERE period <= ?", (period,)))
        where.add("seq BETWEEN ? AND ?", low, high)
        return where

    def _definition(self, number: int) -> Definition | None:
        if number not in self._definitions:
            declared = self.tables.definition(number)
            if len(self._definitions) == 32:
                self._definitions.clear()
            self._definitions[number] = None if declared is None else declared.definition
        return self._definitions[number]

    def _views(self, rows: list[StoredRun], with_trigger: Iterable[int]) -> list[HistoryRun]:
        triggers = {each.seq: each for each in self.tables.at(StoredTrigger, "triggers", with_trigger)}
        internal, shown = self._public is None, []
        select = f"SELECT seq FROM runs WHERE seq IN {EACH} AND {_HAS_RETRY}"
        retried = set(self.tables.tuples(tuple[int], "seq", select, (json_array(row.seq for row in rows),)))
        for row in rows:
            trigger, defined = triggers.get(row.seq, _NO_TRIGGER), self._definition(row.definition) or _NO_DEFINITION
            args = trigger.overrides.args
            if args is None:
                args = defined.args if internal or defined.pod_template is None else ()
            shown.append(
                HistoryRun(
                    row.id,
                    row.job,
                    row.status,
                    row.index,
                    row.enqueued_at,
                    row.admitted_at,
                    row.ended_at,
                    row.reason,
                    row.attempts,
                    row.exit_code,
                    args,
                    trigger.overrides.image or defined.image,
                    trigger.path,
                    trigger.overrides,
                    row.cause if internal else "",
                    row.actor if internal else None,
                    row.schedule,
                    row.instant,
                    row.listed,
                    row.partial or row.reason == OUTCOME_UNKNOWN,
                    retry_of=row.retry_of,
                    retried=(row.seq,) in retried,
                )
            )
        return shown

    def _find(self, run: RunId) -> StoredRun | None:
        where = self._visible_runs()
        where.add("id = ?", run)
        select = f"SELECT body FROM runs INDEXED BY runs_by_id WHERE {where.sql} ORDER BY seq DESC LIMIT 1"
        return next(iter(self.tables.bodies(StoredRun, select, where.parameters)), None)

    @_query
    def run(self, run: RunId) -> HistoryResult[HistoryRunDetail | None]:
        """See `HistoryQueries`."""
        row = self._find(run)
        if row is None:
            return self._result(None)
        (shown,) = self._views([row], [row.seq])
        enqueued = RunEnqueued(run, row.job, row.definition, shown.overrides, shown.path, retry_of=row.retry_of)
        position = row.seq % (1 << POSITION_BITS)
        position = position if position < UNKNOWN_POSITIONS else 0
        events = (
            HistoryRunEvent(row.index, position, row.recorded_at, row.cause, enqueued, row.actor),
            *row.later_events(),
        )
        resets = self._clock_resets(row)
        if self._public is None:
            events = tuple(sorted((*events, *resets), key=lambda each: each.index))
        else:
            events = tuple(
                HistoryRunEvent(each.index, each.position, each.at, OUTSIDE * (each.cause == OUTSIDE), each.event)
                for each in events
                if not isinstance(each.event, FollowUpEvent)  # the target may be private
            )
        parent = row.parent if self._public is None else None
        uid = next((each.event.uid for each in events if isinstance(each.event, RunBound)), "")
        defined = self._definition(row.definition)
        definition = None if defined is None else effective(defined, shown.overrides)
        outputs = self.tables.tuples(
            tuple[int], "attempt", "SELECT attempt FROM outputs WHERE seq = ? AND NOT failed", (row.seq,)
        )
        attempts = attempts_of(events, {attempt for (attempt,) in outputs})
        delay, due = split_at_delay(row, shown.overrides.not_before)
        waits = tuple(rebased(wait, resets) for wait in delay)
        if definition is not None and due is not None and (due.events or row.reason != OUTCOME_UNKNOWN):
            waits += (*self._waits(due, definition, resets), *overtaking_of(due))
        return self._result(
            HistoryRunDetail(shown, uid, definition, events, attempts, waits, retries=self._retries(run), parent=parent)
        )

    def _retries(self, run: RunId) -> tuple[RunId, ...]:
        where = self._visible_runs()
        where.add("retry_of = ?", run)
        select = f"SELECT * FROM runs INDEXED BY runs_by_original WHERE {where.sql} ORDER BY seq DESC LIMIT ?"
        rows = self.tables.tuples(tuple[int, str], "seq, hex(id)", select, (*where.parameters, MAX_RETRIES_SHOWN))
        return tuple(RunId(bytes.fromhex(digits)) for _, digits in sorted(rows))

    def _clock_resets(self, row: StoredRun) -> list[HistoryRunEvent]:
        """The resets while a run was in the lists. They explain why its times go backwards."""
        last_index = row.index + (row.events[-1].index if row.events else 0)
        end = LAST_SEQ if row.listed else last_index << POSITION_BITS
        select = "SELECT body FROM changes WHERE seq BETWEEN ? AND ? AND kind = ?"
        return [
            HistoryRunEvent(each.seq >> POSITION_BITS, 0, each.at, each.cause, each.after, each.actor)
            for each in self.tables.bodies(StoredChange, select, (row.seq, end, ChangeSubject.CLUSTER.value))
            if isinstance(each.after, ClockReset)
        ]

    def _waits(self, row: StoredRun, definition: Definition, resets: list[HistoryRunEvent]) -> tuple[HistoryWait, ...]:
        left = queue_exit(row)
        first, end = row.index + 1 << POSITION_BITS, LAST_SEQ if left is None else left[0] + 1 << POSITION_BITS
        select = """SELECT body FROM dependencies WHERE name = ?1 AND seq < ?3
            AND seq >= coalesce((SELECT max(seq) FROM dependencies WHERE name = ?1 AND seq < ?2), 0)
            ORDER BY seq DESC LIMIT ?4"""

        def changes(name: str) -> list[StoredDependency]:
            found = self.tables.bodies(StoredDependency, select, (name, first, end, MAX_DEPENDENCY_CHANGES))
            return sorted(found, key=lambda change: change.seq)

        dependencies = {name: changes(name) for name in definition.depends_on}
        waits = waits_of(row, definition.number_parallel_job, dependencies, partial(self._holders, row))
        waits = with_restrictions(row, waits, changes, partial(self._holders, row))
        return tuple(rebased(wait, resets) for wait in waits)

    def _holders(self, row: StoredRun, since: int, until: int) -> tuple[str, ...]:
        holders: list[StoredRun] = []
        ended = ("ended_at BETWEEN ? AND ?", since, _LAST_MS if until < 0 else until)
        for sql, *parameters in (ended,) if until >= 0 else (ended, ("ended_at IS NULL",)):
            where = self._visible_runs()
            where.add(str(sql), *parameters)
            where.add("admitted_at <= ? AND id != ?", since, row.id)
            where.add("definition IN (SELECT number FROM definitions WHERE name = ?)", row.queue or row.job)
            select = f"SELECT body FROM runs INDEXED BY runs_by_end WHERE {where.sql} LIMIT {MAX_IDS}"
            holders += self.tables.bodies(StoredRun, select, where.parameters)
        # Several runs may pass through a slot within one millisecond, so the log's order decides.
        held = (each for each in holders if each.ended_at < 0 or each.end_index > row.index)
        return tuple(run_id_text(each.id) for each in sorted(held, key=lambda each: each.seq)[:MAX_IDS])

    @_query
    def output(self, run: RunId, attempt: int | None = None) -> HistoryResult[HistoryOutput | None]:
        """See `HistoryQueries`."""
        row = self._find(run)
        if row is None:
            return self._result(None)
        select = """SELECT body FROM outputs WHERE seq = ? AND attempt = coalesce(?, attempt)
            ORDER BY attempt DESC LIMIT 1"""
        return self._result(next(iter(self.tables.bodies(HistoryOutput, select, (row.seq, _bindable(attempt)))), None))

    @_query
    def last_ended(self) -> HistoryResult[dict[str, HistoryRun]]:
        """See `HistoryQueries`."""
        rows = self.tables.runs(self.progress.last_ended.values())
        if (public := self._public) is not None:
            rows = [row for row in rows if public.includes(row.job) and not row.private]
        return self._result(
            {row.queue or row.job: shown for row, shown in zip(rows, self._views(rows, ()), strict=True)}
        )

    @_query
    def recent(self, limit: int) -> HistoryResult[dict[str, list[RecentOutcome]]]:
        """See `HistoryQueries`."""
        return self._result(
            recent_outcomes(self.tables, limit, None if self._public is None else self._public.includes)
        )

    @_query
    def loads(self, at: int, job: str | None = None) -> HistoryResult[list[JobLoad]]:
        """See `HistoryQueries`."""

        def unfinished(before: int | None) -> tuple[str, list[Value]]:
            where = self._run_conditions(RunFilter(job, from_ms=at + 1, to_ms=at + 1), before)
            return where.sql, where.parameters

        return self._result(loads_at(self.tables, at, unfinished))

    # Statistics -----------------------------------------------------------------------------------------------------

    @_query
    def stats(self, where: StatsFilter) -> HistoryResult[list[StepStats]]:
        """See `HistoryQueries`."""
        step = where.step_ms
        start = min(_LAST_MS, max(0, where.from_ms) // step * step)
        end = min(_LAST_MS, max(0, -(-where.to_ms // step) * step))
        stats: list[StepStats] = []
        current: dict[str, Sums] = {}

        def finish_step() -> None:
            stats.extend(current[job].stats() for job in sorted(current))
            current.clear()

        step_start = -1
        read = self._sums_of_runs if step % HOUR_MS else self._stored_sums
        for part in read(where, start, end):
            if part.start // step * step != step_start:
                step_start = part.start // step * step
                finish_step()
            if (sums := current.get(part.job)) is not None:
                sums.add(part)
                continue
            part.step, part.start, current[part.job] = step, step_start, part
            if len(stats) + len(current) > MAX_STATS_ROWS:
                raise HistoryTooLarge(
                    f"The result would have more than {MAX_STATS_ROWS} rows. "
                    "Choose a longer step, a shorter range or one job."
                )
        finish_step()
        return self._result(stats)

    def _stats_conditions(self, selected: StatsFilter) -> _Conditions:
        """The conditions for the next part of the rows."""
        if self._is_cancelled():
            raise HistoryTimeout(TOO_SLOW)
        where = self._visible("private")
        if selected.job is not None:
            where.add("job = ?", selected.job)
        return where

    def _stored_sums(self, selected: StatsFilter, start: int, end: int) -> Iterator[Sums]:
        step = HOUR_MS if selected.step_ms % DAY_MS else DAY_MS
        after = sums_prefix(step, start)
        while True:
            where = self._stats_conditions(selected)
            where.add("key > ? AND key < ?", after, sums_prefix(step, end))
            select = f"SELECT body FROM sums WHERE {where.sql} ORDER BY key LIMIT 100"
            rows = {each.key: each for each in self.tables.bodies(Sums, select, where.parameters)}
            if not rows:
                return
            after = max(rows)
            yield from (rows[key] for key in sorted(rows))

    def _sums_of_runs(self, selected: StatsFilter, start: int, end: int) -> Iterator[Sums]:
        after = start, -1
        while True:
            where = self._stats_conditions(selected)
            where.add("ended_at >= ? AND (ended_at > ? OR seq > ?) AND ended_at < ?", after[0], *after, end)
            rows = self.tables.tuples(
                tuple[int, int, str, int, int, int, int],
                f"ended_at, seq, job, status, reason IS '{CANCELLED}', enqueued_at + delay_ms, ifnull(admitted_at, 0)",
                f"SELECT * FROM runs INDEXED BY runs_by_end WHERE {where.sql} ORDER BY ended_at, seq LIMIT 2000",
                where.parameters,
            )
            if not rows:
                return
            rows.sort()
            after = rows[-1][:2]
            yield from _sums_by_step(rows, selected.step_ms)

    # Changes --------------------------------------------------------------------------------------------------------

    @_query
    def changes(self, where: ChangeFilter, limit: int, before: int | None = None) -> HistoryResult[list[HistoryChange]]:
        """See `HistoryQueries`."""
        conditions, internal = self._visible("private"), self._public is None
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
            self._add_caller(conditions, where.caller)
        # As fields, a change takes several times the memory of its row.
        seqs, has_more = self._page("SELECT seq, 4 * length(body) AS size FROM changes", conditions, limit)
        changes = [
            HistoryChange(
                *divmod(row.seq, 1 << POSITION_BITS),
                row.at,
                row.kind,
                row.name,
                row.job,
                row.action,
                row.cause if internal else "",
                row.actor if internal else None,
                changed_fields(row, internal=internal),
                row.partial,
            )
            for row in sorted(self.tables.at(StoredChange, "changes", seqs), key=lambda row: -row.seq)
        ]
        return self._result(changes, seqs[-1] if has_more else None)


def _skip_reason(skips: RetrySkips) -> str:
    """SQL for why a retry leaves out a row of `runs`: 'cancelled', 'retried', or NULL if it takes it."""
    return f"""CASE WHEN {skips.cancelled:d} AND reason = '{CANCELLED}' THEN 'cancelled'
        WHEN {skips.retried:d} AND {NOT_SUCCEEDED} AND {_HAS_RETRY} THEN 'retried' END"""


def _sums_by_step(rows: Iterable[tuple[int, int, str, int, int, int, int]], step: int) -> Iterable[Sums]:
    sums: dict[tuple[int, str], Sums] = {}
    for ended_at, _, job, status, is_cancelled, due_at, admitted_at in rows:
        key = ended_at // step * step, job
        if key not in sums:
            sums[key] = Sums(step, *key, private=False)
        sums[key].count(
            CANCELLED if is_cancelled else _STATUSES[status], max(admitted_at - due_at, 0), ended_at - admitted_at
        )
    return sums.values()


def _bindable(value: Value) -> Value:
    """The nearest value that SQLite can take: integers have 64 bits, and texts no lone surrogates."""
    if isinstance(value, int):
        return max(-LAST_SEQ, min(LAST_SEQ, value))
    return value.encode(errors="backslashreplace").decode() if isinstance(value, str) else value
