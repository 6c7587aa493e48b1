"""Serves `POST /missing/retry`: chooses a run for each item of one part, and sends them all to the leader.

    the history has its failed run, with the present input    a retry; of a group, only the failed items
    any other scheduled time                                  a make-up; of a failed group, only the failed jobs
    a dropped follow-up                                       the run that its parent would have started

A failed run passes the same check as in any retry. The leader checks each item again (`decide.runs.missing`).
Where it stops, the next request goes on.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Final, NamedTuple

from msgspec.structs import replace

from slimjobs.core.configuration.fields.follow_ups import visibility_error
from slimjobs.core.configuration.settings.settings import OrchestratorKind
from slimjobs.core.decide import errors
from slimjobs.core.decide.commands import MAX_REPETITIONS, Listing, MissingRetried, Repetition, RetryMissing, RunRequest
from slimjobs.core.decide.runs.follow_ups import as_follow_up
from slimjobs.core.decide.runs.missing import intent_of, is_held, needs_run, objection_to
from slimjobs.core.decide.runs.retries import retry_trigger
from slimjobs.core.decide.runs.retry_check import check_retry, refuse_retry
from slimjobs.core.machine.attention.missing_parts import Part
from slimjobs.core.machine.attention.obstacles import find_obstacles
from slimjobs.core.machine.stepping import StepBudget, Steps
from slimjobs.core.node.history.api import HistoryQueries, HistoryTooLarge
from slimjobs.core.node.service import Reply
from slimjobs.eventlog.events.definitions import Definition
from slimjobs.eventlog.events.roles import ADMINISTRATOR
from slimjobs.eventlog.events.runs import RunId, run_id_text
from slimjobs.http.context import ApiContext, BadRequest, RequestContext
from slimjobs.http.responses import HttpResponse, json_response
from slimjobs.http.routes.common.conditions import IF_SEEN, check_count
from slimjobs.http.routes.missing.forms import DRY_RUN, RefusedJson, RetryJson
from slimjobs.http.routes.missing.selection import ListReader, cursor_text, selection_of
from slimjobs.http.routes.parameters import RouteArguments, bad_request
from slimjobs.http.routes.runs.retry_objections import VISITS_PER_FAILURE, find_objections
from slimjobs.http.routes.runs.retry_requests import INCLUDE_UNKNOWN, refuse_removed_job
from slimjobs.projections.history.views import RetrySkips, RetrySource, RunFilter
from slimjobs.projections.state import State
from slimjobs.projections.work.dropped_follow_ups import newer_than_dropped
from slimjobs.projections.work.failed_runs import ONCE_LEVEL
from slimjobs.projections.work.missing import Item, ItemCause
from slimjobs.projections.work.objections import Objection, ObjectionKind

_FAILED_MEANWHILE: Final = "It has failed since this pass through the list began."
_NO_INPUT: Final = "Its input is gone from the history. Trigger the work again, and dismiss this item if it stays."
_IF_UNKNOWN: Final = "Some items may have got their runs. Repeat the request."

_LEFT_ALONE: Final = (ObjectionKind.UNDER_WAY, ObjectionKind.DONE, ObjectionKind.OUTDATED, ObjectionKind.MAY_HAVE_RUN)

type _Outcome = RunId | Objection | str | None
"""The new run, why the item needs none, why it got none, or None in a dry run."""


async def retry_part(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    selection = selection_of(arguments)
    job = selection.where.job
    if job is None:
        raise bad_request("the parameter 'job' is required")
    if not arguments[DRY_RUN]:
        selection = selection._replace(max_missing=MAX_REPETITIONS)
    command = RetryMissing(
        job=job,
        items=(),
        leaves_room=selection.item is None,
        includes_unknown=arguments[INCLUDE_UNKNOWN],
        includes_paused=selection.item is not None or selection.where.schedule is not None,
        **context.rights.as_fields(),
    )
    reader = await ListReader.open(api, context, selection, stale=False)
    part, is_selected = await reader.part()
    selected = [item for item, is_match in zip(part.items, is_selected, strict=True) if is_match]
    seen = arguments[IF_SEEN]
    if seen is not None:  # an item that has failed again is newer too, so a repeated request starts no second run
        selected = [item for item in selected if item.at <= seen.at]
        if selection.item is not None or selection.where.ids:
            check_count(seen, len(selected))
        elif selection.after is None:  # the version counts the whole list, not one part or filter
            await reader.seen_items(seen)
        if selected:
            await reader.check_backdated(seen)
    image_required = api.settings.orchestrator not in (None, OrchestratorKind.PROCESS)
    obstacles = await reader.state(
        partial(find_obstacles, viewer=context.rights, items=selected, image_required=image_required)
    )
    possible = (item for item in selected if item.id not in obstacles)
    needed = [item for item in possible if needs_run(command, item) and not _is_newer(item, part)]
    result = RetryJson()
    index = reader.read_index
    outcomes: dict[str, _Outcome] = {}
    if arguments[DRY_RUN]:
        outcomes = await _try_out(reader, command, needed)
    elif needed:
        outcomes, reply = await _send(reader, command, needed)
        if reply is not None:
            if not isinstance(reply.value, MissingRetried):
                return api.failure(reply, context, _IF_UNKNOWN)
            index = reply.index
            result.is_queue_full = bool(reply.value.no_room)
            result.detail = reply.value.no_room
    undecided = next((item for item in needed if item.id not in outcomes), None)
    for item in selected if undecided is None else selected[: selected.index(undecided)]:
        _count(result, command, item, obstacles.get(item.id), outcomes)
    if undecided is not None or part.has_more:
        result.next = cursor_text(part.after(len(part.items) if undecided is None else part.items.index(undecided)))
    elif selection.item is None:
        totals = await reader.totals()
        result.counted = totals.counted + (totals.paused_counted if command.includes_paused else 0)
        result.has_newer_success = totals.has_newer_success
    return json_response(200, result, index)


def _is_newer(item: Item, part: Part) -> bool:
    """Repeating such an item could go on for ever: it may be the retry that this pass has started."""
    return item.schedule is None and item.at > part.start.began_at


def _count(
    result: RetryJson, command: RetryMissing, item: Item, obstacle: str | None, outcomes: dict[str, _Outcome]
) -> None:
    if is_held(command, item):
        result.paused += 1
        return
    outcome = obstacle or objection_to(command, item) or outcomes.get(item.id, _FAILED_MEANWHILE)
    if isinstance(outcome, str):
        result.refused.append(RefusedJson(item.id, outcome))
    elif not isinstance(outcome, Objection):
        result.started += 1
        if outcome is not None:
            result.runs.append(run_id_text(outcome))
    elif outcome.kind is ObjectionKind.OUTDATED:
        result.outdated += 1
    elif outcome.kind is ObjectionKind.MAY_HAVE_RUN:
        result.unknown += 1
    else:  # if it is done, it was under way when the list was read
        result.under_way += 1


async def _try_out(reader: ListReader, command: RetryMissing, items: Sequence[Item]) -> dict[str, _Outcome]:
    """The outcomes in a dry run."""
    outcomes: dict[str, _Outcome] = dict.fromkeys(item.id for item in items)
    while items:
        checked = await _check(reader, command, items)
        outcomes |= checked.objections
        items = items[len(checked.items) :]
    return outcomes


class _Checked(NamedTuple):
    items: Sequence[Item]
    sources: dict[RunId, RetrySource]
    """The runs to retry."""
    objections: dict[str, Objection | str]
    """By the id of each item that must not run. A text means that its work stays missing."""


async def _check(reader: ListReader, command: RetryMissing, items: Sequence[Item]) -> _Checked:
    """Checks the leading items whose inputs fit into one request."""
    if not any(item.run for item in items):
        return _Checked(items, {}, {})
    api = reader.api
    is_once_level = api.service.event_level >= ONCE_LEVEL
    items, sources = await reader.history(partial(_read_sources, items, api.settings.max_batch_bytes))
    retried = {item.id: sources[item.run] for item in items if item.run in sources}
    for item in items:
        # The leader turns a group's retry into a make-up of the same jobs. One of release 0.11.0 cannot.
        if item.is_outdated and item.id in retried and not (retried[item.id].is_group and is_once_level):
            del retried[item.id]
    intent = intent_of(command)
    findings = await find_objections(api, reader.context, list(retried.values()), reader.read_index, intent)
    checked = _Checked(items, {source.id: source for source in retried.values()}, {})
    for item_id, source in retried.items():
        if (objection := check_retry(findings.objections[source.id], intent)) is not None:
            is_counted = objection.kind in _LEFT_ALONE
            checked.objections[item_id] = objection if is_counted else refuse_retry(source, objection).detail
    for each in items:
        if each.run is None or each.run in sources:
            continue
        if each.schedule is None and each.cause is ItemCause.FAILED:
            checked.objections[each.id] = _NO_INPUT
        elif each.schedule is not None and (objection := check_retry(against_make_up(api, each), intent)) is not None:
            checked.objections[each.id] = objection
    dropped = [item for item in items if item.cause is ItemCause.FOLLOW_UP_DROPPED]
    if dropped:
        outdated = await api.service.read_in_steps(partial(_outdated_follow_ups, dropped), reader.read_index)
        if isinstance(outdated, errors.Refusal):
            raise BadRequest(outdated)
        checked.objections.update(outdated)
    return checked


def _outdated_follow_ups(dropped: Sequence[Item], state: State) -> Steps[dict[str, Objection]]:
    budget = StepBudget()
    found = {}
    for item in dropped:
        newer = item.run and newer_than_dropped(state, item.job, item.run)
        if newer:
            found[item.id] = Objection(ObjectionKind.OUTDATED, newer)
        yield from budget.spend(VISITS_PER_FAILURE)
    return found


def against_make_up(api: ApiContext, item: Item) -> list[Objection]:
    """For a time whose run the history has lost. A group's make-up also repeats the items that have succeeded."""
    version = api.service.definition_for(item.job)
    repeats_successes = version is not None and len(version.definition.group_of) > 1
    return [Objection(ObjectionKind.MAY_HAVE_RUN)] if repeats_successes and item.has_own_time else []


