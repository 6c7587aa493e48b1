"""When a leader with a full disk transfers leadership, in virtual time."""

from itertools import pairwise

import pytest

from slimjobs.core.decide.errors import DiskFull
from slimjobs.core.machine.disk_gauge import HEADROOM_BYTES
from slimjobs.core.machine.inputs import Now
from slimjobs.core.machine.leader.transfer import FullDiskTimer
from tests.core.machine.support.cluster_steps import (
    followers,
    has_new_leader,
    leader_of,
    led_by,
    seconds_until,
    three_nodes,
)
from tests.core.machine.support.requests import trigger


def fill(world, *hosts):
    for host in hosts:
        world.deliver(host.name, host.disk.grow(HEADROOM_BYTES - host.disk.writable_bytes))


def free(world, *hosts):
    for host in hosts:
        world.deliver(host.name, host.disk.grow(HEADROOM_BYTES))


def seconds_until_transfer(world):
    old = leader_of(world)
    began_ns = world.timeline.now_ns
    world.run_until(has_new_leader(world, old.name), 700)
    return (world.timeline.now_ns - began_ns) / 1e9


def test_leader_whose_disk_alone_is_full_transfers_within_two_seconds():
    world = three_nodes()
    full = leader_of(world)
    fill(world, full)
    assert seconds_until(world, has_new_leader(world, full.name)) < 2


def test_leader_stays_if_the_others_fill_a_moment_later():
    world = three_nodes()
    leader = leader_of(world)
    term = leader.raft.term
    fill(world, leader)
    world.run_for(0.5)
    fill(world, *followers(world))
    world.run_for(3)
    assert leader.raft.term == term
    assert world.request(leader.name, trigger(1)) == DiskFull()


@pytest.mark.slow
def test_leader_stays_while_the_others_have_room_only_for_moments():
    world = three_nodes()
    leader = leader_of(world)
    term = leader.raft.term
    fill(world, leader)
    for _ in range(8):
        fill(world, *followers(world))
        world.run_for(0.3)
        free(world, *followers(world))
        world.run_for(3)
    assert leader.raft.term == term


@pytest.mark.slow
def test_leader_transfers_once_the_others_have_had_room_for_15_seconds():
    world = three_nodes()
    fill(world, *world.hosts.values())
    world.run_for(3)
    free(world, *followers(world))
    assert 15 <= seconds_until_transfer(world) < 16


@pytest.mark.slow
def test_transfers_of_one_node_back_off():
    world = three_nodes()
    full = leader_of(world)
    fill(world, full)
    seconds = []
    for _ in range(4):
        seconds_until_transfer(world)
        seconds.append(world.timeline.now_ns / 1e9)
        led_by(world, full.name)
    assert [round(later - earlier) for earlier, later in pairwise(seconds)] == [30, 60, 120]


def at(second):
    return Now(wall_ms=second * 1000, monotonic_ns=second * 10**9)


def transfers(timer, seconds):
    """Those of the seconds at which a leader transfers whose disk is always full."""
    found = []
    for second in seconds:
        timer.observe(True, [], at(second))
        if timer.is_due(at(second)):
            timer.on_transfer(at(second))
            found.append(second)
    return found


def test_back_off_grows_to_ten_minutes():
    seconds = transfers(FullDiskTimer(), range(2200))
    assert [later - earlier for earlier, later in pairwise(seconds)] == [30, 60, 120, 240, 480, 600, 600]


def test_back_off_starts_anew_after_an_hour():
    timer = FullDiskTimer()
    later = transfers(timer, range(1000))[-1] + 3600
    assert transfers(timer, range(later, later + 40)) == [later, later + 30]
