"""The output of failed attempts in the log, on one machine."""

from __future__ import annotations

import msgspec
import pytest

from slimjobs.core.decide.commands import CancelRun, DeleteRun, RunRequest, Trigger
from slimjobs.core.machine.inputs import JobObserved
from slimjobs.core.ports import Changed, ObservedAttempt, Phase
from slimjobs.core.supervisor import output_reads
from slimjobs.core.supervisor.supervisor import OUTPUT_WAIT_SECONDS
from slimjobs.deploy.simulation.timeline import SECOND
from slimjobs.eventlog.events.runs import OutputKept, RunFailed
from slimjobs.eventlog.storage.requests import FreeSpace
from slimjobs.projections.snapshot import snapshot_frames
from tests.core.machine.support.failing_attempts import run_id, wait, work
from tests.core.machine.support.world_steps import logged
from tests.simulation.engine.orchestrator import output_of
from tests.simulation.engine.world import KEPT, World, definition


def failed(runs=1, ttl=KEPT, settings=None, **fields):
    world = World({"job": msgspec.structs.replace(definition(1, ttl), **fields)}, settings)
    work(world)
    wait(world, 1)
    world.call(Trigger(tuple(RunRequest(run_id(number), "job") for number in range(runs)), True))
    work(world)
    return world


def finish_reads(world):
    while world.output_reads:
        world.read_output(world.output_reads[0])
        work(world)


def test_output_is_in_log_but_not_in_state():
    world = failed()
    finish_reads(world)
    wait(world, 10)
    assert logged(world, OutputKept) == [OutputKept(run_id(0), "job", 1, output_of(run_id(0), 1))]
    assert output_of(run_id(0), 1) not in b"".join(snapshot_frames(world.machine.state))
    assert not world.output_reads
    assert not world.orchestrator.objects


@pytest.mark.parametrize("is_read", [True, False])
def test_stop_waits_for_output_but_not_for_ever(is_read):
    world = World({"job": definition(1, KEPT)})
    world.orchestrator.moving = list  # nothing moves by itself
    wait(world, 2)
    world.call(Trigger((RunRequest(run_id(0), "job"),), True))
    work(world)
    [name] = world.orchestrator.objects
    world.orchestrator.move(name)
    work(world)
    world.call(CancelRun(run_id(0), True))
    work(world)
    wait(world, OUTPUT_WAIT_SECONDS - 1)
    assert not world.orchestrator.objects[name].ending
    if is_read:
        finish_reads(world)
    else:
        wait(world, 1)
    assert world.orchestrator.objects[name].ending
    assert len(logged(world, OutputKept)) == is_read


def test_interrupted_attempt_is_read_before_its_job_ends():
    world = World({"job": definition(1, KEPT)})
    world.orchestrator.moving = list
    wait(world, 2)
    world.call(Trigger((RunRequest(run_id(0), "job"),), True))
    work(world)
    [job] = world.orchestrator.objects.values()
    interrupted = ObservedAttempt(1, 1, 2, exit_code=0, reason="Interrupted")
    world.turn(
        JobObserved(world.orchestrator.watch.number, Changed(msgspec.structs.replace(job, attempts=(interrupted,))))
    )
    work(world)
    assert [each.attempt for each in world.output_reads] == [1]


def test_slow_reads_hold_no_slot_and_are_bounded():
    world = failed(runs=10)
    assert len(logged(world, RunFailed)) == 10
    assert len(world.output_reads) == output_reads.MAX_CONCURRENT_READS
    finish_reads(world)
    assert [event.run for event in logged(world, OutputKept)] == list(map(run_id, range(10)))


@pytest.mark.parametrize("ttl", [0, KEPT])
def test_object_stays_until_output_is_committed(ttl):
    world = failed(ttl=ttl)
    wait(world, 8)
    world.read_output(world.output_reads[0])
    world.pass_time(SECOND)
    [job] = world.orchestrator.objects.values()
    assert (job.phase, job.ttl_seconds, job.ending, world.in_flight) == (Phase.FAILED, None, False, [])
    wait(world, 8)
    assert not world.orchestrator.objects


@pytest.mark.parametrize("ttl", [0, KEPT])
def test_read_is_repeated_after_crash(ttl):
    world = failed(ttl=ttl)
    wait(world, 2)
    world.crash()
    wait(world, 8)
    finish_reads(world)
    assert [event.output for event in logged(world, OutputKept)] == [output_of(run_id(0), 1)]


def test_committed_output_is_not_read_after_crash():
    world = failed()
    finish_reads(world)
    assert world.orchestrator.objects
    world.crash()
    wait(world, 8)
    assert (world.output_reads, len(logged(world, OutputKept))) == ([], 1)


def test_unreachable_output_is_retried_then_recorded():
    world = failed()
    for _ in range(output_reads.MAX_READ_ATTEMPTS):
        assert not logged(world, OutputKept)
        request = world.output_reads.pop()
        world.turn(output_reads.OutputRead(request, error="no answer", may_retry=True))
        assert not world.output_reads
        wait(world, output_reads.RETRY_SECONDS)
    wait(world, 8)
    assert logged(world, OutputKept) == [OutputKept(run_id(0), "job", 1, b"", error="no answer")]
    assert not world.orchestrator.objects


def test_read_without_turn_is_given_up():
    world = failed(runs=output_reads.MAX_CONCURRENT_READS + 2)
    wait(world, output_reads.QUEUE_SECONDS)
    assert ["too many attempts" in event.error for event in logged(world, OutputKept)] == [True, True]


def test_deletion_does_not_wait_for_read():
    world = failed()
    world.call(DeleteRun("job", run_id(0), True))
    work(world)
    assert world.output_reads
    assert not world.orchestrator.objects


def test_nothing_is_read_when_off():
    world = failed(keep_failed_output_bytes=0)
    wait(world, 8)
    assert len(logged(world, RunFailed)) == 1
    assert (world.output_reads, world.orchestrator.objects) == ([], {})


def test_short_disk_skips_output():
    world = failed(runs=2)
    world.disk.writable_bytes = 1 << 19
    world.turn(FreeSpace(world.disk.writable_bytes))
    finish_reads(world)
    wait(world, 8)
    assert not logged(world, OutputKept)
    assert not world.orchestrator.objects
    assert sum("output of failed attempts" in text for text in world.messages) == 1
