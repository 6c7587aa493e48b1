"""Decides when the leader transfers leadership, and to which voter.

It does so when an operator asks, before it stops, and when its clock is skewed, its disk is full, or its Job watch has
been down for 15 s. That timeout doubles each time, up to 10 min, so that leadership does not cycle for ever while no
node can reach the orchestrator.
"""

from __future__ import annotations

from typing import Final

from slimjobs.core.decide.commands import Transferred
from slimjobs.core.decide.decision import Decision
from slimjobs.core.decide.errors import NotPossible
from slimjobs.core.machine.cluster.members import NO_NODE, Members, pod_ordinal
from slimjobs.core.machine.cluster.reports import MemberReports
from slimjobs.core.machine.inputs import Now
from slimjobs.core.machine.journal import Journal
from slimjobs.core.machine.outbox import Outbox
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.eventlog.events.cluster import LeaderTransferRequested
from slimjobs.eventlog.events.levels import blocking
from slimjobs.eventlog.raft import NodeId, Raft
from slimjobs.eventlog.raft.membership import majority

INITIAL_TIMEOUT_SECONDS: Final = 15
MAX_TIMEOUT_SECONDS: Final = 600
_SECOND_NS: Final = 1_000_000_000


class WatchFailureTimer:
    """Measures how long the Job watch has been down while this node is the leader."""

    def __init__(self) -> None:
        self._since_ns: int | None = None
        self._timeout_seconds = INITIAL_TIMEOUT_SECONDS

    def on_elected(self, now: Now) -> None:
        """Start the timer: a new leader has no synced watch yet."""
        self._since_ns = now.monotonic_ns

    def should_step_down(self, is_synced: bool, now: Now) -> bool:
        """Whether the timeout has expired. If so, it restarts with twice the length."""
        if is_synced:
            self._since_ns, self._timeout_seconds = None, INITIAL_TIMEOUT_SECONDS
            return False
        if self._since_ns is None:
            self._since_ns = now.monotonic_ns
        if now.monotonic_ns - self._since_ns < self._timeout_seconds * _SECOND_NS:
            return False
        self._since_ns = now.monotonic_ns
        self._timeout_seconds = min(2 * self._timeout_seconds, MAX_TIMEOUT_SECONDS)
        return True


class LeadershipTransfer:
    """The methods choose a successor, and `start` passes it to Raft at the end of the call."""

    def __init__(
        self,
        raft: Raft,
        journal: Journal,
        members: Members,
        reports: MemberReports,
        outbox: Outbox,
        settings: MachineSettings,
    ) -> None:
        self._raft, self._journal, self._members, self._reports = raft, journal, members, reports
        self._outbox = outbox
        self._name = settings.name
        self._watch_failure = WatchFailureTimer()
        self._successor = NO_NODE
        self._is_stopping = False

    def on_elected(self, now: Now) -> None:
        """Forget the successor that was chosen in an earlier term."""
        self._successor = NO_NODE
        self._watch_failure.on_elected(now)

    def on_stopping(self) -> None:
        """The node is about to stop."""
        self._is_stopping = True

    def decide_transfer(self, to: str) -> Decision | NotPossible:
        """Choose the successor that an operator names, or `best_successor` without a name."""
        state = self._journal.state
        node = state.members.get(to, NO_NODE) if to else self.best_successor()
        if node != self._raft.id:
            if node not in self._raft.membership.voters or not self._members.is_connected(node):
                reason = f"'{to}' is not a voter" if to else "There is no other voter"
                return NotPossible(f"{reason} that can be reached; {self._name} remains the leader.")
            self._successor, to = node, self._members.name_of(node)
        event = LeaderTransferRequested(self._name, to)
        return Decision(Transferred(to), () if to == self._name or blocking(event, state.level) else (event,))

    # Records carry the leader's time, which only a reset can move back. So a leader with a wrong clock must not write.
    def step_down_if_skewed(self) -> bool:
        """Step down now if this clock is skewed, preferring an up-to-date voter whose clock is near the median."""
        raft, reports = self._raft, self._reports
        if not reports.is_skewed:
            return False
        text = "this node's clock differs from the others'; giving up leadership"
        self._outbox.warn(text, milliseconds=reports.clock_skew_ms)
        voters = self._connected_voters()
        up_to_date = [each for each in voters if raft.progress[each].match >= raft.commit]
        successor = min(up_to_date or voters, key=reports.distance_from_median_ms, default=NO_NODE)
        if successor == NO_NODE or not raft.transfer(successor):
            raft.resign()
        return True

    def check_watch(self, is_synced: bool, now: Now) -> None:
        """Choose a successor if the Job watch has been down for too long."""
        if self._watch_failure.should_step_down(is_synced, now):
            self._choose(self.best_successor(), "this node cannot reach the orchestrator; transferring leadership")

    def check_disks(self) -> None:
        """New work needs space on a majority of the disks. If this one is full but a majority is not, transfer."""
        voters, disk = self._raft.membership.voters, self._journal.disk
        is_any_full = any(map(self._reports.is_full, voters))
        if not is_any_full and not disk.is_full:
            self._journal.quorum_lacks_space = False
            return
        progress, timeout = self._raft.progress, self._raft.options.election_ticks
        responsive = (each for each in self._connected_voters() if progress[each].silent_ticks < timeout)
        with_space = [each for each in responsive if not self._reports.is_full(each)]
        self._journal.quorum_lacks_space = is_any_full and 1 + len(with_space) < majority(len(voters))
        if disk.is_full and not disk.is_behind and not self._successor and len(with_space) >= majority(len(voters)):
            successor = max(with_space, key=lambda each: progress[each].match)
            self._choose(successor, "this node's disk is full; transferring leadership to a node with free space")

    def start(self) -> None:
        """Start the transfer, if one is due."""
        if self._is_stopping and self._successor == NO_NODE:
            self._is_stopping = False  # only once: if all nodes are stopping, leadership would cycle for ever
            # A StatefulSet stops its pods from the highest ordinal down, so the lowest stays longest.
            voters = self._connected_voters()
            self._successor = min(voters, key=lambda each: pod_ordinal(self._members.name_of(each)), default=NO_NODE)
        successor, self._successor = self._successor, NO_NODE
        if successor != NO_NODE:
            self._raft.transfer(successor)

    def best_successor(self) -> NodeId:
        """The connected voter with the longest log; `NO_NODE` if there is none."""
        return max(self._connected_voters(), key=lambda each: self._raft.progress[each].match, default=NO_NODE)

    def _choose(self, successor: NodeId, text: str) -> None:
        self._successor = successor
        if successor != NO_NODE:
            self._outbox.warn(text, to=self._members.name_of(successor))

    def _connected_voters(self) -> list[NodeId]:
        raft = self._raft
        return [each for each in raft.membership.voters if each in raft.progress and self._members.is_connected(each)]
