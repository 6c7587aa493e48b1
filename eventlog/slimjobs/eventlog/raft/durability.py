"""Holds each message back until the writes that it depends on are durable."""

from __future__ import annotations

from collections import deque
from typing import Final

from slimjobs.eventlog.raft.messages import AppendResponse, HeartbeatResponse, Message, PreVoteRequest, PreVoteResponse
from slimjobs.eventlog.raft.types import HardState, Index, Term

SENT_WITHOUT_SYNC: Final = frozenset({PreVoteRequest, PreVoteResponse})


class Durability:
    """Writes are numbered by tickets and done in order. Several may be outstanding.

    `ticket` is the last one issued. Everything up to `durable` is on the disk.
    """

    def __init__(self, hard_state: HardState) -> None:
        self.ticket = self.durable = 0
        self.hard_state = hard_state
        self._hard_state_ticket = 0
        self._writes: deque[tuple[int, Index]] = deque()
        self.outbox: list[Message] = []
        self._held: list[tuple[int, Message]] = []

    @property
    def oldest_write(self) -> int:
        """The ticket of the write that has been outstanding longest; 0 if there is none."""
        return self._writes[0][0] if self._writes else 0

    # Figure 2: "updated on stable storage before responding to RPCs". An acknowledgement waits until its entries are
    # durable. Other messages wait only for the sender's term and vote. A pre-vote waits for nothing (thesis §9.6).
    def send(self, message: Message, hard_state: HardState, entries_pending: bool) -> None:
        """Releases the message once everything that it promises is durable."""
        if type(message) in SENT_WITHOUT_SYNC:
            needed = 0
        elif hard_state != self.hard_state:
            needed = self.ticket + 1
        elif type(message) is AppendResponse and message.accepted:
            needed = self.ticket + 1 if entries_pending else self._writes[-1][0] if self._writes else 0
        else:
            needed = self._hard_state_ticket
        if needed <= self.durable:
            self.outbox.append(message)
        else:
            # Keep only the latest of equivalent responses. A disk may be stalled for hours, and the leader probes at
            # each heartbeat.
            self._held = [each for each in self._held if not (each[0] == needed and _supersedes(message, each[1]))]
            self._held.append((needed, message))

    # An acknowledgement of an older term may be about removed entries. Other messages of that term are useless.
    def drop_held_before(self, term: Term) -> None:
        """Drops held messages of terms before this one."""
        self._held = [(needed, message) for needed, message in self._held if message.term >= term]

    def start_write(self, hard_state: HardState, last_index: Index, entries_changed: bool) -> HardState | None:
        """Numbers the next write. Returns the hard state if it has changed."""
        self.ticket += 1
        changed = hard_state != self.hard_state
        if changed:
            self.hard_state, self._hard_state_ticket = hard_state, self.ticket
        if changed or entries_changed:
            self._writes.append((self.ticket, last_index))
        return hard_state if changed else None

    def truncate(self, after: Index) -> None:
        """The log was truncated: outstanding writes no longer make anything after `after` durable."""
        self._writes = deque((ticket, min(last, after)) for ticket, last in self._writes)

    def persisted(self, ticket: int) -> tuple[Index, list[Message]]:
        """How far the log is now durable (0: no further than before), and the messages that waited for that."""
        self.durable = max(self.durable, ticket)
        last = Index(0)
        while self._writes and self._writes[0][0] <= ticket:
            last = max(last, self._writes.popleft()[1])
        released = [message for needed, message in self._held if needed <= ticket]
        if released:
            self._held = [(needed, message) for needed, message in self._held if needed > ticket]
        return last, released

    def take_outbox(self) -> list[Message]:
        """The messages that may be sent now."""
        outbox, self.outbox = self.outbox, []
        return outbox


def _supersedes(later: Message, earlier: Message) -> bool:
    """Whether the later response makes the earlier one to the same node redundant."""
    if later.to != earlier.to:
        return False
    if isinstance(later, AppendResponse) and isinstance(earlier, AppendResponse):
        return (later.accepted, later.index) >= (earlier.accepted, earlier.index)
    return type(later) is type(earlier) is HeartbeatResponse
