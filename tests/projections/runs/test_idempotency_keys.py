"""The packed table of idempotency keys, compared with a dict."""

import random
import tracemalloc

import pytest

from slimjobs.eventlog.events.runs import DEFAULT_KEY_LIFETIME_MS, KeyUsed
from slimjobs.projections.runs.idempotency_keys import Key, Keys
from slimjobs.projections.snapshot import UnreadableSnapshot, restore, snapshot_frames
from slimjobs.projections.state import State

DAY = DEFAULT_KEY_LIFETIME_MS
GROUPS = [("", DAY), ("a", DAY), ("a", 1000), ("b", 100 * DAY)]


@pytest.mark.parametrize("seed", range(2))
def test_table_agrees_with_a_dict(seed):
    rng, state, model, at = random.Random(seed), State(), {}, 1_700_000_000_000
    for _ in range(20):
        at += rng.choice([0, 1, 999, DAY // 3, DAY // 3, 60 * DAY])
        live = {key: row for key, row in model.items() if row[0] > at}
        for owner in (None, "a", "b"):
            expiries = sorted(expiry for expiry, name, _ in live.values() if owner in (None, name))
            assert state.keys.count(at, owner) == len(expiries)
            if expiries:
                limit = rng.randint(1, len(expiries))
                assert state.keys.below_limit_at(limit, at, owner) == expiries[-limit]
        assert all(state.keys.get(key, at) == (row[2] if key in live else None) for key, row in model.items())
        state.keys.expire(at)
        model = live
        for _ in range(rng.choice([1, 20, 700])):
            owner, lifetime = rng.choice(GROUPS)
            runs = rng.randbytes(70_000 if rng.random() < 0.002 else rng.choice([10, 14, 30]))
            used = KeyUsed(rng.randbytes(16), rng.randbytes(16), runs, owner, lifetime)
            state.keys.add(used, at)
            model[used.key] = (at + lifetime, owner, Key(at, used.body, runs))
        assert len(state.keys) == len(model)
        if rng.random() < 0.3:
            state = restore(snapshot_frames(state))


def test_restored_table_continues_with_the_same_bytes():
    def advance(state, times):
        for at in times:
            state.keys.expire(at)
            state.keys.add(KeyUsed(at.to_bytes(16), bytes(16), bytes(10), *[("a", 100), ()][at % 2]), at)
        return list(snapshot_frames(state))

    original = State()
    restored = restore(advance(original, range(700)))
    assert advance(restored, range(700, 1500)) == advance(original, range(700, 1500))


def test_inconsistent_chunk_is_an_unreadable_snapshot():
    state = State()
    state.keys.add(KeyUsed(bytes(16), bytes(16), b"0123456789", "a"), 0)
    [frame] = snapshot_frames(state)
    delays_and_starts = b"\x91\x00\x91\x00"
    assert frame.count(delays_and_starts) == 1
    with pytest.raises(UnreadableSnapshot):
        restore([frame.replace(delays_and_starts, b"\x92\x00\x00\x90")])


@pytest.mark.slow
def test_key_takes_at_most_66_bytes():
    rng, keys, count = random.Random(0), Keys(), 30_000
    tracemalloc.start()
    for at in range(count):
        keys.add(KeyUsed(rng.randbytes(16), bytes(16), bytes(14), "a"), at)
    full, _ = tracemalloc.get_traced_memory()
    keys.expire(count + DAY)
    empty, _ = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    assert full / count <= 66
    assert empty < 100_000
