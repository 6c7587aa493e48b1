"""Linearizable reads without a log entry: ReadIndex (thesis §6.4).

Reads that arrive together share a round of heartbeats. A response to a round that began after a read arrived shows that
its sender knew of no newer leader at that time.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence

import msgspec

from slimjobs.eventlog.raft.types import Index, NodeId


class PendingRead(msgspec.Struct, frozen=True):
    """A read that waits for its round. `read` is the number that its origin gave it."""

    round: int
    index: Index
    origin: NodeId
    read: int


class ReadIndexQueue:
    """The reads of this node's callers and, on a leader, those of followers."""

    def __init__(self, first_number: int) -> None:
        """`first_number` differs at every start, so that responses from before a restart match no read."""
        self.round = 0
        self.done: list[tuple[int, Index]] = []
        self.lost: list[int] = []
        self._number = first_number
        self._tokens: dict[int, int] = {}
        self._waiting: deque[PendingRead] = deque()

    @property
    def has_pending(self) -> bool:
        return bool(self._waiting)

    @property
    def round_due(self) -> bool:
        """Whether a read waits for a round of heartbeats that has not begun."""
        return self.has_pending and self._waiting[-1].round > self.round

    def register(self, token: int) -> int:
        """Registers a read of this node's caller. Returns its number."""
        self._number += 1
        self._tokens[self._number] = token
        return self._number

    def add(self, origin: NodeId, read: int, commit: Index) -> None:
        """Thesis §6.4, step 2: notes the commit index at this moment, and waits for the next round."""
        self._waiting.append(PendingRead(self.round + 1, commit, origin, read))

    def take_confirmed(self, reached: int) -> Sequence[PendingRead]:
        """Removes and returns the reads whose round a majority has acknowledged."""
        confirmed = []
        while self._waiting and self._waiting[0].round <= reached:
            confirmed.append(self._waiting.popleft())
        return confirmed

    def finish(self, read: int, index: Index) -> None:
        """Records the index for a read of this node's caller; 0: the read is lost."""
        token = self._tokens.pop(read, None)
        if token is None:
            return
        if index:
            self.done.append((token, index))
        else:
            self.lost.append(token)

    def fail_all(self) -> None:
        """Marks all reads as lost, because their leader no longer leads."""
        self._waiting.clear()
        self.lost += self._tokens.values()
        self._tokens.clear()

    def take(self) -> tuple[Sequence[tuple[int, Index]], Sequence[int]]:
        """The finished and the lost reads, each of them once."""
        done, lost = self.done, self.lost
        self.done, self.lost = [], []
        return done, lost
