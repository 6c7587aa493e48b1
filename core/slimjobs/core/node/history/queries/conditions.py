"""Turns filters and a caller's rights into SQL conditions. Users' values are always bound parameters."""

from __future__ import annotations

from typing import Final, NamedTuple

from slimjobs.core.node.history.queries.parameter_filter import has_value
from slimjobs.core.node.history.queries.text_search import text_condition
from slimjobs.core.node.history.store.schema import NOT_SUCCEEDED, PERIOD_MS, STATUS_CODES
from slimjobs.core.node.history.store.tables import EACH, LAST_SEQ, OWNER_PREFIX, Tables, Value, json_array
from slimjobs.eventlog.events.levels import encode
from slimjobs.eventlog.events.roles import ADMINISTRATOR, Rights
from slimjobs.projections.history.rows import StoredRun
from slimjobs.projections.history.views import ChangeTopic, HistoryStatus, RunFilter

LAST_MS: Final = 10**17

MAX_INDEXED_CALLERS: Final = 32
"""The most callers of one name for which the index is used. With more, as for `Internal`, a scan is faster."""


class Scope(NamedTuple):
    """The rows that a caller may see: those that its role covers.

    An external caller has no role. It sees the public rows of the jobs in `names`. With `inverted`, it sees those of
    all other jobs instead.
    """

    viewer: Rights
    names: frozenset[str] = frozenset()
    inverted: bool = False
    before: int = LAST_SEQ
    """Runs and changes from this position on are left out. Only `unresolved_at` sets it, to look at the past."""

    def includes(self, job: str) -> bool:
        if self.viewer.has_role:
            return self.viewer.covers(job)
        return self.viewer.asks_about(job) and (job in self.names) != self.inverted

    def includes_run(self, row: StoredRun) -> bool:
        is_shown = self.viewer.only_owner in (None, row.owner) if self.viewer.has_role else not row.private
        return is_shown and self.includes(row.job)


ALL_ROWS: Final = Scope(ADMINISTRATOR)


class Conditions:
    """A WHERE clause and its parameters."""

    def __init__(self) -> None:
        self.sql = "1"
        self.parameters: list[Value] = []

    def add(self, sql: str, *parameters: Value) -> None:
        self.sql += f" AND {sql}"
        self.parameters += map(bindable, parameters)

    def copy(self) -> Conditions:
        copied = Conditions()
        copied.sql = self.sql
        copied.parameters = list(self.parameters)
        return copied

    def between(self, first: int, last: int) -> Conditions:
        """A copy for the rows with a `seq` in this range. Of several such ranges, SQLite searches by only one."""
        narrowed = self.copy()
        narrowed.add("seq BETWEEN ? AND ?", first, last)
        return narrowed


def visible(scope: Scope) -> Conditions:
    """Selects the rows that a caller may see. A row of a private job stays hidden when the job becomes public."""
    where = Conditions()
    if (grant := scope.viewer.grant) is not None:
        _add_patterns(where, grant.jobs or ("?*",))  # changes of the cluster have no job
        if (owner := scope.viewer.only_owner) is not None:
            where.add("+caller IN (SELECT caller FROM callers WHERE name = ?)", OWNER_PREFIX + owner)
    elif not scope.viewer.has_role:
        among = "NOT IN" if scope.inverted else "IN"
        where.add(f"NOT private AND +job {among} {EACH}", json_array(scope.names))
    if scope.viewer.within:
        _add_patterns(where, scope.viewer.within)
    if scope.before != LAST_SEQ:
        where.add("seq < ?", scope.before)
    return where


def _add_patterns(where: Conditions, patterns: tuple[str, ...]) -> None:
    where.add(f"({' OR '.join(['+job GLOB ?'] * len(patterns))})", *patterns)


def has_succeeded(scope: Scope, row: str) -> str:
    """SQL for whether the run with this alias has succeeded, as far as the scope reaches."""
    succeeded = f"{row}.status = {STATUS_CODES[HistoryStatus.SUCCEEDED]}"
    if scope.before == LAST_SEQ:
        return succeeded
    return f"CASE WHEN {succeeded} THEN end_seq({row}.body) < {scope.before} ELSE 0 END"


def restores() -> Conditions:
    """Selects the changes that record a restore.

    The action has no column, so this searches the encoded body. No valid text contains the same bytes.
    """
    kind_name_job_action = (ChangeTopic.CLUSTER, "", "", "Restored")
    where = Conditions()
    where.add("instr(body, ?)", b"".join(map(encode, kind_name_job_action)))
    return where


def add_action(where: Conditions, kind: ChangeTopic, action: str) -> None:
    """Select the changes of this kind and action."""
    where.add("kind = ?", kind.value)
    # The action has no column. The search in the bytes is fast, and leaves few rows to decode.
    where.add("CASE WHEN instr(body, ?) THEN change_action(body) END = ?", encode(action), action)


def last_clock_reset(tables: Tables, first: int = 0) -> int:
    """The `seq` of the last reset of the clock since the position `first`; 0 if there is none."""
    where = Conditions()
    where.add("seq >= ?", first)
    add_action(where, ChangeTopic.CLUSTER, "ClockReset")
    return tables.number(f"SELECT max(seq) FROM changes WHERE {where.sql}", where.parameters)


