"""The queries about the items of a group.

Groups can exist before a store is migrated, so items cannot have a column of their own. They have no schedule, and use
its indexed column for the id of their group, as text (see `StoredRun.origin`). No schedule's id equals a text.
"""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from slimjobs.core.decide.commands import ItemRequest
from slimjobs.core.node.history.api import HistoryTooLarge
from slimjobs.core.node.history.conditions import Conditions, Scope
from slimjobs.core.node.history.schema import NOT_SUCCEEDED, STATUS_CODES
from slimjobs.core.node.history.tables import Tables
from slimjobs.eventlog.events.runs import RunId
from slimjobs.projections.history.rows import NO_TRIGGER, OUTCOME_UNKNOWN, StoredRun, StoredTrigger
from slimjobs.projections.history.views import HistoryStatus
from slimjobs.projections.runs.groups import final_progress
from slimjobs.projections.views import Progress

_ITEMS: Final = "runs AS item INDEXED BY runs_by_schedule WHERE schedule = hex({})"
_HAS_ITEMS: Final = f"EXISTS (SELECT 1 FROM {_ITEMS.format('runs.id')})"
_HAS_FAILED_ITEMS: Final = f"EXISTS (SELECT 1 FROM {_ITEMS.format('runs.id')} AND {NOT_SUCCEEDED})"
_FAILED_ITEMS: Final = f"{_ITEMS.format('?')} AND {NOT_SUCCEEDED}"

_PAGE_ROWS: Final = 200


def progress_of(tables: Tables, group: StoredRun, in_state: Progress | None) -> Progress:
    """The recorded progress of an ended group. That of another is counted from the items that the history has.

    `in_state` may be ahead of what is committed. So it is used only if a gap or trimming has taken outcomes of items.
    """
    if (recorded := final_progress(each.event for each in group.events)) is not None:
        return recorded
    values = STATUS_CODES[HistoryStatus.QUEUED], STATUS_CODES[HistoryStatus.SUCCEEDED], OUTCOME_UNKNOWN, group.id
    counts = "count(*), count(ended_at), total(status = ?), total(status = ?), total(reason = ?)"
    counted = tables.connection.execute(f"SELECT {counts} FROM {_ITEMS.format('?')}", values).fetchone()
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


def add_group_rules(where: Conditions, index: str, is_taken: str) -> None:
    """Leave out of a bulk retry the groups without failed items, and the items that their group's retry repeats."""
    taken_groups = f"SELECT hex(id) FROM runs {index} WHERE {where.sql} AND {is_taken} AND {_HAS_ITEMS}"
    where.add(f"(typeof(schedule) != 'text' OR schedule NOT IN ({taken_groups}))", *where.parameters)
    where.add(f"(NOT {_HAS_ITEMS} OR {_HAS_FAILED_ITEMS})")


def items_to_retry(tables: Tables, groups: list[RunId], max_bytes: int) -> dict[RunId, tuple[ItemRequest, ...]]:
    """See `HistoryQueries`."""
    select = f"SELECT sum(length(body)) FROM triggers WHERE seq IN (SELECT seq FROM {_FAILED_ITEMS})"
    if len(groups) > 1 and sum(tables.number(select, (each,)) for each in groups) > max_bytes:
        raise HistoryTooLarge(
            f"The overrides of the items of the matching groups have more than {max_bytes} bytes "
            "(SlimFaas__MaxBatchBytes); nothing was done. Narrow the filter."
        )
    return {group: _failed_items(tables, group) for group in groups}


def _failed_items(tables: Tables, group: RunId) -> tuple[ItemRequest, ...]:
    select, after, items = f"SELECT body FROM {_FAILED_ITEMS} AND seq > ? ORDER BY seq LIMIT ?", -1, []
    while rows := sorted(tables.bodies(StoredRun, select, (group, after, _PAGE_ROWS)), key=lambda row: row.seq):
        triggers = {each.seq: each for each in tables.at(StoredTrigger, "triggers", (row.seq for row in rows))}
        for row in rows:
            overrides = replace(triggers.get(row.seq, NO_TRIGGER).overrides, not_before=None)
            items.append(ItemRequest(row.job, overrides, retry_of=row.id))
        after = rows[-1].seq
    return tuple(items)
