"""What a leader knows of a follower, and the flow control of what it sends there."""

from __future__ import annotations

import enum
from collections import deque
from typing import Final

from slimjobs.eventlog.raft.options import Options
from slimjobs.eventlog.raft.types import Index


class ProgressState(enum.Enum):
    """How a leader sends entries to a follower."""

    PROBE = "one append at a time, until the index where the logs match is found"
    REPLICATE = "a stream of appends, within the window"
    SNAPSHOT = "none, until it has restored a snapshot"


TRANSITIONS: Final = {
    ProgressState.PROBE: frozenset({ProgressState.REPLICATE, ProgressState.SNAPSHOT}),
    ProgressState.REPLICATE: frozenset({ProgressState.PROBE, ProgressState.SNAPSHOT}),
    ProgressState.SNAPSHOT: frozenset({ProgressState.REPLICATE}),
}
"""The allowed transitions between these states."""


class Progress:
    """`match` and `next` are matchIndex and nextIndex of figure 2.

    `previous_match` is the highest `match` before `reset_match`. `lost_entries` means that the follower now has less
    than that.
    """

    def __init__(self, last_index: Index) -> None:
        self.match = Index(0)
        self.next = Index(last_index + 1)
        self.state = ProgressState.PROBE
        self.silent_ticks = 0
        self.sent_commit = Index(0)
        self.notice_sent = False
        self.round = 0
        self.probe_due = True
        self.previous_match = Index(0)
        self.lost_entries = False
        self._inflight: deque[tuple[Index, int]] = deque()
        self._inflight_bytes = 0

    def tick(self) -> None:
        """Counts a tick without a response from this follower."""
        self.silent_ticks += 1
        self.notice_sent = False

    def become(self, state: ProgressState) -> None:
        """Changes the state, and forgets the appends in flight."""
        if state not in TRANSITIONS[self.state]:
            raise AssertionError(f"{self.state.name} cannot become {state.name}")
        self.state = state
        self.next = Index(self.match + 1)
        self.probe_due = state is not ProgressState.REPLICATE
        self.sent_commit = Index(0)
        self._inflight.clear()
        self._inflight_bytes = 0

    # The follower may have restarted with less than it had, or with an old copy of its directory. A copy may have
    # entries that others have replaced, and the follower must not be told that those are committed.
    def reset_match(self) -> None:
        """Ignores earlier acknowledgements until the follower reports again where its log ends."""
        if self.state is ProgressState.REPLICATE:
            self.become(ProgressState.PROBE)
        self.previous_match, self.match = max(self.previous_match, self.match), Index(0)

    def may_send_entries(self, options: Options) -> bool:
        """Whether the leader may send one more append with entries."""
        if self.state is ProgressState.PROBE:
            return self.probe_due
        return (
            self.state is ProgressState.REPLICATE
            and len(self._inflight) < options.max_inflight_entries_messages
            and self._inflight_bytes < options.max_inflight_bytes
        )

    def sent(self, last: Index, size: int) -> None:
        """An append up to `last` was sent. While replicating, its entries are assumed to arrive."""
        self.probe_due = False
        if self.state is ProgressState.REPLICATE and last >= self.next:
            self.next = Index(last + 1)
            self._inflight.append((last, size))
            self._inflight_bytes += size

    # Figure 2, leaders: a success raises matchIndex and nextIndex. Acknowledgements may be late or repeated.
    def accepted(self, index: Index) -> None:
        """The follower has everything up to `index` durably."""
        self.match = max(self.match, index)
        self.next = max(self.next, Index(self.match + 1))
        while self._inflight and self._inflight[0][0] <= self.match:
            self._inflight_bytes -= self._inflight.popleft()[1]

    # Figure 2, leaders: a rejection lowers nextIndex, unless it is stale, below what is known to match. If a follower
    # was probed again and rejects entries that it had, its disk lost them, or it has another disk.
    def rejected(self, prev_index: Index, hint: Index) -> None:
        """The logs differ at `prev_index`, and can match up to `hint` at most."""
        if self.state is ProgressState.REPLICATE and prev_index > self.match:
            self.become(ProgressState.PROBE)
            self.next = max(Index(self.match + 1), min(prev_index, Index(hint + 1)))
        elif self.state is ProgressState.PROBE and prev_index == self.next - 1:
            self.probe_due = True
            if hint < self.previous_match:
                self.previous_match, self.lost_entries = hint, True
            self.next = max(Index(self.match + 1), min(prev_index, Index(hint + 1)))
