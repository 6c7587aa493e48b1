"""Reads what a message takes from the history, since the log's state does not have it: outputs, deeper causes, and
for whom earlier runs have failed.

A group has no output, so its message shows that of a failed item. Likewise, if a run has timed out after an attempt
had failed, the message shows the error of that attempt.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

import msgspec

from slimjobs.core.configuration.fields.webhooks import FaultScope
from slimjobs.core.node.history.api import HistoryQueries
from slimjobs.core.node.notifications.parameter_text import values_text
from slimjobs.eventlog.events.faults import FaultMessageQueued
from slimjobs.eventlog.events.roles import Grant, Rights, Role
from slimjobs.eventlog.events.runs import ITEMS_FAILED, RunId, parse_run_id
from slimjobs.projections.history.views import RunExtras, RunFilter
from slimjobs.projections.notifications.parameters import values_that_fit
from slimjobs.projections.notifications.tables import Notification, RunEnding


class Evidence(NamedTuple):
    """The keys are the ids of the runs that the message names."""

    outputs: Mapping[RunId, bytes] = {}
    causes: Mapping[RunId, str] = {}
    """The item or the earlier attempt that has failed, in words. The output is then that one's."""
    parameters: Mapping[str, Mapping[str, str | None]] = {}
    """The `Shown` ones of each of a fault's `failed_runs`."""


def needs_history(notification: Notification) -> bool:
    return (
        bool(notification.attempts_with_output)
        or any(_with_deeper_cause(notification))
        or any(_listed_runs(notification))
    )


def viewer_for(notification: Notification, faults: FaultScope) -> Rights:
    """The rights of a webhook: it reads the message's own jobs, those of its `Faults`, and only `Shown` parameters."""
    own = [notification.job]
    if isinstance(notification.details, FaultMessageQueued):
        own = [each.job for each in notification.details.faults]
        own += (each.job for each in notification.details.failed_runs)
    return Rights(
        is_admin=False, grant=Grant(Role.READ, "", (*faults, *filter(None, own)) if isinstance(faults, tuple) else ())
    )


def read_evidence(notification: Notification, queries: HistoryQueries) -> Evidence:
    """As far as the history has it. `queries` must be limited to `viewer_for`."""
    sources = {run: (run, attempt) for run, attempt in notification.attempts_with_output.items()}
    causes = {}
    for run in _with_deeper_cause(notification):
        row = _row(queries, run)
        source = parse_run_id(row.get("ErrorRun", ""))
        if source is None:
            continue
        causes[run] = row["CauseDetail"] if source == run else _item_text(_row(queries, source))
        if run in sources:
            sources[run] = source, row["ErrorAttempt"]
    kept = {run: queries.output(*source).value for run, source in sources.items()}
    outputs = {run: each.output for run, each in kept.items() if each is not None and not each.error}
    parameters = {run: _shown(_row(queries, parse_run_id(run))) for run in _listed_runs(notification)}
    return Evidence(outputs, causes, parameters)


def _listed_runs(notification: Notification) -> Iterator[str]:
    if isinstance(notification.details, FaultMessageQueued):
        for fault in notification.details.faults:
            yield from fault.failed_runs


def _shown(row: Mapping[str, Any]) -> dict[str, str | None]:
    """The history has None for a hidden value, and a message for one that is too long."""
    return values_that_fit({name: value for name, value in row.get("Parameters", {}).items() if value is not None})


def _with_deeper_cause(notification: Notification) -> Iterator[RunId]:
    def may_have_one(reason: str, attempts: int) -> bool:
        return reason == ITEMS_FAILED or (reason == "DeadlineExceeded" and attempts > 0)

    details = notification.details
    if isinstance(details, RunEnding) and may_have_one(notification.reason, details.attempts):
        yield details.run
    if isinstance(details, FaultMessageQueued):
        yield from (each.run for each in details.failed_runs if may_have_one(each.reason, each.attempts))


def _row(queries: HistoryQueries, run: RunId | None) -> dict[str, Any]:
    """The run as in `GET /runs?tail`; empty if it is unknown."""
    rows = [] if run is None else queries.extended_runs(RunExtras(tail=0), RunFilter(ids=(run,)), 1).value
    return dict(msgspec.to_builtins(rows[0])) if rows else {}


def _item_text(item: Mapping[str, Any]) -> str:
    """Unlike the group's `CauseDetail`, this has no arguments: a message never does."""
    values = values_text(_shown(item))
    return f"the item {item['Job']}/{item['Id']}{values and f' for {values}'} failed ({item['Cause']})"
