"""What members report to their leader: their clocks, their logs, and the hash of their state at a checkpoint.

The leader timestamps records with its own clock, so it must compare clocks before the first one. A member reports as
soon as it learns of a new leader, and then once per heartbeat interval.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

import msgspec

from slimjobs.core.attention import AttentionEntry
from slimjobs.core.machine.cluster.messages import MemberReport
from slimjobs.core.machine.inputs import Now, RunnerIdentified
from slimjobs.core.machine.outbox import Outbox
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.eventlog.events.cluster import CheckpointAgreed
from slimjobs.eventlog.raft import Index, NodeId, Raft, Role, Term
from slimjobs.eventlog.storage.requests import LogStart
from slimjobs.projections.history.views import HistoryCondition

REPORT_ELECTIONS: Final = 3
"""A report counts for so many election timeouts. A member that has died must not stop new work."""


class ReceivedReport(msgspec.Struct, frozen=True):
    """A member's report with its time of arrival (monotonic).

    `clock_ms` is what the sender's clock would have shown when this node's monotonic clock was zero.
    """

    report: MemberReport
    at_ns: int
    clock_ms: int
    findings: tuple[AttentionEntry, ...]
    """The findings of the member's last report that had them. Most reports leave them out."""
    problems: tuple[AttentionEntry, ...]
    """The problems from the same report as `findings`."""
    late_since_ns: int | None
    """Since when the member's reports have seemed far behind `clock_ms`."""

    @property
    def checkpoint(self) -> CheckpointHash:
        return CheckpointHash(self.report.checkpoint, self.report.digest)


class CheckpointHash(NamedTuple):
    """The hash of the state at a checkpoint; empty if there was none."""

    at: Index = Index(0)
    digest: bytes = b""


