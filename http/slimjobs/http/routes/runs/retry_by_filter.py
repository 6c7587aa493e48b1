"""Serves `POST /runs/retry`. It is one trigger, of however many runs, and so all or none.

Say a filter matches the failed payments A1, A2 and B. A1 and A2 have the same input, and B was sent again with success.
The history first leaves out what has a retry. The rest is checked in pages, newest first: B is done, A2 is taken, and
A1 is then a duplicate.
"""

from __future__ import annotations

from array import array
from collections import Counter
from collections.abc import Awaitable, Callable
from functools import partial
from itertools import islice
from typing import Final, NamedTuple

import msgspec

from slimjobs.core.decide import errors
from slimjobs.core.decide.commands import (
    IdempotencyKey,
    Listing,
    RunsAccepted,
    Seen,
)
from slimjobs.core.decide.runs.retries import (
    ENDED,
    ItemsToRetry,
)
from slimjobs.core.node.history.api import HistoryQueries, HistoryTooLarge, too_many_bytes
from slimjobs.core.node.service import Reply
from slimjobs.eventlog.events.levels import encode
from slimjobs.eventlog.events.roles import Right, Rights
from slimjobs.eventlog.events.runs import CANCELLED, RunId, run_id_text
from slimjobs.eventlog.plural import plural
from slimjobs.eventlog.raft.types import Index
from slimjobs.http.context import ApiContext, RequestContext, acquire_slot
from slimjobs.http.problems import refusal_response
from slimjobs.http.responses import HttpResponse, json_response
from slimjobs.http.routes.common.conditions import IF_SEEN, WITH_VERSION, check_count
from slimjobs.http.routes.common.idempotency import idempotency_key, replayed
from slimjobs.http.routes.declaration import ENQUEUE, JSON_TYPE, ResponseSpec, RouteGroup
from slimjobs.http.routes.parameters import KEY, RouteArguments, switch
from slimjobs.http.routes.runs.action_forms import (
    DRY_RUN,
    FILTERED,
    MIXED_GROUPS,
    ONLY_INTERNAL,
    CountJson,
    check_request,
    dry_run_json,
    narrowed,
    required_filter,
    selection_time,
)
from slimjobs.http.routes.runs.history import (
    CALLER,
    RUN_FILTERS,
    START_HEADERS,
    check_filters,
)
from slimjobs.http.routes.runs.history_lists import start_headers
from slimjobs.http.routes.runs.retry_requests import (
    INCLUDE_UNKNOWN,
    MAX_SELECTIONS,
    explained,
    failed_items,
    replay_or_refuse,
    send_retry,
    with_members,
)
from slimjobs.http.routes.triggers.trigger_bodies import MAX_BATCH
from slimjobs.http.routes.triggers.triggers import QUEUE_TIMEOUT_SECONDS
from slimjobs.projections.history import views
from slimjobs.projections.runs.follow_ups import names_parent
from slimjobs.projections.state import caller_bytes
from slimjobs.projections.work.failed_runs import ONCE_LEVEL
from slimjobs.projections.work.objections import Objection, ObjectionKind
lazy from slimjobs.core.decide.runs.retry_check import RetryIntent, check_retry
lazy from slimjobs.http.routes.runs.retry_objections import find_objections

PAGE_RUNS: Final = 1000
MAX_NAMED_ITEMS: Final = 10

INCLUDE_RETRIED: Final = switch("includeRetried", "Repeat the work on purpose: leave out only cancelled runs.")
SKIP_CANCELLED: Final = switch("skipCancelled", "Leave out cancelled runs even if `id` names them.")

_COUNTED_APART: Final = (
    ObjectionKind.DONE,
    ObjectionKind.UNDER_WAY,
    ObjectionKind.OUTDATED,
    ObjectionKind.DISMISSED,
    ObjectionKind.MAY_HAVE_RUN,
    ObjectionKind.DUPLICATE,
)
"""In the order of the fields of `CountJson`."""

