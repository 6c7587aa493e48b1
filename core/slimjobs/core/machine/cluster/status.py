"""A node's Raft status, which it can report whether or not there is a leader."""

from __future__ import annotations

import msgspec


class RaftStatus(msgspec.Struct, frozen=True):
    """`is_leader`: it leads and has applied everything written before. `knows_leader`: there is one, perhaps this node.

    The indices are those of the last entry in its log, the last known to be committed, and the last applied to its
    state. `archived_index`: that of the archive that is furthest behind, if there is any. `archive_lag`: the entries
    that it lacks.
    """

    term: int
    is_leader: bool
    knows_leader: bool
    last_index: int
    commit_index: int
    applied_index: int
    voters: int = 1
    archived_index: int | None = None
    archive_lag: int = 0