class MemberReports:
    """The latest report of every member. `own`: this node's last checkpoint, as of `now_ns`.

    `log_start`: how much of its log this node has dropped. `history`: the condition of its history store.
    `free_memory`: what the members with a memory budget have lately reported to this leader.
    `jumped_ahead_ns`: when this node's clock last jumped ahead, by the monotonic clock.
    """

    def __init__(self, raft: Raft, outbox: Outbox, settings: MachineSettings) -> None:
        self.received: dict[NodeId, ReceivedReport] = {}
        self._raft = raft
        self._outbox = outbox
        self._settings = settings
        self._reported_to: tuple[NodeId, Term] = NodeId(0), Term(0)
        self._next_report_ns = self._next_findings_ns = 0
        self.runner = ""
        self._agreed = Index(0)
        self._clock_ms = 0
        self._has_read_clock = False
        self.jumped_ahead_ns: int | None = None
        self.own = CheckpointHash()
        self.log_start = LogStart()
        self.history = HistoryCondition.UNKNOWN
        self.now_ns = 0
        self.free_memory: dict[NodeId, int] = {}

    # If clocks were compared only when others report, a change of this node's own clock would go unnoticed until then.
    def read_clock(self, now: Now) -> bool:
        """Read this node's clock. Returns whether it jumped by more than the allowed skew."""
        before, self._clock_ms = self._clock_ms, _clock_origin_ms(now.wall_ms, now)
        if self._has_read_clock and self._clock_ms - before > self._limit_ms:
            self.jumped_ahead_ns = now.monotonic_ns
        self._has_read_clock = True
        return abs(self._clock_ms - before) > self._limit_ms

    def on_report(self, report: MemberReport, now: Now) -> None:
        """Store a member's report. One from another term is ignored later (see `has_reported`)."""
        findings, problems = report.findings or (), report.problems
        if report.findings is None and self.has_reported(report.sender):
            findings, problems = self.received[report.sender].findings, self.received[report.sender].problems
        clock_ms, late_since_ns = self._clock_of(report, now)
        self.received[report.sender] = ReceivedReport(
            report, now.monotonic_ns, clock_ms, findings, problems, late_since_ns
        )

    # A report that has waited, for example while this node was stalled, looks as if its sender's clock were set back.
    # Waiting reports arrive together, so only a difference that lasts for an election timeout is the clock's.
    def _clock_of(self, report: MemberReport, now: Now) -> tuple[int, int | None]:
        """The `clock_ms` and `late_since_ns` to store with a report."""
        clock_ms = _clock_origin_ms(report.wall_ms, now)
        last = self.received[report.sender] if self.has_reported(report.sender) else None
        if last is not None and last.clock_ms - clock_ms > self._limit_ms / 2:
            since_ns = now.monotonic_ns if last.late_since_ns is None else last.late_since_ns
            if now.monotonic_ns - since_ns < self._settings.election_milliseconds * 1_000_000:
                return last.clock_ms, since_ns
        return clock_ms, None

    def on_runner(self, identified: RunnerIdentified, _: Now) -> None:
        """Store the id of this node's runner."""
        self.runner = identified.runner

    def recent(self, now: Now) -> dict[NodeId, ReceivedReport]:
        """The reports that this leader has received lately."""
        since_ns = now.monotonic_ns - REPORT_ELECTIONS * self._settings.election_milliseconds * 1_000_000
        return {node: each for node, each in self.received.items() if each.at_ns > since_ns and self.has_reported(node)}

    def send_report(
        self,
        checkpoint: CheckpointHash,
        is_full: bool,
        free_memory: int | None,
        level: int,
        find: Callable[[Now], tuple[tuple[AttentionEntry, ...], tuple[AttentionEntry, ...]]],
        now: Now,
    ) -> None:
        """Report to the leader: to a new one at once, then at the rate of heartbeats.

        `level` is the highest event level that this node accepts.
        """
        self.own, self.now_ns = checkpoint, now.monotonic_ns
        self.free_memory = {
            node: received.report.free_memory
            for node, received in self.recent(now).items()
            if received.report.free_memory is not None
        }
        raft = self._raft
        leader = raft.leader, raft.term
        if raft.role is not Role.FOLLOWER or not raft.leader:
            return
        if leader == self._reported_to and now.monotonic_ns < self._next_report_ns:
            return
        findings, problems = None, tuple[AttentionEntry, ...]()
        if leader != self._reported_to or now.monotonic_ns >= self._next_findings_ns:  # they can be long
            findings, problems = find(now)
            self._next_findings_ns = now.monotonic_ns + self._settings.election_milliseconds * 1_000_000
        self._reported_to = leader
        self._next_report_ns = now.monotonic_ns + self._settings.election_milliseconds * 100_000
        report = MemberReport(
            sender=raft.id,
            to=raft.leader,
            wall_ms=now.wall_ms,
            last_index=raft.last_index,
            commit=raft.commit,
            checkpoint=checkpoint.at,
            digest=checkpoint.digest,
            level=level,
            version=self._settings.version,
            term=raft.term,
            is_full=is_full,
            free_memory=free_memory,
            dropped=self.log_start.dropped,
            drop_reason=self.log_start.reason,
            history=self.history,
            runner=self.runner,
            findings=findings,
            problems=problems,
        )
        self._outbox.messages.append(report)

    @property
    def _voter_reports(self) -> Sequence[ReceivedReport]:
        """The reports of the other voters in this term."""
        return [self.received[voter] for voter in self._raft.membership.voters if self.has_reported(voter)]

    def has_reported(self, node: NodeId) -> bool:
        """Whether that node has reported in this term."""
        return node in self.received and self.received[node].report.term == self._raft.term

    # Two clocks that differ do not show which is wrong. So wait for the other voters, up to an election timeout.
    def has_quorum(self, leader_for_ns: int) -> bool:
        """Whether enough voters have reported for a leader to check its clock: a majority, including itself."""
        voters, others = len(self._raft.membership.voters), self._voter_reports
        if len(others) == voters - 1:
            return True
        if len(others) < voters // 2:
            return False
        offsets = [0, *map(self._offset_ms, others)]
        agree = max(offsets) - min(offsets) <= self._limit_ms
        return agree or leader_for_ns >= self._settings.election_milliseconds * 1_000_000

    # The median includes this node's clock. With three voters, a single wrong clock is never the median.
    @property
    def clock_skew_ms(self) -> int:
        """How far the median of all voters' clocks is ahead of this node's."""
        offsets = sorted([0, *map(self._offset_ms, self._voter_reports)])
        low, high = offsets[(len(offsets) - 1) // 2], offsets[len(offsets) // 2]
        return min(low, high, key=abs)

    @property
    def is_skewed(self) -> bool:
        """Whether this node's clock is too far from the others' to timestamp records."""
        return bool(self.received) and abs(self.clock_skew_ms) > self._limit_ms

    @property
    def _limit_ms(self) -> float:
        return self._settings.max_clock_skew_seconds * 1000

    def distance_from_median_ms(self, node: NodeId) -> float:
        """How far that node's clock is from the median; infinite if it has not reported."""
        return abs(self._offset_ms(self.received[node]) - self.clock_skew_ms) if self.has_reported(node) else math.inf

    def _offset_ms(self, received: ReceivedReport) -> int:
        """How far that clock is ahead of this node's."""
        return received.clock_ms - self._clock_ms

    def is_full(self, node: NodeId) -> bool:
        """Whether that node has reported a full disk."""
        return self.has_reported(node) and self.received[node].report.is_full

    def log_start_of(self, node: NodeId) -> LogStart:
        """How much of its log that node has dropped, as far as this one knows."""
        if node == self._raft.id:
            return self.log_start
        received = self.received.get(node)
        return LogStart() if received is None else LogStart(received.report.dropped, received.report.drop_reason)

    def history_of(self, node: NodeId) -> HistoryCondition:
        """The condition of that node's history store, as far as this one knows."""
        if node == self._raft.id:
            return self.history
        return self.received[node].report.history if node in self.received else HistoryCondition.UNKNOWN

    def agreement(self, own: CheckpointHash) -> CheckpointAgreed | None:
        """A new checkpoint at which a majority of the voters had the same state; None if there is none."""
        if not self.received:
            return None
        voters = self._raft.membership.voters
        hashes = [received.checkpoint for received in self._voter_reports]
        if self._raft.is_voter and len(voters) > 1:  # a sole voter would always agree with itself
            hashes.append(own)
        candidates = [checkpoint for checkpoint in hashes if checkpoint.digest and checkpoint.at > self._agreed]
        for checkpoint, count in Counter(candidates).items() if candidates else ():
            if count > len(voters) // 2:
                return CheckpointAgreed(*checkpoint)
        return None

    def on_agreed(self, index: Index) -> None:
        """The agreement on this checkpoint is in the log."""
        self._agreed = max(self._agreed, index)


def _clock_origin_ms(wall_ms: int, now: Now) -> int:
    """Convert a wall clock's present reading into its reading at the time when the monotonic clock was zero."""
    return wall_ms - now.monotonic_ns // 1_000_000
