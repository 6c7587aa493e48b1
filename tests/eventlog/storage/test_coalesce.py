"""Several requests in one write have the same effect as one after the other."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from slimjobs.eventlog.raft.types import Entry, Index
from slimjobs.eventlog.storage.requests import Persist, Ticket
from slimjobs.eventlog.storage.worker import coalesce
from tests.eventlog.storage.support.entries import entries, state

STORED = 5
SNAPSHOT_TERM = 0
"""The term that marks the entries that a snapshot covers."""


def after(log: list[Entry], request: Persist) -> list[Entry]:
    if request.restart_after is not None:
        log = entries(1, request.restart_after, term=SNAPSHOT_TERM)
    kept = log if request.truncate_after is None else log[: request.truncate_after]
    return [*kept, *request.entries]


@st.composite
def requests(draw: st.DrawFn) -> list[Persist]:
    """Requests that could follow each other on a log of five entries."""
    last, made, committed = STORED, [], 0
    for ticket in range(1, draw(st.integers(1, 6)) + 1):
        restart = draw(st.none() | st.none() | st.integers(committed, last + 5))
        if restart is not None:
            last = committed = restart
        cut = draw(st.none() | st.integers(committed, last))
        first = (last if cut is None else cut) + 1
        last = first - 1 + draw(st.integers(0, 4))
        term = draw(st.none() | st.integers(1, 9))
        made.append(
            Persist(
                Ticket(ticket),
                entries(first, last, term=ticket + 1),
                None if term is None else state(term),
                None if cut is None else Index(cut),
                None if restart is None else Index(restart),
            )
        )
    return made


@given(requests())
def test_coalesced_write_equals_sequence(persists: list[Persist]) -> None:
    log = entries(1, STORED)
    for request in persists:
        log = after(log, request)
    write = coalesce(persists)
    one = Persist(Ticket(1), write.entries, None, write.truncate_after, write.restart_after)
    assert after(entries(1, STORED), one) == log


def test_restart_drops_earlier_requests() -> None:
    write = coalesce(
        [
            Persist(Ticket(1), entries(6, 9), state(2), truncate_after=Index(3)),
            Persist(Ticket(2), entries(21, 23), restart_after=Index(20)),
            Persist(Ticket(3), entries(22, 22, term=2), truncate_after=Index(21)),
        ]
    )
    assert (write.restart_after, write.truncate_after) == (20, None)
    assert write.entries == [*entries(21, 21), *entries(22, 22, term=2)]


def test_truncation_drops_earlier_entries() -> None:
    write = coalesce(
        [Persist(Ticket(1), entries(6, 9)), Persist(Ticket(2), entries(8, 8, term=2), truncate_after=Index(7))]
    )
    assert write.truncate_after is None
    assert write.entries == [*entries(6, 7), *entries(8, 8, term=2)]
