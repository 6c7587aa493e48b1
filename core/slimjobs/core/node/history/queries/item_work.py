"""Tells what plain triggers have done for the failed items of groups. No list of the state has those items.

Say an album's three images fail, and somebody triggers each of them again by hand:

    1.jpg   that run succeeds                         the item is done, and the album's retry leaves it out
    2.jpg   that run fails, and its retry is queued   the item is under way, and the album's retry is refused
    3.jpg   that run has an idempotency key           it may be another order, so the item only may have run

Several items may have the same input, in one group or in several. A success does only one of them: the one that failed
last before the run was queued. If none had failed by then, it does the first that fails afterwards. Nothing that
happens later changes this choice, so a group can leave an item out, and no other item will claim the same success.
"""

from __future__ import annotations

from bisect import insort
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from functools import cache, partial
from itertools import batched, chain, takewhile
from typing import Final

import msgspec

from slimjobs.core.node.history.api import HistoryUnavailable
from slimjobs.core.node.history.queries.conditions import Conditions
from slimjobs.core.node.history.queries.inputs import InputSearch, RunInput
from slimjobs.core.node.history.queries.separate_times import needs_every_time
from slimjobs.core.node.history.store.schema import NOT_SUCCEEDED
from slimjobs.core.node.history.store.tables import EACH, LAST_SEQ, Tables, json_array
from slimjobs.eventlog.events.roles import NOTIFICATION_OWNER
from slimjobs.eventlog.events.runs import RECOVERED, RunId
from slimjobs.projections.history.rows import OUTCOME_UNKNOWN, StoredRun
from slimjobs.projections.history.views import HistoryStatus
from slimjobs.projections.work.objections import Objection, ObjectionKind

_IS_ITEM: Final = "typeof(schedule) = 'text'"
"""SQL for whether the row `runs` is the last try of an item."""

_BYTES_PER_RUN: Final = 500
_PAGE_ROWS: Final = 200


class _Work(msgspec.Struct, gc=False):
    """A failed item or a plain trigger, with its tries and retries."""

    first: int
    """The `seq` of its first run."""
    is_external: bool
    is_item: bool = False
    has_own_key: bool = False
    has_parent: bool = False
    newest: int = 0
    """The `seq` of its newest run so far."""
    has_succeeded: bool = False
    objection: Objection | None = None

    @property
    def is_open(self) -> bool:
        return not self.has_succeeded and self.objection is None

    def may_do(self, item: _Work) -> bool:
        return item.is_open and item.first < self.first and (item.is_external or not self.is_external)


class _Failure(msgspec.Struct, gc=False, order=True):
    """A run of an item that has ended without success."""

    end_index: int
    seq: int
    admitted_at: int
    item: _Work

    @property
    def is_current(self) -> bool:
        return self.item.is_open and self.item.newest == self.seq


class ItemVerdicts(msgspec.Struct):
    """What plain triggers mean for some items."""

    objections: dict[int, Objection] = {}
    """By the `seq` of an item's run."""
    failed_triggers: set[RunId] = set()
    """The plain runs that were to do one of these items, and have failed too. Its retry does their work."""


