"""What every source knows of the times at which a service began without all of its past."""

from __future__ import annotations

from typing import NamedTuple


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
