"""Converts the state to bytes and back. Equal states give equal bytes on every node, so hashes can compare them.

The bytes are a stream of blocks. Each has a length, the number of a table, and some of its rows as a MessagePack array.
Tables have a fixed order, and rows have the order in which the log made them. The stream is cut into frames of at most
64 KiB, regardless of blocks. It has no indexes; restoring rebuilds them with the functions that the fold uses.

The event level in the first block is the version of the contents. A table that a level adds must stay empty below that
level: it then has no blocks, and the bytes are those of the older version.

Encoding blocks the event loop, and a state may have 100,000 rows, so rows are encoded in batches where possible.
"""

from __future__ import annotations

import enum
import hashlib
import struct
from collections.abc import Callable, Iterable, Iterator, Mapping, MutableMapping, Sequence
from itertools import islice
from operator import itemgetter, setitem
from typing import Any, Final, NamedTuple, TypeVar

import msgspec

from slimjobs.eventlog.events.archives import ArchiveAdvanced
from slimjobs.eventlog.events.definitions import Definition, Source
from slimjobs.eventlog.events.foreign_jobs import ForeignCluster
from slimjobs.eventlog.events.levels import EVENT_LEVEL, added, canonical, may_hold_additions
from slimjobs.eventlog.events.runs import KeyUsed, RunId
from slimjobs.eventlog.events.schedules import BackupExpected, BackupRestored
from slimjobs.eventlog.raft.types import Index, NodeId
from slimjobs.projections.metrics.counters import DefinitionCounters
from slimjobs.projections.notifications.tables import WebhookQueue
from slimjobs.projections.queues.restrictions import update_operator_limit
from slimjobs.projections.runs.idempotency_keys import ChunkRow, Key
from slimjobs.projections.runs.order import DEFAULT_BAND, Band
from slimjobs.projections.runs.tables import count_names, enter_active, enter_deleted, enter_finished, enter_queue
from slimjobs.projections.schedules.tables import Schedule, from_snapshot, to_snapshot
from slimjobs.projections.state import (
    ClockState,
    Condition,
    DeletedRun,
    Dependency,
    DroppedFollowUps,
    HistoryEvent,
    Queue,
    Restrictions,
    Run,
    State,
    Version,
    decode_run,
    encoded_finished,
    queued_history,
    queued_numbers,
    unpack_queued,
)

FRAME_BYTES = 64 * 1024
_BLOCK_ROWS = 64
_HEAD = struct.Struct("<IB")

_ENVELOPE_LEVEL: Final = 2
_ENVELOPE: Final = b"\x91\x94\xa0\x93\xc2\xa0\x00"
"""At level 2, all blocks but the first are wrapped as `[["", [false, "", 0], table, rows]]`; this is the start.

Release 0.1.0 reads a whole snapshot before it checks the level, and reports an unknown table or event as damage. It
reads the envelope as a dependency with extra fields, drops those, and then reports that a newer version is needed.
Later releases check the level in the first block, so higher levels need no envelope.
"""

_Row = TypeVar("_Row")


class _Table(enum.IntEnum):
    """The table that the rows of a block belong to. The numbers must never change."""

    COUNTERS = 0
    VERSION = 1
    DEPENDENCY = 2
    QUEUE = 3
    QUEUED = 4
    ACTIVE = 5
    FINISHED = 6
    DELETED = 7
    TOMBSTONE = 8
    KEY = 9
    REFUSED = 10
    CONDITION = 11
    DEFINITION_COUNTERS = 12
    SCHEDULE = 20
    BAND = 50
    FOREIGN_CLUSTER = 75
    HELD_SLOTS = 76
    RESTRICTIONS = 60
    DROPPED_FOLLOW_UPS = 61
    KEY_CHUNK = 65
    CLOCK = 66
    WEBHOOK = 67
    NOTIFICATION = 68
    WOKEN = 87
    HISTORY_DROPPED = 90
    ARCHIVE = 93


@added(2, "checks_peer_addresses")
class _Header(msgspec.Struct, array_like=True):
    index: int
    at: int
    chain: bytes
    cluster: str
    configured: bool
    next_version: int
    next_admission: int
    level: int
    members: list[tuple[str, NodeId]]
    former_members: list[NodeId]
    expected: BackupExpected | None
    restored: BackupRestored | None
    balance: DefinitionCounters
    checks_peer_addresses: bool = False


