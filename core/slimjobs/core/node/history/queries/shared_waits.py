"""Finds the periods in which a run waited for a pool or for its concurrency key.

No event says that one is full, so its holders are counted from their admissions and ends. A run counts for the pool of
the definition that accepted it. The holds of a pool follow from the starts of its runs.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from heapq import nlargest
from itertools import islice
from typing import Final, NamedTuple

from slimjobs.core.node.history.queries.conditions import ALL_ROWS, LAST_MS, Conditions, Scope, of_runs
from slimjobs.core.node.history.store.tables import EACH, Tables, json_array
from slimjobs.eventlog.events.definitions import Definition
from slimjobs.eventlog.events.queues import POOL_OF_ALL
from slimjobs.eventlog.events.runs import RunGone, run_id_text
from slimjobs.projections.history.rows import StoredDependency, StoredRun, StoredTrigger
from slimjobs.projections.history.views import HistoryStatus, HistoryWait, RunFilter
from slimjobs.projections.history.waiting import queue_exit
from slimjobs.projections.queues.history import Changes, pool_row_name, pools_of
from slimjobs.projections.runs.why import MAX_IDS, key_detail, pool_detail
from slimjobs.projections.views import WhyKind

MAX_HOLDERS: Final = 10_000
"""After this many runs have held a slot of one limit, the rest of a wait stays unexplained."""

MAX_PERIODS: Final = 20
"""Of one limit, only the longest periods are listed."""

MAX_DECODED_ROWS: Final = 200

DELETION_MS: Final = 3_600_000
"""A run that was deleted this long before a wait is taken to have freed its slot."""

RELEASE_LAG_MS: Final = 1000
"""A leader ends a hold a little late. If a run was admitted this soon after, the hold is taken to last until then."""


class _Limit(NamedTuple):
    """Counts the runs of these `versions`, with this `key` if any. `sizes`: its slots from each time on."""

    kind: WhyKind
    name: str
    versions: list[int]
    sizes: Mapping[int, int]
    key: str | None = None
    changes: Sequence[StoredDependency] = ()  # of a pool, from the last one before the wait


class _Holder(NamedTuple):
    seq: int
    since: int
    until: int
    is_hold: bool = False


class _FullPeriod(NamedTuple):
    since: int
    until: int
    slots: int


def with_shared_waits(
    tables: Tables,
    scope: Scope,
    row: StoredRun,
    definition: Definition,
    waits: list[HistoryWait],
    changes: Changes,
) -> list[HistoryWait]:
    """Add the waits for pools and for the key. If there are any, the job's cap too is blamed only while it was full."""
    pools = {pool: found for pool in pools_of(definition) if (found := changes(pool_row_name(WhyKind.POOL, pool)))}
    key_cap = definition.number_parallel_per_key
    key = key_cap and _key_of(tables, *tables.runs([row.id]))  # after a delay, `row` has another `seq`
    left_index, left_at = queue_exit(row) or (None, -1)
    ready = [wait.until for wait in waits if wait.kind is WhyKind.DEPENDENCY]
    if left_index == row.index or left_at in ready or not (pools or key):
        return waits
    since, queue = max([row.enqueued_at, *ready]), row.queue or row.job
    hold_ms = max(map(_longest_hold_ms, pools.values()), default=0)
    usage = _SlotUsage(tables, scope, row.index, since, LAST_MS if left_at < 0 else left_at, hold_ms)
    own, found_waits = usage.versions_by_queue.get(queue, []), list[HistoryWait]()
    if key and key_cap:
        found_waits += usage.waits(_Limit(WhyKind.KEY, queue, own, {since: key_cap}, key))
    for pool, resized in pools.items():
        sizes = {max(each.at, since): int(each.event.reason or 0) for each in resized}
        versions = usage.versions_by_pool.get(pool, [])
        found_waits += usage.waits(_Limit(WhyKind.POOL, pool, versions, sizes, changes=resized))
    if not found_waits:
        return waits
    at_cap = usage.waits(_Limit(WhyKind.CAP, queue, own, {since: definition.number_parallel_job}))
    others = (wait for wait in waits if wait.kind is not WhyKind.CAP)
    return [*others, *sorted((*at_cap, *found_waits), key=lambda wait: wait.since)]