group: Final[RouteGroup] = RouteGroup("runs", right=Right.OPERATE, external_error=ONLY_INTERNAL)


class _Selection(NamedTuple):
    """The runs that a request takes."""

    found: views.HistoryResult[views.RetrySelection]
    listings: dict[RunId, Listing]
    left_out: Counter[ObjectionKind]
    """Besides those that the history has counted."""
    items: dict[RunId, ItemsToRetry]

    @property
    def skipped(self) -> tuple[int, ...]:
        """The counts of `CountJson` after the first."""
        counts = self.found.value.counts
        parts = (self.left_out[kind] for kind in _COUNTED_APART)
        return counts.retried + self.left_out.total(), counts.cancelled, *parts

    def counts(self, viewer: Rights) -> CountJson:
        counts = _counts(len(self.found.value.sources), self.skipped)
        items = [item for of_group in self.items.values() for item in of_group.requests]
        if not items:
            return counts
        visible = (run_id_text(item.retry_of) for item in items if item.retry_of and viewer.covers(item.job))
        return msgspec.structs.replace(counts, items=len(items), first_items=tuple(islice(visible, MAX_NAMED_ITEMS)))


def _counts(retried: int, skipped: tuple[int, ...]) -> CountJson:
    values = (*skipped[:2], *(each or msgspec.UNSET for each in skipped[2:]))
    by_name = dict(zip(CountJson.__struct_fields__[1:], values, strict=False))
    return msgspec.structs.replace(CountJson(retried), **by_name)


