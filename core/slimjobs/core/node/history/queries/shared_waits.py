"""Finds the periods in which a run waited for a pool or for its concurrency key.

No event says that a pool or a key is full, so its holders are counted from their admissions and ends. A run counts for
the pool of the definition that accepted it. The holds of a pool follow from the starts of its runs.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from heapq import nlargest
from itertools import islice
from typing import Final, NamedTuple

from slimjobs.core.node.history.queries.conditions import ALL_ROWS, LAST_MS, Conditions, Scope, index_for, of_runs
from slimjobs.core.node.history.store.tables import EACH, Tables, json_array
from slimjobs.eventlog.events.definitions import Definition
from slimjobs.eventlog.events.queues import POOL_OF_ALL
from slimjobs.eventlog.events.runs import RunGone, run_id_text
from slimjobs.projections.history.rows import StoredDependency, StoredRun, StoredTrigger
from slimjobs.projections.history.views import HistoryStatus, HistoryWait, RunFilter
from slimjobs.projections.history.waiting import queue_exit
from slimjobs.projections.queues.history import Changes, pool_row_name, pools_of
from slimjobs.projections.runs.why import MAX_IDS, cap_detail, key_detail, pool_detail
from slimjobs.projections.state import DEFAULT_DEFINITION
from slimjobs.projections.views import WhyKind

MAX_HOLDERS: Final = 10_000
"""The most slot holders that are read for one limit. After them, the rest of a wait stays unexplained."""

MAX_PERIODS: Final = 20
"""How many full periods are listed for one limit. The longest ones are chosen."""

MAX_DECODED_ROWS: Final = 200

DELETION_MS: Final = 3_600_000
"""A run that was deleted this long before a wait is taken to have freed its slot."""

RELEASE_LAG_MS: Final = 1000
"""A leader ends a hold a little late. If a run was admitted within this time after it, the hold lasts until then."""


class SlotLimit(NamedTuple):
    """A limit on slots: a job's cap, a concurrency key or a pool.

    It counts the runs of the definitions numbered in `versions`, and with a `key` only those that have it. `sizes` maps
    each time to the number of slots from then on.
    """

    kind: WhyKind
    name: str
    versions: list[int]
    sizes: Mapping[int, int]
    key: str | None = None
    changes: Sequence[StoredDependency] = ()  # of a pool, from the last one before the wait

    def describe(self, slots: int, taken: int, holds: int, later_holds: int) -> str:
        """The text for a full period. It began with `holds` among the `taken` slots, and `later_holds` began in it."""
        if self.kind is WhyKind.CAP:
            return f"{cap_detail(self.name, taken, slots)}."
        if self.kind is WhyKind.KEY:
            return f"{key_detail(taken, slots)}."
        kept = " Runs kept them after their end, for MinHoldSeconds." if later_holds and not holds else ""
        return f"{pool_detail(self.name, taken, slots, holds)}.{kept}"


class SlotHolder(NamedTuple):
    seq: int
    since: int
    until: int
    is_hold: bool = False


class FullPeriod(NamedTuple):
    since: int
    until: int
    slots: int


class SlotWait(NamedTuple):
    """The time in which a run waited only for slots. It was queued at `log_index`."""

    log_index: int
    since: int
    until: int

    def during(self, period: FullPeriod, kind: WhyKind, detail: str, ids: tuple[str, ...]) -> HistoryWait:
        until = -1 if period.until == LAST_MS else period.until
        return HistoryWait(kind, detail, ids, period.since, until, self.log_index)


UsageBetween = Callable[[int, int, int], "SlotUsage"]
"""Called with (since, until, hold_ms). Returns a `SlotUsage` that covers that period, and holds of that length."""


def shared_waits(
    tables: Tables,
    usage_between: UsageBetween,
    row: StoredRun,
    definition: Definition,
    waits: list[HistoryWait],
    changes: Changes,
) -> list[HistoryWait]:
    """The waits for pools and for the key, after the `waits` for dependencies.

    If there are any, the periods in which the job's own slots were full are among them.
    """
    pools = {pool: found for pool in pools_of(definition) if (found := changes(pool_row_name(WhyKind.POOL, pool)))}
    key_cap = definition.number_parallel_per_key
    key = key_cap and _key_of(tables, *tables.runs([row.id]))  # after a delay, `row` has another `seq`
    left_index, left_at = queue_exit(row) or (None, -1)
    ready = [wait.until for wait in waits if wait.kind is WhyKind.DEPENDENCY]
    if left_index == row.index or left_at in ready or not (pools or key):
        return []
    wait = SlotWait(row.index, max([row.enqueued_at, *ready]), LAST_MS if left_at < 0 else left_at)
    usage = usage_between(wait.since, wait.until, max(map(_longest_hold_ms, pools.values()), default=0))
    queue = row.queue or row.job
    own, found_waits = usage.versions_by_queue.get(queue, []), list[HistoryWait]()
    if key and key_cap:
        found_waits += usage.waits(SlotLimit(WhyKind.KEY, queue, own, {0: key_cap}, key), wait)
    for pool, resized in pools.items():
        sizes = {each.at: int(each.event.reason or 0) for each in resized}
        versions = usage.versions_by_pool.get(pool, [])
        found_waits += usage.waits(SlotLimit(WhyKind.POOL, pool, versions, sizes, changes=resized), wait)
    if not found_waits:
        return []
    at_cap = usage.waits(SlotLimit(WhyKind.CAP, queue, own, {0: definition.number_parallel_job}), wait)
    return sorted((*at_cap, *found_waits), key=lambda each: each.since)


def _key_of(tables: Tables, row: StoredRun) -> str | None:
    return next((each.overrides.concurrency_key for each in tables.at(StoredTrigger, "triggers", [row.seq])), None)


class SlotUsage:
    """The runs that held slots between two times. `LAST_MS` stands for an open end."""

    def __init__(self, tables: Tables, scope: Scope, since: int, until: int, hold_ms: int) -> None:
        self._tables, self._scope, self._since, self._until = tables, scope, since, until
        self.versions_by_queue: dict[str, list[int]] = {}
        self.versions_by_pool: dict[str, list[int]] = {}
        where = self._admitted(RunFilter(from_ms=since - DELETION_MS - hold_ms, to_ms=until))
        select = f"SELECT DISTINCT definition FROM runs NOT INDEXED WHERE {where.sql}"
        for (number,) in tables.tuples(tuple[int], "definition", select, where.parameters):
            if (declared := tables.definition(number)) is not None:
                self.versions_by_queue.setdefault(declared.name, []).append(number)
            for pool in (POOL_OF_ALL,) if declared is None else pools_of(declared.definition):
                self.versions_by_pool.setdefault(pool, []).append(number)

    def waits(self, limit: SlotLimit, wait: SlotWait) -> Iterator[HistoryWait]:
        """A wait for each period in which the limit was reached, with the holders at its start."""
        holders, known_until = self.holders(limit, MAX_HOLDERS)
        for period in longest_periods(full_periods(holders, limit.sizes, wait.since, min(wait.until, known_until))):
            taken = [each for each in holders if each.since <= period.since < each.until]
            held = [each.seq for each in taken if not each.is_hold]
            rows = sorted(self._tables.at(StoredRun, "runs", held[:MAX_DECODED_ROWS]), key=lambda each: each.seq)
            ids = tuple(run_id_text(each.id) for each in islice(filter(self._scope.includes_run, rows), MAX_IDS))
            later_holds = sum(each.is_hold and period.since < each.since < period.until for each in holders)
            detail = limit.describe(period.slots, len(taken), len(taken) - len(held), later_holds)
            yield wait.during(period, limit.kind, detail, ids)

    def holders(self, limit: SlotLimit, at_most: int) -> tuple[list[SlotHolder], int]:
        """The holders of a limit's slots in the order of the log, and the time up to which that list is complete."""
        has_holds = _longest_hold_ms(limit.changes) > 0
        most = at_most // 4 if has_holds else at_most  # the holds get the rest of the memory
        holders = self._admitted_holders(limit, most)
        known_until = self._until if len(holders) < most else max(each.since for each in holders)
        holders += self._deleted_holders(limit)
        if has_holds:
            holders += list(self._holds(limit, holders, at_most - len(holders)))
        holders.sort()
        return holders, known_until

    def _admitted(self, selected: RunFilter, versions: list[int] | None = None) -> Conditions:
        where = of_runs(self._tables, ALL_ROWS, selected)
        where.add("admitted_at < ?", self._until)
        if versions is not None:
            where.add(f"definition IN {EACH}", json_array(versions))
        return where

    def _admitted_holders(self, limit: SlotLimit, most: int) -> list[SlotHolder]:
        job = None if limit.kind is WhyKind.POOL or limit.name == DEFAULT_DEFINITION else limit.name
        selected = RunFilter(job=job, from_ms=self._since, to_ms=self._until, concurrency_key=limit.key)
        where, index = self._admitted(selected, limit.versions), index_for(self._tables, ALL_ROWS, selected)
        select = f"""SELECT seq, admitted_at, coalesce(ended_at, {LAST_MS}) AS until FROM runs {index}
            WHERE {where.sql} ORDER BY admitted_at LIMIT {most}"""
        return self._tables.tuples(SlotHolder, "seq, admitted_at, until", select, where.parameters)

    def _deleted_holders(self, limit: SlotLimit) -> Iterator[SlotHolder]:
        """The periods in which deleted runs still kept their slots, from their end until their objects were gone."""
        since, deleted = self._since - DELETION_MS, (HistoryStatus.DELETED,)
        selected = RunFilter(statuses=deleted, from_ms=since, to_ms=self._until, concurrency_key=limit.key)
        where = self._admitted(selected, limit.versions)
        select = f"SELECT body FROM runs INDEXED BY runs_by_status WHERE {where.sql} ORDER BY seq DESC LIMIT ?"
        for row in self._tables.bodies(StoredRun, select, (*where.parameters, MAX_DECODED_ROWS)):
            gone_at = next((each.at for each in row.later_events() if isinstance(each.event, RunGone)), row.ended_at)
            yield SlotHolder(row.seq, row.ended_at, LAST_MS if row.holds_slot else gone_at)

    # The `MinHoldSeconds` before the first of the changes is unknown, so runs that ended earlier are left out.
    def _holds(self, limit: SlotLimit, holders: Sequence[SlotHolder], most: int) -> Iterator[SlotHolder]:
        """The holds of a pool: the periods in which ended runs kept their slots.

        A hold that still lasts has an open end.
        """
        now = LAST_MS if (meta := self._tables.meta()) is None else meta.progress.at
        since = max(self._since - _longest_hold_ms(limit.changes), limit.changes[0].at)
        where = self._admitted(RunFilter(from_ms=since, to_ms=self._until), limit.versions)
        first = f"""SELECT seq FROM runs NOT INDEXED WHERE {where.sql} AND ended_at IS NOT NULL
            ORDER BY admitted_at LIMIT {most}"""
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
                yield SlotHolder(
                    seq, freed_at, following if following - until < RELEASE_LAG_MS else until, is_hold=True
                )


