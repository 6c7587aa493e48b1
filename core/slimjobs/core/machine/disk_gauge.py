"""Tracks the disk's free space, and whether writes complete.

A record counts as used space from its decision until the disk has written it and reported the remaining space. So no
record is accepted that cannot be written.

Two things are counted. *Writable bytes* are preallocated in the log's segments, and every record needs them. *Space* is
what the volume has left; new work must leave enough of it for the snapshots that compaction needs.
"""

from __future__ import annotations

import math
from collections import deque

from slimjobs.core.machine.inputs import Now
from slimjobs.eventlog.storage.batch import footprint_of
from slimjobs.eventlog.storage.requests import Persist, Persisted, Ticket, VolumeUsage

HEADROOM_BYTES = 1 << 20
"""Writable bytes that new work must leave for the records of existing runs. Small segments have less headroom."""

FLOOR_SHARE = 16
"""This fraction (1/16) of the headroom is closed to all records. It is kept for a new leader's no-op entry, without
which a single node could not even serve reads.
"""

EVENT_STATE_BYTES = 64
"""Roughly what an event adds to a snapshot besides its own bytes: ordinals, indices and times."""

DEMAND_WAIT_NS = 2_000_000_000
"""How long a record waits for compaction. Preallocation has no such limit, since the disk reports if it fails."""

REFUSAL_BACKOFF_NS = 1_000_000_000


class Demand:
    """Records that wait for space which may still be freed. `size`: the bytes that the largest needs; 0 if none waits.

    `refused` is the last size that could not be met, at `refused_ns`. For a second, no record of that size waits again.
    """

    def __init__(self, wait_ns: float) -> None:
        self._wait_ns = wait_ns
        self.size = 0
        self.refused = 0
        self.refused_ns = 0
        self._is_refusing = False
        self._since_ns: int | None = None

    def add(self, size: int) -> None:
        if not (self._is_refusing and size >= self.refused):
            self.size = max(self.size, size)

    def resolve(self, supply: float, may_grow: bool, now: Now) -> bool:
        """End the demand if the supply meets it, will not grow, or has not met it in time. Returns whether it ended."""
        self._is_refusing &= now.monotonic_ns < self.refused_ns + REFUSAL_BACKOFF_NS
        if not self.size:
            return False
        if self._since_ns is None:
            self._since_ns = now.monotonic_ns
        if supply < self.size:
            if may_grow and now.monotonic_ns < self._since_ns + self._wait_ns:
                return False
            self.refused, self.refused_ns, self._is_refusing = self.size, now.monotonic_ns, True
        self.size, self._since_ns = 0, None
        return True