class _EqualRuns:
    """Takes the runs with one input, oldest first, and gives each plain success to an item."""

    __slots__ = ("_doubtful", "_ended", "_ending", "_failed", "_unfinished")

    def __init__(self) -> None:
        self._ended: list[_Failure] = []
        self._ending: list[_Failure] = []
        """Those that were unfinished when the latest plain success was queued. Both lists are sorted by the end."""
        self._unfinished: list[tuple[RunId, _Work]] = []
        self._failed: list[tuple[RunId, _Work]] = []
        self._doubtful: dict[bool, tuple[RunId, _Work]] = {}
        """The latest run that may have done an item's work, by whether it is external."""

    def add_run_of_item(self, row: StoredRun, item: _Work) -> None:
        item.newest = row.seq
        if row.status is HistoryStatus.SUCCEEDED:
            item.has_succeeded = True
        elif row.ended_at >= 0:
            insort(self._ending, _Failure(row.end_index, row.seq, row.admitted_at, item))

    def add_plain_run(self, row: StoredRun, trigger: _Work) -> None:
        has_succeeded = row.status is HistoryStatus.SUCCEEDED
        is_unfinished = row.ended_at < 0 or (row.holds_slot and not has_succeeded)
        if row.reason in (OUTCOME_UNKNOWN, RECOVERED) or (trigger.has_own_key and (is_unfinished or row.attempts)):
            self._doubtful[trigger.is_external] = row.id, trigger
        elif is_unfinished:
            self._unfinished.append((row.id, trigger))
        elif has_succeeded:
            self._give_success(row, trigger)
        elif not trigger.has_own_key:
            self._failed.append((row.id, trigger))

    def _give_success(self, row: StoredRun, trigger: _Work) -> None:
        count = sum(1 for _ in takewhile(lambda each: each.end_index < row.index, self._ending))
        self._ended += self._ending[:count]
        del self._ending[:count]
        while self._ended and not self._ended[-1].is_current:
            self._ended.pop()
        started_before = (each for each in self._ending if each.admitted_at <= row.admitted_at)
        failures = chain(reversed(self._ended), started_before)
        items = (each.item for each in failures if each.is_current and trigger.may_do(each.item))
        item = next(items, None)
        # The input does not tell apart the items of two follow-ups, which are the work of different parents.
        if item is not None and not (item.has_parent and next(items, None)):
            item.objection = Objection(ObjectionKind.DONE, row.id)

    def finish(self) -> None:
        """Gives the runs without a certain outcome to the items that no success has done."""
        left = [each.item for each in chain(self._ended, self._ending) if each.is_current]
        for run, trigger in self._unfinished:
            position = next((each for each in reversed(range(len(left))) if trigger.may_do(left[each])), None)
            if position is not None:
                left.pop(position).objection = Objection(ObjectionKind.UNDER_WAY, run)
        for run, trigger in self._doubtful.values():
            for item in left:
                if trigger.may_do(item) and item.newest < trigger.first:  # a later retry has overruled the doubt
                    item.objection = Objection(ObjectionKind.MAY_HAVE_RUN, run)

    def failed_triggers(self, items: Iterable[_Work]) -> Iterator[RunId]:
        """The failed plain runs that were triggered after one of these items, unless that is done."""
        oldest: dict[bool, int] = {}
        for item in items:
            if not item.has_succeeded and (item.objection is None or item.objection.kind is not ObjectionKind.DONE):
                oldest[item.is_external] = min(item.first, oldest.get(item.is_external, LAST_SEQ))
        return (run for run, trigger in self._failed if oldest.get(trigger.is_external, LAST_SEQ) < trigger.first)


def judge_items(tables: Tables, seqs: Iterable[int], take_memory: Callable[[int], bool]) -> ItemVerdicts:
    """What plain triggers have done for those of these unsuccessful runs that are items, or retries of items.

    Runs count whether or not the caller may see them. Raises `HistoryUnavailable`.
    """
    search_begin = cache(partial(_search_begin, tables))
    by_job: dict[tuple[str, int], set[int]] = defaultdict(set)
    select = f"SELECT job, seq FROM runs WHERE seq IN {EACH}"
    for page in batched(seqs, _PAGE_ROWS, strict=False):
        for job, seq in tables.tuples(tuple[str, int], "job, seq", select, (json_array(page),)):
            if (begin := search_begin(job)) is not None:
                by_job[job, begin].add(seq)
    verdicts = ItemVerdicts()
    for (job, begin), asked in by_job.items():
        _Search(tables, job, take_memory).add_verdicts(asked, begin, verdicts)
    return verdicts


def _search_begin(tables: Tables, job: str) -> int | None:
    """The `seq` of the oldest group in which an item of the job has failed. None if no plain trigger has followed."""
    failed = f"runs INDEXED BY runs_by_status WHERE {NOT_SUCCEEDED} AND job = ? AND {_IS_ITEM}"
    of_group = "SELECT seq FROM runs INDEXED BY runs_by_id WHERE id = from_hex(failed.schedule)"
    select = f"""SELECT min(coalesce(({of_group}), oldest))
        FROM (SELECT schedule, min(seq) AS oldest FROM {failed} GROUP BY schedule) AS failed"""
    begin = tables.value(select, (job,))
    if not isinstance(begin, int):
        return None
    where = _plain_triggers(job, begin)
    has_trigger = tables.value(f"SELECT 1 FROM runs INDEXED BY runs_by_job WHERE {where.sql}", where.parameters)
    return begin if has_trigger else None