@group.add(
    "POST /runs/retry",
    "retryRuns",
    "Retry the ended runs that match a filter, all or none",
    ResponseSpec(
        200,
        "The number of runs that were retried, and of those that were left out.",
        {JSON_TYPE: (CountJson, CountJson(3, 2, 0))},
        ("Idempotent-Replayed", *START_HEADERS),
    ),
    refusals=(*ENQUEUE, errors.Changed, 503),
    parameters=(*RUN_FILTERS, INCLUDE_RETRIED, INCLUDE_UNKNOWN, SKIP_CANCELLED, DRY_RUN, WITH_VERSION, IF_SEEN, KEY),
    description=f"{FILTERED} {MIXED_GROUPS} It takes only failures, unless `status`, `day` or `id` is given. "
    "It leaves out those that `POST /runs/{id}/retry` would refuse, and starts one run for several failures of the "
    "same work. It leaves out a follow-up that the retry of its parent will start. "
    "It leaves out dismissed runs unless `id` names them, and cancelled runs unless `id` or "
    "`reason=Cancelled` does. "
    "With `day`, it also leaves out successes that have a retry, unless `includeRetried=true`. "
    f"At most {MAX_BATCH} runs. The `pointer` of an error begins with the id of its run.",
)
async def retry_runs(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    check_request(arguments, arguments[KEY])
    if (refusal := await check_filters(api, context, arguments, arguments[CALLER], stale=False)) is not None:
        return refusal
    requested, include_retried = required_filter(arguments), arguments[INCLUDE_RETRIED]
    intent = RetryIntent(
        bool(requested.ids), arguments[INCLUDE_UNKNOWN], include_retried, own_time=requested.day is not None
    )
    skips = views.RetrySkips(
        retried=not include_retried,
        cancelled=requested.reason != CANCELLED and (arguments[SKIP_CANCELLED] or not requested.ids),
        by_group=True,
        done_items=not include_retried,
        # A retry has the day of its original. Without this, each repetition of a day would double its runs.
        repeated_successes=requested.day is not None and not include_retried,
    )
    # A switch enters the digest only if it is set, so other keys keep their digest of release 0.2.0.dev0.
    switches = [each.name for each in (INCLUDE_RETRIED, INCLUDE_UNKNOWN, SKIP_CANCELLED) if arguments[each]]
    content = (_for_digest(requested), *switches) if switches else _for_digest(requested)
    key = None if arguments[DRY_RUN] else idempotency_key(arguments[KEY], "/runs/retry", context, content)
    async with acquire_slot(api.long_batches[True], QUEUE_TIMEOUT_SECONDS) as acquired:
        if not acquired:
            busy = errors.Unavailable("other large batches are ahead of it", kind=errors.UnavailableKind.BUSY)
            return refusal_response(busy, context.path)
        at = await selection_time(api, arguments)
        bounded = requested if at is None else msgspec.structs.replace(requested, ended_by=at)
        select = partial(_select, api, context, bounded, skips, intent, arguments[IF_SEEN])
        if arguments[DRY_RUN]:
            selection = await select()
            counts = dry_run_json(selection.counts(context.rights), arguments, at)
            return json_response(200, counts, selection.found.index, start_headers(selection.found.start))
        reply, counts, start = await _select_and_retry(api, context, select, skips, intent, key)
        for _ in range(MAX_SELECTIONS - 1):
            if errors.is_selection_outdated(reply.value):
                reply, counts, start = await _select_and_retry(api, context, select, skips, intent, key)
    if not isinstance(reply.value, RunsAccepted):
        return _none_retried(api, context, explained(reply, context), counts.count)
    if reply.value.replayed:
        first_counts = _counts(len(reply.value.runs), reply.value.skipped)
        return json_response(200, first_counts, reply.index, replayed(True) + start_headers(start))
    return json_response(200, counts, reply.index, start_headers(start))


def _none_retried(api: ApiContext, context: RequestContext, reply: Reply, selected: int) -> HttpResponse:
    """The refusal of a bulk retry. If single runs are its cause, it says how many, and that none was retried."""
    refusal = reply.value
    response = api.refusal(reply, context)
    if not isinstance(refusal, errors.Invalid | errors.Forbidden):
        return response
    refused = {each.pointer.split("/")[1] for each in refusal.problems if each.pointer}
    if not refused:
        return response
    at_least = "" if all(each.pointer for each in refusal.problems) else "at least "  # the list of errors is cut
    share = (
        f"{at_least}{len(refused):,} of {selected:,} {plural(selected, 'run')} {plural(len(refused), 'was', 'were')}"
    )
    cause = refusal.problems[0].detail if isinstance(refusal, errors.Invalid) else refusal.detail
    return with_members(response, {"detail": f"No run was retried, because {share} refused. The first: {cause}"})


def _for_digest(where: views.RunFilter) -> msgspec.Raw:
    """The filter as it enters the digest of an idempotency key.

    Fields that release 0.2.0.dev0 lacks are left out if they are unused, so that its keys stay valid. A struct
    cannot do that, since the header of its encoding depends on how many fields it declares.
    """
    names, fields = where.__struct_fields__, msgspec.structs.asdict(where)
    for name in names[names.index("strict_from") + 1 :]:
        if fields[name] is None:
            del fields[name]
    return msgspec.Raw(encode(fields))


async def _select_and_retry(
    api: ApiContext,
    context: RequestContext,
    select: Callable[[], Awaitable[_Selection]],
    skips: views.RetrySkips,
    intent: RetryIntent,
    key: IdempotencyKey | None,
) -> tuple[Reply, CountJson, views.HistoryStart]:
    """Retry the runs that match now. Also returns which periods the history lacks. Raises `HistoryError`."""
    try:
        selection = await select()
        found = selection.found
        counts = selection.counts(context.rights)
        if key is not None:
            skipped = selection.skipped if api.service.event_level >= ONCE_LEVEL else selection.skipped[:2]
            key = msgspec.structs.replace(key, skipped=skipped)
        elif not found.value.sources:
            return Reply(Index(found.index), RunsAccepted(())), counts, found.start
        reply = await send_retry(
            api, context, found, skips, key, selection.listings, own_time=intent.own_time, items=selection.items
        )
        return reply, counts, found.start
    except HistoryTooLarge as error:
        if key is None:
            raise
        reply = await replay_or_refuse(api, context, key, errors.Invalid((errors.FieldError("", str(error)),)))
        return reply, CountJson(0), views.HistoryStart()


async def _select(
    api: ApiContext,
    context: RequestContext,
    requested: views.RunFilter,
    skips: views.RetrySkips,
    intent: RetryIntent,
    seen: Seen | None,
) -> _Selection:
    """The ended runs to retry, if there is memory for them all. Raises `HistoryError`."""
    matches = await _read_matches(api, context, requested, skips)
    sources: list[views.RetrySource] = []
    found = views.HistoryResult(views.RetrySelection(sources, matches.value.counts), matches.start, matches.index)
    selection = _Selection(found, {}, Counter(), {})
    max_bytes = api.settings.max_batch_bytes
    works: set[bytes] = set()
    size = 0
    while matches.value.seqs:
        page = await _read_page(api, context, matches)
        findings = await find_objections(api, context, page, matches.index, intent)
        for source in reversed(page):
            work = findings.works.get(source.id)
            duplicate = [Objection(ObjectionKind.DUPLICATE)] if work in works else []
            if (objection := check_retry(findings.objections[source.id] + duplicate, intent)) is not None:
                selection.left_out[objection.kind] += 1
                continue
            sources.append(findings.with_work(source))
            size += caller_bytes(source.overrides, source.path)
            if work is not None:
                works.add(work)
            if source.id in findings.listings:
                selection.listings[source.id] = findings.listings[source.id]
        if len(sources) > MAX_BATCH:
            raise HistoryTooLarge(f"More than {MAX_BATCH} runs match; nothing was done. Narrow the filter.")
        if size > max_bytes and len(sources) > 1:
            raise too_many_bytes("overrides and paths of the matching runs", max_bytes)
    sources.reverse()
    await _leave_out_repeated(api, context, selection, skips)
    check_count(seen, len(sources))
    selection.items.update(await failed_items(api, context, sources, skips))
    return selection


async def _leave_out_repeated(
    api: ApiContext, context: RequestContext, selection: _Selection, skips: views.RetrySkips
) -> None:
    """Removes the runs whose work another of the selected runs will do."""
    sources = selection.found.value.sources
    if not any(each.is_group or each.is_item or names_parent(each.overrides) for each in sources):
        return
    taken = [each.id for each in sources]
    repeated = await api.service.history.read(
        lambda history: history.repeated_anyway(taken, skips), viewer=context.rights, read_index=selection.found.index
    )
    sources[:] = (each for each in sources if each.id not in repeated)
    selection.left_out[ObjectionKind.DUPLICATE] += len(repeated)


async def _read_matches(
    api: ApiContext, context: RequestContext, requested: views.RunFilter, skips: views.RetrySkips
) -> views.HistoryResult[views.RetryMatches]:
    wants_any_end = requested.statuses or requested.ids or requested.day is not None
    where = narrowed(requested, ENDED if wants_any_end else (views.HistoryStatus.FAILED,))
    if where is None:
        nothing = views.RetryMatches(array("q"), views.RetryCounts())
        return views.HistoryResult(nothing, views.HistoryStart(), api.newest_index)

    def read(history: HistoryQueries) -> views.HistoryResult[views.RetryMatches]:
        if where.parameters:
            history.check_parameters(where)
        return history.retry_matches(where, skips)

    return await api.read_history(context, read)


async def _read_page(
    api: ApiContext, context: RequestContext, matches: views.HistoryResult[views.RetryMatches]
) -> list[views.RetrySource]:
    """Reads the newest of the matches, and removes them from it."""
    seqs = matches.value.seqs
    last = seqs[-PAGE_RUNS:].tolist()
    page, count = await api.service.history.read(
        lambda history: history.last_retry_sources(last, api.settings.max_batch_bytes),
        viewer=context.rights,
        read_index=matches.index,
    )
    del seqs[-count:]
    return page
