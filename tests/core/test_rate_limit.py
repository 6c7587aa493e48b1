"""Rates limit how often each caller may ask. Also: which addresses count as one caller."""

from __future__ import annotations

import pytest
import trio
from trio.testing import MockClock

from slimjobs.core.addresses import host_of
from slimjobs.core.rate_limit import MAX_KEYS, KeyedRateLimiter, RateLimiter


@pytest.fixture
def clock() -> MockClock:
    """A clock that only moves when the test says so."""
    return MockClock()


async def test_keyed_limiter_limits_each_key_and_refills(clock: MockClock) -> None:
    rate = KeyedRateLimiter(2, 2)
    taken = []
    for seconds in (0.0, 0.0, 0.0, 0.4, 0.1, 0.1):
        clock.jump(seconds)
        taken.append(rate.try_acquire("a"))
    assert taken == [True, True, False, False, True, False]
    assert rate.try_acquire("b")
    clock.jump(100.0)
    assert [rate.try_acquire("a") for _ in range(3)] == [True, True, False]


async def test_cancelled_acquire_returns_its_token(autojump_clock: MockClock) -> None:
    rate = RateLimiter(10, 1)
    await rate.acquire()
    async with trio.open_nursery() as nursery:
        for _ in range(1000):
            nursery.start_soon(rate.acquire)
        await trio.sleep(0.01)
        nursery.cancel_scope.cancel()
    begun = trio.current_time()
    await rate.acquire()
    assert trio.current_time() - begun == pytest.approx(0.09)


async def test_keyed_limiter_bounds_its_keys(clock: MockClock) -> None:
    rate = KeyedRateLimiter(1, 1)
    assert [rate.try_acquire("first"), rate.try_acquire("first")] == [True, False]
    for at in range(MAX_KEYS):
        rate.try_acquire(str(at))
    assert rate.try_acquire("first")


@pytest.mark.parametrize(
    ("address", "host"),
    [
        ("10.1.2.3", "10.1.2.3"),
        ("::ffff:10.1.2.3", "10.1.2.3"),
        ("2a00:1450::ffff:2", "2a00:1450::/64"),
        ("fd00::ffff:2", "fd00::ffff:2"),
        ("fe80::1%eth0", "fe80::1"),
        ("a pipe", "a pipe"),
    ],
)
def test_host_key_of_ipv6_is_its_network(address: str, host: str) -> None:
    assert host_of(address) == host
