"""What the gauge concludes from the responses of the real disk worker, when a record is larger than a segment."""

import pytest
from msgspec.structs import replace

from slimjobs.core.decide.commands import RunRequest, RunsAccepted, Trigger
from slimjobs.core.decide.errors import DiskFull, Unavailable, UnknownRun
from slimjobs.core.machine.disk_gauge import DEMAND_WAIT_NS, DiskGauge
from slimjobs.core.machine.inputs import MemoryMeasured
from slimjobs.core.machine.requests.executor import CommandExecutor
from slimjobs.core.machine.requests.queries import ShowRun
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.storage import requests
from slimjobs.eventlog.storage.store import Storage, StorageOptions
from slimjobs.eventlog.storage.worker import RETRY_SECONDS, DiskWorker
from slimjobs.projections.views import RunStatus
from tests.core.machine.support.failing_attempts import run_id, wait
from tests.core.machine.support.requests import show, trigger
from tests.core.machine.support.world_steps import run_until
from tests.eventlog.storage.support.entries import entries
from tests.simulation.engine.world import KEPT, World, definition
from tests.support.simulated_files import SimulatedFiles

RECORD_BYTES = 1 << 20


class GaugedDisk:
    """`verdicts`: whether the disk counted as full, after each request and each batch of responses."""

    def __init__(self):
        self.files, self.seconds, self.verdicts = SimulatedFiles(), 0.0, []
        storage = Storage.open(self.files, f"{1:032x}", StorageOptions())
        self.gauge = DiskGauge(storage.writable_bytes, 10)
        self.worker = DiskWorker(storage, self._deliver, lambda: self.seconds)
        self.write(1, 10)
        self.verdicts.clear()

    def _deliver(self, responses):
        for each in responses:
            if isinstance(each, requests.Persisted):
                self.gauge.on_persisted(each)
            elif isinstance(each, requests.VolumeUsage):
                self.gauge.on_volume_usage(each)
        self.verdicts.append(self.gauge.is_full)

    def write(self, index, size):
        persist = requests.Persist(requests.Ticket(index), entries(index, index, size=size))
        self.gauge.on_write_requested(persist)
        self.verdicts.append(self.gauge.is_full)
        self.worker.serve([persist])

    def idle(self):
        self.seconds += RETRY_SECONDS
        self.worker.run_background()


def test_disk_with_free_space_is_never_full():
    disk = GaugedDisk()
    disk.write(2, RECORD_BYTES)
    disk.idle()
    assert set(disk.verdicts) == {False}


@pytest.mark.parametrize("is_written", [False, True], ids=["record", "next segment"])
def test_disk_is_full_while_an_allocation_fails(is_written):
    disk = GaugedDisk()
    disk.idle()
    if is_written:
        disk.write(2, RECORD_BYTES)
    capacity, disk.files.capacity = disk.files.capacity, disk.files.used
    if not is_written:
        disk.write(2, RECORD_BYTES)
    for _ in range(2):
        disk.idle()
        assert disk.gauge.is_full
    disk.files.capacity = capacity
    disk.idle()
    disk.idle()
    disk.verdicts.clear()
    disk.write(3, 8 * RECORD_BYTES)
    assert set(disk.verdicts) == {False}


@pytest.mark.parametrize(("has_space", "outcome"), [(True, RunsAccepted), (False, DiskFull)])
def test_request_behind_a_slow_write_still_waits_for_preallocation(has_space, outcome):
    world, usage = World({"job": definition(1, KEPT)}), GaugedDisk().gauge.space
    wait(world, 2)
    world.turn(replace(usage, writable_bytes=usage.headroom + 15_000))
    runs = [RunRequest(run_id(number), "job", Overrides(args=("x" * 10_000,))) for number in range(2)]
    _, second = world.call_together(Trigger((run,), True) for run in runs)
    world.pass_time(DEMAND_WAIT_NS)
    world.disk.writable_bytes = usage.headroom + 15_000
    while not isinstance(world.disk.pending[0], requests.Reserve) or not world.disk.pending[0].size:
        if isinstance(world.disk.pending[0], requests.Reserve):
            world.turn(
                replace(usage, writable_bytes=world.disk.writable_bytes, reserved=world.disk.pending.popleft().size)
            )
        else:
            world.write()
    reserve = world.disk.pending.popleft()
    world.disk.writable_bytes += RECORD_BYTES * has_space
    world.turn(replace(usage, writable_bytes=world.disk.writable_bytes, reserved=reserve.size))
    wait(world, 1)
    assert type(world.value_of(second)) is outcome