class DiskGauge:
    """`writable_bytes`: the disk's last report. `decided_bytes`: records that were not passed to the disk yet.

    `is_stalled`: the oldest write has been outstanding for `timeout_seconds`.

    `space`: the disk's last measurement; None before the first. `state_bytes`: an upper estimate of a snapshot, with
    the overrides of queued runs counted twice, as they will be once admitted. `grown_bytes`: all growth ever estimated.
    `reserving`: the size of the outstanding `Reserve`.
    """

    def __init__(self, writable_bytes: int, timeout_seconds: float) -> None:
        self.writable_bytes = writable_bytes
        self.decided_bytes = 0
        self.is_stalled = False
        self.space: VolumeUsage | None = None
        self.state_bytes = self.grown_bytes = 0
        self.is_out_of_space = False
        self.preallocation_demand, self.space_demand = Demand(math.inf), Demand(DEMAND_WAIT_NS)
        self.reserving: int | None = None
        self._refused_reservation = 0
        self._is_state_counted = False
        self._headroom = HEADROOM_BYTES
        self._timeout_ns = int(timeout_seconds * 1e9)
        self._requests: deque[tuple[Ticket, int]] = deque()
        self._requested_bytes = 0
        self._restart_ticket = Ticket(0)
        self._pending_ticket = Ticket(0)
        self._pending_since_ns = 0

    def on_write_requested(self, persist: Persist) -> None:
        """Count a write that was passed to the disk."""
        if persist.restart_after is not None:
            self._restart_ticket = persist.ticket
        size = footprint_of(persist.entries)
        self._requests.append((persist.ticket, size))
        self._requested_bytes += size

    def on_persisted(self, persisted: Persisted) -> None:
        """The disk has written everything up to a ticket."""
        self.writable_bytes = persisted.writable_bytes
        while self._requests and self._requests[0][0] <= persisted.ticket:
            self._requested_bytes -= self._requests.popleft()[1]

    def on_volume_usage(self, space: VolumeUsage) -> None:
        """The disk has measured its volume."""
        if not self._is_state_counted:
            self._is_state_counted = True
            self.add_state_growth(space.stored, 0)
        self.space, self.writable_bytes, self._headroom = space, space.writable_bytes, space.headroom
        if space.reserved is not None:
            self.reserving = None
            self._refused_reservation = space.reserved if space.writable_bytes < space.reserved else 0

    def take_refused_reservation(self) -> int:
        """The size that the disk could not reserve since the last call; 0 if there was none."""
        refused, self._refused_reservation = self._refused_reservation, 0
        return refused

    @property
    def _oldest(self) -> Ticket:
        """The oldest request that is not written yet; 0 if there is none."""
        return self._requests[0][0] if self._requests else Ticket(0)

    @property
    def is_restarting(self) -> bool:
        """Whether the disk has yet to restart its log, after another node's snapshot."""
        return 0 < self._oldest <= self._restart_ticket

    # Writable bytes -------------------------------------------------------------------------------------------------

    def accepts(self, size: int, events: int, *, new_work: bool) -> bool:
        """Whether a record may be written now. If not, the writable bytes or space that it needs become a `Demand`."""
        if new_work and (needed := 2 * _growth(size, events)) > self.slack:
            self.space_demand.add(needed)
            return False
        headroom = self._headroom if new_work else self._headroom // FLOOR_SHARE
        if self.space is not None and size + headroom > self.writable_bytes:
            self.preallocation_demand.add(size + headroom)
        return self._fits(size, headroom)

    @property
    def spare_bytes(self) -> int:
        """The writable bytes that are left for records other than new work."""
        return self.writable_bytes - self._requested_bytes - self.decided_bytes - self._headroom // FLOOR_SHARE

    def has_headroom_for_alert(self, size: int) -> bool:
        """Whether a record of this size would leave half of the headroom to the records of existing runs."""
        return self._fits(size, self._headroom // 2)

    def _fits(self, size: int, headroom: int) -> bool:
        return self.writable_bytes - self._requested_bytes - self.decided_bytes - size >= headroom

    @property
    def is_low(self) -> bool:
        """Whether there is almost no space for new work, if only until the next segment is preallocated."""
        return self.is_out_of_space or not self._fits(self._headroom // FLOOR_SHARE, self._headroom)

    @property
    def is_full(self) -> bool:
        """Whether the disk `is_low`, and preallocation will not change that."""
        return self.is_low and (self.is_out_of_space or self.space is None or self.space.allocation_failed)

    @property
    def is_preallocating(self) -> bool:
        """Whether a record still lacks writable bytes that preallocation may supply."""
        return self.preallocation_demand.size > self.writable_bytes and not self.is_full

    @property
    def awaits_preallocation(self) -> bool:
        """Whether records have outrun preallocation on a disk that is not full. The disk's response ends this."""
        return not self.is_full and (self.is_low or self.preallocation_demand.size > 0)

    @property
    def is_reclaiming(self) -> bool:
        """Whether a record waits for space that may still be freed."""
        return self.preallocation_demand.size + self.space_demand.size > 0

    @property
    def is_behind(self) -> bool:
        """Whether writes are outstanding. They count as used, so space may return once they complete."""
        return self._requested_bytes + self.decided_bytes > 0

    # Space ----------------------------------------------------------------------------------------------------------

    def add_state_growth(self, size: int, events: int) -> None:
        """A record of this size was applied to the state."""
        growth = _growth(size, events)
        self.state_bytes += growth
        self.grown_bytes += growth

    def reset_state_size(self) -> None:
        """The state was rebuilt from a snapshot, which may be newer than the last measurement of the disk."""
        self.state_bytes = 0
        self._is_state_counted = False

    @property
    def available(self) -> float:
        """The space that is left after outstanding writes, with two segments set aside for the log."""
        if (space := self.space) is None:
            return math.inf
        return space.free + space.preallocated - space.margin - self._requested_bytes - self.decided_bytes

    @property
    def slack(self) -> float:
        """The space that new work may take: the next snapshot and the one after it must fit, with a margin."""
        if (space := self.space) is None:
            return math.inf
        return min(self.available - space.margin - self.state_bytes, self.slack_after_snapshot)

    @property
    def slack_after_snapshot(self) -> float:
        """What `slack` would be if a snapshot replaced the whole log now."""
        if (space := self.space) is None:
            return math.inf
        return space.free + space.preallocated + space.stored - 2 * space.margin - 2 * self.state_bytes

    # Time -----------------------------------------------------------------------------------------------------------

    def check_stalled(self, now: Now) -> bool:
        """Update `is_stalled`. Returns True only when a stall has just begun."""
        if self._oldest != self._pending_ticket:
            self._pending_ticket, self._pending_since_ns = self._oldest, now.monotonic_ns
        was_stalled = self.is_stalled
        self.is_stalled = bool(self._pending_ticket) and now.monotonic_ns - self._pending_since_ns >= self._timeout_ns
        return self.is_stalled and not was_stalled


def _growth(size: int, events: int) -> int:
    """The most that a record adds to a snapshot. An admitted run keeps its overrides in its events too."""
    return 2 * size + events * EVENT_STATE_BYTES
