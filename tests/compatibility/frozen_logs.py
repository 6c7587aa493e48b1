"""Short logs of old event levels, with the hashes that a release has computed for their states.

No machine of this version writes such a log. But nodes replay them, and `log verify` compares their states with stored
snapshots. The logs were chosen so that a hash changes if a fold loses its check of the level.

A name begins with the log's level. It holds MessagePack, compressed with xz: for each record, its index, its payload,
and the first 8 bytes of the state's hash after it. Never change a file. Before `OLDEST_LEVEL` leaves a level behind,
turn the tests that run a machine at that level into files, with `freeze`.
"""

import lzma
from pathlib import Path

import msgspec

from slimjobs.eventlog.events.record import decode_record
from slimjobs.eventlog.raft import Entry, EntryKind, HardState, Membership, encode_membership
from slimjobs.projections.fold import apply
from slimjobs.projections.snapshot import state_hash
from slimjobs.projections.state import State
from tests.support.disk import SimulatedDisk

FOLDER = Path(__file__).with_name("frozen")
NAMES = sorted(path.stem for path in FOLDER.glob("*.xz"))


def read(name):
    """The index, the payload and the hash of each record."""
    return msgspec.msgpack.decode(lzma.decompress((FOLDER / f"{name}.xz").read_bytes()))


def records_of(name):
    return [decode_record(payload) for _, payload, _ in read(name)]


def state_of(name):
    state = State()
    for index, payload, _ in read(name):
        apply(state, index, payload, decode_record(payload))
    return state


def with_hashes(records):
    """Fold these indices and payloads, and add the hashes."""
    state = State()
    for index, payload in records:
        apply(state, index, payload, decode_record(payload))
        yield [index, payload, state_hash(state)[:8]]


def freeze(name, records):
    (FOLDER / f"{name}.xz").write_bytes(lzma.compress(msgspec.msgpack.encode(list(with_hashes(records)))))


def disk_of(name):
    """The disk of the only node that has written this log. Entries that were no records come back as no-ops."""
    payloads = {index: payload for index, payload, _ in read(name)}
    [node] = state_of(name).members.values()
    disk = SimulatedDisk(node, kept=1)
    disk.hard_state = HardState(1, node)
    disk.log[1] = Entry(1, 1, EntryKind.CONFIGURATION, encode_membership(Membership((node,))))
    for index in range(2, max(payloads) + 1):
        kind = EntryKind.RECORD if index in payloads else EntryKind.NO_OP
        disk.log[index] = Entry(index, 1, kind, payloads.get(index, b""))
    disk.view.update(disk.log)
    disk.history.update(disk.log)
    return disk
