"""The times at which a service began without all of its past: its first start, restores and recoveries.

They leave no gap in the history, since the log goes on from what was left.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from slimjobs.deploy.cli.printing.tables import local_time
from slimjobs.deploy.cli.sources.history_source import HistorySource


class Restarts(NamedTuple):
    founded_at: int | None
    """The first start, if it was after the start of the period."""
    restored_at: Sequence[int]
    """The restores and recoveries. One after the period counts too, since its backup may be older."""

    def notes(self, *, has_fixed_period: bool) -> Iterator[str]:
        if has_fixed_period and self.founded_at:
            yield f"the service first started at {local_time(self.founded_at, dated=True)}, and has no earlier history"
        for at in self.restored_at:
            when = local_time(at, dated=True)
            yield f"the service was restored or recovered at {when}, so earlier events may be lost"


def restarts_after(source: HistorySource, since: int) -> Restarts:
    """The restarts after this time that the caller may see. Each founding but the first is a recovery."""
    foundings, restores = source.foundings_and_restores(_start_of_history(source))
    founded_at = None
    if foundings and not _start_of_history(source):
        oldest, *foundings = foundings
        founded_at = oldest if oldest > since else None
    return Restarts(founded_at, sorted({at for at in (*foundings, *restores) if at > since}))


def _start_of_history(source: HistorySource) -> int:
    """0 if the history reaches back to the first start, or if nothing has been read yet."""
    return max((last for first, last in source.missing_periods() if not first), default=0)