async def _send(
    reader: ListReader, command: RetryMissing, items: Sequence[Item]
) -> tuple[dict[str, _Outcome], Reply | None]:
    """The outcomes of the items that were decided, and the leader's reply if it was asked."""
    api = reader.api
    new_ids = api.service.new_run_ids(len(items))
    chosen: list[Repetition | Objection | str] = []
    checked = await _check(reader, command, items)
    for item, new_id in zip(checked.items, new_ids, strict=False):
        source = None if item.run is None else checked.sources.get(item.run)
        if item.id in checked.objections:
            chosen.append(checked.objections[item.id])
        elif source is not None:
            chosen.append(await _retry(reader, item, source, new_id))
        elif item.schedule is not None:
            chosen.append(Repetition(item.id, item.run, RunRequest(new_id, item.job)))
        else:
            chosen.append(await _follow_up(reader, item))
        if source is not None and source.is_group:
            break  # it may have thousands of items
    outcomes: dict[str, _Outcome] = {
        item.id: refusal for item, refusal in zip(items, chosen, strict=False) if not isinstance(refusal, Repetition)
    }
    repetitions = tuple(each for each in chosen if isinstance(each, Repetition))
    if not repetitions:
        return outcomes, None
    reply = await api.command(replace(command, items=repetitions, selected_at=reader.read_index), reader.context)
    if isinstance(reply.value, MissingRetried):
        for repetition, refusal in zip(repetitions, reply.value.refusals, strict=False):
            outcomes[repetition.item] = refusal or repetition.request.run
    return outcomes, reply


