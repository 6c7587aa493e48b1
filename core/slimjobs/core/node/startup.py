"""Opens a node: locks its directory, makes the machine from the log, and starts the disk thread."""

from __future__ import annotations

import secrets
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from functools import partial
from typing import Final

import structlog
import trio

from slimjobs.core.machine.machine import Machine
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.core.node.history.store.writer import LogSource
from slimjobs.core.node.lock import acquire_with_retry
from slimjobs.core.node.program import NodeDisk
from slimjobs.eventlog.events.cluster import ClusterFounded
from slimjobs.eventlog.events.record import decode_record, founded_by
from slimjobs.eventlog.histogram import Histogram
from slimjobs.eventlog.raft import EntryKind, Index, Membership, Start, Term, decode_membership
from slimjobs.eventlog.storage.disk_thread import DiskThread
from slimjobs.eventlog.storage.errors import DiskFailed, StorageError
from slimjobs.eventlog.storage.files import Files, Volume
from slimjobs.eventlog.storage.identity import node_id
from slimjobs.eventlog.storage.requests import DiskResponse
from slimjobs.eventlog.storage.store import RecoveryReport, Storage, StorageOptions
from slimjobs.eventlog.transport.hello import NO_BACKUP, BackupMark
from slimjobs.projections.snapshot import restore

STOP_SECONDS: Final = 1.0

_log: structlog.typing.FilteringBoundLogger = structlog.get_logger("slimjobs.storage")


class OpenedDisk:
    """A node's disk (see `NodeDisk`). The disk thread executes requests. Beside it, the trio loop writes snapshot
    files, and readers of events read the log.
    """

    def __init__(self, storage: Storage, thread: DiskThread) -> None:
        self.submit = thread.submit
        self.snapshot_writer = storage.snapshot_writer
        self.read_page = storage.pages().read


class OpenedNode:
    """A locked directory, and the machine made from its log."""

    def __init__(self, storage: Storage, machine: Machine) -> None:
        self.machine = machine
        self._storage = storage
        self._thread: DiskThread | None = None

    @property
    def lock_fd(self) -> int:
        """The descriptor that holds the directory's lock."""
        return self._storage.lock_descriptor

    @property
    def incarnation(self) -> str:
        """The identity of the directory, which its copies share."""
        return self._storage.incarnation

    def log_source(self, files: Files) -> LogSource:
        """The history store's access to the log. `files` is this node's directory. Call it before `start_disk`."""
        storage = self._storage
        return LogSource(files, storage.incarnation, storage.pages(), storage.last_index, storage.size_budget)

    def volume(self) -> Volume:
        """The space of the directory, within its limit. May block, and may be called from any thread."""
        return self._storage.volume()

    @property
    def syncs(self) -> Histogram:
        """Durations of the log's fdatasyncs (us)."""
        return self._storage.syncs

    def start_disk(
        self, deliver: Callable[[Sequence[DiskResponse]], None], failed: Callable[[StorageError], None]
    ) -> NodeDisk:
        """Hand the directory over to its disk thread. Call it once."""
        self._thread = DiskThread(self._storage, deliver, failed)
        self._thread.start()
        return OpenedDisk(self._storage, self._thread)

    def close(self) -> None:
        """Finish pending requests and unlock the directory. Gives up on a disk that hangs."""
        if self._thread is None:
            self._storage.close()
        elif not self._thread.stop(STOP_SECONDS):
            _log.error("the disk does not respond; no acknowledged data is lost", waited_seconds=STOP_SECONDS)


@asynccontextmanager
async def open_machine(
    files: Files,
    options: StorageOptions,
    settings: MachineSettings,
    *,
    one_of_several: bool = False,
    backup: BackupMark = NO_BACKUP,
    before_start: Callable[[Storage], None] = lambda _: None,
) -> AsyncIterator[OpenedNode]:
    """Lock the directory and recover the log in a thread. Unlocks it at the end.

    If this is one node of several, a damaged directory is set aside: the others have what it lost. `backup` is the mark
    of the backup that this node could restore into a new cluster. `before_start` may append to the opened log.

    Raises `DirectoryLocked`, `NewerFormat`, `Damage`, `DiskFailed` or `BrokenLog` if the directory cannot be used.
    """
    opened = await acquire_with_retry(partial(_open, files, options, settings, one_of_several, backup, before_start))
    try:
        yield opened
    finally:
        with trio.CancelScope(shield=True):
            await trio.to_thread.run_sync(opened.close)


