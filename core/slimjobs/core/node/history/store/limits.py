"""Keeps a node's store within its limits: age, size, and the free space of the volume.

At `SlimData__RetentionBytes` the store is trimmed first, and the log follows (see `SizeBudget`).

A full volume alone does not cause rows to be dropped: the store stops writing, and catches up from the log later. Rows
are dropped in two cases: if the log cannot go on without their space, or if the log goes on and the store has no other
room for the new rows. They are copied back from the peers once there is space again.

SQLite needs free space even to delete rows. So the store keeps a ballast file, which it gives up first.
"""

from __future__ import annotations

import os
import sqlite3
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from slimjobs.core.node.history.store.migrations import Migrator
from slimjobs.core.node.history.store.name_index import add_name_index, has_name_index
from slimjobs.core.node.history.store.schema import PAGE_BYTES, store_bytes, wal_of
from slimjobs.core.node.history.store.trimming import trim_by_age, trim_by_size
from slimjobs.core.node.history.store.writer import BATCH_BYTES, HistoryWriter, LogSource
from slimjobs.eventlog import paths
from slimjobs.eventlog.storage.files import DirectoryOnDisk, Volume, open_file
from slimjobs.eventlog.storage.retention import UNCOUNTED_STORE_BYTES, Retention
from slimjobs.eventlog.storage.writer import SEGMENT_BYTES
from slimjobs.eventlog.utc import DAY_MS
from slimjobs.projections.history.views import HistoryStart

MIN_STORE_BYTES: Final = 384 * 1024
"""The lowest size limit."""

EMPTY_STORE_BYTES: Final = 192 * 1024
"""What the files take without any rows."""

VOLUME_SHARE: Final = 4
"""The store takes at most a quarter of the volume."""

RESERVE_SHARE: Final = 5
"""A store is neither created nor filled from peers while less than the reserve is free: a fifth of the volume, and at
most 32 MiB."""

BALLAST_BYTES: Final = 512 * 1024
TRIM_FREE_BYTES, WRITE_FREE_BYTES = 128 * 1024, 256 * 1024
"""The free space that a transaction needs to drop rows, and to add rows."""

RELEASE_PERIOD_MS: Final = 60_000
"""If another process takes the space that was freed for the log, no more is freed for this long."""

MIN_WAL_BYTES, MAX_WAL_BYTES = 192 * 1024, 8 * 1024 * 1024
AGE_CHECK_MS: Final = 10_000


class NoSpace(Exception):
    """The store cannot be written until the volume has more space. An open one stays usable."""


class StoreDisplaced(Exception):
    """The log needs all the space that the store takes, so the store must be removed."""


class NodeState(NamedTuple):
    """What the store needs to know of its node.

    The log is committed and durable `through` an index, and is at an event `level`. `demanded_bytes` is the free space
    that it needs in order to go on, 0 unless it lacks any. `is_tight`: it is saving space by other means.
    """

    through: int
    now_ms: int
    level: int
    demanded_bytes: int = 0
    is_tight: bool = False


def size_limit(volume: Volume, budget_bytes: int) -> int:
    """The limit of the store with its write-ahead log. `budget_bytes`: what the log leaves of the retention's size."""
    share = (volume.total - volume.allowance) // VOLUME_SHARE
    return max(MIN_STORE_BYTES, min(UNCOUNTED_STORE_BYTES + max(0, budget_bytes), share))


