"""Finds the items that a request's filters select. The state decides what it can, and the history the rest."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from itertools import batched
from operator import or_
from typing import Final, NamedTuple

from msgspec.structs import replace

from slimjobs.core.decide.commands import Seen
from slimjobs.core.decide.errors import Changed, Refusal
from slimjobs.core.machine.attention.held_up import HeldUpWork, Wait
from slimjobs.core.machine.attention.missing_parts import Cursor, Part, Selection, read_part, read_totals
from slimjobs.core.machine.stepping import StepBudget, Steps
from slimjobs.core.node.history.api import HistoryQueries
from slimjobs.core.node.history.rendering import HistoryRunJson
from slimjobs.core.node.memory.reservations import current_reservation
from slimjobs.eventlog.events.roles import ADMINISTRATOR
from slimjobs.eventlog.events.runs import RunId, run_id_text
from slimjobs.http.context import SHORT_OF_MEMORY, ApiContext, BadRequest, RequestContext
from slimjobs.http.routes.common.conditions import check_count
from slimjobs.http.routes.missing.forms import AFTER, ITEM
from slimjobs.http.routes.parameters import RouteArguments, bad_request
from slimjobs.http.routes.runs.history import MAX_IDS, run_filter
from slimjobs.projections.history.views import RunExtras, RunFilter
from slimjobs.projections.state import State
from slimjobs.projections.work.missing import Item, ItemCause, Summary

_UNSEEN: Final = Changed("The missing work has changed since it was read; nothing was done.")

_ID: Final = "((?:[0-9a-f]{20})?)"
_CURSOR: Final = re.compile(f"([a-z0-9._-]*)~{_ID}~([0-9]{{1,19}})~{_ID}~([0-9]{{1,15}})")


def cursor_text(cursor: Cursor) -> str:
    schedule, at, run = cursor.position
    return f"{cursor.job}~{schedule.hex()}~{at}~{run.hex()}~{cursor.began_at}"


def selection_of(arguments: RouteArguments) -> Selection:
    """Raises BadRequest."""
    where = run_filter(arguments)
    if arguments[ITEM] is not None and where.job is None:
        raise bad_request("the parameter 'item' needs 'job'")
    if not arguments[AFTER]:
        return Selection(where, arguments[ITEM])
    found = _CURSOR.fullmatch(arguments[AFTER])
    if found is None:
        raise bad_request("the parameter 'after' must be the Next of the previous response, unchanged")
    job, schedule, at, run, began_at = found.groups()
    position = bytes.fromhex(schedule), int(at), bytes.fromhex(run)
    return Selection(where, arguments[ITEM], Cursor(job, position, int(began_at)))


class ListReader(NamedTuple):
    """The reads of one request. All raise BadRequest for a refusal, or `HistoryError`."""

    api: ApiContext
    context: RequestContext
    selection: Selection
    read_index: int
    """The reads see at least this much of the log."""

    @classmethod
    async def open(cls, api: ApiContext, context: RequestContext, selection: Selection, *, stale: bool) -> ListReader:
        index = api.service.settled if stale else context.read_index or await api.service.read_index()
        if isinstance(index, Refusal):
            raise BadRequest(index)
        if not await current_reservation().reserve_for_read():
            raise BadRequest(SHORT_OF_MEMORY)
        return cls(api, context, selection, index)

    async def part(self) -> tuple[Part, list[bool]]:
        """The part, and for each of its items whether it is selected."""
        part = await self.state(lambda state: read_part(state, self.context.rights, self.selection, StepBudget()))
        where = replace(self.selection.where, job=None, schedule=None, from_ms=None, to_ms=None, ids=())
        if where == RunFilter() or not part.items:
            return part, [True] * len(part.items)
        matches = await self.history(partial(_matches, part.items, where))
        # No filter can exclude an item whose run is gone. Leaving it out could say that the selected work is done.
        gone = await self.without_input(
            [item for item, is_match in zip(part.items, matches, strict=True) if not is_match]
        )
        may_match = (item.id in gone and (where.day is None or item.instant is not None) for item in part.items)
        return part, list(map(or_, matches, may_match, strict=True))

    async def seen_items(self, seen: Seen, limit: int = 0) -> tuple[list[Item], int]:
        """The first items of the job or schedule that are as old as a version, and how many such items there are.

        It refuses if one may be unseen, or if they are more than the version has counted.
        """
        where = RunFilter(job=self.selection.where.job, schedule=self.selection.where.schedule)
        selection = Selection(where)
        items: list[Item] = []
        total = 0
        while True:
            part, _ = await self._replace(selection=selection).part()
            # A run that fails again is the same work. A schedule's item may stand for a later time by now.
            found = [item for item in part.items if (item.since if item.schedule is None else item.at) <= seen.at]
            total += len(found)
            items += found[: limit - len(items)]
            if not part.has_more:
                break
            selection = Selection(where, after=part.after(len(part.items)))
        check_count(seen, total)
        if total:
            await self.check_backdated(seen)
        return items, total

    async def check_backdated(self, seen: Seen) -> None:
        """Refuses if an item that is as old as a version may have been listed since. Call it after reading them."""
        job = self.selection.where.job
        assert job is not None

        def check(state: State) -> Steps[Changed | None]:
            yield from ()
            return _UNSEEN if state.listings.has_backdated(job, seen.index, seen.at) else None

        await self.state(check)

    async def without_input(self, items: Sequence[Item]) -> set[str]:
        """The ids of the items whose input the history has dropped. A schedule still has that of its own items."""
        runs = {item.id: run for item in items if item.schedule is None and (run := described_by(item))}

        def gone(history: HistoryQueries) -> set[str]:
            return {item for item, run in runs.items() if history.row(run).value is None}

        if not runs:
            return set()
        # The caller need not be allowed to see a follow-up's parent.
        return await self.api.service.history.read(gone, viewer=ADMINISTRATOR, read_index=self.read_index)

    async def totals(self) -> Summary:
        where = self.selection.where
        return await self.state(lambda state: read_totals(state, self.context.rights, where, StepBudget()))

    async def waits(self) -> list[Wait]:
        """A schedule's own times wait for no other job."""
        where = self.selection.where
        if where.schedule is not None:
            return []
        return await self.state(lambda state: HeldUpWork(state, self.context.rights, StepBudget()).waits(where.job))

    async def history[T](self, query: Callable[[HistoryQueries], T]) -> T:
        return await self.api.service.history.read(query, viewer=self.context.rights, read_index=self.read_index)

    async def state[T](self, read: Callable[[State], Steps[T | Refusal]]) -> T:
        found = await self.api.service.read_in_steps(read, self.read_index)
        if isinstance(found, Refusal):
            raise BadRequest(found)
        return found


