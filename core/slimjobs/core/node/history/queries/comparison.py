"""The query that compares a run with the last success triggered before it.

That is a success of its schedule, or else one with its concurrency key, or else any of its job.

Both runs are redacted before they are compared, so the result does not reveal whether a hidden value has changed.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Container, Iterator, Mapping, Sequence
from typing import Final

import msgspec

from slimjobs.core.configuration.fields.rendering import render_definition
from slimjobs.core.json.leaves import changed_leaves, leaves
from slimjobs.core.json.memory_cost import OBJECT_BYTES, cost, shape_of_json, shape_of_msgpack
from slimjobs.core.node.history.api import HistoryUnavailable
from slimjobs.core.node.history.queries.conditions import Scope, of_runs, visible
from slimjobs.core.node.history.queries.schedule_successes import ScheduleSuccesses, latest_seqs, schedule_of
from slimjobs.core.node.history.rendering import AmountJson, ComparisonJson, DifferenceJson, OutcomeJson, describe_gaps
from slimjobs.core.node.history.store.tables import Tables
from slimjobs.eventlog.events.cluster import DefinitionDeclared
from slimjobs.eventlog.events.definitions import Definition
from slimjobs.eventlog.events.record import Event
from slimjobs.eventlog.events.roles import Right
from slimjobs.eventlog.events.runs import run_id_text
from slimjobs.eventlog.events.schedules import ScheduleId
from slimjobs.projections.history.rows import NO_TRIGGER, OUTCOME_UNKNOWN, StoredChange, StoredRun, StoredTrigger
from slimjobs.projections.history.views import ChangeTopic, HistoryGap, HistoryStatus, RunFilter
from slimjobs.projections.runs.effective import effective
from slimjobs.projections.runs.parameters import may_see, parameter_values, shown_names
from slimjobs.projections.runs.usage import usage_of

USUAL_RUNS: Final = 20
"""A usual amount is the median of this many successes."""

MAX_SEARCHED_FOR_KEY: Final = 10_000
"""How many of a job's last runs are searched for a concurrency key. Keys have no index, and many occur only once."""

MAX_CHANGES: Final = 50
"""How many changes of the definition are searched for the time at which a field changed."""