class _VersionRow(msgspec.Struct, array_like=True):
    number: int
    name: str
    source: Source
    definition: Definition
    current: bool


class _DependencyRow(msgspec.Struct, array_like=True):
    name: str
    dependency: Dependency


class _QueueRow(msgspec.Struct, array_like=True):
    name: str
    slots: int
    limit: int | None
    first_ordinal: int
    next_ordinal: int
    is_public: bool


@added(2)
class _BandRow(msgspec.Struct, array_like=True):
    """The ordinals of a priority other than 0. Those of priority 0 are in the row of the queue."""

    queue: str
    band: int
    first_ordinal: int
    next_ordinal: int


class UnreadableSnapshot(Exception):
    """The frames are not a state that this code understands."""


_encode = msgspec.msgpack.Encoder().encode


def snapshot_frames(state: State) -> Iterator[bytes]:
    """Yields the state in frames. Exhaust it before the state changes again."""
    parts: list[bytes] = []
    size = 0
    for table, rows in _blocks(state):
        encoded = _encode(canonical(rows) if may_hold_additions(ROW_TYPES[table]) else rows)
        if state.level == _ENVELOPE_LEVEL and table is not _Table.COUNTERS:
            table, encoded = _Table.DEPENDENCY, b"%b%c%b" % (_ENVELOPE, table, encoded)
        parts += (_HEAD.pack(len(encoded), table), encoded)
        size += _HEAD.size + len(encoded)
        if size >= FRAME_BYTES:
            pending = b"".join(parts)
            size %= FRAME_BYTES
            for start in range(0, len(pending) - size, FRAME_BYTES):
                yield pending[start : start + FRAME_BYTES]
            parts = [pending[len(pending) - size :]]
    if size:
        yield b"".join(parts)


class HashedFrames:
    """Passes the frames of a snapshot on, and hashes them."""

    def __init__(self, frames: Iterable[bytes]) -> None:
        self._frames = frames
        self._hash = hashlib.blake2b(digest_size=32)

    def __iter__(self) -> Iterator[bytes]:
        for frame in self._frames:
            self._hash.update(frame)
            yield frame

    @property
    def digest(self) -> bytes:
        """The hash (32 bytes) of the frames that have passed."""
        return self._hash.digest()


def state_hash(state: State) -> bytes:
    """The hash (32 bytes) of the snapshot's bytes, by which nodes check that their states are equal."""
    hashed = HashedFrames(snapshot_frames(state))
    for _ in hashed:
        pass
    return hashed.digest


def _blocks(state: State) -> Iterator[tuple[_Table, Sequence[object]]]:
    yield _Table.COUNTERS, (_header_of(state),)
    for table, rows in (
        (_Table.VERSION, _version_rows(state)),
        (_Table.DEPENDENCY, (_DependencyRow(name, state.dependencies[name]) for name in sorted(state.dependencies))),
        (_Table.DEFINITION_COUNTERS, state.counters.by_name.items()),
        (_Table.QUEUE, _queue_rows(state)),
        (_Table.BAND, _band_rows(state)),
    ):
        yield from _blocks_of(table, rows)
    yield from _queued_blocks(state)
    yield from _blocks_of(_Table.ACTIVE, state.active.values(), 1)
    yield from _blocks_of(_Table.FINISHED, map(encoded_finished, state.finished.values()), 1)
    yield from _blocks_of(_Table.DELETED, state.deleted.values())
    yield from _blocks_of(_Table.TOMBSTONE, state.tombstones.rows())
    yield from _blocks_of(_Table.KEY, state.keys.level_1_rows())
    yield from _blocks_of(_Table.KEY_CHUNK, state.keys.chunk_rows(), 1)
    if state.clock != ClockState():
        yield _Table.CLOCK, (state.clock,)
    if state.restrictions != Restrictions():
        yield _Table.RESTRICTIONS, (state.restrictions,)
    yield from _blocks_of(_Table.DROPPED_FOLLOW_UPS, state.dropped_follow_ups.items())
    yield from _blocks_of(_Table.REFUSED, sorted(state.refused.items()))
    yield from _blocks_of(_Table.CONDITION, sorted(state.conditions.items()))
    yield from _blocks_of(_Table.SCHEDULE, map(to_snapshot, state.schedules.by_id.values()), 1)
    yield from _blocks_of(_Table.FOREIGN_CLUSTER, state.foreign_clusters)
    yield from _blocks_of(_Table.HELD_SLOTS, sorted(state.held_slots().items()))
    yield from _blocks_of(_Table.WEBHOOK, state.notifications.queue_rows(), 1)
    yield from _blocks_of(_Table.NOTIFICATION, state.notifications.pending_rows())
    yield from _blocks_of(_Table.WOKEN, sorted(state.woken))
    yield from _blocks_of(_Table.HISTORY_DROPPED, sorted(state.history_dropped.items()))
    yield from _blocks_of(_Table.ARCHIVE, sorted(state.archives.items()))


