"""Tells whether a failure was still a fault when it was dismissed, or whether a success had ended that fault.

Say a dump fails on 1 July, and succeeds on 2 July. It fails again on 26 July, and is dismissed with a ticket. That is
the first dismissal after both failures, but it was written only for the second.

The state has forgotten both by then. So this applies the rules of `slimjobs.projections.work` to the history:

    every failure         is a fault until a run of its definition succeeds that has started and ended after it
    a scheduled failure   is also a fault while its time is owed. That ends with a success of the schedule for this or a
                          later time, with a success by hand that has the schedule's input, or with the schedule itself.
                          With `CatchUpSeconds`, only a success for this time ends it, or for the time it has moved to

Each search reads successes from the dismissal backwards, and serves all failures that share the dismissal.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Sequence
from functools import cache, lru_cache
from hashlib import blake2b
from typing import Final, NamedTuple, TypeVar

from slimjobs.core.node.history.queries.conditions import Scope, first_ended_since, last_clock_reset, visible
from slimjobs.core.node.history.queries.make_ups import ScheduledTime, origins_of
from slimjobs.core.node.history.queries.schedule_edits import Forms
from slimjobs.core.node.history.queries.superseded import pages_of
from slimjobs.core.node.history.store.schema import NOT_SUCCEEDED
from slimjobs.core.node.history.store.tables import EACH, Tables, Value, json_array
from slimjobs.eventlog.events.definitions import Definition, Overrides
from slimjobs.eventlog.events.levels import encode
from slimjobs.eventlog.events.runs import RunAdmitted, RunSucceeded
from slimjobs.eventlog.events.schedules import ScheduleAdded, schedule_id_text
from slimjobs.projections.history.rows import (
    NO_TRIGGER,
    POSITION_BITS,
    StoredChange,
    StoredRun,
    StoredTrigger,
    value_key,
)
from slimjobs.projections.history.views import ChangeTopic
from slimjobs.projections.schedules.inputs import effective_input
from slimjobs.projections.state import DEFAULT_DEFINITION

_Key = TypeVar("_Key", bound=Hashable)

_SCHEDULE_ID_LENGTH: Final = 16

_HAS_OWN_TIME: Final = "EXISTS (SELECT 1 FROM origins WHERE seq = runs.seq AND source = seq AND instant >= 0)"
"""SQL for whether a run was fired or made up for."""


class DismissedFailure(NamedTuple):
    row: StoredRun
    time: ScheduledTime | None
    dismissal: StoredChange
    """The first after the failure."""


class _Fault(NamedTuple):
    """One of the two faults of a failure. Only a success that ends after `since` can end it."""

    row: StoredRun
    dismissal: StoredChange
    since: int
    """A position in the log."""
    since_ms: int
    forms: Forms = ()
    """Those of the schedule that owes the time `row.instant`. Empty for the fault of the definition."""


_Ended = Callable[[list[StoredRun], list[_Fault]], Iterable[_Fault]]
"""Given a page of successes, finds the faults that one of them ends."""


def open_at_dismissal(tables: Tables, scope: Scope, failures: Sequence[DismissedFailure]) -> set[int]:
    """The `seq` of the failures whose fault no success that the caller may see had ended."""
    if not failures:
        return set()
    search = _Search(tables, scope, min(failure.row.seq for failure in failures))
    last_runs = [_Fault(row, dismissal, row.failure_seq, row.ended_at) for row, _, dismissal in failures]
    still_open = {fault.row.seq for fault in search.without_later_success(last_runs)}
    owed = [
        _owed_time(row, time, dismissal)
        for row, time, dismissal in failures
        if time is not None and time.seq == row.seq and row.seq not in still_open  # a group's items owe no time
    ]
    return still_open | {fault.row.seq for fault in search.still_owed(owed)}


def has_fired(row: StoredRun) -> bool:
    """Whether its schedule has started this run or its first try, and no caller."""
    return row.actor is not None and row.actor.instant is not None


def _owed_time(row: StoredRun, time: ScheduledTime, dismissal: StoredChange) -> _Fault:
    """A later time can settle this one while its run is unfinished. A make-up or a retry makes it owed again."""
    if has_fired(row):
        return _Fault(row, dismissal, 0, row.instant, time.forms)
    return _Fault(row, dismissal, row.seq, row.enqueued_at, time.forms)


def _position_of(row: StoredRun, kind: type) -> int:
    """The position in the log of the run's event of this type. If it has none, the position of the run itself."""
    for stored in row.events:
        if type(stored.event) is kind:
            return row.index + stored.index << POSITION_BITS | stored.position
    return row.seq