def _key_of(tables: Tables, row: StoredRun) -> str | None:
    return next((each.overrides.concurrency_key for each in tables.at(StoredTrigger, "triggers", [row.seq])), None)


class _SlotUsage:
    """The runs that held slots during a wait, which began at the log's `index`. `LAST_MS` stands for an open end."""

    def __init__(self, tables: Tables, scope: Scope, index: int, since: int, until: int, hold_ms: int) -> None:
        self._tables, self._scope, self._index, self._since, self._until = tables, scope, index, since, until
        self.versions_by_queue: dict[str, list[int]] = {}
        self.versions_by_pool: dict[str, list[int]] = {}
        where = self._admitted(RunFilter(from_ms=since - DELETION_MS - hold_ms, to_ms=until))
        select = f"SELECT DISTINCT definition FROM runs NOT INDEXED WHERE {where.sql}"
        for (number,) in tables.tuples(tuple[int], "definition", select, where.parameters):
            if (declared := tables.definition(number)) is not None:
                self.versions_by_queue.setdefault(declared.name, []).append(number)
            for pool in (POOL_OF_ALL,) if declared is None else pools_of(declared.definition):
                self.versions_by_pool.setdefault(pool, []).append(number)

    def waits(self, limit: _Limit) -> Iterator[HistoryWait]:
        """A wait for each period in which the limit was reached, with the holders at its start."""
        has_holds = _longest_hold_ms(limit.changes) > 0
        most = MAX_HOLDERS // 4 if has_holds else MAX_HOLDERS  # the holds get the rest of the memory
        holders = self._holders(limit, most)
        known_until = self._until if len(holders) < most else max(each.since for each in holders)
        holders += self._deleted_holders(limit)
        if has_holds:
            holders += list(self._holds(limit, holders))
        holders.sort()
        periods = _full_periods(holders, limit.sizes, self._since, known_until)
        for since, until, slots in nlargest(MAX_PERIODS, periods, key=lambda each: each.until - each.since):
            taken = [each for each in holders if each.since <= since < each.until]
            held = [each.seq for each in taken if not each.is_hold]
            rows = sorted(self._tables.at(StoredRun, "runs", held[:MAX_DECODED_ROWS]), key=lambda each: each.seq)
            ids = tuple(run_id_text(each.id) for each in islice(filter(self._scope.includes_run, rows), MAX_IDS))
            detail = f"{_detail(limit, len(taken), slots, len(taken) - len(held))}."
            if len(held) == len(taken) and any(each.is_hold and since < each.since < until for each in holders):
                detail += " Runs kept them after their end, for MinHoldSeconds."
            yield HistoryWait(limit.kind, detail, ids, since, -1 if until == LAST_MS else until, self._index)

    def _admitted(self, selected: RunFilter, versions: list[int] | None = None) -> Conditions:
        where = of_runs(self._tables, ALL_ROWS, selected)
        where.add("admitted_at < ?", self._until)
        if versions is not None:
            where.add(f"definition IN {EACH}", json_array(versions))
        return where

    def _holders(self, limit: _Limit, most: int) -> list[_Holder]:
        selected = RunFilter(from_ms=self._since, to_ms=self._until, concurrency_key=limit.key)
        where = self._admitted(selected, limit.versions)
        select = f"""SELECT seq, admitted_at, coalesce(ended_at, {LAST_MS}) AS until FROM runs NOT INDEXED
            WHERE {where.sql} ORDER BY admitted_at LIMIT {most}"""
        return self._tables.tuples(_Holder, "seq, admitted_at, until", select, where.parameters)

    def _deleted_holders(self, limit: _Limit) -> Iterator[_Holder]:
        """The time after their end for which deleted runs kept their slots."""
        since, deleted = self._since - DELETION_MS, (HistoryStatus.DELETED,)
        selected = RunFilter(statuses=deleted, from_ms=since, to_ms=self._until, concurrency_key=limit.key)
        where = self._admitted(selected, limit.versions)
        select = f"SELECT body FROM runs INDEXED BY runs_by_status WHERE {where.sql} ORDER BY seq DESC LIMIT ?"
        for row in self._tables.bodies(StoredRun, select, (*where.parameters, MAX_DECODED_ROWS)):
            gone_at = next((each.at for each in row.later_events() if isinstance(each.event, RunGone)), row.ended_at)
            yield _Holder(row.seq, row.ended_at, LAST_MS if row.holds_slot else gone_at)

    # The `MinHoldSeconds` before the first of the changes is unknown, so runs that ended earlier are left out.
    def _holds(self, limit: _Limit, holders: Sequence[_Holder]) -> Iterator[_Holder]:
        """The time after their end for which runs kept the slots of a pool. A hold that still lasts has an open end."""
        now = LAST_MS if (meta := self._tables.meta()) is None else meta.progress.at
        since = max(self._since - _longest_hold_ms(limit.changes), limit.changes[0].at)
        where = self._admitted(RunFilter(from_ms=since, to_ms=self._until), limit.versions)
        first = f"""SELECT seq FROM runs NOT INDEXED WHERE {where.sql} AND ended_at IS NOT NULL
            ORDER BY admitted_at LIMIT {MAX_HOLDERS - len(holders)}"""
        select = f"SELECT seq, started_at(body) AS started, ended_at FROM runs WHERE seq IN ({first})"
        ended = self._tables.tuples(tuple[int, int | None, int], "seq, started, ended_at", select, where.parameters)
        in_use_until = {each.seq: each.until for each in holders}
        admissions = sorted([*(each.since for each in holders), self._until, LAST_MS])
        while ended:  # each row is freed as its hold is made
            seq, started_at, ended_at = ended.pop()
            freed_at = in_use_until.get(seq, ended_at)
            if started_at is not None and (until := _hold_end(started_at, freed_at, limit.changes)) > freed_at:
                until = LAST_MS if until > now else until
                following = admissions[bisect_left(admissions, until)]
                yield _Holder(seq, freed_at, following if following - until < RELEASE_LAG_MS else until, is_hold=True)


