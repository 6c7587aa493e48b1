"""The table of queries. A row says everything that a node needs to route, check and serve one type of query."""

from __future__ import annotations

import operator
from collections.abc import Callable, Iterable
from functools import reduce
from inspect import isgeneratorfunction
from typing import TYPE_CHECKING, Any, Final

import msgspec

from slimjobs.core.decide import validation
from slimjobs.core.decide.errors import Refusal
from slimjobs.core.machine.attention.listing import show_attention
from slimjobs.core.machine.attention.missing_work import count_missing
from slimjobs.core.machine.requests import queries, reads
from slimjobs.core.machine.stepping import Steps
from slimjobs.projections import views
from slimjobs.projections.metrics.gauges import Gauges, of_covered_jobs, with_missing_times
from slimjobs.projections.schedules.backups import BackupView, backup_view

MAX_WAIT_SECONDS: Final = 60.0


class QueryContext(reads.ReadContext, frozen=True, kw_only=True):
    """Adds the views that do not follow from the state alone."""

    node: str
    kept_since: int
    """The retention keeps the runs that ended since then (Unix ms)."""
    count_faults: Callable[[], Steps[int]]
    cluster: Callable[[], queries.ClusterView]
    dry_run: Callable[[queries.CheckTrigger], views.DryRun | Refusal]
    """Only the leader may call it, so its query is never sent as a stale one."""


class QuerySpec[Q: queries.Query](msgspec.Struct, frozen=True):
    """One row. No field has a default, so none can be forgotten."""

    query: type[Q]
    view: type[queries.View]
    read: Callable[[Q, QueryContext], queries.View | Refusal | Steps[queries.View | Refusal]]
    """Checks the query's `rights`, unless it is `Privileged`. Must not change the state.

    The node runs a generator function outside the machine's calls, with other work between its steps.
    """
    validate: Callable[[Q], str] | None
    """What is wrong with the form of a forwarded query. None: only its types are checked."""
    is_local: bool
    """A follower serves it from its own state, after a ReadIndex request. Any other is forwarded unless it is stale."""


def _validate_show_run(query: queries.ShowRun) -> str:
    too_long = "" if 0 <= query.wait_seconds <= MAX_WAIT_SECONDS else f"a query that waits for {query.wait_seconds} s"
    return validation.validate_run_id(query.job, query.run) or too_long


def _validate_dry_run(query: queries.CheckTrigger) -> str:
    if len(query.trigger.runs) != 1:
        return "a dry run of other than one run"
    return validation.validate_trigger(query.trigger)


def _show_attention(query: queries.ShowAttention, ctx: QueryContext) -> Steps[queries.AttentionList]:
    return (yield from show_attention(query, ctx, ctx.node, ctx.kept_since))


def _show_gauges(query: queries.ShowGauges, ctx: QueryContext) -> Steps[Gauges]:
    """The counters are read in the first step, so that they belong to the index of the response."""
    gauges = yield from reads.show_gauges(query, ctx)
    yield from ctx.budget.spend(len(ctx.state.schedules.by_id) + len(ctx.state.queues))
    faults = yield from ctx.count_faults()
    missing, skipped = yield from count_missing(ctx.state, ctx.budget)
    gauges = with_missing_times(gauges, ctx.state, query.rights, missing)
    return msgspec.structs.replace(of_covered_jobs(gauges, query.rights), faults=faults + skipped)


def _by_type(rows: Iterable[QuerySpec[Any]]) -> dict[type, QuerySpec[Any]]:
    return {row.query: row for row in rows}


_ROWS: Final = (
    QuerySpec(
        queries.ListRuns,
        views.RunPage,
        read=reads.list_runs,
        validate=None,
        is_local=True,
    ),
    QuerySpec(
        queries.ShowRun,
        views.RunDetail,
        read=reads.show_run,
        validate=_validate_show_run,
        is_local=False,
    ),
    QuerySpec(
        queries.CheckTrigger,
        views.DryRun,
        read=lambda query, ctx: ctx.dry_run(query),
        validate=_validate_dry_run,
        is_local=False,
    ),
    QuerySpec(
        queries.ListSchedules,
        views.ScheduleList,
        read=reads.list_schedules,
        validate=None,
        is_local=True,  # the view shares the state's objects, and would be many MiB as a message
    ),
    QuerySpec(
        queries.SearchSchedules,
        views.SchedulePage,
        read=reads.search_schedules,
        validate=None,
        is_local=True,
    ),
    QuerySpec(
        queries.PreviewEdit,
        views.EditEffect,
        read=reads.preview_edit,
        validate=None,
        is_local=True,
    ),
    QuerySpec(
        queries.ListFires,
        views.FireList,
        read=reads.list_fires,
        validate=lambda query: validation.validate_schedule_id(query.job, query.schedule),
        is_local=False,
    ),
    QuerySpec(
        queries.ShowStatus,
        views.Status,
        read=reads.show_status,
        validate=None,
        is_local=True,
    ),
    QuerySpec(
        queries.ShowAttention,
        queries.AttentionList,
        read=_show_attention,
        validate=None,
        is_local=True,
    ),
    QuerySpec(
        queries.ShowBackup,
        BackupView,
        read=lambda _, ctx: backup_view(ctx.state),
        validate=None,
        is_local=True,
    ),
    QuerySpec(
        queries.ShowGauges,
        Gauges,
        read=_show_gauges,
        validate=None,
        is_local=True,
    ),
    QuerySpec(
        queries.ShowCluster,
        queries.ClusterView,
        read=lambda _, ctx: ctx.cluster(),
        validate=None,
        is_local=False,
    ),
)
QUERIES: Final = _by_type(_ROWS)
READ_IN_STEPS: Final = frozenset(row.query for row in QUERIES.values() if isgeneratorfunction(row.read))

# A decoder needs the union of all subclasses. A type checker cannot compute it, and gets the base class.
if TYPE_CHECKING:
    AnyQuery = queries.Query
else:
    AnyQuery = reduce(operator.or_, QUERIES)
