"""All routes, and which of them a request's path belongs to."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

from slimjobs.http.routes.log import archives, backup, events, log_index
from slimjobs.http.routes.missing import missing
from slimjobs.http.routes.queues import pools, queues, single_dismissals
from slimjobs.http.routes.runs import (
    history,
    job_overview,
    output,
    output_search,
    overview,
    retry_by_filter,
    retry_by_id,
    run_actions,
    runs,
    status,
)
from slimjobs.http.routes.schedules import addition, schedule_preview, schedule_search, schedules
from slimjobs.http.routes.service import attention, cluster, dashboard, identity, node, slimfaas_status
from slimjobs.http.routes.triggers import hooks, triggers

ROUTES: Final = tuple(
    route
    for module in (
        triggers,
        hooks,
        runs,
        status,
        output,
        attention,
        missing,
        slimfaas_status,
        retry_by_id,
        run_actions,
        queues,
        pools,
        single_dismissals,
        addition,
        schedules,
        schedule_search,
        schedule_preview,
        history,
        output_search,
        overview,
        job_overview,
        events,
        log_index,
        archives,
        cluster,
        backup,
        node,
        identity,
        dashboard,
    )
    for route in module.group.routes
) + tuple(
    output.history_group.routes
    + queues.dismissal_group.routes
    + retry_by_filter.group.routes
    + run_actions.bulk_group.routes
)

TAGS: Final[Mapping[str, str]] = {
    "runs": "Each trigger of a job creates a run.",
    "queues": "Pauses, limits, dismissals and pools. Changing a queue needs `operate`, and a pool `admin`.",
    "schedules": "Schedules trigger jobs automatically.",
    "history": "Past and present runs and changes, for as long as the log is kept.",
    "events": "Everything that happened, in log order.",
    "archives": "What `slimjobs archive` reads and reports with the right `backup`. Only `admin` forgets an archive.",
    "cluster": "The nodes of the cluster. They need the right `admin`, and the full backup `backup`.",
    "node": "The node that handles the request.",
    "methods": "The methods of each path.",
}

UNMATCHED: Final = "(none)"
"""Stands for all paths that match no route."""

_PATHS: Final = sorted({route.path for route in ROUTES}, key=lambda path: path.count("{"))
_PATH: Final = re.compile("|".join(f"({re.sub(r'{.*?}', '[^/]+', path)})/?" for path in _PATHS))


def route_of(method: str, path: str) -> str:
    """The document's path for a request. The number of results is bounded, whatever clients send."""
    if method == "POST" and path.startswith(("/job/", "/dry-run/")):  # the path after the name belongs to the caller
        _, root, rest = path.split("/", 2)
        return f"/{root}/{{name}}/{{id}}" if 0 <= rest.find("/") < len(rest) - 1 else f"/{root}/{{name}}"
    found = _PATH.fullmatch(path)
    return UNMATCHED if found is None or found.lastindex is None else _PATHS[found.lastindex - 1]
