"""Majorities of voters."""

from __future__ import annotations

import enum
from collections.abc import Collection, Mapping, Sequence

from slimjobs.eventlog.raft.types import NodeId


class VoteResult(enum.Enum):
    """How an election stands."""

    WON = "won"
    LOST = "lost"
    PENDING = "open"


def majority(voters: int) -> int:
    """The smallest number of voters that is more than half."""
    return voters // 2 + 1


def quorum_value(marks: Sequence[int]) -> int:
    """The highest mark that a majority has reached, given one mark per voter; 0 without voters."""
    return sorted(marks, reverse=True)[len(marks) // 2] if marks else 0


def vote_result(voters: Collection[NodeId], votes: Mapping[NodeId, bool]) -> VoteResult:
    """Counts the votes of current voters (Raft §5.2)."""
    needed = majority(len(voters))
    granted = sum(votes.get(voter, False) for voter in voters)
    refused = sum(not votes.get(voter, True) for voter in voters)
    if granted >= needed:
        return VoteResult.WON
    return VoteResult.LOST if len(voters) - refused < needed else VoteResult.PENDING
