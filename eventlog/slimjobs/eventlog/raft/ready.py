"""The outputs of the core."""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from slimjobs.eventlog.raft.messages import Message, SnapshotOffer
from slimjobs.eventlog.raft.types import Entry, HardState, Index


class Ready(msgspec.Struct, frozen=True, kw_only=True):
    """All outputs since the last `Ready`, each of them once.

    To persist, in this order:

    - `hard_state`
    - `restart_after`: drop the whole log; the next entry follows this index. A snapshot replaces everything up to
      there, and the old log may conflict with it.
    - `truncate_after`: remove the entries after this index.
    - `entries`

    Call `Raft.persisted(ticket)` when that is durable, unless `needs_disk` is false. Several may be outstanding.

    The rest need not wait for the disk:

    - `messages` can be sent.
    - `committed_entries` can be applied; a majority has them durably.
    - `reads` can be served once the state has applied their index. `lost_reads` have to be retried.
    - `load` is a range to read from the log, for `Raft.loaded`.
    - `snapshot` is to be fetched from its sender and, once durable, reported to `Raft.restored`. The leader repeats the
      offer until then.
    """

    ticket: int
    hard_state: HardState | None
    restart_after: Index | None
    truncate_after: Index | None
    entries: Sequence[Entry]
    messages: Sequence[Message]
    committed: Index
    committed_entries: Sequence[Entry]
    reads: Sequence[tuple[int, Index]]
    lost_reads: Sequence[int]
    load: tuple[Index, Index] | None
    snapshot: SnapshotOffer | None

    @property
    def needs_disk(self) -> bool:
        truncates = self.restart_after is not None or self.truncate_after is not None
        return self.hard_state is not None or truncates or len(self.entries) > 0
