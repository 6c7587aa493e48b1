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

from slimjobs.eventlog.events.schedules import SLIMFAAS


class Restart(NamedTuple):
    """The founding of a cluster, or the restore of a backup. `cluster recover --from` does both at the same time."""

    at: int
    is_founding: bool
    cluster: str | None
    """The founded cluster, or the one that wrote the backup. None if the caller may see only restores, without it."""
    is_full: bool = False
    """The whole state was restored. After a file copy, no founding comes with that."""

    @property
    def may_be_recovery(self) -> bool:
        return self.is_founding or self.is_full or self.cluster is None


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
