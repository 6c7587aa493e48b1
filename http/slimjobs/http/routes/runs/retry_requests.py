"""Sends the trigger that repeats a selection of runs from the history."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

import msgspec

from slimjobs.core.decide import errors
from slimjobs.core.decide.commands import IdempotencyKey, Listing, RunRequest, Trigger
from slimjobs.core.decide.runs.group_items import MAX_ITEMS
from slimjobs.core.decide.runs.retries import ItemsToRetry, retry_trigger
from slimjobs.core.node.history.api import HistoryTooLarge
from slimjobs.core.node.service import Reply
from slimjobs.eventlog.events.runs import RunId
from slimjobs.eventlog.raft.types import Index
from slimjobs.http.context import ApiContext, RequestContext
from slimjobs.http.responses import HttpResponse, json_body
from slimjobs.http.routes.parameters import switch
from slimjobs.projections.history import views
lazy from slimjobs.core.decide.runs.listings import is_for_schedule

MAX_SELECTIONS: Final = 5
"""How often a retry selects its runs, if their work keeps changing before the leader decides."""

INCLUDE_UNKNOWN: Final = switch(
    "includeUnknown", "Also repeat work that may have run: before a restore, or with another idempotency key."
)


async def send_retry(
    api: ApiContext,
    context: RequestContext,
    found: views.HistoryResult[views.RetrySelection],
    skips: views.RetrySkips,
    key: IdempotencyKey | None,
    listings: Mapping[RunId, Listing],
    *,
    leaves_room: bool = False,
    own_time: bool = False,
    items: Mapping[RunId, ItemsToRetry] | None = None,
) -> Reply:
    """Retry the runs that were found. After `SELECTION_OUTDATED`, select again. Raises `HistoryError`.

    `items` are their `failed_items`, if the caller has read those already.
    """
    sources = found.value.sources
    has_groups = any(each.is_group for each in sources)
    if items is None:
        items = await failed_items(api, context, sources, skips)
    trigger = retry_trigger(
        sources, items, api.service.new_run_ids(len(sources)), context.rights, listings, in_bulk=skips.by_group
    )
    if isinstance(trigger, errors.NotPossible):
        return await replay_or_refuse(api, context, key, trigger)
    if own_time:
        runs = (
            each if source.is_item else _for_own_time(each) for source, each in zip(sources, trigger.runs, strict=True)
        )
        trigger = msgspec.structs.replace(trigger, runs=tuple(runs))
    selected_at = found.index if (skips.retried and sources) or (skips.done_items and has_groups) else None
    trigger = msgspec.structs.replace(trigger, key=key, selected_at=selected_at, leaves_room=leaves_room)
    refusal = refuse_removed_job(api, sources)
    return await (api.command(trigger, context) if refusal is None else _send_refused(api, context, trigger, refusal))


def _for_own_time(request: RunRequest) -> RunRequest:
    if not is_for_schedule(request):
        return request
    return msgspec.structs.replace(request, overrides=msgspec.structs.replace(request.overrides, own_time=True))


def refuse_removed_job(api: ApiContext, sources: Sequence[views.RetrySource]) -> errors.NotPossible | None:
    """A retry under the name of a removed job would start the program of Default, and count as the work."""
    for job in dict.fromkeys(each.job for each in sources if each.was_declared):
        version = api.service.definition_for(job)
        if version is not None and version.name != job:
            return errors.NotPossible(
                f"The job '{job}' is no longer declared, so a retry would start Default instead; nothing was done. "
                "Declare the job again, or trigger the work under its new name and dismiss the failure."
            )
    return None


async def replay_or_refuse(
    api: ApiContext, context: RequestContext, key: IdempotencyKey | None, refusal: errors.Refusal
) -> Reply:
    """Return the result of an earlier request with this key if there is one, and otherwise the refusal.

    The earlier request may be the very cause of the refusal, for example because the run now has a retry.
    """
    if key is None:
        return Reply(Index(api.newest_index), refusal)
    return await _send_refused(api, context, Trigger((), key=key, **context.rights.as_fields()), refusal)


async def _send_refused(api: ApiContext, context: RequestContext, trigger: Trigger, refusal: errors.Refusal) -> Reply:
    """Send a trigger that starts nothing. The leader may know an earlier result, or a refusal that comes first."""
    invalid = msgspec.structs.replace(trigger, problems=(errors.FieldError("", refusal.detail),))
    reply = await api.command(invalid, context)
    return Reply(reply.index, refusal) if isinstance(reply.value, errors.Invalid) else reply


def explained(reply: Reply, context: RequestContext) -> Reply:
    """Add an explanation if an administrator's retry is forbidden.

    That happens when a run's overrides may come from a caller with fewer rights, and are checked as that caller's.
    """
    if not (context.rights.is_admin and isinstance(reply.value, errors.Forbidden)):
        return reply
    reason = "An external caller or a restricted role may have written the overrides, so they are checked as its own"
    return Reply(reply.index, errors.Forbidden(f"{reason}: {reply.value.detail}", reply.value.problems))


def with_members(refused: HttpResponse, members: Mapping[str, str]) -> HttpResponse:
    document = {**msgspec.json.decode(refused.body), **members}
    return msgspec.structs.replace(refused, body=json_body(document))


async def failed_items(
    api: ApiContext, context: RequestContext, sources: Sequence[views.RetrySource], skips: views.RetrySkips
) -> dict[RunId, ItemsToRetry]:
    """The items that the groups among these runs repeat. Raises `HistoryError`."""
    groups = [each for each in sources if each.is_group]
    if not groups:
        return {}
    count = sum(each.failed_items or 0 for each in groups)
    if count > MAX_ITEMS:
        raise HistoryTooLarge(
            f"The groups have more than {MAX_ITEMS} failed items; nothing was done. Narrow the filter."
        )
    ids = [each.id for each in groups if each.failed_items]
    return await api.read_history(
        context, lambda history: history.items_to_retry(ids, skips, api.settings.max_batch_bytes)
    )
