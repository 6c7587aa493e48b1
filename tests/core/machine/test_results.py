"""Results and the output of successes in the log, on one machine."""

import pytest
from msgspec.structs import replace

from slimjobs.core import ports
from slimjobs.core.decide.commands import RunRequest, Trigger
from slimjobs.core.supervisor import output_reads
from slimjobs.eventlog.events.runs import OutputKept, ResultKept, RunSucceeded
from slimjobs.projections.snapshot import snapshot_frames
from tests.core.machine.support.failing_attempts import run_id, wait, work
from tests.core.machine.support.world_steps import logged
from tests.simulation.engine.world import KEPT, World, definition

ANSWER = b"the answer is 42"


def succeeded_at_second_attempt(**fields):
    """A world whose machine has yet to see that the run has ended."""
    world = World({"job": replace(definition(1, KEPT), **fields)})
    world.orchestrator.moving = list  # nothing moves by itself
    wait(world, 2)
    world.call(Trigger((RunRequest(run_id(0), "job"),), True))
    work(world)
    [job] = world.orchestrator.objects.values()
    attempts = (ports.ObservedAttempt(1, 1, 2, 1), ports.ObservedAttempt(2, 3, 4, 0))
    job = replace(job, phase=ports.Phase.SUCCEEDED, attempts=attempts, result=ports.ObservedResult(ANSWER))
    world.orchestrator.objects[job.name] = job
    world.orchestrator.watch.on_change(ports.Changed(job))
    return world


@pytest.mark.parametrize("before_crash", [World.watch, work], ids=["decided", "committed"])
def test_result_is_logged_once_and_not_in_state(before_crash):
    world = succeeded_at_second_attempt(keep_result=True)
    before_crash(world)
    world.crash()
    wait(world, 8)
    assert logged(world, ResultKept) + logged(world, RunSucceeded) == [
        ResultKept(run_id(0), ANSWER),
        RunSucceeded(run_id(0)),
    ]
    assert ANSWER not in b"".join(snapshot_frames(world.machine.state))


def test_result_needs_the_key():
    world = succeeded_at_second_attempt()
    work(world)
    assert logged(world, ResultKept) + logged(world, RunSucceeded) == [RunSucceeded(run_id(0))]


def test_object_with_result_gets_its_ttl_at_once():
    world = succeeded_at_second_attempt(keep_result=True, keep_failed_output_bytes=0)
    work(world)
    assert [job.ttl_seconds for job in world.orchestrator.objects.values()] == [KEPT]


@pytest.mark.parametrize(
    ("failed", "succeeded", "expected"), [(7, 0, [(1, 7)]), (0, 9, [(2, 9)]), (7, 9, [(1, 7), (2, 9)])]
)
def test_each_outcome_has_its_own_output_limit(failed, succeeded, expected):
    world, reads = (
        succeeded_at_second_attempt(keep_failed_output_bytes=failed, keep_succeeded_output_bytes=succeeded),
        [],
    )
    work(world)
    while world.output_reads:
        reads.append(world.output_reads[0])
        world.read_output(reads[-1])
        work(world)
    assert [(read.attempt, read.max_bytes) for read in reads] == expected


def test_results_that_wait_for_stuck_output_reads_are_bounded(monkeypatch):
    monkeypatch.setattr(output_reads, "MAX_HELD_RESULT_BYTES", 6 * len(ANSWER))
    world = World({"job": replace(definition(10, KEPT), keep_result=True, keep_succeeded_output_bytes=9)})
    world.orchestrator.moving = list
    objects, attempts = world.orchestrator.objects, (ports.ObservedAttempt(1, 1, 2, 0),)
    wait(world, 2)
    for first in (0, 10):
        world.call(Trigger(tuple(RunRequest(run_id(first + number), "job") for number in range(10)), True))
        work(world)
        for job in [each for each in objects.values() if each.result is None]:
            ended = replace(job, phase=ports.Phase.SUCCEEDED, attempts=attempts, result=ports.ObservedResult(ANSWER))
            objects[job.name] = ended
            world.orchestrator.watch.on_change(ports.Changed(ended))
        wait(world, 2)
        assert sum(job.ttl_seconds is None for job in objects.values()) == 6
        while world.output_reads:
            world.read_output(world.output_reads[0])
            work(world)
    assert len(logged(world, ResultKept)) == 20
    assert sum("too many" in each.error for each in logged(world, OutputKept)) == 8