def _by_dismissal(faults: Iterable[_Fault], key: Callable[[_Fault], _Key]) -> Iterator[tuple[_Key, list[_Fault]]]:
    groups: dict[tuple[_Key, int], list[_Fault]] = defaultdict(list)
    for fault in faults:
        groups[key(fault), fault.dismissal.seq].append(fault)
    return ((shared, group) for (shared, _), group in groups.items())


class _Search:
    """Searches the successes after the position `first`, within one transaction."""

    def __init__(self, tables: Tables, scope: Scope, first: int) -> None:
        self._tables = tables
        self._scope = scope
        self._first = first
        self._was_clock_reset = last_clock_reset(tables, first) > 0
        self._first_ended_since = cache(lambda at: first_ended_since(tables, at))

    def without_later_success(self, faults: list[_Fault]) -> Iterator[_Fault]:
        """The faults of definitions that were open."""
        for name, group in _by_dismissal(faults, lambda each: each.row.queue or each.row.job):
            is_default = name == DEFAULT_DEFINITION  # its runs have many names
            index = "NOT INDEXED" if is_default else "INDEXED BY runs_by_job"
            condition = "definition IN (SELECT number FROM definitions WHERE name = ?)" if is_default else "job = ?"
            yield from self._not_ended(group, _ended_by_later_run, index, condition, name)

    def still_owed(self, faults: list[_Fault]) -> Iterator[_Fault]:
        """The faults of scheduled times that were open."""
        without_own_success = []
        for (job, forms), group in _by_dismissal(faults, lambda each: (each.row.job, each.forms)):
            remaining = group
            for form in forms:
                remaining = self._not_ended(
                    remaining,
                    _ended_by_later_time,
                    "INDEXED BY runs_by_schedule",
                    "schedule = ? AND job = ?",
                    form,
                    job,
                )
            without_own_success += remaining
        if not without_own_success:
            return
        inputs = _ScheduleInputs(self._tables, {fault.forms for fault in without_own_success}, self._first)
        existing = (fault for fault in without_own_success if inputs.exists(fault.forms, fault.dismissal.seq))
        for job, group in _by_dismissal(existing, lambda each: each.row.job):
            condition = f"job = ? AND NOT {_HAS_OWN_TIME}"
            yield from self._not_ended(group, inputs.ended_by_hand, "INDEXED BY runs_by_job", condition, job)

    def _not_ended(
        self, faults: list[_Fault], find_ended: _Ended, index: str, condition: str, *parameters: Value
    ) -> list[_Fault]:
        """Those of the faults of one dismissal that no success with this condition has ended."""
        before = faults[0].dismissal.seq if faults else 0
        while faults:
            page = next(self._pages(faults, index, condition, parameters, before), None)
            if page is None:
                break
            before = min(page)
            rows = self._tables.at(StoredRun, "runs", page)
            in_time = [row for row in rows if _position_of(row, RunSucceeded) < faults[0].dismissal.seq]
            ended = {fault.row.seq for fault in find_ended(in_time, faults)}
            faults = [fault for fault in faults if fault.row.seq not in ended]
        return faults

    def _pages(
        self, faults: list[_Fault], index: str, condition: str, parameters: Sequence[Value], before: int
    ) -> Iterator[list[int]]:
        """The successes below `before` that may have ended between one of the faults and their dismissal."""
        since_ms = min(fault.since_ms for fault in faults)
        oldest = min(fault.row.seq for fault in faults)
        where = visible(self._scope)
        where.add(f"NOT {NOT_SUCCEEDED} AND seq >= ?", min(oldest, self._first_ended_since(since_ms)))
        where.add("(ended_at >= ? OR seq > ?)", since_ms, oldest)
        if not self._was_clock_reset:
            where.add("ended_at <= ?", faults[0].dismissal.at)
        where.add(condition, *parameters)
        return pages_of(self._tables, f"runs {index} WHERE {where.sql}", where.parameters, before)


