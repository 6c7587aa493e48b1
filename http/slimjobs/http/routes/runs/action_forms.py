"""What the actions on runs share: the checks of a request and of its filter, and the count in the response."""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

import msgspec

from slimjobs.core.decide import errors
from slimjobs.core.decide.commands import Seen
from slimjobs.core.decide.runs.retries import ENDED
from slimjobs.http.context import ApiContext, BadRequest
from slimjobs.http.responses import schema_name
from slimjobs.http.routes.bodies import problems_of_unexpected_body
from slimjobs.http.routes.common.conditions import IF_SEEN, WITH_VERSION, latest_record, version_text
from slimjobs.http.routes.common.idempotency import key_problems
from slimjobs.http.routes.parameters import RouteArguments, bad_request, switch
from slimjobs.http.routes.runs.history import (
    RUN_FILTERS,
    run_filter,
)
from slimjobs.projections.history import views

DRY_RUN: Final = switch("dryRun", "Only count the runs.")

ONLY_INTERNAL: Final = "Only internal callers may act on many runs at once."
FILTERED: Final = "It needs the right `operate`, and at least one of the filters of `GET /runs`."
MIXED_GROUPS: Final = "With `param`, a group that would take along items with another value is left out."


@schema_name("Count")
class CountJson(msgspec.Struct, frozen=True, rename="pascal"):
    """The number of runs that an action was applied to, or in a dry run would be.

    A retry also counts the matching runs that it left out. `SkippedRetried` has all that `includeRetried` would add.
    The later counts are parts of it, and absent if they are 0. The rest of it has a retry,
    a make-up or a replacement. `SkippedDone`, `SkippedUnderWay`: another run has done the work, or is doing it.
    `SkippedUnknown`: it may have run. `SkippedDuplicate`: another retry does its work, or starts it as a follow-up.
    `Items` is the number of items that the retried groups repeat. `FirstItems` has the ids of up to ten of them.

    With `withVersion`, a dry run has the `Version` for `ifVersion`.
    """

    count: int
    skipped_retried: int | msgspec.UnsetType = msgspec.UNSET
    skipped_cancelled: int | msgspec.UnsetType = msgspec.UNSET
    skipped_done: int | msgspec.UnsetType = msgspec.UNSET
    skipped_under_way: int | msgspec.UnsetType = msgspec.UNSET
    skipped_outdated: int | msgspec.UnsetType = msgspec.UNSET
    skipped_dismissed: int | msgspec.UnsetType = msgspec.UNSET
    skipped_unknown: int | msgspec.UnsetType = msgspec.UNSET
    skipped_duplicate: int | msgspec.UnsetType = msgspec.UNSET
    items: int | msgspec.UnsetType = msgspec.UNSET
    first_items: tuple[str, ...] | msgspec.UnsetType = msgspec.UNSET
    version: str | msgspec.UnsetType = msgspec.UNSET


def check_request(arguments: RouteArguments, key: bytes | None = None) -> None:
    """Raise BadRequest for an invalid key, and for a body: filters or overrides in it must not be silently ignored."""
    problems = key_problems(key)
    if problems_of_unexpected_body(arguments.request.body):
        problems.append(errors.FieldError("", "this route takes no body"))
    if problems:
        raise BadRequest(errors.Invalid(tuple(problems)))


def required_filter(arguments: RouteArguments) -> views.RunFilter:
    if empty := [each.name for each in RUN_FILTERS if "" in arguments.request.query.get(each.name, ())]:
        raise bad_request(f"the parameter '{empty[0]}' must not be empty")
    if (where := run_filter(arguments)) == views.RunFilter():
        raise bad_request(f"give at least one filter: {', '.join(each.name for each in RUN_FILTERS)}")
    return where


def narrowed(where: views.RunFilter, allowed: Collection[views.HistoryStatus]) -> views.RunFilter | None:
    """The filter, restricted to the `allowed` statuses; None if it matches none of them."""
    statuses = tuple(status for status in where.statuses or allowed if status in allowed)
    return msgspec.structs.replace(where, statuses=statuses) if statuses else None


async def selection_time(api: ApiContext, arguments: RouteArguments) -> int | None:
    """The time at which a run must have matched: that of the condition, or the present one for a new version."""
    seen = arguments[IF_SEEN]
    if seen is not None:
        return seen.at
    return (await latest_record(api)).at if arguments[WITH_VERSION] else None


def dry_run_json(counts: CountJson, arguments: RouteArguments, at: int | None) -> CountJson:
    if at is None or not arguments[WITH_VERSION]:
        return counts
    return msgspec.structs.replace(counts, version=version_text(Seen(at, counts.count)))


def matching_since(where: views.RunFilter, at: int | None) -> views.RunFilter:
    """The filter without the runs that have come to match it after this time: by their trigger, start or end."""
    if at is None:
        return where
    needs_end = bool(where.reason) or (bool(where.statuses) and set(where.statuses) <= set(ENDED))
    needs_slot = where.started or (bool(where.statuses) and views.HistoryStatus.QUEUED not in where.statuses)
    return msgspec.structs.replace(
        where,
        to_ms=at + 1 if where.to_ms is None else min(where.to_ms, at + 1),
        admitted_by=at if needs_slot else None,
        ended_by=at if needs_end else None,
    )