def _read_sources(
    items: Sequence[Item], max_bytes: int, history: HistoryQueries
) -> tuple[Sequence[Item], dict[RunId, RetrySource]]:
    """The leading items whose inputs fit into one request, and their runs."""
    ids = tuple(item.run for item in items if item.run is not None)
    try:
        found = (
            history.retry_sources(RunFilter(ids=ids), RetrySkips(), len(ids), max_bytes).value.sources if ids else []
        )
    except HistoryTooLarge:
        if len(items) == 1:
            raise
        return _read_sources(items[: len(items) // 2], max_bytes, history)
    return items, {source.id: source for source in found}


async def _retry(reader: ListReader, item: Item, source: RetrySource, new_id: RunId) -> Repetition | str:
    api = reader.api
    refusal = refuse_removed_job(api, [source])
    if refusal is not None:
        return refusal.detail
    of_group = {}
    if source.is_group:
        skips = RetrySkips(retried=True, done_items=True)
        of_group = await reader.history(lambda it: it.items_to_retry([source.id], skips, api.settings.max_batch_bytes))
    trigger = retry_trigger(
        [source], of_group, [new_id], reader.context.rights, {source.id: Listing.LISTED}, in_bulk=False
    )
    if isinstance(trigger, errors.NotPossible):
        return trigger.detail
    return Repetition(item.id, item.run, trigger.runs[0], trigger.first_runs)


async def _follow_up(reader: ListReader, item: Item) -> Repetition | str:
    """The caller need not see the parent: the configuration has asked for this run."""
    assert item.run is not None
    assert item.parent is not None
    service = reader.api.service
    found = await service.history.read(
        partial(_parent, item.parent), viewer=ADMINISTRATOR, read_index=reader.read_index
    )
    target = service.definition_for(item.job)
    if found is None or target is None:
        return _NO_INPUT
    source, definition = found
    parent = RunRequest(
        source.id,
        source.job,
        source.overrides,
        scheduled_at=item.instant,
        scheduled_date=source.scheduled_date,
        declared=source.declared,
        owner=source.owner,
    )
    request = as_follow_up(RunRequest(item.run, item.job), target.definition, parent, definition)
    refusal = visibility_error(definition, item.job, target.definition)
    return refusal or Repetition(item.id, item.run, request, is_external=source.external)


def _parent(run: RunId, history: HistoryQueries) -> tuple[RetrySource, Definition] | None:
    sources = history.retry_sources(RunFilter(ids=(run,)), RetrySkips(), 1, 0).value.sources
    definition = history.definition_of(run)
    return (sources[0], definition) if sources and definition is not None else None