# The table's own order is the log's, and so also that of each queue. Looking runs up queue by queue misses the cache.
def _queued_blocks(state: State) -> Iterator[tuple[_Table, Sequence[object]]]:
    rows = state.queued.rows()
    while block := list(islice(rows, _BLOCK_ROWS)):
        if sum(map(len, map(itemgetter(1), block))) <= FRAME_BYTES:
            yield _Table.QUEUED, block
        else:
            yield from _blocks_of(_Table.QUEUED, block, 1)


# A block is copied in memory several times. A run may have 256 KiB of overrides, so such rows get a block each.
def _blocks_of(
    table: _Table, rows: Iterable[object], block_rows: int = _BLOCK_ROWS
) -> Iterator[tuple[_Table, Sequence[object]]]:
    remaining = iter(rows)
    while block := list(islice(remaining, block_rows)):
        yield table, block


def _header_of(state: State) -> _Header:
    return _Header(
        state.index,
        state.at,
        state.chain,
        state.cluster,
        state.configured,
        state.next_version,
        state.next_admission,
        state.level,
        sorted(state.members.items()),
        list(state.former_members),
        state.schedules.expected,
        state.schedules.restored,
        state.counters.balance,
        state.checks_peer_addresses,
    )


def _version_rows(state: State) -> Iterator[_VersionRow]:
    for number in sorted(state.versions):
        version = state.versions[number]
        current = state.current.get(version.name) == number
        yield _VersionRow(number, version.name, version.source, version.definition, current)


def _queue_rows(state: State) -> Iterator[_QueueRow]:
    for name in sorted(state.queues):
        queue = state.queues[name]
        yield _QueueRow(name, queue.cap, queue.max_queued, *_ordinals(queue.order.bands[DEFAULT_BAND]), queue.is_public)


def _band_rows(state: State) -> Iterator[_BandRow]:
    for name in sorted(state.queues):
        for number, band in state.queues[name].order.bands.items():
            if number != DEFAULT_BAND:
                yield _BandRow(name, number, *_ordinals(band))


def _ordinals(band: Band) -> tuple[int, int]:
    return next(band.after(-1), band.next_ordinal), band.next_ordinal


_RUN_TABLES: Final = frozenset(
    {_Table.QUEUED, _Table.ACTIVE, _Table.FINISHED, _Table.DELETED, _Table.TOMBSTONE, _Table.KEY, _Table.KEY_CHUNK}
)


def restore(frames: Iterable[bytes], *, with_runs: bool = True) -> State:
    """Rebuilds the state from its frames; without runs, for `apply_without_runs`. Raises `UnreadableSnapshot`."""
    state, hashed = State(), HashedFrames(frames)
    try:
        for table, encoded in _split(hashed):
            if not with_runs and table in _RUN_TABLES:
                continue
            restored = _RESTORES[table]
            for row in restored.decoder.decode(encoded):
                restored.enter(state, row)
    except (msgspec.MsgspecError, LookupError, ValueError, OverflowError, struct.error) as error:
        if state.level > EVENT_LEVEL:
            newer = f"it has event level {state.level}, but this version supports only {EVENT_LEVEL}; use a newer one"
            raise UnreadableSnapshot(newer) from error
        raise UnreadableSnapshot(f"{type(error).__name__}: {error}") from error
    # Active runs are restored before ended ones, so the admission numbers need sorting.
    for job in state.jobs.values():
        job.admitted = dict(sorted(job.admitted.items()))
    state.restored_from = state.index, hashed.digest
    return state


