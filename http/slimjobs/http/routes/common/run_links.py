"""Adds the link to the log store to a run."""

from __future__ import annotations

from typing import Final

import msgspec

from slimjobs.core.node.history.rendering import HistoryRunDetailJson
from slimjobs.eventlog.events.roles import Rights
from slimjobs.eventlog.events.runs import parse_run_id
from slimjobs.eventlog.utc import HOUR_MS
from slimjobs.http.context import ApiContext
from slimjobs.http.rendering import RunJson

RANGE_STEP_MS: Final = HOUR_MS
"""The link of an unfinished run covers one to two such steps of the future. Within a step, the run keeps its ETag."""


def with_logs_url[Run: (RunJson, HistoryRunDetailJson)](api: ApiContext, shown: Run, viewer: Rights) -> Run:
    """The run with its `LogsUrl`, if it had an attempt. External callers do not learn where the log store is."""
    template = api.settings.logs_url
    if template is None or not viewer.has_role or not shown.attempts or (run := parse_run_id(shown.id)) is None:
        return shown
    until = shown.finish_timestamp
    if until < 0:
        until = (api.service.wall_ms // RANGE_STEP_MS + 2) * RANGE_STEP_MS
    since = max(shown.start_timestamp, shown.in_queue_timestamp)
    return msgspec.structs.replace(shown, logs_url=template.for_run(shown.job, run, since, until))