def _longest_hold_ms(changes: Sequence[StoredDependency]) -> int:
    return 1000 * max((each.min_hold_seconds for each in changes), default=0)


def _hold_end(started_at: int, freed_at: int, changes: Sequence[StoredDependency]) -> int:
    """When the hold of a run ended, or `freed_at` if it left none. Each change of the pool moves a hold that lasts."""
    until = freed_at
    for change in changes:
        if change.at <= until:
            until = max(freed_at, change.at, min(started_at, freed_at) + 1000 * change.min_hold_seconds)
    return until


def _full_periods(
    holders: Sequence[_Holder], sizes: Mapping[int, int], since: int, until: int
) -> Iterator[_FullPeriod]:
    """The periods between two times in which the holders had all slots. A size of 0 is no limit."""
    changes = Counter(max(each.since, since) for each in holders)
    changes.subtract(max(each.until, since) for each in holders)
    taken = slots = 0
    period: _FullPeriod | None = None
    for at in sorted(at for at in (*changes, *sizes.keys() - changes.keys()) if at < until):
        taken, slots = taken + changes[at], sizes.get(at, slots)
        if period is not None and (taken < slots or slots != period.slots):
            yield period._replace(until=at)
            period = None
        if period is None and 0 < slots <= taken:
            period = _FullPeriod(at, until, slots)
    if period is not None:
        yield period


def _detail(limit: _Limit, taken: int, slots: int, holds: int) -> str:
    if limit.kind is WhyKind.CAP:
        return f"{taken} of {slots} slots of '{limit.name}' are held"
    return key_detail(taken, slots) if limit.kind is WhyKind.KEY else pool_detail(limit.name, taken, slots, holds)