def run_histories(frames: Iterable[bytes]) -> Iterator[list[HistoryEvent]]:
    """The events of each run in the lists of a snapshot, in constant memory. Raises `UnreadableSnapshot`."""
    try:
        for table, encoded in _split(frames):
            if table not in (_Table.QUEUED, _Table.ACTIVE, _Table.FINISHED):
                continue
            for row in _RESTORES[table].decoder.decode(encoded):
                if table == _Table.QUEUED:
                    yield queued_history(row[0], queued_numbers(row[1]), unpack_queued(row[1]))
                else:
                    yield (row if table == _Table.ACTIVE else decode_run(row)).history
    except (msgspec.MsgspecError, ValueError, struct.error) as error:
        raise UnreadableSnapshot(f"{type(error).__name__}: {error}") from error


def _split(frames: Iterable[bytes]) -> Iterator[tuple[int, bytes]]:
    pending = bytearray()
    for frame in frames:
        pending += frame
        start = 0
        while len(pending) - start >= _HEAD.size:
            length, table = _HEAD.unpack_from(pending, start)
            end = start + _HEAD.size + length
            if len(pending) < end:
                break
            start += _HEAD.size
            if table == _Table.DEPENDENCY and pending.startswith(_ENVELOPE, start):
                table = pending[start + len(_ENVELOPE)]
                start += len(_ENVELOPE) + 1
            yield table, bytes(pending[start:end])
            start = end
        del pending[:start]
    if pending:
        raise ValueError(f"the last block is cut: {len(pending)} bytes are left over")


def _header(state: State, header: _Header) -> None:
    state.index = Index(header.index)
    state.at, state.chain, state.cluster = header.at, header.chain, header.cluster
    state.configured = header.configured
    state.next_version, state.next_admission = header.next_version, header.next_admission
    state.level, state.members = header.level, dict(header.members)
    state.former_members = dict.fromkeys(header.former_members)
    state.schedules.expected, state.schedules.restored = header.expected, header.restored
    state.schedules.removed_at = state.schedules.snapshot_at = header.at
    state.counters.balance = header.balance
    state.checks_peer_addresses = header.checks_peer_addresses


def _version(state: State, version: _VersionRow) -> None:
    state.versions[version.number] = Version(version.number, version.name, version.source, version.definition)
    if version.current:
        state.current[version.name] = version.number
        count_names(state.named, version.definition.depends_on, 1)


def _dependency(state: State, dependency: _DependencyRow) -> None:
    state.dependencies[dependency.name] = dependency.dependency


def _queue(state: State, saved: _QueueRow) -> None:
    queue = state.queues[saved.name] = Queue(saved.name, state.counters.of(saved.name))
    queue.cap, queue.max_queued = saved.slots, saved.limit
    queue.order.open_band(DEFAULT_BAND, saved.first_ordinal, saved.next_ordinal)
    queue.is_public = saved.is_public


def _band(state: State, saved: _BandRow) -> None:
    state.queues[saved.queue].order.open_band(saved.band, saved.first_ordinal, saved.next_ordinal)


def _queued(state: State, row: tuple[bytes, bytes]) -> None:
    run, packed = row
    numbers = queued_numbers(packed)
    version = state.versions[numbers.definition]
    enter_queue(state, RunId(run), numbers.ordinal, version, unpack_queued(packed), packed)


def _active(state: State, run: Run) -> None:
    state.versions[run.definition].runs += 1
    enter_active(state, run)


def _finished(state: State, packed: bytes) -> None:
    run = decode_run(packed)
    state.versions[run.definition].runs += 1
    enter_finished(state, run)


def _key(state: State, row: tuple[bytes, Key]) -> None:
    key, used = row
    state.keys.add(KeyUsed(key, used.body, used.runs), used.at)


