"""The query for everything about one run: its events, attempts and retries, and what it waited for."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Any, Final

from msgspec import UNSET
from msgspec.structs import asdict, replace

from slimjobs.core.configuration.fields.rendering import render_definition
from slimjobs.core.node.history import rendering
from slimjobs.core.node.history.queries.conditions import LAST_MS, Scope, visible
from slimjobs.core.node.history.queries.shared_waits import SlotUsage, UsageBetween, shared_waits
from slimjobs.core.node.history.store.schema import IS_ACTIVE
from slimjobs.core.node.history.store.tables import LAST_SEQ, Tables, json_array
from slimjobs.core.redaction import wait_detail
from slimjobs.eventlog.events import causes
from slimjobs.eventlog.events.cluster import ClockReset
from slimjobs.eventlog.events.definitions import Definition
from slimjobs.eventlog.events.roles import Rights
from slimjobs.eventlog.events.runs import FollowUpEvent, RunEnqueued, RunId, run_id_text
from slimjobs.projections.history import waiting
from slimjobs.projections.history.rows import (
    OUTCOME_UNKNOWN,
    POSITION_BITS,
    RESULT_ATTEMPT,
    StoredChange,
    StoredDependency,
    StoredRun,
    StoredTrigger,
)
from slimjobs.projections.history.views import ChangeTopic, HistoryOutput, HistoryRunEvent, HistoryStatus, HistoryWait
from slimjobs.projections.queues.history import restriction_names, with_restrictions
from slimjobs.projections.runs.effective import effective
from slimjobs.projections.runs.follow_ups import follow_ups_of
from slimjobs.projections.runs.listing import attempt_warnings
from slimjobs.projections.runs.visibility import may_touch
from slimjobs.projections.runs.why import MAX_IDS
from slimjobs.projections.views import WhyKind

MAX_DEPENDENCY_CHANGES: Final = 200
"""How many changes of each dependency are read to explain a run's wait. The latest ones count."""

MAX_RETRIES_SHOWN: Final = 100

# The `+` removes the column's integer affinity, with which SQLite could not use the index of the untyped `outputs.seq`.
RESULT_SIZE: Final = f"""coalesce(
    (SELECT 4 * length(body) FROM outputs WHERE outputs.seq = +runs.seq AND attempt = {RESULT_ATTEMPT}), 0
) + (SELECT 20 * min(count(*), {MAX_RETRIES_SHOWN}) FROM runs AS retry INDEXED BY runs_by_original
    WHERE retry.retry_of = runs.id)"""
"""SQL for the size of `result_and_retries`. A result counts four times, since JSON may escape each byte."""


def run_detail(
    tables: Tables,
    scope: Scope,
    row: StoredRun,
    trigger: StoredTrigger,
    defined: Definition | None,
    summary: rendering.HistoryRunJson,
) -> rendering.HistoryRunDetailJson:
    """Extend the `summary` that lists show of a run. `defined` is its definition without overrides, if known."""
    viewer = scope.viewer
    definition = None if defined is None else effective(defined, trigger.overrides)
    resets = _clock_resets(tables, row)
    shows_group = bool(summary.group)
    events = _events(row if shows_group else replace(row, group=None), trigger, resets, viewer)
    waits = run_waits(tables, scope, row, trigger, definition, resets, partial(SlotUsage, tables, scope))
    if not shows_group:
        waits = [replace(wait, ids=()) if wait.kind is WhyKind.GROUP else wait for wait in waits]
    select = "SELECT attempt FROM outputs WHERE seq = ? AND NOT failed"
    kept = {attempt for (attempt,) in tables.tuples(tuple[int], "attempt", select, (row.seq,))}
    left_queue_at = row.admitted_at if row.admitted_at >= 0 else row.ended_at
    return rendering.HistoryRunDetailJson(
        **asdict(summary),
        **(visible_result(tables, scope, row) if RESULT_ATTEMPT in kept else {}),
        warnings=(attempt_warnings(each.event for each in events) if viewer.is_admin else ()) or UNSET,
        path=trigger.path,
        definition=None if definition is None else render_definition(definition, viewer),
        events=[rendering.event_json(each, viewer) for each in events],
        attempt_list=rendering.attempts_json(row, kept, viewer),
        wait_milliseconds=-1 if left_queue_at < 0 else max(0, left_queue_at - row.enqueued_at),
        waits=[replace(each, detail=wait_detail(each.kind, each.detail, viewer)) for each in waits],
        parent=run_id_text(row.parent) if viewer.is_admin and row.parent is not None else "",
        follow_ups=follow_ups_of(each.event for each in events),
        log_events=[rendering.log_event_json(each, row.job, viewer) for each in events],
        retries=_retries(tables, scope, row.id) if summary.retried else [],
    )