def _spare_bytes(volume: Volume, reserves: float = 1) -> float:
    """The free space minus `reserves` times the reserve (see `RESERVE_SHARE`)."""
    return volume.free - volume.allowance - reserves * min(volume.total // RESERVE_SHARE, 4 * SEGMENT_BYTES)


def _may_grow(node: NodeState, volume: Volume) -> bool:
    """Whether there is space for work that can wait."""
    return not node.is_tight and _spare_bytes(volume) > 0


class _Release(NamedTuple):
    """A period of shrinking for the log: its start, the store's size then, and the most bytes to give up."""

    since_ms: int
    from_bytes: int
    max_bytes: int


class BoundedWriter(HistoryWriter):
    """The writer of a node's store, which keeps within the node's limits. Also raises `NoSpace`."""

    def __init__(self, path: Path, log: LogSource, retention: Retention) -> None:
        if not paths.exists(path) and _spare_bytes(log.files.volume()) < MIN_STORE_BYTES:
            raise NoSpace
        super().__init__(path, log)
        self._path, self._wal_path, self._ballast_path = path, wal_of(path), ballast_of(path)
        self._retention, self._migrator = retention, Migrator(self.tables.connection, log.files)
        self._limit = MIN_STORE_BYTES
        self._is_index_checked = False
        self._release: _Release | None = None
        self._aged_at = 0

    def step(self, node: NodeState) -> bool:
        """Do a bounded amount of work, as in `advance`. Returns whether more can be done at once.

        Raises `NoSpace` and `StoreDisplaced`.
        """
        if not paths.exists(self._path):
            raise FileNotFoundError("its file was removed")
        if self._yield_to_log(node):
            return True
        volume = self._log.files.volume()
        if volume.free < max(WRITE_FREE_BYTES, node.demanded_bytes):
            if self.index >= node.through:
                return False
            if self._find_space(node):
                return True
        if self.make_space():
            return True
        if self._wal_bytes() > self._limit // 2:
            return False  # until the queries have ended that prevent a checkpoint
        self.advance(node.through, min(BATCH_BYTES, min(self._limit, volume.free) // 32))
        if self.index < node.through:
            return True
        if not node.demanded_bytes:
            self._keep_ballast(volume)
        if _may_grow(node, volume):
            if self._add_missing_index() or self._migrator.step(node.level) or self.continue_upgrade():
                return True
            if self.progress.lacks_space and _spare_bytes(volume, 1.5) > 0:
                self._begin_refill()
                return True
        if abs(node.now_ms - self._aged_at) >= AGE_CHECK_MS:
            before_ms = max(0, node.now_ms - int(self._retention.days * DAY_MS))
            if _spare_bytes(volume, 0.25) > 0 and trim_by_age(self, before_ms, self.log_first_index()):
                return True
            self._aged_at = node.now_ms
        return self.make_space()

    def is_upgrading(self, node: NodeState) -> bool:
        """Whether `continue_upgrade` has steps left, and the space to take them."""
        return not self._meta.is_upgraded and _may_grow(node, self._log.files.volume())

    def _add_missing_index(self) -> bool:
        """Add the name index if it is missing, at most once after each opening. Returns whether it tried."""
        is_missing = not self._is_index_checked and not has_name_index(self.tables.connection)
        self._is_index_checked = True
        if is_missing:
            add_name_index(self.tables.connection, self._path.parent)
        return is_missing

    @property
    def has_rows_to_drop(self) -> bool:
        """Whether the store could free space for the log."""
        return _size_of(self._path) > EMPTY_STORE_BYTES

    def prepare_import(self) -> bool:
        """Make space for a chunk from a peer. Returns False if the volume has none; the copy then waits for it."""
        if _spare_bytes(self._log.files.volume()) > 0:
            self.make_space()
        else:
            self.progress.lacks_space = True
        return not self.progress.lacks_space

    # The size limit -------------------------------------------------------------------------------------------------

    def make_space(self) -> bool:
        """Take one step towards the size limit. Returns whether one was needed and possible."""
        budget_bytes, volume = self._retention.bytes, self._log.files.volume()
        if (budget := self._log.budget) is not None:
            budget.store_start = first_index = first_complete_index(self.progress.start)
            budget_bytes -= budget.log_bytes_from(first_index)
        self._limit = size_limit(volume, budget_bytes)
        file_limit = self._limit - min(self._limit // 4, 4 * MAX_WAL_BYTES)
        size = self.tables.number("PRAGMA page_count") * PAGE_BYTES
        # A checkpoint syncs twice, so they get rarer as the file grows. Only a checkpoint shortens the file.
        max_wal_bytes = min(max(MIN_WAL_BYTES, size // 8), MAX_WAL_BYTES, self._limit // 8, volume.free // 4)
        if self._wal_bytes() > max_wal_bytes or store_bytes(self._path) > self._limit:
            self._checkpoint()
        if size - file_limit < PAGE_BYTES or self._wal_bytes() > self._limit // 2:
            return False
        step_bytes = min(max(16 * PAGE_BYTES, file_limit // 16), 1024 * PAGE_BYTES, volume.free // 4)
        if self._release_free_pages(min(size - file_limit, step_bytes)):
            return True
        return trim_by_size(self, min(size - file_limit + file_limit // 50, volume.free // 16))

    def _release_free_pages(self, size: int) -> bool:
        """Shorten the file by about this size, as far as it has free pages. Returns whether it had any."""
        if pages := min(self.tables.number("PRAGMA freelist_count"), max(1, size // PAGE_BYTES)):
            self.tables.connection.executescript(f"PRAGMA incremental_vacuum({pages})")
        return pages > 0

    def _checkpoint(self) -> None:
        self.tables.value("PRAGMA wal_checkpoint(TRUNCATE)")

    def _wal_bytes(self) -> int:
        return _size_of(self._wal_path)

    # A full volume --------------------------------------------------------------------------------------------------

    def _yield_to_log(self, node: NodeState) -> bool:
        """Free some space for the log, if it needs space and the store has enough to give. Returns whether it did."""
        if not node.demanded_bytes:
            self._release = None
            return False
        lacking = node.demanded_bytes - self._log.files.volume().free
        wal_bytes, size = self._wal_bytes(), self._lasting_bytes()
        if self._release is None or abs(node.now_ms - self._release.since_ms) >= RELEASE_PERIOD_MS:
            self._release = _Release(node.now_ms, size, 0)
        release = self._release = self._release._replace(max_bytes=max(self._release.max_bytes, lacking - wal_bytes))
        if not 0 < lacking <= size + wal_bytes:
            return False
        if self._free_without_loss():
            return True
        if release.from_bytes - size >= release.max_bytes:
            return False
        if lacking > size - EMPTY_STORE_BYTES and (self._log.files.volume().free or size < MIN_STORE_BYTES):
            raise StoreDisplaced
        return self._shrink(lacking, node.now_ms)

    def _find_space(self, node: NodeState) -> bool:
        """Free some space for new rows.

        Returns False if there is enough already. Raises `NoSpace` if none can be freed.
        """
        if self._log.files.volume().free >= WRITE_FREE_BYTES:  # but space that was freed for the log is left to it
            if self._release is None or self._release.from_bytes <= self._lasting_bytes():
                return False
        elif self._free_without_loss() or (not node.demanded_bytes and self._shrink(PAGE_BYTES, node.now_ms)):
            return True
        self.release_snapshot()
        raise NoSpace

    def _lasting_bytes(self) -> int:
        return store_bytes(self._path) - self._wal_bytes() + _size_of(self._ballast_path)

    def _free_without_loss(self) -> bool:
        """Remove the ballast or empty the write-ahead log. Returns whether that freed anything."""
        if size := _size_of(self._ballast_path):
            self._ballast_path.unlink()
        elif size := self._wal_bytes():
            with suppress(sqlite3.OperationalError):  # the file may have to grow first
                self._checkpoint()
            size -= self._wal_bytes()
        return size > 0

    def _shrink(self, size: int, now_ms: int) -> bool:
        """Free up to about `size` bytes: free pages first, or else the oldest rows. Returns whether it freed any."""
        free = self._log.files.volume().free
        if free < TRIM_FREE_BYTES:
            return False
        if self._release_free_pages(min(size, free // 4)):
            return True
        before = self.progress.lacks_space, self.progress.space_lost_at
        self.progress.lacks_space, self.progress.space_lost_at = True, now_ms
        if not (has_dropped := trim_by_size(self, min(max(size // 2, PAGE_BYTES), free // 16))):
            self.progress.lacks_space, self.progress.space_lost_at = before
        return has_dropped

    def _keep_ballast(self, volume: Volume) -> None:
        if _spare_bytes(volume) > BALLAST_BYTES and not _size_of(self._ballast_path) and self.has_rows_to_drop:
            # A quota may refuse it although the volume shows space. The store works without it.
            with (
                suppress(OSError),
                open_file(DirectoryOnDisk(self._path.parent), self._ballast_path.name, writable=True) as file,
            ):
                os.posix_fallocate(file, 0, BALLAST_BYTES)

    def _begin_refill(self) -> None:
        """Forget what was trimmed, so that it is copied back. Rows beyond the age or size limit are trimmed again."""
        progress = self.progress
        progress.lacks_space, progress.dropped, progress.dropped_unfinished = False, HistoryStart(), False
        self.go_back_to_snapshot()


def first_complete_index(start: HistoryStart) -> int:
    """Where the oldest complete period of a history begins."""
    if not start.gaps:
        return start.index
    return start.gaps[0].end if start.gaps[0].first == 1 else 1


def ballast_of(path: Path) -> Path:
    """The path of the store's ballast file."""
    return path.with_name(f"{path.name}-ballast")


def _size_of(path: Path) -> int:
    with suppress(FileNotFoundError):
        return path.stat().st_size
    return 0
