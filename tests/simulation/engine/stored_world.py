"""A simulated cluster whose nodes use the real storage, on simulated files that can fail like real disks.

A process whose disk fails ends at once, and is started again from what is left, as a supervisor would do. In addition
to what `ClusterWorld` checks, no node may vote for two candidates in one term, and no vote may leave a node before it
is on the disk.
"""

from __future__ import annotations

import errno
from collections.abc import Sequence
from functools import partial

from slimjobs.core.machine.cluster.messages import PeerMessage
from slimjobs.deploy.simulation.timeline import MILLISECOND
from slimjobs.eventlog.events.definitions import Definition
from slimjobs.eventlog.raft import NodeId, Term
from slimjobs.eventlog.raft.messages import VoteRequest, VoteResponse
from slimjobs.eventlog.storage.snapshots import snapshot_indices
from tests.simulation.engine.cluster_world import ClusterWorld, Host
from tests.simulation.engine.stored_disk import StoredDisk
from tests.support.simulated_files import PowerLost


class StoredWorld(ClusterWorld):
    """`failures`: the hosts whose disk failed under a process. `set_aside`: those found damaged, with the damage."""

    def __init__(self, names: Sequence[str], definitions: dict[str, Definition], seed: int = 0) -> None:
        self.failures: list[str] = []
        self.set_aside: list[tuple[str, str]] = []
        self._votes: dict[tuple[NodeId, Term], NodeId] = {}
        self._idle_scheduled: set[tuple[str, int]] = set()
        super().__init__(names, definitions, seed)

    def new_disk(self) -> StoredDisk:
        return StoredDisk(self.next_node_id, self.timeline, self.random)

    def disk_of(self, name: str) -> StoredDisk:
        disk = self.hosts[name].disk
        assert isinstance(disk, StoredDisk)
        return disk

    # Processes --------------------------------------------------------------------------------------------------------

    def boot(self, name: str) -> None:
        """Start a process from what is on the disk. If it cannot start, it is tried again later."""
        disk = self.disk_of(name)
        try:
            super().boot(name)
        except PowerLost:
            self.record_line(name, "loses its power while it starts")
            disk.files.crash(self.random)
            self._boot_later(name)
        except OSError as error:
            self._ended_by(name, error)
        else:
            self._check_startup(self.hosts[name], disk)

    def _check_startup(self, host: Host, disk: StoredDisk) -> None:
        report = disk.storage.report
        if report.damage is not None:
            self.record_line(host.name, "is set aside:", report.damage)
            self.set_aside.append((host.name, report.damage))
        for index in snapshot_indices(disk.files):
            if index == host.raft.commit:
                self.consistency.snapshot_kept(disk.node, disk.read_snapshot(index))
        self._write_soon(host)

    def _boot_later(self, name: str) -> None:
        self.timeline.after(self.random.randint(10, 3000) * MILLISECOND, partial(self._boot_again, name))

    def _boot_again(self, name: str) -> None:
        if self.hosts[name].process is None:
            self.boot(name)

    def kill(self, name: str, steps: int = 0) -> None:
        """Kill the process, `steps` operations into its pending disk work. What was written stays."""
        self.record_line(name, "is killed after", steps, "operations")
        self._end(self.hosts[name])
        self.disk_of(name).die(steps)

    def stop(self, name: str) -> None:
        """End the process in an orderly way."""
        self.record_line(name, "is stopped")
        self._end(self.hosts[name])
        self.disk_of(name).stop()

    def _ended_by(self, name: str, error: OSError) -> None:
        if error.errno not in {errno.EIO, errno.ENOSPC}:
            raise error
        self.record_line(name, "ends:", error)
        if self.hosts[name].process is not None:
            self._end(self.hosts[name])
        if error.errno == errno.EIO:
            self.failures.append(name)
            self.disk_of(name).has_failed()
        else:
            self.disk_of(name).files.kill()
        self._boot_later(name)

    # Disk -------------------------------------------------------------------------------------------------------------

    def _write(self, host: Host, generation: int) -> None:
        try:
            super()._write(host, generation)
        except OSError as error:
            self._ended_by(host.name, error)
        else:
            self._schedule_idle_work(host, generation)

    def _schedule_idle_work(self, host: Host, generation: int) -> None:
        """Schedule what the disk thread does by itself, without a request."""
        timeout_ns = self.disk_of(host.name).idle_timeout_ns
        if (
            timeout_ns is not None
            and host.generation == generation
            and (host.name, generation) not in self._idle_scheduled
        ):
            self._idle_scheduled.add((host.name, generation))
            self.timeline.after(timeout_ns, partial(self._run_idle_work, host, generation))

    def _run_idle_work(self, host: Host, generation: int) -> None:
        self._idle_scheduled.discard((host.name, generation))
        if host.generation == generation and host.process is not None:
            self._write_soon(host)

    # Votes ------------------------------------------------------------------------------------------------------------

    def _on_message(self, sender: str, message: PeerMessage, content: bytes) -> None:
        super()._on_message(sender, message, content)
        match message:
            case VoteResponse(node, candidate, term, granted=True):
                self._check_vote(sender, node, term, candidate)
            case VoteRequest(node, _, term):
                self._check_vote(sender, node, term, node)

    def _check_vote(self, sender: str, node: NodeId, term: Term, candidate: NodeId) -> None:
        voted = self._votes.setdefault((node, term), candidate)
        assert voted == candidate, f"{node} votes for {voted} and for {candidate} in term {term}"
        kept = self.disk_of(sender).storage.hard_state
        durable = kept.term > term or (kept.term, kept.vote) == (term, candidate)
        assert durable, f"{node} votes for {candidate} in term {term}, and its disk has {kept}"

    # The end ----------------------------------------------------------------------------------------------------------

    def check_disks(self) -> None:
        """Every disk must have the whole log from its first index on, as a start would find it."""
        for name in self.hosts:
            storage = self.disk_of(name).open_copy()
            held = list(storage.entries(storage.first_index))
            expected = self.consistency.entries[storage.first_index - 1 :]
            assert held == expected, f"the disk of {name} has {held[-3:]} at its end instead of {expected[-3:]}"
