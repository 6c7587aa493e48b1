"""Each function causes a fault and lets it last. The caller heals the network afterwards."""

import shutil
import time
from concurrent.futures import wait

from tests.support.network import Cut
from tests.support.processes import paused


def kill_leader(cluster, _recorder, random):
    _restart([cluster.leader()], random)


def kill_several(cluster, _recorder, random):
    _restart(random.sample(cluster.nodes, random.randint(2, 3)), random)


def _restart(members, random):
    for member in members:
        member.kill()
    time.sleep(random.uniform(0, 2))
    for member in members:
        member.start()


def replace_volume(cluster, _recorder, random):
    member = random.choice(cluster.nodes)
    member.kill()
    shutil.rmtree(member.directory)
    member.start()


def suspend_leader(cluster, recorder, random):
    """It finds requests waiting when it resumes, and does not know of its successor yet."""
    _suspend(cluster.leader(), recorder, random)


def suspend_follower(cluster, recorder, random):
    _suspend(random.choice(cluster.leader_first()[1:]), recorder, random)


def _suspend(member, recorder, random):
    with paused(member.pid):
        time.sleep(random.uniform(2, 6))
        recorder.trigger_now(member.name)


def cut_from_leader(cluster, recorder, _random):
    """The leader appends writes that no other node receives."""
    leader = cluster.leader()
    _cut(cluster, [(leader, other) for other in cluster])
    wait(recorder.trigger_now(leader.name))


def cut_to_leader(cluster, recorder, _random):
    """The leader's writes are replicated and later committed, but it does not learn that."""
    leader = cluster.leader()
    _cut(cluster, [(other, leader) for other in cluster])
    wait(recorder.trigger_now(leader.name))


def cut_to_follower(cluster, recorder, random):
    """Its first writes are forwarded and applied, and get 504. Later ones find no leader, and get 503.

    By then its state is outdated, so it must not answer reads. Its own clients may all be waiting for writes.
    """
    follower = random.choice(cluster.leader_first()[1:])
    _cut(cluster, [(other, follower) for other in cluster])
    wait(recorder.trigger_now(follower.name))
    wait(recorder.trigger_now(follower.name) + recorder.read_now(follower.name))


def cut_from_follower(cluster, recorder, random):
    """Its forwarded writes are held up, and may reach the leader after they were repeated or timed out."""
    follower = random.choice(cluster.leader_first()[1:])
    _cut(cluster, [(follower, other) for other in cluster])
    wait(recorder.trigger_now(follower.name), random.uniform(1, 7))


def _cut(cluster, directions):
    for sender, receiver in directions:
        if sender is not receiver:
            cluster.network.cut(sender.name, receiver.name, Cut.SILENT)


PROCESS_FAULTS = (kill_leader, kill_several, replace_volume, suspend_leader, suspend_follower)
PARTITIONS = (cut_from_leader, cut_to_leader, cut_to_follower, cut_from_follower)
