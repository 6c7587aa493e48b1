"""A node's Raft status, which it can report whether or not there is a leader."""

from __future__ import annotations

import msgspec


class RaftStatus(msgspec.Struct, frozen=True):
    """`is_leader`: it leads and has applied everything written before. `knows_leader`: there is one, perhaps this node.

    The indices are those of the last entry in its log, the last known to be committed, and the last applied to its
    state.
    """

    term: int
    is_leader: bool
    knows_leader: bool
    last_index: int
    commit_index: int
    applied_index: int
    voters: int = 1
