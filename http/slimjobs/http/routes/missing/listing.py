"""Builds a page of `GET /missing`. The state has the items, and the history adds the cause and input of their runs."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial
from itertools import compress
from typing import Any, Final, NamedTuple

import msgspec
import trio

from slimjobs.core.failure_words import cause_text
from slimjobs.core.machine.attention.missing_fault import doubt_text, similar_text, skip_cause
from slimjobs.core.machine.attention.missing_parts import scheduled_date
from slimjobs.core.machine.stepping import VISITS_PER_JOB, StepBudget, Steps
from slimjobs.core.node.history.api import HistoryError, HistoryQueries
from slimjobs.core.node.history.rendering import HistoryRunJson
from slimjobs.eventlog.events.runs import RunId, run_id_text
from slimjobs.eventlog.events.schedules import schedule_id_text
from slimjobs.http.context import ApiContext, RequestContext
from slimjobs.http.responses import HttpResponse, json_response
from slimjobs.http.routes.common.conditions import WITH_VERSION, latest_record, version_text
from slimjobs.http.routes.missing.forms import LIMIT, HeldUpJson, ItemJson, PageJson
from slimjobs.http.routes.missing.selection import ListReader, cursor_text, described_by, rows_of, selection_of
from slimjobs.http.routes.parameters import STALE, RouteArguments
from slimjobs.projections.history.views import RunFilter
from slimjobs.projections.runs.parameters import parameter_values, shown_names, visible_values
from slimjobs.projections.schedules.tables import Schedule
from slimjobs.projections.state import State
from slimjobs.projections.work.missing import Item, ItemCause, why_absent

MAX_ARGS: Final = 10
MAX_VALUE_CHARACTERS: Final = 100
"""One input may take 256 KiB, so a page has only its beginning."""

_ITEMS_PER_STEP: Final = 250

_WORDS: Final[Mapping[ItemCause, str]] = {
    ItemCause.FAILED: "failed",
    ItemCause.FOLLOW_UP_DROPPED: "the follow-up could not be queued",
    ItemCause.SKIPPED: "skipped",
    ItemCause.STOPPED: "its run was replaced or stopped",
}


class _Facts(NamedTuple):
    """What an item takes from its run, its parent or its schedule."""

    args: Sequence[str] | None = None
    parameters: Mapping[str, str | None] | None = None
    job: str | None = None
    date: str | None = None
    cause: str | None = None
    is_gone: bool = False


async def list_page(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    selection = selection_of(arguments)._replace(limit=arguments[LIMIT])
    reader = await ListReader.open(api, context, selection, stale=arguments[STALE])
    seen = await latest_record(api, reader.read_index) if arguments[WITH_VERSION] else None
    part, is_selected = await reader.part()
    items = list(compress(part.items, is_selected))
    try:
        of_runs = await reader.history(partial(_facts_of_runs, items)) if any(map(described_by, items)) else {}
        gone = await reader.without_input([item for item in items if _text(described_by(item)) not in of_runs])
    except HistoryError:  # the list is still right without them
        of_runs = {}
        gone = set()
    absent = await reader.state(partial(_absent_ids, items))
    rows: list[ItemJson] = []
    for item in items:
        of_run = of_runs.get(_text(described_by(item)) or "", _Facts(is_gone=item.id in gone))
        rows.append(_item_json(api, context, item, of_run, is_absent=item.id in absent))
        if len(rows) % _ITEMS_PER_STEP == 0:
            await trio.lowlevel.checkpoint()
    following = cursor_text(part.after(len(part.items))) if part.has_more else None
    if selection.after is not None:
        return json_response(200, PageJson(rows, following), reader.read_index)
    totals = await reader.totals()
    page = PageJson(
        items=rows,
        next=following,
        total=totals.total,
        under_way=int(totals.under_way),
        paused=totals.paused,
        unknown=int(totals.unknown),
        counted=totals.counted,
        absent=totals.absent,
        has_newer_success=totals.has_newer_success,
        held_up=[HeldUpJson(*each) for each in await reader.waits()],
    )
    if seen is not None:
        names_items = selection.item is not None or bool(selection.where.ids)
        count = len(rows) if names_items and not part.has_more else totals.total + totals.paused
        page = msgspec.structs.replace(page, version=version_text(msgspec.structs.replace(seen, count=count)))
    return json_response(200, page, reader.read_index)


def _absent_ids(items: Sequence[Item], state: State) -> Steps[set[str]]:
    budget = StepBudget()
    absent = set()
    for item in items:
        if why_absent(state, item):
            absent.add(item.id)
        yield from budget.spend(VISITS_PER_JOB)
    return absent


def _facts_of_runs(items: Sequence[Item], history: HistoryQueries) -> dict[str, _Facts]:
    return {row.id: _facts_of_run(row) for row in rows_of(history, map(described_by, items), RunFilter())}


def _facts_of_run(row: HistoryRunJson) -> _Facts:
    run: dict[str, Any] = msgspec.to_builtins(row)
    facts = _shortened(row.args, run.get("Parameters", {}))
    return facts._replace(job=row.job, date=run.get("ScheduledDate"), cause=cause_text(run) if row.reason else None)


def _facts_of_schedule(api: ApiContext, context: RequestContext, schedule: Schedule) -> _Facts:
    overrides = schedule.plan.overrides
    version = api.service.definition_for(schedule.job)
    if version is None:
        return _shortened(overrides.args or (), {})
    present = version.definition
    shown = shown_names(present, present, overrides)
    values = visible_values(parameter_values(present, overrides).items(), shown, context.rights)
    return _shortened(overrides.args or (), values or {})


def _shortened(args: Sequence[str], parameters: Mapping[str, str | None]) -> _Facts:
    values = {name: value and _cut(value) for name, value in parameters.items()}
    return _Facts([*map(_cut, args[:MAX_ARGS]), *(["..."] if len(args) > MAX_ARGS else [])], values)


def _cut(text: str) -> str:
    return text if len(text) <= MAX_VALUE_CHARACTERS else f"{text[:MAX_VALUE_CHARACTERS]}..."


def _item_json(api: ApiContext, context: RequestContext, item: Item, of_run: _Facts, *, is_absent: bool) -> ItemJson:
    schedule = item.schedule
    is_dropped = item.cause is ItemCause.FOLLOW_UP_DROPPED
    facts = of_run if schedule is None else _facts_of_schedule(api, context, schedule)
    doubt = f"it may have run {doubt_text(item)}"
    detail = (item.cause is ItemCause.FAILED and of_run.cause) or _WORDS.get(item.cause, doubt)
    detail += skip_cause(item)
    if item.similar_run is not None:
        detail += f"; it may have run {similar_text(item.similar_run)}"
    elif item.may_have_run and item.cause is not ItemCause.UNKNOWN:
        detail += f"; {doubt}"
    if of_run.is_gone:
        detail += "; its input is gone, so trigger the work again or dismiss it"
    shows_parent = context.rights.sees_all_jobs or (is_dropped and of_run.job is not None)
    return ItemJson(
        id=item.id,
        job=item.job,
        name=item.job if is_dropped else of_run.job or item.job,
        cause=item.cause.value,
        state=item.state.value,
        may_have_run=item.may_have_run,
        since_timestamp=item.since,
        timestamp=item.at,
        detail=detail,
        run=None if is_dropped else _text(item.run),
        next_run=_text(item.next_run) if context.rights.sees_all_jobs or not item.is_next_run_of_parent else None,
        parent=_text(item.parent) if shows_parent else None,
        schedule=None if schedule is None else schedule_id_text(schedule.schedule),
        alias=None if schedule is None else schedule.alias or None,
        scheduled_timestamp=item.instant,
        scheduled_date=scheduled_date(item) or of_run.date,
        args=facts.args,
        parameters=facts.parameters,
        similar_run=_text(item.similar_run),
        is_input_gone=of_run.is_gone,
        is_absent=is_absent,
    )


def _text(run: RunId | None) -> str | None:
    return None if run is None else run_id_text(run)
