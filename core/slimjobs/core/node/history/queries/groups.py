"""The queries about the items of a group.

Groups can exist before a store is migrated, so the id of an item's group cannot have a column of its own. Items have no
schedule, so the indexed column `schedule` holds that id, as text (see `StoredRun.origin`). The ids of schedules are
blobs, which never equal a text.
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
    """The progress of a group: as recorded if it has ended, or else counted from its items in the history.

    `in_state` is the progress in the node's state, which may be ahead of what is committed. So it is used only if the
    history has lost outcomes of items, to a gap or to trimming.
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
    """Remove the group's id from each row whose group the caller may not see, or the history no longer has."""
    if scope.viewer.is_admin or not (groups := {row.group for row in rows if row.group is not None}):
        return rows
    hidden = groups - {each.id for each in tables.runs(groups) if scope.includes_run(each)}
    return [replace(row, group=None) if row.group in hidden else row for row in rows]