def first_ended_since(tables: Tables, at: int) -> int:
    """A `seq` that no run is below if it has ended at this time or later."""
    period = bindable(at // PERIOD_MS)
    return tables.number("SELECT min(first_ended) FROM periods WHERE period >= ?", (period,), LAST_SEQ)


def last_enqueued_until(tables: Tables, at: int) -> int:
    """A `seq` that no run is above if it was enqueued at this time or earlier."""
    return tables.number("SELECT max(last_enqueued) FROM periods WHERE period <= ?", (bindable(at // PERIOD_MS),))


def add_caller(where: Conditions, scope: Scope, name: str) -> None:
    """Select the rows that this name requested. For any caller but an administrator, that matches none."""
    if scope.viewer.is_admin:
        where.add("caller IN (SELECT caller FROM callers WHERE name = ?)", name.casefold())
    else:
        where.add("caller IS NOT NULL AND caller IS NULL")


def index_for(tables: Tables, scope: Scope, where: RunFilter) -> str:
    """The index that probably leaves the fewest rows. The file has no statistics for SQLite's planner."""
    if where.ids:
        return "INDEXED BY runs_by_id"
    if where.schedule is not None or where.group is not None:
        return "INDEXED BY runs_by_schedule"
    if where.reason:
        return "INDEXED BY runs_by_reason"
    if where.statuses and HistoryStatus.SUCCEEDED not in where.statuses:
        return "INDEXED BY runs_by_status"
    if where.caller is not None and scope.viewer.is_admin:
        count = "SELECT count(*) FROM callers WHERE name = ?"
        if tables.number(count, (bindable(where.caller.casefold()),)) <= MAX_INDEXED_CALLERS:
            return "INDEXED BY runs_by_caller"
    return "NOT INDEXED" if where.job is None else "INDEXED BY runs_by_job"


def of_runs(tables: Tables, scope: Scope, selected: RunFilter, before: int | None = None) -> Conditions:
    """Selects the visible runs that match a filter and have a `seq` below `before`.

    Retries by hand do not match its `schedule` here. Lists add them with `schedule_runs`.
    """
    where, first, last = of_runs_in_range(tables, scope, selected, before)
    return where.between(first, last)


def of_runs_in_range(
    tables: Tables, scope: Scope, selected: RunFilter, before: int | None
) -> tuple[Conditions, int, int]:
    """The parts of `of_runs`: the conditions, and the first and last `seq` to which they must be limited."""
    where = visible(scope)
    for column, value in (
        ("job", selected.job),
        ("reason", selected.reason or None),
        ("schedule", selected.schedule),
    ):
        if value is not None:
            where.add(f"{column} = ?", value)
    if selected.group is not None:
        where.add("schedule = hex(?)", selected.group)  # see `groups`
    if selected.ids:
        where.add(f"id IN ({', '.join('?' * len(selected.ids))})", *selected.ids)
    if selected.statuses:
        where.add(f"status IN ({', '.join(sorted({str(STATUS_CODES[each]) for each in selected.statuses}))})")
        if HistoryStatus.SUCCEEDED not in selected.statuses:
            where.add(NOT_SUCCEEDED)
    if selected.caller is not None:
        add_caller(where, scope, selected.caller)
    if (key := selected.concurrency_key) is not None:
        # The search in the bytes is fast, and leaves few rows to decode.
        decoded = "CASE WHEN instr(body, CAST(? AS BLOB)) THEN concurrency_key(body) END"
        where.add(f"(SELECT {decoded} FROM triggers WHERE triggers.seq = runs.seq) = ?", key, key)
    if (day := selected.day) is not None:  # it has no column either, so the stores of older releases need no change
        where.add("CASE WHEN instr(runs.body, ?) THEN scheduled_date(runs.body) END = ?", encode(day), day)
    for name, text in selected.parameters or ():
        clause = has_value(tables, scope.viewer, name, text, job=selected.job)
        where.add(clause.sql, *clause.values)
    if selected.text:
        has_text = text_condition(scope.viewer)
        where.add(has_text, *[selected.text.casefold()] * has_text.count("?"))
    ended_from, enqueued_before = selected.from_ms, selected.to_ms
    if selected.strict_from and selected.from_ms is not None:
        where.add("(ended_at IS NOT NULL OR enqueued_at >= ?)", selected.from_ms)
    for column, latest in (("admitted_at", selected.admitted_by), ("ended_at", selected.ended_by)):
        if latest is not None:
            where.add(f"coalesce({column} <= ?, 1)", latest)
    if selected.started is not None:
        where.add("(admitted_at IS NOT NULL) = ?", selected.started)
    for sql, at in (("admitted_at <= ?", selected.active_at), ("coalesce(admitted_at > ?, 1)", selected.queued_at)):
        if at is not None:
            where.add(sql, at)
            ended_from = max(at + 1, ended_from or 0)
            enqueued_before = min(at + 1, LAST_MS if enqueued_before is None else enqueued_before)
    low, high = 0, LAST_SEQ if before is None else before - 1
    if ended_from is not None:
        where.add("(ended_at IS NULL OR ended_at >= ?)", ended_from)
        # The scan begins at the oldest run that had not ended by then, so a run that waited for weeks slows it.
        low = min(
            first_ended_since(tables, ended_from),
            tables.number("SELECT min(seq) FROM runs WHERE ended_at IS NULL", (), LAST_SEQ),
        )
    if enqueued_before is not None:
        where.add("enqueued_at < ?", enqueued_before)
        high = min(high, last_enqueued_until(tables, enqueued_before))
    return where, low, high


def bindable(value: Value) -> Value:
    """The nearest value that SQLite can take: integers have 64 bits, and texts no lone surrogates."""
    if isinstance(value, int):
        return max(-LAST_SEQ, min(LAST_SEQ, value))
    return value.encode(errors="backslashreplace").decode() if isinstance(value, str) else value