def _ended_by_later_run(successes: list[StoredRun], faults: list[_Fault]) -> Iterator[_Fault]:
    spans = [(_position_of(row, RunAdmitted), _position_of(row, RunSucceeded)) for row in successes]
    for fault in faults:
        started = _position_of(fault.row, RunAdmitted)
        if any(start >= started and end > fault.since for start, end in spans):
            yield fault


def _ended_by_later_time(successes: list[StoredRun], faults: list[_Fault]) -> Iterator[_Fault]:
    ends = [(row, row.settles_only_own_time, _position_of(row, RunSucceeded)) for row in successes]
    for fault in faults:
        owed = fault.row.instant
        for row, only_own_time, end in ends:
            settles = owed in (row.instant, *row.instead_of) if only_own_time else row.instant >= owed
            if settles and end > fault.since:
                yield fault
                break


class _ScheduleInputs:
    """Knows the input that some schedules had at each position after `first`. It keeps only digests of inputs."""

    def __init__(self, tables: Tables, schedules: Collection[Forms], first: int) -> None:
        self._tables = tables
        self._definition = lru_cache(1)(tables.definition)
        self._digest_before = cache(self._compute_digest)
        # The name of a change has no column. In the body it follows the kind, and one byte with its length.
        kind = encode(ChangeTopic.SCHEDULE)
        name = f"CAST(substr(body, instr(body, ?) + {len(kind) + 1}, {_SCHEDULE_ID_LENGTH}) AS TEXT)"
        select = f"SELECT seq, {name} AS name FROM changes WHERE seq > ? AND kind = ? AND name IN {EACH}"
        owners = {schedule_id_text(form): forms for forms in schedules for form in forms}
        parameters = (kind, first, ChangeTopic.SCHEDULE.value, json_array(owners))
        self._changes: dict[Forms, list[int]] = {forms: [] for forms in schedules}
        for seq, form in sorted(tables.tuples(tuple[int, str], "seq, name", select, parameters)):
            self._changes[owners[form]].append(seq)

    def exists(self, forms: Forms, position: int) -> bool:
        return self._overrides_before(forms, bisect_right(self._changes[forms], position)) is not None

    def ended_by_hand(self, successes: list[StoredRun], faults: list[_Fault]) -> Iterator[_Fault]:
        """Finds the faults that a triggered run or a retry by hand has ended."""
        for seq, origin in origins_of(self._tables, successes).items():
            if origin.seq == seq:
                retry = [row for row in successes if row.seq == seq]
                yield from _ended_by_later_time(retry, [fault for fault in faults if origin.schedule in fault.forms])
        triggered = [row for row in successes if row.instant < 0 and not row.settles_only_own_time]
        triggers = {each.seq: each for each in self._tables.at(StoredTrigger, "triggers", (r.seq for r in triggered))}
        for row in triggered:
            trigger = triggers.get(row.seq, NO_TRIGGER)
            declared = self._definition(row.definition)
            if trigger.path or declared is None:
                continue
            digest = _digest(trigger.overrides, declared.definition)
            end = _position_of(row, RunSucceeded)
            for fault in faults:
                if row.enqueued_at >= fault.row.instant and end > fault.since:
                    next_change = bisect_right(self._changes[fault.forms], end)
                    if self._digest_before(fault.forms, next_change, row.definition) == digest:
                        yield fault

    def _compute_digest(self, forms: Forms, change: int, definition: int) -> bytes | None:
        overrides = self._overrides_before(forms, change)
        declared = self._definition(definition)
        return None if overrides is None or declared is None else _digest(overrides, declared.definition)

    def _overrides_before(self, forms: Forms, change: int) -> Overrides | None:
        """The schedule's input before its change with this number; None if the schedule did not exist then."""
        for seq in self._changes[forms][change:]:
            (row,) = self._tables.at(StoredChange, "changes", [seq])
            if isinstance(row.before, ScheduleAdded):
                return row.before.plan.overrides
            if isinstance(row.after, ScheduleAdded):
                return None
        for form in forms:
            current = self._tables.current_value(value_key(ChangeTopic.SCHEDULE, schedule_id_text(form)))
            if current is not None and isinstance(current.event, ScheduleAdded):
                return current.event.plan.overrides
        return None


def _digest(overrides: Overrides, definition: Definition) -> bytes:
    return blake2b(encode(effective_input(overrides, definition)), digest_size=16).digest()
