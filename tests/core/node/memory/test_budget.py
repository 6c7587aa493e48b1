"""The limit of the control group, and the measurement of this process against a budget."""

import mmap

import pytest
import trio

from slimjobs.core.node.memory.budget import PROBLEM_SECONDS, RESERVE_BYTES, MemoryBudget, cgroup_limit
from slimjobs.core.node.memory.reservations import Share

MIB = 1 << 20
V1, NONE_IN_V1 = "4:memory:/pods/a\n3:cpu,cpuacct:/\n0::/\n", "9223372036854771712"


@pytest.mark.parametrize(
    ("own", "files", "expected"),
    [
        ("0::/\n", {"memory.max": "79691776\n"}, 79691776),
        ("0::/\n", {"memory.max": "max\n"}, None),
        ("0::/pods/a\n", {"pods/a/memory.max": "max", "pods/memory.max": "500"}, 500),
        ("0::/pods/a\n", {"pods/a/memory.max": "400", "pods/memory.max": "500"}, 400),
        ("0::/\n", {"memory.max": "max\n", "memory.high": "300\n"}, 300),
        ("0::/\n", {"memory.max": "400\n", "memory.high": "max\n"}, 400),
        ("0::/\n", {"memory.max": "400\n", "memory.high": "500\n"}, 400),
        ("0::/pods/a\n", {"pods/a/memory.max": "400", "pods/memory.high": "300"}, 300),
        (V1, {"memory/memory.limit_in_bytes": "300"}, 300),
        (V1, {"memory/pods/a/memory.limit_in_bytes": "200", "memory/memory.limit_in_bytes": NONE_IN_V1}, 200),
        (V1, {"memory/memory.limit_in_bytes": NONE_IN_V1}, None),
        ("", {}, None),
        (None, {}, None),
    ],
)
def test_cgroup_limit(tmp_path, own, files, expected):
    for name, content in (files | ({} if own is None else {"own": own})).items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(content)
    found = cgroup_limit(tmp_path, tmp_path / "own")
    assert (found and found.size) == expected


def budget_with(free, **options):
    return MemoryBudget(MemoryBudget().used() + RESERVE_BYTES + free, **options)


def allocated(size):
    block = mmap.mmap(-1, size, flags=mmap.MAP_PRIVATE)
    block[:: mmap.PAGESIZE] = b"x" * (size // mmap.PAGESIZE)
    return block


async def test_budget_without_limit_allows_everything():
    assert MemoryBudget().allows(1 << 50)


async def test_budget_refuses_while_memory_is_in_use(autojump_clock):
    budget = budget_with(10 * MIB)
    assert budget.allows(MIB)
    assert not budget.refuses_requests
    with allocated(20 * MIB):
        assert not budget.allows(0)
    assert budget.allows(MIB)
    assert budget.refuses_requests
    await trio.sleep(PROBLEM_SECONDS)
    assert not budget.refuses_requests


async def test_budget_releases_free_heap_before_it_refuses():
    blocks = []
    budget = budget_with(10 * MIB, release=lambda: blocks.pop().close())
    blocks.append(allocated(20 * MIB))
    assert budget.allows(MIB)


async def test_measurement_near_the_capacity_releases_free_heap_only_after_growth(autojump_clock):
    used, releases = [20 * MIB], []
    budget = MemoryBudget(RESERVE_BYTES + 40 * MIB, lambda: releases.append(used.pop()))
    budget.used = lambda: used[-1]
    assert budget.measure().free == 20 * MIB
    used += [35 * MIB, 38 * MIB]
    assert budget.measure().free == 5 * MIB
    await trio.sleep(10)
    assert budget.measure().free == 5 * MIB
    assert releases == [38 * MIB]
    used.append(37 * MIB)
    assert budget.measure().free == 5 * MIB


async def test_buffers_that_a_large_request_has_freed_do_not_count_against_it():
    used = [20 * MIB]
    budget = MemoryBudget(RESERVE_BYTES + 40 * MIB, trim=lambda: used.append(33 * MIB))
    budget.used = lambda: used[-1]
    with budget.reservation(Share.ROLE) as reservation:
        assert await reservation.reserve(5 * MIB)
        used.append(35 * MIB)
        assert budget.measure().free == 7 * MIB
    used.append(34 * MIB)
    assert budget.measure().free == 6 * MIB  # without such a request, a turn of the machine pays for no trim


async def test_freed_buffers_do_not_add_up_between_two_releases(autojump_clock):
    """malloc puts each buffer into another hole of the heap, as it does with the pages of a new leader's lists."""
    freed, peaks, releases = [], [], []

    def release():
        releases.append(trio.current_time())
        freed.clear()

    budget = MemoryBudget(RESERVE_BYTES + 40 * MIB, release, trim=freed.clear)
    budget.used = lambda: 40 * MIB + sum(freed)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(budget.watch, lambda: None)
        for _ in range(25):
            await trio.sleep(0.041)
            freed.append(MIB)
            peaks.append(sum(freed))
        nursery.cancel_scope.cancel()
    assert max(peaks) <= 3 * MIB
    assert len(releases) <= 5  # these collect garbage, which takes long in a large state


async def test_socket_buffers_count_and_connections_are_shed(tmp_path, autojump_clock):
    (tmp_path / "memory.stat").write_text(f"anon 1\nsock {30 * MIB}\nshmem 0\n")
    budget, excess = budget_with(10 * MIB, cgroup=tmp_path), []
    budget.shed = excess.append
    with trio.CancelScope() as scope:
        await budget.watch(scope.cancel)
    assert excess == [pytest.approx(22 * MIB, abs=5 * MIB)]
