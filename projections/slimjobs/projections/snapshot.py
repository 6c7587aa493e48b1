"""Converts the state to bytes and back. Equal states give equal bytes on every node, so hashes can compare them.

The bytes are a stream of blocks. Each has a length, the number of a table, and some of its rows as a MessagePack array.
Each topic declares its tables (`topic.SnapshotTable`), and this module orders them. The stream is cut into frames of
at most 64 KiB, regardless of blocks. It has no indexes; restoring rebuilds them with the functions that the fold uses.

The event level in the first block is the version of the contents. A table that a level adds must stay empty below that
level: it then has no blocks, and the bytes are those of the older version.
"""

from __future__ import annotations

import hashlib
import struct
from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from types import GenericAlias
from typing import Any, Final

import msgspec

from slimjobs.eventlog.events.levels import EVENT_LEVEL, added, canonical, may_hold_additions
from slimjobs.eventlog.events.schedules import BackupExpected, BackupRestored
from slimjobs.eventlog.raft.types import Index, NodeId
from slimjobs.projections.fold import TOPICS
from slimjobs.projections.metrics.counters import DefinitionCounters
from slimjobs.projections.old_levels.tables import TABLES as OLD_TABLES
from slimjobs.projections.runs import folds as runs
from slimjobs.projections.runs.groups import GROUPS
from slimjobs.projections.schedules.folds import SCHEDULES
from slimjobs.projections.schedules.tables import Schedule, from_snapshot
from slimjobs.projections.state import LoggedEvent, State, decode_run, queued_events, queued_numbers, unpack_queued
from slimjobs.projections.topic import SnapshotTable
from slimjobs.projections.work import last_outcomes

FRAME_BYTES = 64 * 1024
_HEAD = struct.Struct("<IB")

_ENVELOPE_LEVEL: Final = 2
_ENVELOPE_TABLE: Final = 2  # the dependencies
_ENVELOPE: Final = b"\x91\x94\xa0\x93\xc2\xa0\x00"
"""At level 2, all blocks but the first are wrapped as `[["", [false, "", 0], table, rows]]`; this is the start.

Release 0.1.0 reads a whole snapshot before it checks the level, and reports an unknown table or event as damage. It
reads the envelope as a dependency with extra fields, drops those, and then reports that a newer version is needed.
Later releases check the level in the first block, so higher levels need no envelope.
"""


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


def _header_of(state: State) -> _Header:
    return _Header(
        index=state.index,
        at=state.at,
        chain=state.chain,
        cluster=state.cluster,
        configured=state.configured,
        next_version=state.next_version,
        next_admission=state.next_admission,
        level=state.level,
        members=sorted(state.members.items()),
        former_members=list(state.former_members),
        expected=state.schedules.expected,
        restored=state.schedules.restored,
        balance=state.counters.balance,
        checks_peer_addresses=state.checks_peer_addresses,
    )


def _restore_header(state: State, header: _Header) -> None:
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


_HEADER: Final = SnapshotTable(0, _Header, lambda state: [_header_of(state)], _restore_header)

_FIRST_TABLES: Final = (0, 1, 2, 12, 3, 50, 4, 5, 6, 7, 8, 9, 65, 66, 60, 61, 10, 11, 20, 75, 76, 67, 68, 87, 90, 93)
"""The tables of event levels 1 and 2, in the order on which their hashes depend. Newer tables follow by number.

Definitions and their counters precede the queues, and queues precede the runs, because restoring needs them first.
For the same reason, the groups of level 3 come right after the header.
"""

TABLES: Final[tuple[SnapshotTable[Any], ...]] = (*(table for topic in TOPICS for table in topic.tables), *OLD_TABLES)
"""All tables but the header."""

_TABLES: Final = {0: _HEADER} | {table.number: table for table in TABLES}
_ORDER: Final = tuple(dict.fromkeys((_HEADER.number, GROUPS.number, *_FIRST_TABLES, *sorted(_TABLES))))
_RUN_TABLES: Final = frozenset(table.number for table in (*runs.TOPIC.tables, last_outcomes.TABLE))

ROW_TYPES: Final[Mapping[int, object]] = {number: table.row for number, table in _TABLES.items()}
"""The type of the rows of each table, by its number."""

_DECODERS: Final[Mapping[int, msgspec.msgpack.Decoder[list[Any]]]] = {
    number: msgspec.msgpack.Decoder(GenericAlias(list, row)) for number, row in ROW_TYPES.items()
}


