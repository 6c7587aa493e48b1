"""Which reservations are granted, which wait, and which are refused."""

import random

import pytest
import trio
from trio.testing import wait_all_tasks_blocked

from slimjobs.core.node.memory.budget import RESERVE_BYTES, MemoryBudget
from slimjobs.core.node.memory.reservations import MINIMUM_BYTES, READ_BYTES, WAIT_SECONDS, Share, current_reservation

MIB = 1 << 20


def budget(free):
    memory = MemoryBudget(RESERVE_BYTES + free)
    memory.used = lambda: 0
    return memory


async def holding(memory, share, size):
    reservation = memory.reservation(share)
    assert await reservation.reserve(size)
    return reservation


async def test_without_a_limit_all_is_granted():
    assert await MemoryBudget().reservation(Share.EXTERNAL).reserve(1 << 50)
    assert await current_reservation().reserve(1 << 50)


async def test_work_waits_for_the_memory_of_any_share(autojump_clock, nursery):
    memory = budget(10 * MIB)
    first, second = await holding(memory, Share.ROLE, 8 * MIB), memory.reservation(Share.EXTERNAL)
    nursery.start_soon(second.reserve, 8 * MIB)
    await trio.sleep(1)
    assert second.size == 0
    first.release()
    assert (second.size, memory.refuses_requests) == (8 * MIB, False)
    assert not await first.reserve(8 * MIB)
    assert (trio.current_time(), memory.refuses_requests) == (1 + WAIT_SECONDS, True)


async def test_what_can_never_fit_is_refused_at_once(autojump_clock):
    memory = budget(10 * MIB)
    assert not await memory.reservation(Share.ROLE).reserve(13 * MIB)
    assert (trio.current_time(), memory.refuses_requests) == (0, False)


async def test_each_share_keeps_its_minimum():
    memory = budget(10 * MIB)
    await holding(memory, Share.EXTERNAL, 12 * MIB)
    for share in set(Share) - {Share.EXTERNAL}:
        reservation = memory.reservation(share)
        assert (reservation.extend(MINIMUM_BYTES[share]), reservation.extend(1)) == (True, False)
    assert sum(MINIMUM_BYTES.values()) < RESERVE_BYTES


async def test_too_large_effects_run_alone_and_in_order(autojump_clock, nursery):
    memory = budget(10 * MIB)
    request = await holding(memory, Share.EXTERNAL, 3 * MIB)
    effects = [memory.reservation(Share.EFFECT) for _ in range(2)]
    for effect in effects:
        nursery.start_soon(effect.reserve, 20 * MIB)
        await trio.sleep(2 * WAIT_SECONDS)
    assert [each.size for each in effects] == [0, 0]
    assert not memory.reservation(Share.ROLE).extend(3 * MIB)  # it would keep the effects waiting
    request.release()
    assert [each.size for each in effects] == [20 * MIB, 0]
    assert request.extend(MINIMUM_BYTES[Share.EXTERNAL])
    effects[0].release()
    assert effects[1].size == 20 * MIB


async def test_waiting_work_holds_nothing(autojump_clock, nursery):
    memory = budget(10 * MIB)
    both = [await holding(memory, Share.ROLE, 5 * MIB) for _ in range(2)]
    for each in both:
        nursery.start_soon(each.reserve, 8 * MIB)
    await wait_all_tasks_blocked()
    assert sorted(each.size for each in both) == [0, 8 * MIB]


async def test_thread_extends_a_reservation_only_while_it_is_held():
    memory = budget(10 * MIB)
    with await holding(memory, Share.ROLE, READ_BYTES) as reservation:
        take = reservation.meter()
        assert await trio.to_thread.run_sync(lambda: sum(take(MIB) for _ in range(20))) == 12
    assert not await trio.to_thread.run_sync(take, MIB)
    assert memory.reservations.total == 0


@pytest.mark.parametrize("seed", range(3))
async def test_sum_is_bounded_and_nothing_leaks(autojump_clock, seed):
    memory, chance, in_use, totals = budget(10 * MIB), random.Random(seed), [], []

    async def work(share, size, delay, patience):
        await trio.sleep(delay)
        with trio.move_on_after(patience), memory.reservation(share) as reservation:
            if await reservation.reserve(size):
                in_use.append(size)
                totals.append(sum(in_use))
                try:
                    await trio.sleep(1)
                finally:
                    in_use.remove(size)

    async with trio.open_nursery() as nursery:
        for _ in range(100):
            size = chance.randint(1, 16) * MIB // 4
            nursery.start_soon(work, chance.choice(list(Share)), size, chance.randrange(10), chance.randrange(8))
    assert 8 * MIB < max(totals) <= 10 * MIB + RESERVE_BYTES
    assert memory.reservations.total == 0
