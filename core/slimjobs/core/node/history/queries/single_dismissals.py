"""Finds the dismissals of one run or one schedule that cover failures (see the table `dismissed` in `links`).

Say a schedule's run A fails, and a reload gives the schedule a new id. Its dismissal under that id covers A, and no
run that fails afterwards. The dismissal of a run covers the runs that its event names.
"""

from __future__ import annotations

from collections.abc import Iterable

from slimjobs.core.node.history.queries.conditions import Scope, add_action, visible
from slimjobs.core.node.history.queries.schedule_edits import OWN, own_forms
from slimjobs.core.node.history.store.tables import EACH, Tables, json_array
from slimjobs.eventlog.events.runs import RunId
from slimjobs.projections.history.rows import StoredChange
from slimjobs.projections.history.views import ChangeTopic


def first_single_dismissals(tables: Tables, scope: Scope, failures: Iterable[int]) -> dict[int, int]:
    """By the `seq` of each of these failed runs that has one, the `seq` of the first that the caller may see."""
    if not tables.number("SELECT EXISTS (SELECT 1 FROM dismissed)", ()):
        return {}
    seen = visible(scope)
    is_visible = f"EXISTS (SELECT 1 FROM changes WHERE seq = dismissed.seq AND job = own_run.job AND {seen.sql})"
    select = f"""SELECT failure, min(dismissal) AS dismissal FROM (
        SELECT own_run.seq AS failure, dismissed.seq AS dismissal
        FROM runs AS own_run NOT INDEXED CROSS JOIN dismissed INDEXED BY dismissed_by_id ON dismissed.id = own_run.id
        WHERE own_run.seq IN {EACH} AND {is_visible}
        UNION ALL
        SELECT own.seq, dismissed.seq FROM {OWN} CROSS JOIN dismissed INDEXED BY dismissed_by_id
        WHERE own.seq IN {EACH} AND dismissed.id IN ({own_forms()}) AND dismissed.seq > own.seq
        AND {is_visible} AND failure_seq(own_run.body) < dismissed.seq
    ) GROUP BY failure"""
    parameters = (json_array(failures), *seen.parameters) * 2
    return dict(tables.tuples(tuple[int, int], "failure, dismissal", select, parameters))


def first_run_dismissal(tables: Tables, scope: Scope, run: RunId) -> StoredChange | None:
    """The first that the caller may see of the dismissals of a run that cover this one."""
    where = visible(scope)
    where.add("seq IN (SELECT seq FROM dismissed INDEXED BY dismissed_by_id WHERE id = ?)", run)
    add_action(where, ChangeTopic.QUEUE, "RunDismissed")
    select = f"SELECT body FROM changes WHERE {where.sql} ORDER BY seq LIMIT 1"
    return next(iter(tables.bodies(StoredChange, select, where.parameters)), None)
