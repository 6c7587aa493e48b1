"""Memberships in the log, the changes between them (thesis, chapter 4), and majorities of their voters."""

from __future__ import annotations

import enum
from collections.abc import Collection, Mapping, Sequence

import msgspec

from slimjobs.eventlog.raft.types import ChangeKind, Entry, EntryKind, Index, Membership, MembershipChange, NodeId


class VoteResult(enum.Enum):
    """The state of an election."""

    WON = "won"
    LOST = "lost"
    PENDING = "open"


def majority(voters: int) -> int:
    """The smallest number of voters that is more than half."""
    return voters // 2 + 1


def quorum_value(values: Sequence[int]) -> int:
    """The highest value that a majority has reached, given one value per voter; 0 without voters."""
    return sorted(values, reverse=True)[len(values) // 2] if values else 0


def vote_result(voters: Collection[NodeId], votes: Mapping[NodeId, bool]) -> VoteResult:
    """Counts the votes of current voters (Raft §5.2)."""
    needed = majority(len(voters))
    granted = sum(votes.get(voter, False) for voter in voters)
    rejected = sum(not votes.get(voter, True) for voter in voters)
    if granted >= needed:
        return VoteResult.WON
    return VoteResult.LOST if len(voters) - rejected < needed else VoteResult.PENDING


_encoder = msgspec.msgpack.Encoder()
_decoder = msgspec.msgpack.Decoder(Membership)


def encode_membership(membership: Membership) -> bytes:
    """Encodes the payload of a configuration entry."""
    return _encoder.encode(membership)


def decode_membership(payload: bytes) -> Membership:
    """Decodes the payload of a configuration entry. Raises `msgspec.DecodeError`."""
    return _decoder.decode(payload)


# Thesis §4.1: majorities of memberships that differ by one voter overlap, so each change may take effect at once.
def apply_change(membership: Membership, change: MembershipChange) -> Membership | None:
    """The membership after this change; None if it would change nothing, demote a voter or remove the last one."""
    node, voters, learners = change.node, membership.voters, membership.learners
    others = tuple(learner for learner in learners if learner != node)
    match change.kind:
        case ChangeKind.ADD_LEARNER if node not in voters and node not in learners:
            return Membership(voters, (*learners, node))
        case ChangeKind.ADD_VOTER if node not in voters:
            return Membership((*voters, node), others)
        case ChangeKind.REMOVE if node in learners:
            return Membership(voters, others)
        case ChangeKind.REMOVE if node in voters and len(voters) > 1:
            return Membership(tuple(voter for voter in voters if voter != node), learners)
    return None


class Memberships:
    """The membership at the snapshot and all later ones. Each is in force as soon as its entry is appended."""

    def __init__(self, base: tuple[Index, Membership], later: Sequence[tuple[Index, Membership]] = ()) -> None:
        self._known = [base, *((index, each) for index, each in later if index > base[0])]

    @property
    def current(self) -> Membership:
        """The membership in force: the latest in the log, committed or not (thesis §4.1)."""
        return self._known[-1][1]

    @property
    def changed_at(self) -> Index:
        """The index of the entry with the current membership."""
        return self._known[-1][0]

    def at(self, index: Index) -> Membership:
        """The membership in force at `index`, which must not be before the snapshot."""
        return [each for at, each in self._known if at <= index][-1]

    def since(self, index: Index) -> Sequence[Membership]:
        """The membership in force at `index`, and all later ones."""
        return [self.at(index), *(each for at, each in self._known if at > index)]

    def append(self, entries: Sequence[Entry]) -> bool:
        """Adds the memberships among newly appended entries. Returns whether there were any."""
        found = [entry for entry in entries if entry.kind is EntryKind.CONFIGURATION]
        self._known += [(entry.index, decode_membership(entry.payload)) for entry in found]
        return bool(found)

    # Thesis §4.1: a server always uses the latest membership in its log, so truncating the log reverts it.
    def truncate(self, after: Index) -> None:
        """Forgets the memberships of entries after `after`."""
        self._known = [each for position, each in enumerate(self._known) if position == 0 or each[0] <= after]

    def compact(self, index: Index) -> None:
        """Forgets the memberships that were replaced before a snapshot of `index`."""
        self._known = [(index, self.at(index)), *(each for each in self._known if each[0] > index)]
