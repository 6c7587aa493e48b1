"""Mutants of the disk: reports before something is durable, missing checks, and wrong recoveries after a crash."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from tests.mutants.mutant import Mutant

PAGES: Final = "eventlog/storage/test_pages.py"
DISKS: Final = "core/machine/test_cluster_disk_faults.py::test_invariants_hold_under_disk_faults"

MUTANTS: Final[Sequence[Mutant]] = (
    Mutant(
        "persisted-is-reported-before-sync",
        "eventlog/storage/worker.py",
        "            self._storage.sync()",
        "            pass",
        ("eventlog/storage/test_disk_thread.py::test_queued_requests_share_one_sync",),
    ),
    Mutant(
        "hard-state-is-written-to-one-slot-only",
        "eventlog/storage/slots.py",
        "self._slots.write(position, Slot(self._number, state.term, state.vote))",
        "self._slots.write(0, Slot(self._number, state.term, state.vote))",
        ("eventlog/storage/test_slots.py::test_vote_survives_loss_of_either_slot",),
    ),
    Mutant(
        "slot-checksum-is-not-checked",
        "eventlog/storage/slots.py",
        "if len(raw) < _SLOT.size or raw[:_CHECKSUM_BYTES] != self._checksum(raw[_CHECKSUM_BYTES:]):",
        "if len(raw) < _SLOT.size:",
        ("eventlog/storage/test_slots.py::test_both_slots_unreadable_is_damage",),
    ),
    Mutant(
        "slot-is-not-synced",
        "eventlog/storage/slots.py",
        "        self._files.sync(self._file)",
        "        pass",
        ("eventlog/storage/test_crashes.py::test_power_loss_keeps_durable_data[0]",),
    ),
    Mutant(
        "hard-state-older-than-log-is-accepted",
        "eventlog/storage/recovery_point.py",
        "if last is not None and last.term > state.term:",
        "if False and last is not None:",
        ("eventlog/storage/test_slots.py::test_stale_hard_state_is_damage",),
    ),
    Mutant(
        "chain-of-batches-is-not-checked",
        "eventlog/storage/recovery.py",
        "if header.number != self.number + 1 or header.previous != self.checksum:",
        "if False:",
        ("eventlog/storage/test_recovery.py::test_overwritten_batch_is_damage",),
    ),
    Mutant(
        "batch-checksum-is-not-checked",
        "eventlog/storage/segments.py",
        "if batch.checksum_of(view, self._key) != header.checksum:",
        "if False:",
        ("eventlog/storage/test_recovery.py::test_torn_tail_is_truncated_and_reported",),
    ),
    Mutant(
        "damage-is-truncated-as-torn-tail",
        "eventlog/storage/recovery.py",
        "if proven <= self.chain.number:",
        "if True:",
        ("eventlog/storage/test_recovery.py::test_corrupt_synced_batch_is_damage",),
    ),
    Mutant(
        "data-of-failed-sync-is-trusted",
        "eventlog/storage/recovery.py",
        "if scanned.chain.number > scanned.proven:",
        "if False:",
        ("eventlog/storage/test_crashes.py::test_recovery_rewrites_after_failed_sync",),
    ),
    Mutant(
        "failed-sync-is-ignored",
        "eventlog/storage/writer.py",
        "            self._files.sync(self._file)\n            self.synced",
        "            try:\n"
        "                self._files.sync(self._file)\n"
        "            except OSError:\n"
        "                pass\n"
        "            self.synced",
        ("eventlog/storage/test_disk_thread.py::test_failed_sync_stops_thread",),
    ),
    Mutant(
        "full-disk-acknowledges-unwritten-entries",
        "eventlog/storage/worker.py",
        "            now = self._clock()\n            if now >= self._retry_at:",
        "            self._written = self._pending[-1].ticket\n"
        "            self._pending.clear()\n"
        "            now = self._clock()\n"
        "            if now >= self._retry_at:",
        ("eventlog/storage/test_disk_thread.py::test_full_disk_blocks_only_appends",),
    ),
    Mutant(
        "next-segment-is-begun-before-the-last-one-is-synced",
        "eventlog/storage/writer.py",
        "        self.sync()\n        if self._file is not None:",
        "        if self._file is not None:",
        ("eventlog/storage/test_crashes.py::test_power_loss_keeps_durable_data[0]",),
    ),
    Mutant(
        "snapshot-is-published-ahead-of-its-log",
        "eventlog/storage/store.py",
        "if index > self.last_index:",
        "if False:",
        ("eventlog/storage/test_snapshots.py::test_snapshot_ahead_of_log_is_refused",),
    ),
    Mutant(
        "snapshot-checksums-are-not-checked",
        "eventlog/storage/snapshots.py",
        "if len(block) < length or checksum != expected:",
        "if len(block) < length:",
        ("eventlog/storage/test_snapshots.py::test_flipped_byte_is_located",),
    ),
    Mutant(
        "snapshot-is-renamed-before-sync",
        "eventlog/storage/snapshots.py",
        "            files.sync(file)\n    except",
        "            pass\n    except",
        ("eventlog/storage/test_crashes.py::test_power_loss_keeps_durable_data[0]",),
    ),
    Mutant(
        "requests-starve-space-reclaiming",
        "eventlog/storage/worker.py",
        "            if now >= self._retry_at:",
        "            if True:",
        ("eventlog/storage/test_worker.py::test_requests_do_not_postpone_reclaim",),
    ),
    Mutant(
        "snapshot-without-the-chain",
        "projections/snapshot.py",
        "        chain=state.chain,",
        '        chain=b"",',
        ("projections/test_fold.py::test_restored_snapshot_continues_like_the_fold",),
    ),
    Mutant(
        "keys-are-lost-on-restart",
        "projections/snapshot.py",
        "    for number in _ORDER:",
        "    for number in (each for each in _ORDER if each not in (9, 65)):",  # both tables of keys
        ("core/machine/test_crashes.py::test_invariants_hold_in_random_order[0]",),
    ),
    Mutant(
        "event-is-read-before-it-is-on-this-disk",
        "core/machine/journal.py",
        "return min(self.applied_index, self._raft.log.persisted)",
        "return self.applied_index",
        (f"{DISKS}[0]",),
    ),
    Mutant(
        "restarted-log-is-read-from-old-position",
        "eventlog/storage/pages.py",
        "        if index < self._first:",
        "        if False:",
        (f"{PAGES}::test_superseded_entries_are_not_read",),
    ),
    Mutant(
        "truncated-events-are-served",
        "eventlog/storage/pages.py",
        "last = through if following is None else min(through, Index(following - 1))",
        "last = through",
        (f"{PAGES}::test_uncommitted_entries_are_not_read",),
    ),
)
