"""Tells a retry what has become of a group's failed items.

Say three images of an album fail. The first is retried alone, with success, and the second is triggered again by hand.
While that run is unfinished, it is an objection to the album's retry. After its success, the retry has only the third.

`retries` knows an item's own tries and retries, and `item_work` the plain triggers.
"""

from __future__ import annotations

from array import array
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator
from itertools import batched, chain
from typing import Final

from slimjobs.core.decide.commands import ItemRequest
from slimjobs.core.decide.runs.retries import ItemsToRetry, overrides_of_retry
from slimjobs.core.node.history.api import too_many_bytes
from slimjobs.core.node.history.queries.conditions import ALL_ROWS
from slimjobs.core.node.history.queries.item_work import judge_items
from slimjobs.core.node.history.queries.retries import (
    failed_items,
    first_run_of,
    newest_retry,
    read_with_state,
    work_state,
)
from slimjobs.core.node.history.queries.triggers import TriggerReader
from slimjobs.core.node.history.store.tables import Tables
from slimjobs.eventlog.events.runs import RunId
from slimjobs.projections.history.rows import StoredRun
from slimjobs.projections.history.views import HistoryStatus, PieceState, RetrySkips
from slimjobs.projections.work.objections import Objection, ObjectionKind

_PAGE_ROWS: Final = 200

_OF_OWN_RETRY: Final = {PieceState.UNDER_WAY: ObjectionKind.UNDER_WAY, PieceState.UNKNOWN: ObjectionKind.MAY_HAVE_RUN}


def objections_to_items(
    tables: Tables, runs: Collection[RunId], take_memory: Callable[[int], bool]
) -> dict[RunId, list[Objection]]:
    """See `HistoryQueries`. A group gets one objection of each kind."""
    found: dict[RunId, dict[ObjectionKind, Objection]] = defaultdict(dict)
    items: dict[int, RunId] = {}
    groups: dict[RunId, array[int]] = defaultdict(lambda: array("q"))
    for row in _rows(tables, runs):
        if not row.is_group:
            items[row.seq] = row.id
        for seq, state in _undone_items(tables, row):
            groups[row.id].append(seq)
            kind = _OF_OWN_RETRY.get(state)
            if kind is not None and kind not in found[row.id]:
                (item,) = tables.at(StoredRun, "runs", [seq])
                found[row.id][kind] = Objection(kind, newest_retry(tables, ALL_ROWS, item))
    objections = judge_items(tables, chain(items, *groups.values()), take_memory).objections
    for seq in items.keys() & objections.keys():
        found[items[seq]][objections[seq].kind] = objections[seq]
    for group, seqs in groups.items():
        for objection in filter(None, map(objections.get, seqs)):
            if objection.kind is not ObjectionKind.DONE:
                found[group].setdefault(objection.kind, objection)
    return {run: list(by_kind.values()) for run, by_kind in found.items()}


def triggers_for_items(tables: Tables, taken: Collection[RunId], take_memory: Callable[[int], bool]) -> set[RunId]:
    """The failed plain runs among `taken` that were to do an item which another of these runs repeats."""
    seqs = array("q")
    for row in _rows(tables, taken):
        seqs.extend(seq for seq, _ in _undone_items(tables, row))
        if row.status is not HistoryStatus.SUCCEEDED and (row.group or row.retry_of) and not row.is_group:
            seqs.append(row.seq)
    return judge_items(tables, seqs, take_memory).failed_triggers.intersection(taken)


def items_to_retry(
    tables: Tables, groups: list[RunId], skips: RetrySkips, max_bytes: int, take_memory: Callable[[int], bool]
) -> dict[RunId, ItemsToRetry]:
    """See `HistoryQueries`."""
    select = f"SELECT sum(length(body)) FROM triggers WHERE seq IN (SELECT seq FROM {failed_items('?')})"
    if len(groups) > 1 and sum(tables.number(select, (each,)) for each in groups) > max_bytes:
        raise too_many_bytes("overrides of the items of the matching groups", max_bytes)
    done = _done_by_triggers(tables, groups, take_memory) if skips.done_items else None
    triggers = TriggerReader(tables, take_memory)
    return {group: _items_of(tables, triggers, group, done) for group in groups}


def _done_by_triggers(tables: Tables, groups: list[RunId], take_memory: Callable[[int], bool]) -> set[int]:
    """The `seq` of the items that no retry has done, but a plain trigger."""
    seqs = (seq for row in _rows(tables, groups) for seq, _ in _undone_items(tables, row))
    objections = judge_items(tables, seqs, take_memory).objections
    return {seq for seq, each in objections.items() if each.kind is ObjectionKind.DONE}


def _items_of(tables: Tables, triggers: TriggerReader, group: RunId, done: set[int] | None) -> ItemsToRetry:
    """Leaves out `done`, and the items that a retry has done. Without `done`, all failed items are repeated."""
    state_of_item = PieceState.UNDONE if done is None else work_state("item")
    select = f"""SELECT seq, {first_run_of("item")} AS first_run, {state_of_item} AS state
        FROM {failed_items("?")} AND seq > ? ORDER BY seq LIMIT {_PAGE_ROWS}"""
    items = ItemsToRetry()
    jobs: dict[str, str] = {}  # the items share each name's text
    after = -1
    while page := list(read_with_state(tables, triggers, select, group, after)):
        for row, trigger, first_run, state in page:
            if done is None or (state is not PieceState.DONE and row.seq not in done):
                overrides = overrides_of_retry(trigger.overrides, first_run)  # see `RunEnqueued.inherited_first_id`
                items.requests.append(ItemRequest(jobs.setdefault(row.job, row.job), overrides, row.id))
                items.first_runs += first_run or b""
            else:
                items.repaired += 1
            after = row.seq
    return items


def _undone_items(tables: Tables, row: StoredRun) -> Iterator[tuple[int, PieceState]]:
    """The `seq` and the state of each failed item that no retry has done. Empty if the run is no group."""
    select = f"""SELECT seq, {work_state("item")} AS state
        FROM {failed_items("?")} AND seq > ? ORDER BY seq LIMIT {_PAGE_ROWS}"""
    after = -1
    while row.is_group and (page := tables.tuples(tuple[int, PieceState], "seq, state", select, (row.id, after))):
        yield from ((seq, state) for seq, state in page if state is not PieceState.DONE)
        after, _ = max(page)


def _rows(tables: Tables, runs: Iterable[RunId]) -> Iterator[StoredRun]:
    for batch in batched(runs, _PAGE_ROWS, strict=False):
        yield from tables.runs(batch)