class UnreadableSnapshot(Exception):
    """The frames are not a state that this code understands."""


_encode = msgspec.msgpack.Encoder().encode


def snapshot_frames(state: State) -> Iterator[bytes]:
    """Yields the state in frames. Exhaust it before the state changes again."""
    parts: list[bytes] = []
    size = 0
    for table, rows in _blocks(state):
        encoded = _encode(canonical(rows) if may_hold_additions(ROW_TYPES[table]) else rows)
        if state.level == _ENVELOPE_LEVEL and table != _HEADER.number:
            table, encoded = _ENVELOPE_TABLE, b"%b%c%b" % (_ENVELOPE, table, encoded)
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


def _blocks(state: State) -> Iterator[tuple[int, Sequence[object]]]:
    for number in _ORDER:
        table = _TABLES[number]
        for block in table.blocks(table.save(state)):
            yield number, block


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


def restore(frames: Iterable[bytes], *, with_runs: bool = True) -> State:
    """Rebuilds the state from its frames; without runs, for `apply_without_runs`. Raises `UnreadableSnapshot`."""
    return _restore(frames, () if with_runs else _RUN_TABLES)


def restore_without_work(frames: Iterable[bytes]) -> State:
    """Rebuilds the state without runs and schedules.

    It is then small enough to be in memory beside the node's own state. Raises `UnreadableSnapshot`.
    """
    return _restore(frames, {*_RUN_TABLES, SCHEDULES.number})


def _restore(frames: Iterable[bytes], skipped_tables: Container[int]) -> State:
    state, hashed = State(), HashedFrames(frames)
    try:
        for table, encoded in _split(hashed):
            if table in skipped_tables:
                continue
            restore_row = _TABLES[table].restore
            for row in _DECODERS[table].decode(encoded):
                restore_row(state, row)
    except (msgspec.MsgspecError, LookupError, ValueError, OverflowError, struct.error) as error:
        if state.level > EVENT_LEVEL:
            newer = f"it has event level {state.level}, but this version supports only {EVENT_LEVEL}; use a newer one"
            raise UnreadableSnapshot(newer) from error
        raise UnreadableSnapshot(f"{type(error).__name__}: {error}") from error
    # Active runs are restored before ended ones, so the admission numbers need sorting.
    for job in state.jobs.values():
        job.admitted = dict(sorted(job.admitted.items()))
    state.restored_from = state.index, hashed.digest
    state.listings.forget_before(state.index)
    return state


def convert_rows(frames: Iterable[bytes], convert: Callable[[int, Any], object | None]) -> Iterator[bytes]:
    """Yields frames for `restore` in which each row is replaced by `convert(table_number, row)`.

    A result of None drops the row.
    """
    for table, encoded in _split(frames):
        rows = (convert(table, row) for row in _DECODERS[table].decode(encoded))
        converted = _encode([row for row in rows if row is not None])
        yield _HEAD.pack(len(converted), table) + converted


def events_of_runs(frames: Iterable[bytes]) -> Iterator[list[LoggedEvent]]:
    """The events of each run in the lists of a snapshot, in constant memory. Raises `UnreadableSnapshot`."""
    try:
        for table, encoded in _split(frames):
            if table not in (runs.QUEUED.number, runs.ACTIVE.number, runs.FINISHED.number):
                continue
            for row in _DECODERS[table].decode(encoded):
                if table == runs.QUEUED.number:
                    yield queued_events(row[0], queued_numbers(row[1]), unpack_queued(row[1]))
                else:
                    yield (row if table == runs.ACTIVE.number else decode_run(row)).events
    except (msgspec.MsgspecError, ValueError, struct.error) as error:
        raise UnreadableSnapshot(f"{type(error).__name__}: {error}") from error


def schedules_in(frames: Iterable[bytes]) -> Iterator[Schedule]:
    """The schedules of a snapshot, in constant memory. Raises `UnreadableSnapshot`."""
    try:
        for table, encoded in _split(frames):
            if table == SCHEDULES.number:
                yield from map(from_snapshot, _DECODERS[table].decode(encoded))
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
            if table == _ENVELOPE_TABLE and pending.startswith(_ENVELOPE, start):
                table = pending[start + len(_ENVELOPE)]
                start += len(_ENVELOPE) + 1
            yield table, bytes(pending[start:end])
            start = end
        del pending[:start]
    if pending:
        raise ValueError(f"the last block is cut: {len(pending)} bytes are left over")