def result_and_retries(
    tables: Tables, scope: Scope, row: StoredRun, summary: rendering.HistoryRunJson
) -> dict[str, Any]:
    """The fields of `ListedRunJson` that `results` adds to the `summary` of a run."""
    return {**visible_result(tables, scope, row), "retries": _retries(tables, scope, row.id) if summary.retried else []}


def run_waits(
    tables: Tables,
    scope: Scope,
    row: StoredRun,
    trigger: StoredTrigger,
    definition: Definition | None,
    resets: Sequence[HistoryRunEvent],
    usage_between: UsageBetween,
) -> list[HistoryWait]:
    """What a run waited for in its queue. `definition` includes its overrides, and `resets` are those of the clock."""
    waits, due = waiting.split_at_delay(row, trigger.overrides.not_before)
    if row.group is not None and due is not None and (found := tables.runs([row.group])):
        held, due = waiting.split_at_group(due, found[0])
        waits += held
    waits = [waiting.rebased(wait, resets) for wait in waits]
    if definition is not None and due is not None and (due.events or row.reason != OUTCOME_UNKNOWN):
        when_due = _waits_when_due(tables, scope, due, definition, usage_between)
        waits += (waiting.rebased(wait, resets) for wait in when_due)
        waits += waiting.overtaking_of(due)
    return waits


def visible_result(tables: Tables, scope: Scope, row: StoredRun) -> dict[str, Any]:
    """See `HistoryQueries.result`. A withheld result is marked, so that nobody thinks that the job wrote none."""
    fields = _result_fields(tables, row)
    return {"result_withheld": True} if fields and not may_touch(scope.viewer, row.external) else fields


def _result_fields(tables: Tables, row: StoredRun) -> dict[str, Any]:
    if row.status not in (HistoryStatus.SUCCEEDED, HistoryStatus.FAILED):
        return {}  # a result is recorded with its attempt's exit, but another attempt may still follow
    select = "SELECT body FROM outputs WHERE seq = ? AND attempt = ?"
    for kept in tables.bodies(HistoryOutput, select, (row.seq, RESULT_ATTEMPT)):
        if not kept.output:
            break  # it was withdrawn
        # Masking is inferred, so that the results of earlier releases and runners are marked too.
        masked = {"result_masked": True} if b"***" in kept.output and _may_have_secrets(tables, row) else {}
        return {"result": kept.output.decode(errors="replace"), "result_truncated": kept.truncated, **masked}
    return {}


def _may_have_secrets(tables: Tables, row: StoredRun) -> bool:
    """Whether `***` in a result may be a masked secret. Asterisks that the job wrote itself look the same."""
    declared = tables.definition(row.definition)
    return declared is None or any(each.file for each in declared.definition.environments)


def _events(
    row: StoredRun, trigger: StoredTrigger, resets: list[HistoryRunEvent], viewer: Rights
) -> list[HistoryRunEvent]:
    """The events of a run that this caller may see, in the order of the log."""
    enqueued = RunEnqueued(
        row.id,
        row.job,
        row.definition,
        trigger.overrides,
        trigger.path,
        retry_of=row.retry_of,
        scheduled_at=row.instant if row.instant >= 0 else None,
        scheduled_date=row.scheduled_date,
        declared=trigger.declared,
        requeues=row.requeues,
        group=row.group,
        debounce_until=row.debounce_until,
        owner=row.owner,
        external=row.external,
        due_time=row.due_time,
    )
    position = 0 if row.is_from_snapshot else row.seq % (1 << POSITION_BITS)
    events = HistoryRunEvent(row.index, position, row.recorded_at, row.cause, enqueued, row.actor), *row.later_events()
    if viewer.is_admin:
        return sorted((*events, *resets), key=lambda each: each.index)
    return [
        replace(each, cause=causes.EXTERNAL if each.cause == causes.EXTERNAL else "", actor=None)
        for each in events
        if not isinstance(each.event, FollowUpEvent)  # the follow-up's job may be private
    ]


