"""Keeps a small or nearly full disk usable: snapshots early, expires ended runs early, and reports a full disk.

A snapshot is written before the previous one and the log are removed, so the state may take at most half of the space;
`DiskGauge` refuses new work beyond that. This module gets space back:

- When the log and its snapshot take half of the space, or new work is about to be refused, the node takes a snapshot.
  A leader appends a checkpoint. Any other node saves its state by itself, since its disk may fill at another rate.
- When a snapshot would not help, the leader expires the oldest ended runs. That shrinks the state, and the runner
  removes their files.
- When the log cannot go on even so, it demands space of the history store.

On a disk with ample space none of this does anything.
"""

from __future__ import annotations

from itertools import islice
from typing import Final, NamedTuple

from slimjobs.core.decide.runs.deadlines import MAX_EXPIRIES_PER_RECORD
from slimjobs.core.machine.cluster.checkpoints import Checkpoints
from slimjobs.core.machine.cluster.members import Members
from slimjobs.core.machine.cluster.reports import MemberReports
from slimjobs.core.machine.disk_gauge import Demand
from slimjobs.core.machine.inputs import Now
from slimjobs.core.machine.journal import Journal
from slimjobs.core.machine.outbox import Outbox
from slimjobs.core.machine.problems.kinds import ProblemKind
from slimjobs.core.machine.problems.problem import Problem
from slimjobs.eventlog.events import causes
from slimjobs.eventlog.events.runs import RunsExpired
from slimjobs.eventlog.raft import Index, Raft, Role
from slimjobs.eventlog.storage.requests import Reserve, VolumeUsage
from slimjobs.projections.runs.tables import MIN_LISTED_SECONDS
from slimjobs.projections.snapshot import snapshot_frames
from slimjobs.projections.state import unpack_finished

SECOND_NS: Final = 1_000_000_000

STEP_NS: Final = SECOND_NS // 4
"""The pause between two measurements or early expiries. The runner needs a moment to remove the files of a run."""

MEASURE_NS_PER_BYTE: Final = 60
"""A large state is measured less often, so that it takes at most about a tenth of the event loop."""

MAX_SNAPSHOT_RETRY_NS: Final = 60 * SECOND_NS
SNAPSHOT_OVERHEAD_BYTES: Final = 16 << 10

FULL_MEMBER_CHECKPOINT_NS: Final = 5 * SECOND_NS
FULL_MEMBER_NS_PER_BYTE: Final = 1000
"""The least time between checkpoints for a member with a full disk: 5 s, or 1 s per megabyte of snapshot and log."""

URGENT_SHOWN_MS: Final = 1000
"""An ended run stays in the lists for this long even while new work waits for its space."""

QUORUM_FULL_NS: Final = 5 * SECOND_NS
SMALL_STATE_BYTES: Final = 1 << 20
"""A state of up to this size fits every supported volume, so it cannot be the cause of another node's full disk."""

REFUSAL_DEMANDED_NS: Final = 5 * SECOND_NS
REFUSAL_REPORTED_NS: Final = 60 * SECOND_NS
DOWNLOAD_FAILURE_REPORTED_NS: Final = 5 * SECOND_NS

REMEDY: Final = "Let queued runs end or delete them, or enlarge the volume or SlimData__MaxBytes"


class SpaceDemand(NamedTuple):
    """The log's request to the history store for disk space.

    `free_bytes` is the free space that the log needs to go on, or 0 if it has enough. `is_tight` is true while the node
    is saving space.
    """

    free_bytes: int = 0
    is_tight: bool = False


NO_DEMAND: Final = SpaceDemand()


