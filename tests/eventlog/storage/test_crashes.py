"""The power fails, the process is killed, or a sync fails, at any step of any work.

Nothing that was reported as durable is lost, votes never regress, the log comes back in a state in which it really was,
and no crash is reported as damage.

Takes four seconds; with `SLIMJOBS_SOAK=1`, 12,000 seeds in three minutes.
"""

from __future__ import annotations

import errno
import os
from random import Random

import pytest

from slimjobs.eventlog.raft.types import Entry, HardState, Index
from slimjobs.eventlog.storage.errors import OutOfSpace
from slimjobs.eventlog.storage.requests import ChunkSaved, SnapshotInstalled, SnapshotPublished
from slimjobs.eventlog.storage.retention import Retention
from slimjobs.eventlog.storage.store import Storage, StorageOptions
from tests.eventlog.storage.support.entries import INCARNATION, entry, frames_of, header, snapshot, snapshot_file, state
from tests.seeds import seeds
from tests.support.simulated_files import PowerLost, SimulatedFiles

SEEDS = 12_000 if os.environ.get("SLIMJOBS_SOAK") else 300
RESTARTS = 12
OPTIONS = StorageOptions(segment_bytes=1500, retention=Retention(days=30, bytes=4000))


class CrashModel:
    """The disk of one node through many crashes, with everything that it may contain."""

    def __init__(self, seed: int) -> None:
        self.rng = Random(seed)
        self.files = SimulatedFiles()
        self.logs: list[list[Entry]] = [[]]
        """The possible logs: as last synced, and after each later write."""
        self.states: list[HardState] = [state(0)]
        """The acknowledged hard state, and the one that was being written, if any."""
        self.snapshots: list[int] = []
        """The acknowledged snapshot, and the one that was being published, if any."""
        self.written: dict[int, set[int]] = {}
        """The terms of all entries that ever had an index."""
        self.terms: dict[int, int] = {}
        """The term of the last entry of each snapshot."""

    def run_until_crash(self) -> None:
        """Open the disk, check it, and work until something ends that."""
        self.files.steps_to_power_loss = self.rng.choice((None, self.rng.randint(1, 120)))
        self.files.syncs_to_failure = self.rng.choice((None, None, self.rng.randint(1, 40)))
        try:
            storage = Storage.open(self.files, INCARNATION, OPTIONS)
            self.check(storage)
            for _ in range(self.rng.randint(1, 25)):
                self.work(storage)
            if self.rng.random() < 0.3:
                storage.close()
        except PowerLost:
            pass
        except OSError as error:
            if error.errno != errno.EIO:
                raise
            self.files.forget_unsynced(self.rng)
        self.files.syncs_to_failure = None
        self.files.capacity = None
        self.files.kill() if self.rng.random() < 0.3 else self.files.crash(self.rng)

    def check(self, storage: Storage) -> None:
        assert storage.hard_state in self.states
        self.states = [storage.hard_state]
        index = storage.snapshot.index if storage.snapshot else 0
        assert index in (self.snapshots or [0])
        assert list(storage.snapshot_frames()) == (frames_of(index) if index else [])
        self.snapshots = [index]
        self.logs = [self.after_snapshot(log, index) for log in self.logs]
        kept = list(storage.entries(storage.first_index))
        self.logs = [log for log in self.logs if log[index:] == kept][:1]
        assert self.logs, f"a log that never was: {[(e.index, e.term) for e in kept]}"
        assert storage.last_index == len(self.logs[0])

    def work(self, storage: Storage) -> None:
        works = (self.append, self.append, self.append, self.sync, self.truncate, self.vote, self.publish, self.install)
        self.rng.choice(works)(storage)

    def append(self, storage: Storage) -> None:
        first = len(self.logs[-1]) + 1
        size = self.rng.choice((0, 10, 100, 400, 2000))
        term = storage.hard_state.term
        new = [entry(index, term, size) for index in range(first, first + self.rng.randint(1, 4))]
        self.logs.append(self.logs[-1] + new)
        self.note(new)
        storage.append(None, new)

    def truncate(self, storage: Storage) -> None:
        keep = self.rng.randint(self.snapshots[-1] if self.snapshots else 0, len(self.logs[-1]))
        new = [entry(keep + 1, storage.hard_state.term, 30)] if self.rng.random() < 0.7 else []
        self.logs.append(self.logs[-1][:keep] + new)
        self.note(new)
        storage.append(Index(keep), new)

    def note(self, new: list[Entry]) -> None:
        for each in new:
            self.written.setdefault(each.index, set()).add(each.term)

    def sync(self, storage: Storage) -> None:
        storage.sync()
        self.logs = self.logs[-1:]
        if self.rng.random() < 0.3:
            storage.update_marker()

    def vote(self, storage: Storage) -> None:
        storage.write_hard_state(self.next_state(storage))
        self.states = [storage.hard_state]

    def publish(self, storage: Storage) -> None:
        before = self.snapshots[-1] if self.snapshots else 0
        synced = len(self.logs[0])
        if synced <= before or len(self.logs) > 1:
            return
        index = self.rng.randint(before + 1, synced)
        term = self.logs[0][index - 1].term
        snapshot(storage, index, term=term)
        if self.rng.random() < 0.2:
            storage.discard(Index(index))
            return
        self.snapshots = [before, index]
        self.terms[index] = term
        assert isinstance(storage.publish(Index(index)), SnapshotPublished)
        self.snapshots = [index]

    def install(self, storage: Storage) -> None:
        """Install another node's snapshot. It is ahead of this log, or agrees with it, or belongs to another branch."""
        before = self.snapshots[-1] if self.snapshots else 0
        index = self.rng.randint(before + 1, max(before, len(self.logs[-1])) + 5)
        term = self.term_of_a_snapshot(index, storage.hard_state.term)
        self.fetch(storage, index, term)
        self.snapshots = [before, index]
        self.terms[index] = term
        assert storage.install(Index(index)) == SnapshotInstalled(header(index, term))
        self.snapshots = [index]
        restarted = self.after_snapshot(self.logs[-1], index)
        if restarted is not self.logs[-1]:
            self.restart(storage, restarted)

    # By log matching, a term has only one entry at an index, so no snapshot contains an entry that this log had and
    # truncated. The disk relies on that: until a log has restarted, its old entries are there, and count if a snapshot
    # agrees with them.
    def term_of_a_snapshot(self, index: int, current: int) -> int:
        log = self.logs[-1]
        lowest = max([entry.term for entry in log], default=1)
        agrees = {log[index - 1].term} if index <= len(log) else set[int]()
        known = self.written.get(index, set())
        terms = [term for term in range(lowest, current + 2) if term in agrees or term not in known]
        return self.rng.choice(terms)

    def fetch(self, storage: Storage, index: int, term: int) -> None:
        """Save the chunks as they may arrive: repeated, after a gap, or from the beginning again."""
        content, received = snapshot_file(index, term), 0
        while received < len(content):
            offset = self.rng.choice((received, received, received, 0, 100, received + 50))
            response = storage.save_chunk(Index(index), offset, content[offset : offset + 100])
            assert isinstance(response, ChunkSaved)
            received = response.received

    def restart(self, storage: Storage, restarted: list[Entry]) -> None:
        """Restart the log, with or without first entries. If the disk is full, try again with more space."""
        storage.write_hard_state(self.next_state(storage))
        self.states = [storage.hard_state]
        first = len(restarted) + 1
        new = [entry(at, storage.hard_state.term, 50) for at in range(first, first + self.rng.randint(0, 3))]
        self.logs.append(restarted + new)
        self.note(new)
        if self.rng.random() < 0.3:
            self.files.capacity = self.files.used + self.rng.choice((0, 500, 1400))
        try:
            storage.append(None, new, Index(len(restarted)))
        except OutOfSpace:
            self.files.capacity = None
            storage.append(None, new, Index(len(restarted)))
        self.files.capacity = None
        self.logs = self.logs[-1:]
        assert list(storage.entries(Index(1))) == []
        assert storage.last_index == len(self.logs[0])

    def next_state(self, storage: Storage) -> HardState:
        """The hard state that is written next. Its term is never lower."""
        following = state(storage.hard_state.term + self.rng.randint(0, 1), self.rng.randint(1, 3))
        self.states.append(following)
        return following

    def after_snapshot(self, log: list[Entry], index: int) -> list[Entry]:
        """The log once this snapshot is published: the same if both agree, otherwise the entries that the snapshot
        covers.
        """
        if index == 0 or (len(log) >= index and log[index - 1].term == self.terms[index]):
            return log
        return [entry(at, self.terms[index]) for at in range(1, index + 1)]