def _retries(tables: Tables, scope: Scope, run: RunId) -> list[str]:
    where = visible(scope)
    where.add("retry_of = ?", run)
    select = f"SELECT * FROM runs INDEXED BY runs_by_original WHERE {where.sql} ORDER BY seq DESC LIMIT ?"
    rows = tables.tuples(tuple[int, str], "seq, hex(id)", select, (*where.parameters, MAX_RETRIES_SHOWN))
    return [run_id_text(RunId(bytes.fromhex(digits))) for _, digits in sorted(rows)]


def _clock_resets(tables: Tables, row: StoredRun) -> list[HistoryRunEvent]:
    """The clock resets before a run expired. They explain why its times go backwards."""
    last_index = row.index + (row.events[-1].index if row.events else 0)
    end = LAST_SEQ if row.listed else last_index << POSITION_BITS
    select = "SELECT body FROM changes WHERE seq BETWEEN ? AND ? AND kind = ?"
    return [
        HistoryRunEvent(each.seq >> POSITION_BITS, 0, each.at, each.cause, each.after, each.actor)
        for each in tables.bodies(StoredChange, select, (row.seq, end, ChangeTopic.CLUSTER.value))
        if isinstance(each.after, ClockReset)
    ]


def _waits_when_due(
    tables: Tables, scope: Scope, row: StoredRun, definition: Definition, usage_between: UsageBetween
) -> list[HistoryWait]:
    changes = _changes(tables, row, {*definition.depends_on, *restriction_names(row, definition)}).__getitem__
    dependencies = {name: changes(name) for name in definition.depends_on}
    holders = partial(_holders, tables, scope, row)
    waits_of = partial(waiting.waits_of, row, definition.number_parallel_job, dependencies)
    others = [wait for wait in waits_of(lambda *_: ()) if wait.kind is not WhyKind.CAP]
    shared = shared_waits(tables, usage_between, row, definition, others, changes)
    waits = [*others, *shared] if shared else waits_of(holders)
    return with_restrictions(row, definition, waits, changes, holders)


def _changes(tables: Tables, row: StoredRun, names: set[str]) -> dict[str, list[StoredDependency]]:
    """For each name, its last change before the run was queued, and its changes during the wait, oldest first."""
    left = waiting.queue_exit(row)
    first, end = row.index + 1 << POSITION_BITS, LAST_SEQ if left is None else left[0] + 1 << POSITION_BITS
    select = """SELECT body FROM json_each(?1) AS wanted CROSS JOIN dependencies WHERE seq IN (
        SELECT seq FROM dependencies WHERE name = wanted.value AND seq < ?3
        AND seq >= coalesce((SELECT max(seq) FROM dependencies WHERE name = wanted.value AND seq < ?2), 0)
        ORDER BY seq DESC LIMIT ?4)"""
    found = tables.bodies(StoredDependency, select, (json_array(names), first, end, MAX_DEPENDENCY_CHANGES))
    changes: dict[str, list[StoredDependency]] = {name: [] for name in names}
    for change in sorted(found, key=lambda each: each.seq):
        changes[change.event.name].append(change)
    return changes


def _holders(tables: Tables, scope: Scope, row: StoredRun, since: int, until: int) -> tuple[str, ...]:
    def find(index: str, order: str, condition: str, *parameters: int) -> list[StoredRun]:
        where = visible(scope)
        where.add(condition, *parameters)
        where.add("admitted_at <= ? AND id != ?", since, row.id)
        where.add("definition IN (SELECT number FROM definitions WHERE name = ?)", row.queue or row.job)
        select = f"SELECT body FROM runs INDEXED BY {index} WHERE {where.sql} ORDER BY {order} LIMIT {MAX_IDS}"
        return tables.bodies(StoredRun, select, where.parameters)

    holders = find("runs_by_end", "ended_at", "ended_at BETWEEN ? AND ?", since, LAST_MS if until < 0 else until)
    if until < 0:  # by status, because the runs without an end include the whole queue
        holders += find("runs_by_status", "seq", IS_ACTIVE)
    # Several runs may pass through a slot within one millisecond, so the log's order decides.
    held = (each for each in holders if each.ended_at < 0 or each.end_index > row.index)
    return tuple(run_id_text(each.id) for each in sorted(held, key=lambda each: each.seq)[:MAX_IDS])
