"""An attempt whose pod is being deleted is followed until its output is in the log, on one machine."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from slimjobs.core.decide.commands import CancelRun, DeleteRun, RunRequest, Trigger
from slimjobs.core.machine.inputs import JobObserved
from slimjobs.core.machine.leader import followed_attempts
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.core.ports import Changed, ObservedAttempt, Phase
from slimjobs.core.supervisor.output_reads import OutputRead
from slimjobs.eventlog.events.runs import OutputKept
from tests.core.machine.support.failing_attempts import run_id, wait, work
from tests.core.machine.support.world_steps import logged
from tests.simulation.engine.world import KEPT, World, definition

RUN = run_id(0)
KILLED = ObservedAttempt(1, 1, 2, 143, "EvictionByEvictionAPI")
EXITED = ObservedAttempt(1, 1, 2, 0, "Completed")


def running(runs=1, ttl=KEPT, settings=None, **fields):
    world = World({"job": replace(definition(runs, ttl), image="image", **fields)}, settings)
    world.orchestrator.moving = list  # nothing moves by itself
    wait(world, 2)
    world.call(Trigger(tuple(RunRequest(run_id(number), "job") for number in range(runs)), True))
    work(world)
    for name in list(world.orchestrator.objects):
        world.orchestrator.move(name)
    work(world)
    return world


def name_of(world, run=RUN):
    return next(name for name, job in world.orchestrator.objects.items() if job.run == run)


def change(world, run=RUN, **fields):
    objects, name = world.orchestrator.objects, name_of(world, run)
    objects[name] = replace(objects[name], **{"kill_at_ms": None, **fields})
    world.turn(JobObserved(world.watch_number, Changed(objects[name])))
    work(world)


def delete_pod(world, run=RUN):
    change(world, run, kill_at_ms=world.now.wall_ms + 3_600_000)


def answer(world, output):
    """Let the only read under way return this. Returns that read."""
    [request] = world.output_reads
    world.output_reads.clear()
    world.turn(OutputRead(request, output))
    work(world)
    return request


def kept(world):
    return [(event.attempt, event.output) for event in logged(world, OutputKept)]


@pytest.mark.parametrize("ttl", [0, KEPT])
@pytest.mark.parametrize(
    "end",
    [
        {"phase": Phase.PENDING, "attempts": (KILLED,)},
        {"phase": Phase.FAILED, "attempts": (KILLED,)},
        {"phase": Phase.FAILED, "attempts": (EXITED,), "reason": "DeadlineExceeded"},
        {"phase": Phase.PENDING, "attempts": (replace(EXITED, reason="Interrupted"),)},
        {"attempts": (EXITED, ObservedAttempt(2, 3))},
        None,
    ],
    ids=["retried", "failed", "deadline", "interrupted", "replaced", "vanished"],
)
def test_attempt_is_followed_from_deletion_until_commit(ttl, end):
    world = running(ttl=ttl)
    assert not world.followed
    delete_pod(world)
    wait(world, 3)
    assert (world.followed[RUN].attempt, world.output_reads) == (1, [])
    if end is None:
        world.orchestrator.vanish(name_of(world))
    else:
        change(world, **end)
    wait(world, 3)
    assert RUN in world.followed
    assert answer(world, b"stopping").is_followed
    assert (kept(world), world.followed, world.output_reads) == ([(1, b"stopping")], {}, [])


def test_earlier_attempt_is_read_first():
    world = running()
    change(world, attempts=(KILLED, ObservedAttempt(2, 3)), kill_at_ms=1)
    change(world, attempts=(KILLED, replace(KILLED, number=2)), phase=Phase.FAILED)
    assert [answer(world, each).is_followed for each in (b"one", b"two")] == [False, True]
    assert (kept(world), world.followed) == ([(1, b"one"), (2, b"two")], {})


@pytest.mark.parametrize("max_bytes", [0, 100, 9000])
def test_success_keeps_its_own_size(max_bytes):
    world = running(keep_succeeded_output_bytes=max_bytes)
    delete_pod(world)
    assert world.followed[RUN].max_bytes == max(4096, max_bytes)
    change(world, attempts=(EXITED,), phase=Phase.PENDING)
    assert (list(world.followed), world.output_reads) == ([RUN], [])
    change(world, phase=Phase.SUCCEEDED)
    if max_bytes:
        request = answer(world, b"done")
        assert (request.max_bytes, request.is_followed) == (max_bytes, True)
    assert (world.followed, world.output_reads) == ({}, [])


@pytest.mark.parametrize("ttl", [0, KEPT])
def test_cancel_keeps_output_before_and_after_the_stop(ttl):
    world = running(ttl=ttl, settings=MachineSettings(image_required=True))
    world.call(CancelRun(RUN, True))
    work(world)
    assert RUN in world.followed
    assert not world.orchestrator.objects[name_of(world)].ending
    assert not answer(world, b"working").is_followed
    assert world.orchestrator.objects[name_of(world)].ending
    assert not world.output_reads
    world.orchestrator.vanish(name_of(world))
    wait(world, 3)
    assert answer(world, b"working, stopping").is_followed
    assert (kept(world), world.followed) == ([(1, b"working"), (1, b"working, stopping")], {})


def test_next_leader_follows_again():
    world = running()
    delete_pod(world)
    world.crash()
    wait(world, 3)
    assert world.followed[RUN].attempt == 1


@pytest.mark.parametrize("cause", ["run deleted", "duplicate gone"])
def test_following_ends_without_a_read(cause):
    world = running()
    delete_pod(world)
    if cause == "run deleted":
        world.call(DeleteRun("job", RUN, True))
    else:
        change(world)
    work(world)
    assert (world.followed, world.output_reads) == ({}, [])


def test_nothing_is_followed_when_off():
    world = running(keep_failed_output_bytes=0)
    delete_pod(world)
    assert not world.followed


def test_attempts_beyond_the_limit_wait_for_a_place(monkeypatch):
    monkeypatch.setattr(followed_attempts, "MAX_FOLLOWED_ATTEMPTS", 2)
    world = running(runs=4)
    for number in range(4):
        delete_pod(world, run_id(number))
    assert list(world.followed) == [run_id(0), run_id(1)]
    change(world, run_id(2))
    change(world, attempts=(KILLED,), phase=Phase.FAILED)
    answer(world, b"stopping")
    assert list(world.followed) == [run_id(1), run_id(3)]