@pytest.mark.parametrize("seed", seeds(SEEDS, fast=6))
def test_power_loss_keeps_durable_data(seed: int) -> None:
    model = CrashModel(seed)
    for _ in range(RESTARTS):
        model.run_until_crash()


def test_recovery_syncs_writes_of_killed_process() -> None:
    files = SimulatedFiles()
    storage = Storage.open(files, INCARNATION, OPTIONS)
    storage.write_hard_state(state(1))
    storage.append(None, [entry(1)])
    files.kill()  # the entry was never synced, but the operating system still has it
    assert Storage.open(files, INCARNATION, OPTIONS).last_index == 1
    files.crash(Random(1))
    assert Storage.open(files, INCARNATION, OPTIONS).last_index == 1


def test_recovery_rewrites_after_failed_sync() -> None:
    files = SimulatedFiles()
    storage = Storage.open(files, INCARNATION, OPTIONS)
    storage.write_hard_state(state(1))
    storage.append(None, [entry(1)])
    forget_after_a_failed_sync(files)
    assert Storage.open(files, INCARNATION, OPTIONS).last_index == 1
    files.crash(Random(1))
    assert Storage.open(files, INCARNATION, OPTIONS).last_index == 1


@pytest.mark.parametrize("seed", range(50))
def test_vote_survives_failed_sync_and_power_loss(seed: int) -> None:
    files = SimulatedFiles()
    storage = Storage.open(files, INCARNATION, OPTIONS)
    storage.write_hard_state(state(1, 3))
    files.syncs_to_failure = 2
    with pytest.raises(OSError, match="Input/output"):
        storage.write_hard_state(state(2, 1))
    forget_after_a_failed_sync(files, Random(seed))
    storage = Storage.open(files, INCARNATION, OPTIONS)
    assert storage.hard_state == state(2, 1)
    files.steps_to_power_loss = 1
    with pytest.raises(PowerLost):
        storage.write_hard_state(state(3))
    files.crash(Random(seed))
    assert Storage.open(files, INCARNATION, OPTIONS).hard_state in (state(2, 1), state(3))


def test_recovery_works_on_full_disk() -> None:
    files = SimulatedFiles()
    storage = Storage.open(files, INCARNATION, OPTIONS)
    storage.write_hard_state(state(1))
    storage.append(None, [entry(1)])
    files.kill()
    files.capacity = files.used
    assert Storage.open(files, INCARNATION, OPTIONS).last_index == 1


def forget_after_a_failed_sync(files: SimulatedFiles, rng: Random | None = None) -> None:
    """The process ends after a failed sync."""
    files.syncs_to_failure = None
    files.forget_unsynced(rng or Random(3))
    files.kill()
