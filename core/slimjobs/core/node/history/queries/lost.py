"""Reads the periods that a restore or a recovery has lost (see `restarts`). Every query does, so it uses indexes."""

from __future__ import annotations

from slimjobs.core.node.history.restarts import Restart, first_founding, lost_periods
from slimjobs.core.node.history.store.schema import IS_RESTART
from slimjobs.core.node.history.store.tables import Tables
from slimjobs.eventlog.events.cluster import ClusterFounded
from slimjobs.eventlog.events.schedules import BackupRestored
from slimjobs.projections.history.gaps import gaps_of
from slimjobs.projections.history.rows import StoredChange
from slimjobs.projections.history.views import HistoryStart, Period


def find_lost_periods(tables: Tables, start: HistoryStart, now: int) -> tuple[Period, ...]:
    """A period begins after the last change or end of a run. So it may begin earlier than the log would show."""
    begins_at = next((gap.to_ms for gap in gaps_of(start) if not gap.from_ms), 0)
    select = f"SELECT body FROM changes WHERE {IS_RESTART} AND at >= ?"
    restarts = []
    positions: dict[int, int] = {}
    for change in sorted(tables.bodies(StoredChange, select, (begins_at,)), key=lambda each: each.seq):
        positions.setdefault(change.at, change.seq)
        match change.after:
            case ClusterFounded(cluster=cluster):
                restarts.append(Restart(change.at, is_founding=True, cluster=cluster))
            case BackupRestored(cluster=cluster, is_full=is_full):
                restarts.append(Restart(change.at, is_founding=False, cluster=cluster, is_full=is_full))

    def last_event_before(at: int) -> int:
        last_change = "SELECT at FROM changes WHERE seq < ? AND at < ? ORDER BY seq DESC LIMIT 1"
        last_end = "SELECT max(ended_at) FROM runs WHERE ended_at < ?"
        return max(tables.number(last_change, (positions[at], at)), tables.number(last_end, (at,)), begins_at - 1, 0)

    first_start = None if begins_at else first_founding(restarts)
    return tuple((each.first, each.last) for each in lost_periods(restarts, first_start, (0, now), last_event_before))
