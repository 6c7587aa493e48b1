"""What the state remembers of a recent outage. `outage_folds` derives it from the times that were skipped."""

from __future__ import annotations

from typing import Final

import msgspec

from slimjobs.eventlog.events.levels import added
from slimjobs.eventlog.utc import DAY_MS

OUTAGES_LEVEL: Final = 10

MAX_SHORT_MS: Final = 15 * 60_000
"""An outage that is no longer than this gets no notice. An upgrade or a reboot takes less."""

LISTED_MS: Final = DAY_MS


@added(OUTAGES_LEVEL)
class Outage(msgspec.Struct, array_like=True):
    """Times are Unix ms."""

    since: int
    """The first skipped time. The service may have gone down earlier."""
    until: int
    """When the service was back."""
    last_fired: int
    """The latest time that any schedule had fired before. The service was up then."""
    last_skipped: int = 0
    skipped: dict[str, tuple[int, int]] = {}
    """For each job, how many of its times were skipped, and how many of those the leader makes up."""
    of_other_jobs: int = 0
    """The skipped times of the jobs for which `skipped` has no room."""
    zones: tuple[str, ...] = ()
    """The time zones of the skipped schedules."""
    awaits_message: bool = False
    """Whether webhooks with `Faults` have yet to hear of it."""

    @property
    def key(self) -> str:
        """Identifies its entry in a message."""
        return f"Outage/{self.until}"

    @property
    def is_worth_notice(self) -> bool:
        return bool(self.skipped) and self.until - self.since > MAX_SHORT_MS

    def is_recent(self, now_ms: int) -> bool:
        return now_ms - self.until < LISTED_MS
