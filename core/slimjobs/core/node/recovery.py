"""`slimjobs cluster recover`: makes a stopped node the only member of a new cluster, by writing to its log.

Every entry of the log counts, committed or not, since no other node is left to ask. If interrupted, it can be repeated.
"""

from __future__ import annotations

import os
import pwd
import secrets
import time
from typing import Final

import msgspec

from slimjobs.core.decide.recovery import recover
from slimjobs.eventlog.events.actors import Actor, ActorKind, actor_text, sole_actor
from slimjobs.eventlog.events.levels import without_optional
from slimjobs.eventlog.events.record import Record, decode_record, encode_record
from slimjobs.eventlog.raft import Entry, EntryKind, HardState, Index, Membership, Term, encode_membership
from slimjobs.eventlog.storage.files import Files
from slimjobs.eventlog.storage.identity import IDENTITY, node_id
from slimjobs.eventlog.storage.store import Storage, StorageOptions
from slimjobs.projections.fold import apply
from slimjobs.projections.snapshot import restore
from slimjobs.projections.state import State

_NO_CLUSTER: Final = "this directory does not belong to a cluster yet; start a node with it to join or form one"


class NothingToRecover(Exception):
    """The directory holds no cluster. The message says so."""


class Recovered(msgspec.Struct, frozen=True):
    """The new cluster and its node, the previous cluster, the last index of the log, and the number of runs that are
    still queued or have failed.
    """

    cluster: str
    name: str
    before: str
    index: Index
    queued: int
    failed: int


def recover_directory(files: Files, options: StorageOptions, name: str) -> Recovered:
    """Make the node of this directory the only member of a new cluster. It keeps its name in the log, or gets `name`.

    Raises `NothingToRecover`, and the errors of opening: `DirectoryLocked`, `NewerFormat`, `Damage`, `BrokenLog`.
    """
    if IDENTITY not in files.names():
        raise NothingToRecover(_NO_CLUSTER)
    storage = Storage.open(files, secrets.token_hex(16), options)
    try:
        recovered = _recover(storage, name)
        storage.sync()
    except BaseException:
        storage.abandon()
        raise
    storage.close()
    return recovered


def _recover(storage: Storage, name: str) -> Recovered:
    state, last_term = _fold_log(storage)
    if not state.cluster:
        raise NothingToRecover(_NO_CLUSTER)
    before, cluster, node = state.cluster, secrets.token_hex(8), node_id(storage.incarnation)
    name = next((known for known, member in state.members.items() if member == node), name)
    term = Term(max(storage.hard_state.term, last_term) + 1)
    at, actors = (
        max(state.at, time.time_ns() // 1_000_000),
        sole_actor(Actor(ActorKind.OFFLINE, user=_user(), node=name)),
    )
    record = without_optional(Record(at, "recover", recover(state, cluster, name, node), actors), state.level)
    first = storage.last_index + 1
    failed = len(state.active)
    storage.write_hard_state(HardState(term, node))
    storage.append(
        None,
        [
            Entry(Index(first), term, EntryKind.CONFIGURATION, encode_membership(Membership((node,)))),
            Entry(Index(first + 1), term, EntryKind.RECORD, encode_record(record)),
        ],
    )
    return Recovered(cluster, name, before, Index(first + 1), len(state.queued), failed)


def _user() -> str:
    """The name of the user of this process, or its uid if it has none, as is usual in a container."""
    try:
        return actor_text(pwd.getpwuid(os.getuid()).pw_name)
    except KeyError:
        return str(os.getuid())


def _fold_log(storage: Storage) -> tuple[State, Term]:
    state = restore(storage.snapshot_frames())
    term = storage.snapshot.term if storage.snapshot is not None else Term(0)
    for entry in storage.entries(storage.first_index):
        term = entry.term
        if entry.kind is EntryKind.RECORD:
            apply(state, entry.index, entry.payload, decode_record(entry.payload))
    return state, term