def _clock(state: State, clock: ClockState) -> None:
    state.clock = clock


def _restrictions(state: State, restrictions: Restrictions) -> None:
    state.restrictions = restrictions
    for name in (*restrictions.pauses, *restrictions.limits):
        update_operator_limit(state, name)


def _schedule(state: State, schedule: Schedule) -> None:
    state.schedules.enter(from_snapshot(schedule))


def _foreign_cluster(state: State, row: ForeignCluster) -> None:
    state.foreign_clusters += (row,)


def _held_slots(state: State, row: tuple[str, int]) -> None:
    state.queues[row[0]].predecessors = row[1]


class _Restore(NamedTuple):
    """How to decode the rows of a table, and how to enter them."""

    row: object
    decoder: msgspec.msgpack.Decoder[list[Any]]
    enter: Callable[[State, Any], None]


def _rows_of(row: type[_Row], enter: Callable[[State, _Row], None]) -> _Restore:
    return _Restore(row, msgspec.msgpack.Decoder(list[row]), enter)  # type: ignore[valid-type]  # a runtime type


def _put_into(table: Callable[[State], MutableMapping[Any, Any]]) -> Callable[[State, tuple[object, object]], None]:
    """Restores rows that are the items of a mapping."""
    return lambda state, row: setitem(table(state), *row)


_RESTORES: Final[Mapping[int, _Restore]] = {
    _Table.COUNTERS: _rows_of(_Header, _header),
    _Table.VERSION: _rows_of(_VersionRow, _version),
    _Table.DEPENDENCY: _rows_of(_DependencyRow, _dependency),
    _Table.DEFINITION_COUNTERS: _rows_of(tuple[str, DefinitionCounters], _put_into(lambda s: s.counters.by_name)),
    _Table.QUEUE: _rows_of(_QueueRow, _queue),
    _Table.BAND: _rows_of(_BandRow, _band),
    _Table.QUEUED: _rows_of(tuple[bytes, bytes], _queued),
    _Table.ACTIVE: _rows_of(Run, _active),
    _Table.FINISHED: _rows_of(bytes, _finished),
    _Table.DELETED: _rows_of(DeletedRun, enter_deleted),
    _Table.TOMBSTONE: _rows_of(tuple[RunId, bytes], lambda state, row: state.tombstones.append(*row)),
    _Table.KEY: _rows_of(tuple[bytes, Key], _key),
    _Table.KEY_CHUNK: _rows_of(ChunkRow, lambda state, row: state.keys.restore_chunk(row)),
    _Table.WEBHOOK: _rows_of(WebhookQueue, lambda state, row: state.notifications.restore_queue(row)),
    _Table.NOTIFICATION: _rows_of(
        tuple[str, bytes, bytes], lambda state, row: state.notifications.restore_pending(row)
    ),
    _Table.CLOCK: _rows_of(ClockState, _clock),
    _Table.RESTRICTIONS: _rows_of(Restrictions, _restrictions),
    _Table.DROPPED_FOLLOW_UPS: _rows_of(tuple[str, DroppedFollowUps], _put_into(lambda s: s.dropped_follow_ups)),
    _Table.HISTORY_DROPPED: _rows_of(tuple[str, int], _put_into(lambda state: state.history_dropped)),
    _Table.WOKEN: _rows_of(str, lambda state, name: state.woken.add(name)),
    _Table.ARCHIVE: _rows_of(tuple[str, ArchiveAdvanced], _put_into(lambda state: state.archives)),
    _Table.REFUSED: _rows_of(tuple[str, tuple[str, ...]], _put_into(lambda state: state.refused)),
    _Table.CONDITION: _rows_of(tuple[str, Condition], _put_into(lambda state: state.conditions)),
    _Table.SCHEDULE: _rows_of(Schedule, _schedule),
    _Table.FOREIGN_CLUSTER: _rows_of(ForeignCluster, _foreign_cluster),
    _Table.HELD_SLOTS: _rows_of(tuple[str, int], _held_slots),
}

ROW_TYPES: Final[Mapping[int, object]] = {int(table): restore.row for table, restore in _RESTORES.items()}
"""The type of the rows of each table, by its number."""