def test_slow_preallocation_is_not_a_full_disk():
    world, usage = World({"job": definition(1, KEPT)}), GaugedDisk().gauge.space
    wait(world, 2)
    world.turn(replace(usage, writable_bytes=usage.headroom + 20_000))
    [token] = world.call_together([Trigger((RunRequest(run_id(0), "job", Overrides(args=("x" * 30_000,))),), True)])
    for _ in range(3):
        world.pass_time(DEMAND_WAIT_NS // 2)
    world.turn(replace(usage, writable_bytes=world.disk.writable_bytes, reserved=world.disk.pending.popleft().size))
    wait(world, 1)
    assert type(world.value_of(token)) is RunsAccepted


@pytest.mark.parametrize("has_failed", [False, True])
def test_lack_of_writable_bytes_is_a_problem_only_if_preallocation_has_failed(has_failed):
    world, usage = World({"job": definition(1, KEPT)}), GaugedDisk().gauge.space
    wait(world, 2)
    world.turn(replace(usage, writable_bytes=usage.headroom, allocation_failed=has_failed))
    for _ in range(3):
        world.pass_time(DEMAND_WAIT_NS // 2)
    assert any("disk is full" in each for each in world.machine.problems(world.now)) == has_failed


def test_request_that_times_out_during_preallocation_queues_nothing_and_blocks_nothing():
    world, usage = World({"job": definition(1, KEPT)}), GaugedDisk().gauge.space
    wait(world, 2)
    world.turn(replace(usage, writable_bytes=usage.headroom + 20_000))
    [token] = world.call_together([Trigger((RunRequest(run_id(0), "job", Overrides(args=("x" * 30_000,))),), True)])
    world.pass_time(int(world.settings.request_timeout_seconds * 1e9))
    assert type(world.value_of(token)) is Unavailable
    read = world.query(ShowRun("job", run_id(0), True))
    assert type(world.value_of(read)) is UnknownRun
    world.turn(replace(usage, writable_bytes=world.disk.writable_bytes, reserved=world.disk.pending.popleft().size))
    wait(world, 1)
    assert not world.unfinished()
    assert type(world.request(Trigger((RunRequest(run_id(1), "job"),), True))) is RunsAccepted


@pytest.mark.parametrize(("has_space", "error"), [(True, ""), (False, "The log's disk is full")])
def test_follow_up_waits_for_slow_preallocation(has_space, error):
    world = World({"fib": replace(definition(1, KEPT), on_success=("next",)), "next": definition(1, KEPT)})
    world.settle()
    world.request(trigger(1))
    run_until(world, 1, RunStatus.RUNNING)
    usage = GaugedDisk().gauge.space
    low = replace(usage, writable_bytes=usage.headroom)
    world.turn(low)
    while steps := [step for step in world.possible() if step not in (world.write, world.wake)]:
        steps[0]()  # the run ends, while the disk does not respond
    for _ in range(3):
        world.pass_time(DEMAND_WAIT_NS // 2)
    world.turn(usage if has_space else replace(low, allocation_failed=True))
    world.settle()
    assert [each.error for each in world.request(show(1)).follow_ups] == [error]


def test_request_is_not_decided_again_while_it_waits_for_preallocation(monkeypatch):
    world, usage = World({"job": definition(1, KEPT)}), GaugedDisk().gauge.space
    wait(world, 2)
    world.turn(replace(usage, writable_bytes=usage.headroom + 5_000))
    [token] = world.call_together([Trigger((RunRequest(run_id(0), "job", Overrides(args=("x" * 10_000,))),), True)])
    with monkeypatch.context() as patch:
        patch.setattr(CommandExecutor, "_decide", lambda *_: pytest.fail("a large request would stall every turn"))
        world.pass_time(DEMAND_WAIT_NS // 10)
        world.turn(replace(usage, writable_bytes=usage.headroom + 6_000))
    world.turn(replace(usage, writable_bytes=world.disk.writable_bytes))
    wait(world, 1)
    assert type(world.value_of(token)) is RunsAccepted


def test_memory_that_a_request_took_before_it_waited_is_not_counted_against_it():
    world, usage = World({"job": definition(1, KEPT)}), GaugedDisk().gauge.space
    wait(world, 2)
    world.turn(replace(usage, writable_bytes=usage.headroom + 5_000), MemoryMeasured(2 << 20))
    runs = tuple(RunRequest(run_id(number), "job", Overrides(args=("x" * 100_000,))) for number in range(2))
    [token] = world.call_together([Trigger(runs, True)])
    world.turn(replace(usage, writable_bytes=world.disk.writable_bytes), MemoryMeasured(1))
    wait(world, 1)
    assert type(world.value_of(token)) is RunsAccepted