def _open(
    files: Files,
    options: StorageOptions,
    settings: MachineSettings,
    one_of_several: bool,
    backup: BackupMark,
    before_start: Callable[[Storage], None],
) -> OpenedNode:
    open_storage = Storage.open_or_set_aside if one_of_several else Storage.open
    try:
        storage = open_storage(files, secrets.token_hex(16), options)
        _log_recovery(storage.report, storage.last_index)
        before_start(storage)
    except OSError as error:
        raise DiskFailed(f"the directory {files.location} cannot be opened: {error}") from error
    return OpenedNode(storage, machine_from_log(storage, settings, secrets.randbits(64), secrets.token_hex(8), backup))


def machine_from_log(
    storage: Storage, settings: MachineSettings, seed: int, founding_id: str, backup: BackupMark = NO_BACKUP
) -> Machine:
    """The machine that continues this log. `seed` and `founding_id` must be random."""
    state = restore(storage.snapshot_frames())
    start = start_of(storage, seed)
    cluster = cluster_in_log(storage) or state.cluster
    checks = _log_enables_address_check(storage)
    return Machine(
        start=start,
        state=state,
        writable_bytes=storage.writable_bytes,
        founding_id=founding_id,
        settings=settings,
        blank=storage.is_blank,
        cluster=cluster,
        backup=backup,
        checks_addresses=checks,
    )


def _log_recovery(report: RecoveryReport, last_index: Index) -> None:
    for damaged in report.damaged_snapshots:
        _log.warning("ignored a damaged snapshot; the state was rebuilt from an older one and the log", damage=damaged)
    if report.removed_snapshots:
        _log.info("removed snapshots to free space; the log has all their data", indices=report.removed_snapshots)
    if report.torn is not None:
        _log.warning(
            "removed an incomplete write at the end of the log; it was never acknowledged", **report.torn._asdict()
        )
    if report.set_aside is not None:
        _log.error(
            "the directory is damaged; it was renamed, and this node rejoins the cluster with an empty one",
            damage=report.damage,
            folder=report.set_aside,
        )
    if not report.created:
        _log.info("log opened", last_index=last_index)


def start_of(storage: Storage, seed: int) -> Start:
    """Raft's initial state, from the disk. Without a snapshot, the log has every membership that there ever was."""
    snapshot = storage.snapshot
    terms: list[tuple[Index, Term]] = []
    configurations: list[tuple[Index, Membership]] = []
    for entry in storage.entries(storage.first_index):
        if not terms or terms[-1][1] != entry.term:
            terms.append((entry.index, entry.term))
        if entry.kind is EntryKind.CONFIGURATION:
            configurations.append((entry.index, decode_membership(entry.payload)))
    return Start(
        id=node_id(storage.incarnation),
        seed=seed,
        membership=snapshot.membership if snapshot is not None else Membership(),
        hard_state=storage.hard_state,
        snapshot_index=snapshot.index if snapshot is not None else Index(0),
        snapshot_term=snapshot.term if snapshot is not None else Term(0),
        first_index=storage.first_index,
        last_index=storage.last_index,
        terms=terms,
        configurations=configurations,
        commit=snapshot.index if snapshot is not None else Index(0),
    )


# Until a leader contacts it, a node does not know which of its entries are committed. But its `Hello` must name their
# cluster, or peers would treat it as a blank node.
def cluster_in_log(storage: Storage) -> str:
    """The cluster that was founded last in the log, committed or not. Empty if the log names none."""
    records = (entry for entry in storage.entries(storage.first_index) if entry.kind is EntryKind.RECORD)
    founded = [cluster for entry in records if (cluster := founded_by(entry.payload)) is not None]
    return founded[-1] if founded else ""


def _log_enables_address_check(storage: Storage) -> bool:
    """Whether the log's first record founds a cluster that checks its peers' addresses.

    After a compaction that record is gone, and the snapshot has the setting.
    """
    first = next((entry for entry in storage.entries(storage.first_index) if entry.kind is EntryKind.RECORD), None)
    if first is None or founded_by(first.payload) is None:
        return False
    events = decode_record(first.payload).events
    return any(type(event) is ClusterFounded and event.checks_peer_addresses for event in events)