def _longest_hold_ms(changes: Sequence[StoredDependency]) -> int:
    return 1000 * max((each.min_hold_seconds for each in changes), default=0)


def _hold_end(started_at: int, freed_at: int, changes: Sequence[StoredDependency]) -> int:
    """When a run's hold ended, or `freed_at` if it had none.

    Changing `MinHoldSeconds` moves the end of a current hold.
    """
    until = freed_at
    for change in changes:
        if change.at <= until:
            until = max(freed_at, change.at, min(started_at, freed_at) + 1000 * change.min_hold_seconds)
    return until


def full_periods(
    holders: Sequence[SlotHolder], sizes: Mapping[int, int], since: int, until: int
) -> Iterator[FullPeriod]:
    """The periods between two times in which the holders had all slots. A size of 0 is no limit."""
    sizes = {max(at, since): slots for at, slots in sizes.items()}
    changes = Counter(max(each.since, since) for each in holders)
    changes.subtract(max(each.until, since) for each in holders)
    taken = slots = 0
    period: FullPeriod | None = None
    for at in sorted(at for at in (*changes, *sizes.keys() - changes.keys()) if at < until):
        taken, slots = taken + changes[at], sizes.get(at, slots)
        if period is not None and (taken < slots or slots != period.slots):
            yield period._replace(until=at)
            period = None
        if period is None and 0 < slots <= taken:
            period = FullPeriod(at, until, slots)
    if period is not None:
        yield period


def longest_periods(periods: Iterable[FullPeriod]) -> list[FullPeriod]:
    return nlargest(MAX_PERIODS, periods, key=lambda each: each.until - each.since)