class Compaction:
    """`problems`: the full disks that this node knows of. `next_wake_ns`: when it has to be called without input.

    `can_history_shrink`: the history store may meet a `space_demand`, so records wait for that.
    """

    def __init__(
        self,
        raft: Raft,
        journal: Journal,
        checkpoints: Checkpoints,
        members: Members,
        reports: MemberReports,
        outbox: Outbox,
    ) -> None:
        self._raft = raft
        self._journal = journal
        self._disk = journal.disk
        self._checkpoints = checkpoints
        self._members = members
        self._reports = reports
        self._outbox = outbox
        self.problems: tuple[Problem, ...] = ()
        self.next_wake_ns: int | None = None
        self.space_demand = SpaceDemand()
        self.can_history_shrink = False
        self._measured_index: Index | None = None
        self._grown_at_measure = self._grown_at_snapshot = 0
        self._measure_ns = self._snapshot_ns = self._expire_ns = self._poll_ns = self._member_checkpoint_ns = 0
        self._snapshot_retry_ns = STEP_NS
        self._member_checkpoints_left = 0
        self._download_failed_until_ns = self._download_bytes = 0
        self._full_since_ns: int | None = None
        self._quorum_full_since_ns: int | None = None

    def run_as_leader(self, now: Now) -> None:
        """As a leader, after all other records of the call: expire runs and append a checkpoint, if space needs it."""
        if (space := self._disk.space) is None:
            return
        self._measure_state(space, now)
        if self._is_expiry_due(space, now) and now.monotonic_ns >= self._expire_ns:
            self._expire_oldest(now)
        if self._may_snapshot(space, now) or self._is_member_checkpoint_due(space, now):
            self._checkpoints.write(now)
            self._count_snapshot(now)

    def check(self, now: Now) -> None:
        """Update the disk's condition and demands. Every node calls this after the call's last change of the state."""
        disk = self._disk
        if (space := disk.space) is None:
            return
        if self._raft.role is not Role.LEADER or not self._journal.quorum_lacks_space or disk.is_low:
            self._quorum_full_since_ns = None
        elif self._quorum_full_since_ns is None:
            self._quorum_full_since_ns = now.monotonic_ns
        self._measure_state(space, now)
        may_save = self._raft.role is not Role.LEADER and self._may_snapshot(space, now)
        if may_save and not self.is_snapshot_premature(self._journal.state.index) and self._checkpoints.save_local():
            self._count_snapshot(now)
        if self._is_measured or not self._is_tight(space):
            disk.is_out_of_space = disk.slack_after_snapshot < 0 or (disk.slack < 0 and not self._snapshot_fits(space))
        disk.is_out_of_space |= now.monotonic_ns < self._download_failed_until_ns
        resolved = self._resolve_demands(space, now)
        is_tight = self._is_tight(space)
        self._update_space_demand(space, is_tight, now)
        self._list_problems(space, now)
        is_waiting = disk.is_reclaiming or (is_tight and bool(self._journal.state.finished))
        if not (is_waiting or is_tight or self._full_since_ns is not None):
            self.next_wake_ns = now.monotonic_ns if resolved else None
            return
        # Other processes share the volume, and no input reports that they have freed space. So poll.
        if disk.reserving is None and (disk.preallocation_demand.size or now.monotonic_ns >= self._poll_ns):
            disk.reserving = disk.preallocation_demand.size
            self._outbox.outputs.append(Reserve(disk.reserving))
            self._poll_ns = now.monotonic_ns + STEP_NS
        self.next_wake_ns = now.monotonic_ns + (0 if resolved else STEP_NS if is_waiting else SECOND_NS)

    def on_download_failed(self, size: int, now: Now) -> None:
        """The disk refused the leader's snapshot. Reporting a full disk makes the leader write a newer one."""
        self._download_failed_until_ns, self._download_bytes = now.monotonic_ns + DOWNLOAD_FAILURE_REPORTED_NS, size

    # The size of the state ------------------------------------------------------------------------------------------

    # A node that was offline must be able to receive any snapshot, and that takes up to half of the space.
    def _is_tight(self, space: VolumeUsage) -> bool:
        disk = self._disk
        return disk.slack < space.margin + self._demanded_bytes(space) or disk.available < space.stored + space.margin

    def _demanded_bytes(self, space: VolumeUsage) -> int:
        """The bytes that new work waits for; 0 if it would not even fit into an empty directory."""
        size = self._disk.space_demand.size
        return size if _could_fit(size, space) else 0

    @property
    def _is_measured(self) -> bool:
        return self._measured_index == self._journal.state.index and self._grown_at_measure == self._disk.grown_bytes

    def _measure_state(self, space: VolumeUsage, now: Now) -> None:
        """Replace the gauge's generous estimate with the exact size, if it matters."""
        disk, state = self._disk, self._journal.state
        if self._is_measured or self._journal.is_loading or not (self._is_tight(space) or self._is_quorum_stuck(now)):
            return
        # Large records cause an early measurement, so that they do not wait for the next one.
        has_grown = disk.grown_bytes - self._grown_at_measure >= space.margin // (8 if disk.space_demand.size else 2)
        if now.monotonic_ns < self._measure_ns and not has_grown:
            return
        disk.state_bytes = sum(map(len, snapshot_frames(state))) + state.queued_bytes
        self._measured_index, self._grown_at_measure = state.index, disk.grown_bytes
        self._measure_ns = now.monotonic_ns + max(STEP_NS, disk.state_bytes * MEASURE_NS_PER_BYTE)

    # Snapshots ------------------------------------------------------------------------------------------------------

    @property
    def _snapshot_bytes(self) -> int:
        return self._disk.state_bytes - self._journal.state.queued_bytes + SNAPSHOT_OVERHEAD_BYTES

    def _snapshot_fits(self, space: VolumeUsage) -> bool:
        return self._snapshot_bytes <= space.free

    def _is_snapshot_useful(self, space: VolumeUsage) -> bool:
        return self._is_tight(space) and space.replaceable - self._snapshot_bytes >= space.margin // 4

    def is_snapshot_premature(self, index: Index) -> bool:
        """Whether to skip a snapshot at this index: space is low, and it would take more than it frees.

        Segments are only removed whole. While a follower replays a long one, such as release 0.1.0 wrote, a snapshot
        frees nothing, and may leave no space for the snapshot at the end of the log.
        """
        space = self._disk.space
        if space is None or index >= self._raft.log.last_index or not self._is_tight(space):
            return False
        return space.replaceable_at(index) < self._snapshot_bytes

    # A snapshot may fail although it seemed to fit. Each attempt costs a record, so attempts back off while the log is
    # idle.
    def _may_snapshot(self, space: VolumeUsage, now: Now) -> bool:
        if self._checkpoints.is_busy:
            return False
        if not self._is_snapshot_useful(space):
            self._snapshot_ns, self._snapshot_retry_ns = 0, STEP_NS
            return False
        has_grown = self._disk.grown_bytes - self._grown_at_snapshot >= space.margin // 2
        return self._snapshot_fits(space) and (has_grown or now.monotonic_ns >= self._snapshot_ns)

    def _count_snapshot(self, now: Now) -> None:
        self._grown_at_snapshot = self._disk.grown_bytes
        self._snapshot_ns = now.monotonic_ns + self._snapshot_retry_ns
        self._snapshot_retry_ns = min(2 * self._snapshot_retry_ns, MAX_SNAPSHOT_RETRY_NS)

    # A member that can write neither the log nor its own snapshot needs the leader's present state, which may be
    # smaller. It is offered a snapshot once the leader has dropped the log, and that takes up to two checkpoints.
    def _is_member_checkpoint_due(self, space: VolumeUsage, now: Now) -> bool:
        if now.monotonic_ns < self._member_checkpoint_ns or self._checkpoints.is_busy or not self._full_members():
            return False
        if self._journal.entries_since_checkpoint > 1:  # one is the agreement on the last checkpoint
            self._member_checkpoints_left = 2
        if not self._member_checkpoints_left or not self._snapshot_fits(space):
            return False
        self._member_checkpoints_left -= 1
        pause_ns = max(FULL_MEMBER_CHECKPOINT_NS, space.stored * FULL_MEMBER_NS_PER_BYTE)
        self._member_checkpoint_ns = now.monotonic_ns + pause_ns
        return True

    def _full_members(self) -> list[str]:
        if self._raft.role is not Role.LEADER or not self._reports.received:
            return []
        membership = self._raft.membership
        full = filter(self._reports.is_full, (*membership.voters, *membership.learners))
        return sorted(self._members.name_of(node) or f"{node:x}" for node in full)

    # Early expiry ---------------------------------------------------------------------------------------------------

    def _is_expiry_due(self, space: VolumeUsage, now: Now) -> bool:
        is_exact = self._is_measured and not self._checkpoints.is_busy  # a snapshot in progress takes space for now
        if not (is_exact and self._journal.state.finished):
            return False
        is_short = self._disk.slack_after_snapshot < space.margin + self._demanded_bytes(space)
        is_blocked = self._is_snapshot_useful(space) and not self._snapshot_fits(space)
        is_for_others = self._is_quorum_stuck(now) and self._disk.state_bytes > SMALL_STATE_BYTES
        return is_short or is_blocked or is_for_others

    def _is_quorum_stuck(self, now: Now) -> bool:
        """Whether other members' full disks have blocked new work for `QUORUM_FULL_NS`, despite their compaction."""
        since_ns = self._quorum_full_since_ns
        return since_ns is not None and now.monotonic_ns - since_ns >= QUORUM_FULL_NS

    # How much the runner frees is only known afterwards, so a step takes a quarter of the ended runs.
    def _expire_oldest(self, now: Now) -> None:
        state, disk = self._journal.state, self._disk
        is_urgent = disk.space_demand.size > 0 or disk.slack < 0
        latest_end = max(state.at, now.wall_ms) - (URGENT_SHOWN_MS if is_urgent else 1000 * MIN_LISTED_SECONDS)
        oldest = islice(state.finished.items(), min(len(state.finished) // 4 + 1, MAX_EXPIRIES_PER_RECORD))
        runs = tuple(run for run, packed in oldest if unpack_finished(packed).ended_at <= latest_end)
        self._expire_ns = now.monotonic_ns + STEP_NS
        if runs and self._journal.record((RunsExpired(runs),), causes.DISK, now.wall_ms):
            self._measure_ns = 0

    # Records that wait ----------------------------------------------------------------------------------------------

    def _resolve_demands(self, space: VolumeUsage, now: Now) -> bool:
        """End each demand that is met or cannot be met. Returns whether one ended, so that its record is retried."""
        disk = self._disk
        for_space, for_preallocation = disk.space_demand, disk.preallocation_demand
        may_free = _could_fit(for_space.size, space) and (
            not self._is_measured
            or self._checkpoints.is_busy
            or (self._is_snapshot_useful(space) and self._snapshot_fits(space))
            or bool(self._journal.state.finished)
            or self.can_history_shrink
            or now.monotonic_ns < self._expire_ns + STEP_NS
        )
        may_reserve = for_preallocation.size > disk.take_refused_reservation()
        resolved = for_space.resolve(disk.slack, may_free, now)
        return for_preallocation.resolve(disk.writable_bytes, may_reserve, now) or resolved

    # Space of the history store -------------------------------------------------------------------------------------

    def _update_space_demand(self, space: VolumeUsage, is_tight: bool, now: Now) -> None:
        if not is_tight and not self._disk.is_low:
            self.space_demand = NO_DEMAND
        elif self._checkpoints.is_busy or (self._is_snapshot_useful(space) and self._snapshot_fits(space)):
            self.space_demand = SpaceDemand(is_tight=True)
        elif self._is_measured or not is_tight:
            lacking = int(self._lacking_bytes(space, now))
            # The margins grow with the free space, and a little more keeps the next request from waiting again.
            free_bytes = space.free + lacking + lacking // 4 + space.margin // 8 if lacking > 0 else 0
            self.space_demand = SpaceDemand(free_bytes, is_tight=True)

    # A leader needs space only when it has a record to write. A full follower needs it at once, since the leader
    # refuses new work while a majority reports a full disk.
    def _lacking_bytes(self, space: VolumeUsage, now: Now) -> float:
        """How much more free space the log needs for its next record."""
        disk, is_leader = self._disk, self._raft.role is Role.LEADER
        for_snapshot = self._snapshot_bytes - space.free if self._is_snapshot_useful(space) else 0
        if now.monotonic_ns < self._download_failed_until_ns and self._download_bytes > space.free:
            return self._download_bytes - space.free
        record = _waiting_bytes(disk.preallocation_demand, space, now)
        if record > disk.writable_bytes or (not is_leader and disk.writable_bytes < space.headroom):
            return for_snapshot or max(record, space.margin // 2) - space.free
        new_work = _waiting_bytes(disk.space_demand, space, now)
        if not new_work and (is_leader or not disk.is_low):
            return 0
        return max(for_snapshot, new_work - (disk.slack_after_snapshot if for_snapshot else disk.slack))

    # Problems -------------------------------------------------------------------------------------------------------

    def _list_problems(self, space: VolumeUsage, now: Now) -> None:
        disk = self._disk
        is_refusing = _is_refused(disk.preallocation_demand, disk.writable_bytes, space, now) or _is_refused(
            disk.space_demand, disk.slack, space, now
        )
        if not (is_refusing or disk.is_low):
            self._full_since_ns = None
        elif self._full_since_ns is None:
            self._full_since_ns = now.monotonic_ns
        full = self._full_members()
        kind = ProblemKind.DISK_FULL if full and not self._majority_has_space() else ProblemKind.MINORITY_DISK_FULL
        problems = [
            Problem(f"The disk of {name} is full, so it may fall behind. {REMEDY}", kind, name=name) for name in full
        ]
        # A healthy disk is low too whenever a burst of writes outruns preallocation.
        is_lasting = self._full_since_ns is not None and now.monotonic_ns - self._full_since_ns >= SECOND_NS
        if is_refusing or (is_lasting and disk.is_full):
            text = f"This node's disk is full: new work gets 507 while it leads. {REMEDY}"
            problems.insert(0, Problem(text, ProblemKind.DISK_FULL))
        self.problems = tuple(problems)

    def _majority_has_space(self) -> bool:
        voters = self._raft.membership.voters
        return sum(not self._reports.is_full(each) for each in voters) > len(voters) // 2


def _could_fit(size: int, space: VolumeUsage) -> bool:
    return size <= space.total - 2 * space.margin


def _waiting_bytes(demand: Demand, space: VolumeUsage, now: Now) -> int:
    """The size of the record that waits for space or was just refused; 0 if there is none, or it could never fit."""
    size = demand.size or (demand.refused if now.monotonic_ns < demand.refused_ns + REFUSAL_DEMANDED_NS else 0)
    return size if _could_fit(size, space) else 0


def _is_refused(demand: Demand, supply: float, space: VolumeUsage, now: Now) -> bool:
    """Whether a record that fits an empty directory was refused recently, and would be again."""
    is_recent = now.monotonic_ns < demand.refused_ns + REFUSAL_REPORTED_NS
    return demand.refused > max(supply, 0) and is_recent and _could_fit(demand.refused, space)
