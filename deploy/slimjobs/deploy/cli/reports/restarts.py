"""Finds the periods that a restore or a recovery has lost. They are no gaps, since the log goes on from what was left.

    3 July 03:00   the last event before the nightly backup
    5 July         the job fails, and then the disk is lost
    6 July 09:00   the backup is restored

The *lost period* is 3 July 03:00 to 6 July 09:00. A backup of only the schedules has no history. If a new cluster has
restored one, all time before that cluster's first start is lost.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import NamedTuple

from slimjobs.client import ClientError
from slimjobs.core.work.schedule_past import RESTORE_MS
from slimjobs.deploy.cli.printing.tables import local_time
from slimjobs.deploy.cli.sources.history_source import HistorySource
from slimjobs.deploy.cli.sources.restart import Restart
lazy from slimjobs.core.node.backups.document import SLIMFAAS


class LostPeriod(NamedTuple):
    first: int
    """Just after the last event that was left; 0 if there is none."""
    last: int
    """The exclusive end."""
    recovered_at: int
    may_be_import: bool = False
    """The caller may not see what was restored. It may have been only schedules, such as those of SlimFaas."""

    def overlaps(self, first: int, last: int) -> bool:
        return max(first, self.first) < min(last, self.last)

    def fails_request(self, since: int | None, last: int) -> bool:
        """Whether a due schedule makes this request fail. As with a gap, only its end counts if it has no start."""
        return self.overlaps(last - 1 if since is None else since, last)

    def describe(self) -> str:
        if self.first:
            period = f"from {local_time(self.first, dated=True)} until then"
        else:
            period = f"before {local_time(self.last, dated=True)}"
        when = local_time(self.recovered_at, dated=True)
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


def first_founding(restarts: Sequence[Restart]) -> Restart | None:
    """The service's first start, if `restarts` reach back that far. Each later founding is a recovery."""
    return next((each for each in restarts if each.is_founding), None)


def lost_periods(
    restarts: Sequence[Restart],
    first_start: Restart | None,
    period: tuple[int, int],
    last_event_before: Callable[[int], int],
) -> list[LostPeriod]:
    """The lost periods that overlap `period`, oldest first. `last_event_before` returns 0 if there is no event."""
    recoveries = {each.at for each in restarts if each is not first_start and each.may_be_recovery}
    lost = []
    if first_start is not None:
        restored_at = _restore_of_former_cluster(restarts)
        if restored_at is not None:
            lost.append(LostPeriod(0, first_start.at, restored_at))
    previous = 0
    for at in sorted(recoveries):
        if at > period[0]:
            last_event = max(previous, last_event_before(at))
            lost.append(LostPeriod(last_event + 1 if last_event else 0, at, at))
        previous = at
    return [each for each in lost if each.overlaps(*period)]


def _restore_of_former_cluster(restarts: Sequence[Restart]) -> int | None:
    """When the schedules of a cluster were first restored whose history this service lacks.

    The service's own backup replaces no history, and neither does one that SlimFaas has written.
    """
    own = {each.cluster for each in restarts if each.is_founding}
    foreign = [each for each in restarts if each.cluster not in own]
    if not foreign:
        return None
    return next((each.at for each in foreign if each.cluster != SLIMFAAS), None)


def _start_of_history(source: HistorySource) -> int:
    """0 if the history reaches back to the first start, or if nothing has been read yet."""
    return max((last for first, last in source.missing_periods() if not first), default=0)