class ComparisonQuery:
    """Reserves memory before it decodes anything. Raises `HistoryUnavailable` if `take_memory` refuses."""

    def __init__(self, tables: Tables, scope: Scope, take_memory: Callable[[int], bool]) -> None:
        self._tables, self._scope, self._take_memory = tables, scope, take_memory
        self._used = self._reserved = 0

    def compare(self, run: StoredRun, gaps: Sequence[HistoryGap]) -> ComparisonJson:
        """Compare a run that the caller may see. `gaps` are the periods that the history lacks."""
        schedule = schedule_of(self._tables, run.seq)
        of_schedule = [] if schedule is None else self._successes_of_schedule(run, schedule)
        key = None if of_schedule else self.usable_key(run)
        of_key = self._successes_of_key(run, key) if key else []
        seqs = of_schedule or of_key or self._successes_of_job(run)
        earlier = [_amounts(each) for each in self._each(StoredRun, "runs", seqs)]
        amounts = {name: _amount_json(own, [each[name] for each in earlier]) for name, own in _amounts(run).items()}
        success = self._read(StoredRun, "runs", seqs[0]) if seqs else None
        differences, notes = self._differences(success, run) if success else ([], [])
        if schedule and success and not of_schedule and schedule_of(self._tables, success.seq):
            notes.append("The history has no earlier success of this run's schedule. This one is of another schedule.")
        if key and success and not of_key:
            notes.append("No recent success has this run's concurrency key. This one is the job's last success.")
        if not self._scope.viewer.is_admin:
            notes.append("Hidden values and runs were not compared. Only administrators see all of them.")
        since = success.enqueued_at if success else 0
        if missing := [gap for gap in gaps if gap.to_ms > since and gap.from_ms <= run.enqueued_at]:
            notes.append(f"The history lacks {describe_gaps(missing)}, so it may lack the last success.")
        return ComparisonJson(_outcome_json(success) if success else None, differences, notes, len(seqs), **amounts)

    def _successes_of_job(self, run: StoredRun) -> list[int]:
        where = of_runs(self._tables, self._scope, RunFilter(job=run.job, statuses=(HistoryStatus.SUCCEEDED,)), run.seq)
        return latest_seqs(self._tables, "runs INDEXED BY runs_by_job", where, USUAL_RUNS)

    def usable_key(self, run: StoredRun) -> str | None:
        """The run's concurrency key, if the caller may filter by keys. Others must not learn which runs share one."""
        if not self._scope.viewer.allows(Right.TRIGGER, run.job):
            return None
        keys = [each.overrides.concurrency_key for each in self._each(StoredTrigger, "triggers", [run.seq])]
        return keys[0] if keys else None

    def _successes_of_key(self, run: StoredRun, key: str) -> list[int]:
        selected = RunFilter(job=run.job, statuses=(HistoryStatus.SUCCEEDED,), concurrency_key=key)
        where = of_runs(self._tables, self._scope, selected, run.seq)
        too_old = "SELECT seq FROM runs INDEXED BY runs_by_job WHERE job = ? AND seq < ? ORDER BY seq DESC LIMIT ?, 1"
        where.add("seq > ?", self._tables.number(too_old, (run.job, run.seq, MAX_SEARCHED_FOR_KEY), -1))
        return latest_seqs(self._tables, "runs INDEXED BY runs_by_job", where, USUAL_RUNS)

    def _successes_of_schedule(self, run: StoredRun, schedule: ScheduleId) -> list[int]:
        return ScheduleSuccesses(self._tables, self._scope, run).latest(schedule, USUAL_RUNS)

    def _differences(self, success: StoredRun, run: StoredRun) -> tuple[list[DifferenceJson], list[str]]:
        """The fields that differ, and sentences about what could not be compared."""
        hidden = self._hidden_parameters(success) | self._hidden_parameters(run)
        before, after = self._run_fields(success, hidden), self._run_fields(run, hidden)
        notes = []
        if before is None or after is None:
            before, after = {}, {}
            notes.append("Definitions, arguments and parameters were not compared: the history lacks a definition.")
        elif success.partial or run.partial:
            notes.append("The history lacks some details of these runs.")
        if run.is_group:
            notes.append("The group's items and their jobs were not compared. Each item has its own comparison.")
        if success.image_digest and run.image_digest:
            before["ImageDigest"], after["ImageDigest"] = success.image_digest, run.image_digest
        elif after.get("Image") or success.image_digest or run.image_digest:
            notes.append("Image digests were not compared: at least one of the runs has none.")
        if any(".valueFrom." in field or field.endswith(".envFrom") for field in after):
            notes.append("Hidden values were not compared: the history does not have the contents of secrets.")
        changed = list(changed_leaves(before, after))
        times = self._change_times(success, run, {field: new for field, _, new in changed})
        return [DifferenceJson(field, old, new, times.get(field)) for field, old, new in changed], notes

    def _change_times(self, success: StoredRun, run: StoredRun, values: Mapping[str, object]) -> dict[str, int | None]:
        """When each of these fields got its value in the definition. A value from the run's overrides has no time."""
        times: dict[str, int | None] = {}
        if success.definition == run.definition or not values:
            return times
        where = visible(self._scope)
        where.add("kind = ? AND job = ?", ChangeTopic.DEFINITION.value, run.queue or run.job)
        where.add("seq BETWEEN ? AND ?", success.seq, run.seq)
        for change in self._each(StoredChange, "changes", latest_seqs(self._tables, "changes", where, MAX_CHANGES)):
            if change.partial or len(times) == len(values):
                break
            for field, _, new in changed_leaves(*map(self._declared_fields, (change.before, change.after))):
                if field in values:
                    times.setdefault(field, change.at if new == values[field] else None)
        return times

    # Fields, as the caller sees them --------------------------------------------------------------------------------

    def _hidden_parameters(self, run: StoredRun) -> set[str]:
        """The parameters of a run whose values the caller may not see."""
        used, viewer = self._used, self._scope.viewer
        if viewer.is_admin or (own := self._read(DefinitionDeclared, "definitions", run.definition)) is None:
            return set()
        present = self._read(DefinitionDeclared, "definitions", self._tables.present_number(run.definition))
        trigger = self._read(StoredTrigger, "triggers", run.seq) or NO_TRIGGER
        shown = shown_names(own.definition, None if present is None else present.definition, trigger.overrides)
        self._used = used
        return {each.name for each in own.definition.parameters if not may_see(viewer, each.name, shown)}

    def _run_fields(self, run: StoredRun, hidden: Container[str]) -> dict[str, object] | None:
        if (declared := self._read(DefinitionDeclared, "definitions", run.definition)) is None:
            return None
        return self._fields(declared.definition, self._read(StoredTrigger, "triggers", run.seq) or NO_TRIGGER, hidden)

    def _declared_fields(self, event: Event | None) -> dict[str, object]:
        return self._fields(event.definition, NO_TRIGGER, ()) if isinstance(event, DefinitionDeclared) else {}

    def _fields(self, definition: Definition, trigger: StoredTrigger, hidden: Container[str]) -> dict[str, object]:
        shown = render_definition(effective(definition, trigger.overrides), self._scope.viewer) | {"Path": trigger.path}
        values = parameter_values(definition, trigger.overrides)
        shown |= {f"Parameters.{name}": value for name, value in values.items() if name not in hidden}
        encoded = msgspec.json.encode(shown)
        self._reserve(cost(shape_of_json(encoded)))
        fields = {}
        for path, value in leaves("", msgspec.json.decode(encoded)):
            # `changed_leaves` makes a string of each parent of a path.
            self._reserve(OBJECT_BYTES + sys.getsizeof(path) * (path.count(".") + 1))
            fields[path] = value
        return fields

    # Reading within the reservation ---------------------------------------------------------------------------------

    def _each[T](self, kind: type[T], table: str, seqs: Sequence[int]) -> Iterator[T]:
        """These rows, one at a time. The next row reuses the memory that was reserved for the previous one."""
        used = self._used
        for seq in seqs:
            if (row := self._read(kind, table, seq)) is not None:
                yield row
            self._used = used

    def _read[T](self, kind: type[T], table: str, key: int) -> T | None:
        self._reserve(self._tables.number(f"SELECT length(body) FROM {table} WHERE rowid = ?", (key,)))
        body = self._tables.value(f"SELECT CAST(body AS BLOB) FROM {table} WHERE rowid = ?", (key,))
        if not isinstance(body, bytes):
            return None
        self._reserve(cost(shape_of_msgpack(body)))
        return msgspec.msgpack.decode(body, type=kind)

    def _reserve(self, size: int) -> None:
        self._used += size
        if self._used > self._reserved:
            if not self._take_memory(self._used - self._reserved):
                raise HistoryUnavailable("This node is short of memory to compare runs of this size.")
            self._reserved = self._used


def _amounts(run: StoredRun) -> dict[str, float | None]:
    """The amounts of a run by their names in `ComparisonJson`. Durations are defined as in the statistics."""
    usage = usage_of(*(each.event for each in run.events))
    has_started = run.admitted_at >= 0
    has_run = has_started and run.ended_at >= 0 and run.reason != OUTCOME_UNKNOWN
    return {
        "run_milliseconds": max(run.ended_at - run.admitted_at, 0) if has_run else None,
        "wait_milliseconds": max(run.admitted_at - run.enqueued_at - run.delay_ms, 0) if has_started else None,
        **{name: value if isinstance(value, int | float) else None for name, value in usage.items()},
    }


def _amount_json(own: float | None, earlier: Sequence[float | None]) -> AmountJson:
    known = sorted(each for each in earlier if each is not None)
    return AmountJson(own, earlier[0] if earlier else None, known[(len(known) - 1) // 2] if known else None)


def _outcome_json(run: StoredRun) -> OutcomeJson:
    return OutcomeJson(run_id_text(run.id), run.job, run.status, run.reason, run.admitted_at, run.ended_at)
