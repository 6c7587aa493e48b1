"""Events about Jobs in the namespace that another cluster created, such as those from before a lost log.

A *predecessor* is an earlier cluster of this installation. Its running Jobs still count against the caps.
"""

from __future__ import annotations

import msgspec

from slimjobs.eventlog.events.declaration import event, event_part
from slimjobs.eventlog.events.levels import added


@event_part(archive="cluster predecessor jobs running")
@added(2)
class ForeignCluster(msgspec.Struct, frozen=True, array_like=True):
    """How many Jobs another cluster has, and how many of them run. An empty `cluster` sums up several.

    `predecessor`: the Jobs have the label of this installation. Otherwise they have no installation's label.
    """

    cluster: str
    predecessor: bool
    jobs: int
    running: int


@event_part(archive="job slots")
@added(2)
class HeldSlots(msgspec.Struct, frozen=True, array_like=True):
    """The number of running Jobs of predecessors that count against the cap of a definition."""

    definition: str
    slots: int


@event("ForeignJobsChanged", archive="clusters held")
@added(2)
class ForeignJobsChanged(msgspec.Struct, frozen=True, array_like=True, tag=75):
    """The leader sees these Jobs of other clusters. Replaces the previous event of this type."""

    clusters: tuple[ForeignCluster, ...]
    held: tuple[HeldSlots, ...]