def described_by(item: Item) -> RunId | None:
    """The run of the history that has the item's input and day."""
    return item.parent if item.cause is ItemCause.FOLLOW_UP_DROPPED else item.run


def rows_of(history: HistoryQueries, runs: Iterable[RunId | None], where: RunFilter) -> Iterator[HistoryRunJson]:
    """Those of these runs that the caller may see and that match, each with its `Failure`."""
    ids = [run for run in runs if run is not None]
    for batch in batched(ids, MAX_IDS, strict=False):
        some = replace(where, ids=batch)
        page = history.extended_runs(RunExtras(tail=0), some, MAX_IDS)
        yield from page.value
        while page.next is not None:
            page = history.extended_runs(RunExtras(tail=0), some, MAX_IDS, page.next)
            yield from page.value


def _matches(items: Sequence[Item], where: RunFilter, history: HistoryQueries) -> list[bool]:
    of_run = replace(where, day=None, parameters=None)  # the state has checked these two for a schedule's items
    needs_run = of_run != RunFilter()
    triggered = (each.run if needs_run else described_by(each) for each in items if each.schedule is None)
    scheduled = (each.run for each in items if each.schedule is not None and needs_run)
    found = {row.id for row in rows_of(history, triggered, where)}
    found.update(row.id for row in rows_of(history, scheduled, of_run))

    def is_match(item: Item) -> bool:
        run = item.run if needs_run else described_by(item)
        return (item.schedule is not None and not needs_run) or (run is not None and run_id_text(run) in found)

    return list(map(is_match, items))
