"""Asks a source for the periods that a restore or a recovery has lost (see `core.node.history.restarts`)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from slimjobs.client import ClientError
from slimjobs.core.node.history.restarts import LostPeriod, first_founding, lost_periods
from slimjobs.core.work.schedule_past import RESTORE_MS
from slimjobs.deploy.cli.printing.tables import local_time
from slimjobs.deploy.cli.sources.history_source import HistorySource


def describe_lost(lost: LostPeriod) -> str:
    if lost.first:
        period = f"from {local_time(lost.first, dated=True)} until then"
    else:
        period = f"before {local_time(lost.last, dated=True)}"
    when = local_time(lost.recovered_at, dated=True)
    return f"the service was restored or recovered at {when}, so the events {period} may be lost"


class Restarts(NamedTuple):
    founded_at: int | None
    """The first start, if it was after the start of the period."""
    lost: Sequence[LostPeriod]
    """The lost periods that overlap the period."""
    failure: str = ""
    """A warning if the source could not be asked."""

    def founding_notes(self) -> list[str]:
        if not self.founded_at:
            return []
        return [f"the service first started at {local_time(self.founded_at, dated=True)}, and has no earlier history"]


def restarts_for(source: HistorySource, first: int, last: int) -> Restarts:
    """The restarts that affect this period, as far as the caller may see them."""
    try:
        return _restarts_for(source, first, last)
    except ClientError as error:  # a proxy may forbid one route of the history, and still allow the request's own
        question = "whether the service was restored or replaced in this period"
        return Restarts(None, [], f"could not check {question}: {error}")


def _restarts_for(source: HistorySource, first: int, last: int) -> Restarts:
    restarts = source.restarts(_start_of_history(source))
    history_start = _start_of_history(source)  # a service tells its start only with a response
    first_start = None if history_start else first_founding(restarts)
    of_unknown_kind = {each.at for each in restarts if each.cluster is None}

    def last_event_before(at: int) -> int:
        # A role cannot see what kind of backup was restored. Right after the first start, it was one of schedules.
        is_new_cluster = at in of_unknown_kind and not source.last_event_before(at - RESTORE_MS)
        last_event = 0 if is_new_cluster else source.last_event_before(at)
        return max(last_event, history_start - 1)

    periods = lost_periods(restarts, first_start, (first, last), last_event_before)
    lost = [each._replace(may_be_import=each.recovered_at in of_unknown_kind) for each in periods]
    founded_at = first_start.at if first_start and first_start.at > first else None
    return Restarts(founded_at, lost)


def _start_of_history(source: HistorySource) -> int:
    """0 if the history reaches back to the first start, or if nothing has been read yet."""
    return max((last for first, last in source.missing_periods() if not first), default=0)
