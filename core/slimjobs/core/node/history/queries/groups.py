"""The queries about the items of a group.

Groups can exist before a store is migrated, so items cannot have a column of their own. They have no schedule, and use
its indexed column for the id of their group, as text (see `StoredRun.origin`). No schedule's id equals a text.
"""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from slimjobs.core.node.history.queries.conditions import Scope
from slimjobs.core.node.history.store.schema import STATUS_CODES
from slimjobs.core.node.history.store.tables import Tables
from slimjobs.projections.history.rows import OUTCOME_UNKNOWN, StoredRun
from slimjobs.projections.history.views import HistoryStatus
from slimjobs.projections.runs.groups import final_progress
from slimjobs.projections.views import Progress

ITEMS: Final = "runs AS item INDEXED BY runs_by_schedule WHERE schedule = hex({})"
"""SQL that follows FROM, for the last tries of the items of a group."""


def progress_of(tables: Tables, group: StoredRun, in_state: Progress | None) -> Progress:
    """The recorded progress of an ended group. That of another is counted from the items that the history has.

    `in_state` may be ahead of what is committed. So it is used only if a gap or trimming has taken outcomes of items.
    """
    if (recorded := final_progress(each.event for each in group.events)) is not None:
        return recorded
    values = STATUS_CODES[HistoryStatus.QUEUED], STATUS_CODES[HistoryStatus.SUCCEEDED], OUTCOME_UNKNOWN, group.id
    counts = "count(*), count(ended_at), total(status = ?), total(status = ?), total(reason = ?)"
    counted = tables.connection.execute(f"SELECT {counts} FROM {ITEMS.format('?')}", values).fetchone()
    total, ended, queued, succeeded, unknown = map(int, counted)
    if in_state is not None and (unknown or total != in_state.total):
        return in_state
    return Progress(total, queued, total - ended - queued, succeeded, ended - succeeded)


def without_hidden_groups(tables: Tables, scope: Scope, rows: list[StoredRun]) -> list[StoredRun]:
    """The rows without the ids of groups that the caller may not see, or that the history no longer has."""
    if scope.viewer.is_admin or not (groups := {row.group for row in rows if row.group is not None}):
        return rows
    hidden = groups - {each.id for each in tables.runs(groups) if scope.includes_run(each)}
    return [replace(row, group=None) if row.group in hidden else row for row in rows]
