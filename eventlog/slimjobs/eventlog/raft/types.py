"""The basic types of consensus: indices, terms, entries, memberships, and the state that must survive a crash."""

from __future__ import annotations

import enum
from typing import Annotated, NewType

import msgspec

Natural = Annotated[int, msgspec.Meta(ge=0, le=(1 << 63) - 1)]
"""The range of numbers that are sent or stored.

It ends at 2**63 - 1, so that a derived number, such as the next index, can still be encoded.
"""

Index = NewType("Index", Natural)
"""A position in the log. The first entry is 1; 0 means "before the log"."""

Term = NewType("Term", Natural)
"""The number of a term; 0 means "none yet"."""

NodeId = NewType("NodeId", Natural)
"""The id of a node in Raft. Each incarnation of a node's name has its own id; 0 means "no node"."""


class EntryKind(enum.IntEnum):
    """What the payload of an entry is."""

    RECORD = 0
    NO_OP = 1
    CONFIGURATION = 2


class Entry(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """One entry of the log. Its payload is opaque to consensus."""

    index: Index
    term: Term
    kind: EntryKind
    payload: bytes


class HardState(msgspec.Struct, frozen=True, array_like=True):
    """What a node must have on disk before it responds to any message (Raft, figure 2: persistent state)."""

    term: Term = Term(0)
    vote: NodeId = NodeId(0)


class Membership(msgspec.Struct, frozen=True, array_like=True):
    """The voters, who count for a majority, and the learners, who only follow."""

    voters: tuple[NodeId, ...] = ()
    learners: tuple[NodeId, ...] = ()


class Role(enum.Enum):
    """The role of a node in its term (Raft, figure 4; the pre-candidate is from Ongaro's thesis, §9.6)."""

    FOLLOWER = "follower"
    PRE_CANDIDATE = "pre-candidate"
    CANDIDATE = "candidate"
    LEADER = "leader"


class ChangeKind(enum.Enum):
    """The kinds of membership changes. Each changes at most one voter."""

    ADD_LEARNER = "add learner"
    ADD_VOTER = "add voter"
    REMOVE = "remove"


class MembershipChange(msgspec.Struct, frozen=True):
    """One change of the membership, for one node."""

    kind: ChangeKind
    node: NodeId