def _plain_triggers(job: str, after: int) -> Conditions:
    where = Conditions()
    where.add(f"job = ? AND seq > ? AND NOT {_IS_ITEM} AND retry_of IS NULL", job, after)
    return where


class _Search:
    """Searches the runs of one job."""

    def __init__(self, tables: Tables, job: str, take_memory: Callable[[int], bool]) -> None:
        self._tables = tables
        self._job = job
        self._take_memory = take_memory
        self._inputs = InputSearch(tables)
        self._needs_own_time = cache(partial(_needs_own_time, tables))
        self._works: dict[RunId, _Work] = {}
        """The work of each unsuccessful run so far, which its retries continue."""

    def add_verdicts(self, asked: set[int], begin: int, verdicts: ItemVerdicts) -> None:
        by_input: dict[bytes, _EqualRuns] = {}
        items: dict[bytes, dict[int, _Work]] = defaultdict(dict)
        for row, found in self._runs_with(self._triggered_again(asked, begin), begin):
            work = self._work_of(row, found)
            if work is not None and work.is_item:
                by_input.setdefault(found.digest, _EqualRuns()).add_run_of_item(row, work)
                if row.seq in asked:
                    items[found.digest][row.seq] = work
            elif work is not None and found.digest in by_input:
                by_input[found.digest].add_plain_run(row, work)
        for digest, by_seq in items.items():
            by_input[digest].finish()
            verdicts.objections.update((seq, item.objection) for seq, item in by_seq.items() if item.objection)
            verdicts.failed_triggers.update(by_input[digest].failed_triggers(by_seq.values()))

    def _triggered_again(self, asked: set[int], begin: int) -> set[RunInput]:
        """The inputs of these runs that a plain trigger has had too. Mostly there are none."""
        where = _plain_triggers(self._job, begin)
        wanted = {found for _, found in self._inputs.inputs(asked)}
        return {found for page in self._inputs.matching(where, wanted) for found in page.values()}

    def _runs_with(self, inputs: set[RunInput], begin: int) -> Iterator[tuple[StoredRun, RunInput]]:
        """Oldest first, without the items that have succeeded at once."""
        where = Conditions()
        where.add("job = ? AND seq >= ?", self._job, begin)
        where.add(f"({NOT_SUCCEEDED} OR retry_of IS NOT NULL OR NOT {_IS_ITEM})")
        for page in self._inputs.matching(where, inputs):
            rows = sorted(self._tables.at(StoredRun, "runs", page), key=lambda row: row.seq)
            if not self._take_memory(_BYTES_PER_RUN * sum(row.status is not HistoryStatus.SUCCEEDED for row in rows)):
                raise HistoryUnavailable(
                    "This node is short of memory for the runs of so many items; nothing was done. Try again later."
                )
            yield from ((row, page[row.seq]) for row in rows)

    def _work_of(self, row: StoredRun, found: RunInput) -> _Work | None:
        """None for a run that is neither an item's nor a plain trigger's, or that only its own retry can do."""
        work = None if row.retry_of is None else self._works.get(row.retry_of)
        if work is None and row.group is not None:
            if row.instant < 0 or not (found.parent or self._needs_own_time(row.group)):
                work = _Work(row.seq, row.is_external, is_item=True, has_parent=found.parent is not None)
        elif row.retry_of is None and row.instant < 0 and found.parent is None and row.owner != NOTIFICATION_OWNER:
            work = _Work(row.seq, row.is_external, has_own_key=found.has_own_key)
        if work is not None and row.status is not HistoryStatus.SUCCEEDED:
            self._works[row.id] = work
        return work


def _needs_own_time(tables: Tables, group: RunId) -> bool:
    """Whether only a run for the group's scheduled time does the work of its items, and no run by hand."""
    rows = tables.runs([group])
    select = f"SELECT {needs_every_time('runs.definition', 'runs.seq')} FROM runs WHERE seq = ?"
    return not rows or rows[0].own_time or bool(tables.value(select, (rows[0].seq,)))
