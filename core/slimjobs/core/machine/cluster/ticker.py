"""Drives Raft's logical clock, and starts the elections that need no timeout.

A voter with peers ticks, and campaigns after an election timeout without a leader. A sole voter campaigns at once, and
does not tick while it leads.
"""

from __future__ import annotations

from typing import Final

from slimjobs.core.machine.cluster.members import Members
from slimjobs.core.machine.inputs import Now
from slimjobs.eventlog.raft import Options, Raft, Role

ELECTION_TICKS: Final = Options(election_ticks=100, heartbeat_ticks=10, one_notice_a_tick=True)
"""A tick is a hundredth of the election timeout, so that random timeouts differ enough."""

MAX_TICKS_PER_CALL: Final = 2 * ELECTION_TICKS.heartbeat_ticks
"""Limits the ticks after a pause, so that a node reads the heartbeats in its sockets before it campaigns."""


class Ticker:
    """Passes ticks by the monotonic clock. `tick_ns` is the length of a tick, `next_ns` the time of the next."""

    def __init__(self, raft: Raft, members: Members, election_milliseconds: int) -> None:
        self._raft = raft
        self._members = members
        self.tick_ns = election_milliseconds * 1_000_000 // ELECTION_TICKS.election_ticks
        self.next_ns = self.tick_ns

    def tick(self, now: Now) -> bool:
        """Pass the ticks that are due. Returns whether there were any."""
        if now.monotonic_ns < self.next_ns:
            return False
        elapsed = 1 + (now.monotonic_ns - self.next_ns) // self.tick_ns
        self.next_ns += elapsed * self.tick_ns
        if self._needs_ticks:
            tick = self._raft.tick_without_campaign if self._must_defer_campaign else self._raft.tick
            for _ in range(min(elapsed, MAX_TICKS_PER_CALL)):
                tick()
        return True

    def next_due_ns(self) -> int | None:
        """The time of the tick at which Raft has something to do; None if it waits for none."""
        if not self._needs_ticks:
            return None
        # One call passes only a limited number of ticks, so sleep for at most a heartbeat interval. Heartbeats wake a
        # follower that often anyway.
        ticks = min(self._raft.ticks_until_due, ELECTION_TICKS.heartbeat_ticks)
        return self.next_ns + (ticks - 1) * self.tick_ns

    # A sole voter needs no ticks as a leader, nor as a candidate, which only waits for its own vote to be durable. If
    # it campaigned again before a slow disk had written that vote, it would never win.
    @property
    def _needs_ticks(self) -> bool:
        """Whether Raft needs ticks on this node."""
        membership = self._raft.membership
        if membership.voters != (self._raft.id,):
            return bool(membership.voters or self._raft.leader)
        return bool(membership.learners) if self._raft.role is Role.LEADER else self._is_sole_voter

    # With an old copy of its directory, a node only seems to be the sole voter, and would delete the Jobs that it does
    # not know. So if peers are expected, it waits until a majority is connected, and then an election timeout for the
    # rest.
    def found_or_campaign(self) -> bool:
        """Found a cluster, or campaign as its sole voter, if it is time. Returns whether one was founded."""
        if self._members.can_found():
            self._raft.found()
            return True
        if self._is_sole_voter and not self._must_defer_campaign and self._members.all_connected:
            self._raft.campaign()
        return False

    # A founder campaigns only when its first entry is durable. If it crashes before that, it has voted for nothing.
    @property
    def _is_sole_voter(self) -> bool:
        """Whether this node is a follower and the sole voter in its log, all of which is durable."""
        raft = self._raft
        is_alone = raft.role is Role.FOLLOWER and raft.membership.voters == (raft.id,)
        return is_alone and raft.log.persisted >= raft.last_index

    @property
    def _must_defer_campaign(self) -> bool:
        """Whether this node is the sole voter in its log, but must not campaign yet."""
        members = self._members
        return self._is_sole_voter and (members.peer_has_newer_log or not members.enough_connected)
