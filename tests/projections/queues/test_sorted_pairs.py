"""The sorted set of delays against a list, and what delayed and prioritised runs take in memory."""

import random
import tracemalloc
from bisect import bisect_left, insort

import pytest

from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.runs import RunEnqueued
from slimjobs.projections.fold import apply_events
from slimjobs.projections.queues import sorted_pairs
from slimjobs.projections.queues.sorted_pairs import TIME_BYTES, SortedPairs
from tests.core.decide.support.log_builder import FIB, LogBuilder, run_of


@pytest.mark.parametrize("seed", range(10))
def test_delays_match_a_sorted_list(seed, monkeypatch):
    monkeypatch.setattr(sorted_pairs, "BLOCK_ENTRIES", 4)
    rng, packed, plain = random.Random(seed), SortedPairs(TIME_BYTES), []
    for step in range(400):
        if plain and rng.random() < (0.3 if step < 200 else 0.8):
            packed.remove(*plain.pop(rng.choice([0, rng.randrange(len(plain))])))
        else:
            pair = 1_700_000_000_000 + rng.randrange(50), rng.randrange(19) << 48 | step
            packed.add(*pair)
            insort(plain, pair)
        instant = 1_700_000_000_000 + rng.randrange(51)
        assert (list(packed), len(packed), bool(packed)) == (plain, len(plain), bool(plain))
        assert packed.before(instant) == bisect_left(plain, (instant, 0))
        assert not plain or packed.lowest == plain[0][0]


def uncounted_bytes(overrides_of, count=5000):
    """The memory of a queued run, besides what counts towards the limit of queued bytes."""
    builder = LogBuilder()
    builder.configure({"fib": FIB})
    state = builder.state
    tracemalloc.start()
    apply_events(state, (RunEnqueued(run_of(at), "fib", state.current["fib"], overrides_of(at)) for at in range(count)))
    size, _ = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    return (size - state.queued_bytes) / count


@pytest.mark.slow
def test_priority_and_delay_take_little_memory():
    rng, plain = random.Random(1), uncounted_bytes(lambda _: Overrides())
    mixed = uncounted_bytes(lambda _: Overrides(priority=rng.randint(-9, 9), not_before=rng.randrange(10**12, 10**13)))
    assert mixed < plain + 16
