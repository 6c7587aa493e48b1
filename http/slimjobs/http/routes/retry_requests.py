"""Builds the requests that repeat runs of the history. A group is repeated with its items that did not succeed."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import msgspec

from slimjobs.core.decide.commands import ItemRequest, RunRequest
from slimjobs.core.decide.errors import NotPossible
from slimjobs.core.decide.runs.group_items import MAX_ITEMS
from slimjobs.core.node.history.api import HistoryTooLarge, HistoryUnavailable
from slimjobs.eventlog.events.runs import RunId, run_id_text
from slimjobs.http.context import ApiContext, RequestContext
from slimjobs.projections.history import views

RETRY_BYTES: Final = 800
"""The memory that a bulk retry takes for each run with short overrides."""


async def retry_requests(
    api: ApiContext, context: RequestContext, sources: Sequence[views.RetrySource], *, in_bulk: bool
) -> tuple[RunRequest, ...] | NotPossible:
    """A request with a new id for each of these ended runs. Raises `HistoryError`."""
    groups = [each for each in sources if each.is_group]
    items = await _failed_items(api, context, groups) if groups else {}
    for each in groups:
        if each.id not in items or len(items[each.id]) != each.failed_items:
            return NotPossible(
                f"The group {run_id_text(each.id)} cannot be retried: some of its items are still ending, or the "
                "history no longer has them. Nothing was done."
            )
    return tuple(
        _retry_request(source, new, f"/{run_id_text(source.id)}" if in_bulk else "", items.get(source.id, ()))
        for source, new in zip(sources, api.service.new_run_ids(len(sources)), strict=True)
    )


async def _failed_items(
    api: ApiContext, context: RequestContext, groups: Sequence[views.RetrySource]
) -> dict[RunId, tuple[ItemRequest, ...]]:
    count = sum(each.failed_items or 0 for each in groups)
    if count > MAX_ITEMS:
        raise HistoryTooLarge(
            f"The groups have more than {MAX_ITEMS} failed items; nothing was done. Narrow the filter."
        )
    if not api.metrics.memory.allows(count * RETRY_BYTES):
        raise HistoryUnavailable("This node is short of memory for so many items; nothing was done. Try again later.")
    ids = [each.id for each in groups if each.failed_items]
    return await api.read_history(context, lambda history: history.items_to_retry(ids, api.settings.max_batch_bytes))


def _retry_request(source: views.RetrySource, new: RunId, pointer: str, items: tuple[ItemRequest, ...]) -> RunRequest:
    overrides = msgspec.structs.replace(source.overrides, not_before=None)
    return RunRequest(
        new,
        source.job,
        overrides,
        source.path,
        pointer,
        retry_of=source.id,
        untrusted=not source.trusted,
        scheduled_at=source.instant if source.instant >= 0 else None,
        declared=source.declared,
        owner=source.owner,
        items=items,
    )
