"""The arguments of `Raft`: its options, and the durable state at startup."""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from slimjobs.eventlog.raft.types import HardState, Index, Membership, NodeId, Term


class Options(msgspec.Struct, frozen=True):
    """Times are in ticks, whose length the caller chooses; short ticks give finer random election timeouts.

    An election timeout is random, from `election_ticks` up to twice that. `max_cached_bytes` limits the durable entries
    kept in memory. `check_quorum` also makes voters ignore vote requests during a leader's lease (thesis §4.2.3, §6.2).
    With `one_notice_a_tick`, a follower gets at most one `CommitNotice` per tick, not one for every commit: under load,
    the next append carries the commit index anyway.
    """

    election_ticks: int = 10
    heartbeat_ticks: int = 1
    pre_vote: bool = True
    check_quorum: bool = True
    one_notice_a_tick: bool = False
    max_inflight_entries_messages: int = 256
    max_inflight_bytes: int = 1 << 20
    max_append_bytes: int = 256 << 10
    max_cached_bytes: int = 1 << 20


class Start(msgspec.Struct, frozen=True, kw_only=True):
    """What is durable when a node starts.

    `membership` is the one in force at the snapshot (at index 0 without one), `configurations` are those of later
    entries. `terms` are the log's terms as runs `(first index, term)`. `commit` is the highest index known to be
    committed, at least that of the snapshot. `seed` must be new and random at every start.
    """

    id: NodeId
    seed: int
    membership: Membership
    hard_state: HardState = HardState()
    snapshot_index: Index = Index(0)
    snapshot_term: Term = Term(0)
    first_index: Index = Index(1)
    last_index: Index = Index(0)
    terms: Sequence[tuple[Index, Term]] = ()
    configurations: Sequence[tuple[Index, Membership]] = ()
    commit: Index = Index(0)
