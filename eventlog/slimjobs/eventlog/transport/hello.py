"""The handshake message, and the connection events that the state machine receives."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

import msgspec

from slimjobs.eventlog.events.levels import added
from slimjobs.eventlog.raft.types import NodeId

PROTOCOL: Final = 1


class BackupMark(NamedTuple):
    """The time (Unix ms), log index and cluster of a backup."""

    at: int
    log_index: int
    cluster: str = ""


NO_BACKUP: Final = BackupMark(0, 0)
NO_VOTE: Final = (0, 0)


@added(2, "checks_addresses")
@added(2, "backup_cluster", optional=True)
class Hello(msgspec.Struct, frozen=True, array_like=True):
    """A node's identity and status. It is sent before any level is known: older nodes drop appended fields.

    - `cluster` is empty as long as the node belongs to none.
    - `empty`: its directory never had any data, not even damaged.
    - `guest`: always false, and ignored. It keeps its place in the array.
    - `level` is the highest event level that it understands.
    - `has_log`: its log has entries, so it belongs to a cluster.
    - `backup` is the time (Unix ms) and index, in any log, of the backup that it could restore.
    - `votes_by` is the term and index of its log's last entry, if it is a voter by that log.
    - `wall_ms` is its clock.
    - `checks_addresses`: its cluster was founded with `checks_peer_addresses`.
    - `backup_cluster` is the cluster of its backup. It is sent only while the node belongs to no cluster.
    """

    protocol: int
    cluster: str
    name: str
    node: NodeId
    empty: bool
    guest: bool
    level: int
    version: str
    has_log: bool = False
    backup: tuple[int, int] = (0, 0)
    votes_by: tuple[int, int] = NO_VOTE
    wall_ms: int = 0
    checks_addresses: bool = False
    backup_cluster: str = ""


# After a clock reset, an older backup of a cluster may have a later time.
def with_newest_backup(nodes: Sequence[Hello]) -> Hello | None:
    """The node with the newest backup, if any has one: by log index within a cluster, by time between clusters."""

    def is_superseded(node: Hello) -> bool:
        same = (other for other in nodes if node.backup_cluster and other.backup_cluster == node.backup_cluster)
        return any(other.backup[1] > node.backup[1] for other in same)

    candidates = (node for node in nodes if node.backup != (0, 0) and not is_superseded(node))
    return max(candidates, key=lambda node: node.backup, default=None)


class PeerConnected(msgspec.Struct, frozen=True):
    """A connection to this peer was made. Messages to its node can now be sent."""

    hello: Hello


class PeerDisconnected(msgspec.Struct, frozen=True):
    """The connection to this peer ended. `refused`: its address now refuses connections, so its process has ended."""

    name: str
    node: NodeId
    refused: bool = False
