"""Consensus as a library: Raft (Ongaro and Ousterhout 2014; Ongaro's thesis) without any I/O.

Callers pass inputs to the methods of `Raft`, and get all outputs from `Raft.ready()`: what to persist, which messages
to send, what is committed. The package has no clock, disk or network, and no randomness but its seed. Entries are
opaque to it.

Structure and terms are those of the paper and of etcd's raft (`step`, `tick`, `ready`, `Progress`, pre-vote together
with check-quorum). Writes are asynchronous: a message that depends on the disk is held back until `persisted`.

Read `types`, `messages`, `options` and `ready` first. Then read `state`, `election`, `follower`, `leader` and
`replication` beside the paper's figure 2, and `core` last. The other modules are their data structures. The package may
not import `events`, `storage` or `transport`.
"""

from slimjobs.eventlog.raft.core import Raft
from slimjobs.eventlog.raft.membership import decode_membership, encode_membership
from slimjobs.eventlog.raft.messages import Message, SnapshotOffer
from slimjobs.eventlog.raft.options import Options, Start
from slimjobs.eventlog.raft.ready import Ready
from slimjobs.eventlog.raft.types import (
    ChangeKind,
    Entry,
    EntryKind,
    HardState,
    Index,
    Membership,
    MembershipChange,
    NodeId,
    Role,
    Term,
)

__all__ = [
    "ChangeKind",
    "Entry",
    "EntryKind",
    "HardState",
    "Index",
    "Membership",
    "MembershipChange",
    "Message",
    "NodeId",
    "Options",
    "Raft",
    "Ready",
    "Role",
    "SnapshotOffer",
    "Start",
    "Term",
    "decode_membership",
    "encode_membership",
]
