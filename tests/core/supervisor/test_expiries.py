"""Expiries wait for a quiet moment, but not for ever."""

from __future__ import annotations

import pytest

from slimjobs.core.supervisor.expiries import MAX_WAIT_SECONDS, ExpiryQueue
from slimjobs.eventlog.events.runs import RunId

SECOND = 1_000_000_000
RUN, ANOTHER = RunId(b"0123456789"), RunId(b"9876543210")


@pytest.mark.parametrize(("ttl_seconds", "max_wait_seconds"), [(3600, MAX_WAIT_SECONDS), (60, 30), (0, 0)])
def test_wait_is_bounded_under_load(ttl_seconds: int, max_wait_seconds: int) -> None:
    expiries, now = ExpiryQueue(), 0
    expiries.postpone(now)
    expiries.add(RUN, ttl_seconds, now)
    while expiries.take(now) is None:
        expiries.postpone(now)
        now += SECOND // 2
    assert now == max_wait_seconds * SECOND


def test_queue_is_deduplicated_and_by_deadline() -> None:
    expiries = ExpiryQueue()
    for ttl_seconds in (10, 0):
        expiries.add(RUN, ttl_seconds, 0)
    expiries.add(ANOTHER, 5, 0)
    assert sorted(expiries) == [RUN, ANOTHER]
    assert [expiries.take(0) for _ in range(3)] == [ANOTHER, RUN, None]
    assert expiries.due_ns is None
