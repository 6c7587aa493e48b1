"""What the leader tells a runner about storing and deleting output."""

import pytest
from msgspec.structs import replace

from slimjobs.core import ports
from slimjobs.core.decide.commands import Configure, DeclaredDefinition, DeleteRun, RunRequest, Trigger
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.eventlog.events import causes
from slimjobs.eventlog.events.cluster import LevelRaised
from slimjobs.eventlog.events.definitions import Source
from slimjobs.eventlog.events.levels import OLDEST_LEVEL
from slimjobs.eventlog.events.record import Record, encode_record
from slimjobs.eventlog.raft import Entry, EntryKind
from tests.compatibility import frozen_logs
from tests.core.machine.support.failing_attempts import run_id, wait, work
from tests.simulation.engine.world import World, definition
from tests.support.next_level import NEXT_LEVEL


def record_effects(world):
    effects, perform = [], world.orchestrator.perform

    def record(effect):
        effects.append(effect)
        return perform(effect)

    world.orchestrator.perform = record
    return effects


def trigger(number):
    return Trigger((RunRequest(run_id(number), "job"),), True)


@pytest.mark.parametrize("crashes", [False, True])
def test_runner_hears_of_a_deletion_although_the_object_is_gone(crashes):
    world = World({"job": replace(definition(1), keep_failed_output_bytes=0)}, MachineSettings(has_runner=True))
    wait(world, 2)
    world.call(trigger(0))
    wait(world, 10)
    assert not world.orchestrator.objects
    uid, effects = world.machine.state.active_or_finished(run_id(0)).uid, record_effects(world)
    world.call(DeleteRun("job", run_id(0), True))
    world.settle_node()
    [sent] = world.in_flight
    world.reply(sent, ports.Unavailable("no response"))
    if crashes:
        world.crash()
    wait(world, 5)
    assert [(type(each), each.uid, each.has_expired) for each in effects] == [(ports.Delete, uid, False)]
    assert not world.unfinished()


def upgraded_with_a_waiting_run(job):
    """The level has just risen, and no node has proposed its configuration since."""
    world = World({"job": job})
    wait(world, 60)
    world.disk = frozen_logs.disk_of("3-run-without-object")
    restart_without_configuration(world)
    assert world.machine.state.level > 3
    return world


def restart_without_configuration(world):
    world.in_flight.clear()
    world.call = lambda configure: None
    world.crash()
    del world.call
    world.settle_node()


@pytest.mark.parametrize(("key", "is_configured", "days"), [(0, False, 0), (0, True, 0), (None, True, 7)])
def test_run_from_a_lower_level_respects_the_opt_out(key, is_configured, days):
    world = upgraded_with_a_waiting_run(job := replace(definition(1), store_output_days=key))
    effects = record_effects(world)
    if is_configured:
        world.request(Configure({"job": DeclaredDefinition(job, Source.CONFIGURATION)}))
    work(world)
    assert effects[0].job.store_output_days == days


def test_output_is_stored_if_no_configuration_follows_the_new_level():
    world = upgraded_with_a_waiting_run(definition(1))
    wait(world, 10)
    effects = record_effects(world)
    world.call(trigger(1))
    work(world)
    assert effects[0].job.store_output_days == 7


def test_next_leader_waits_for_the_configuration_too():
    world = upgraded_with_a_waiting_run(definition(1))
    restart_without_configuration(world)
    effects = record_effects(world)
    work(world)
    assert effects[0].job.store_output_days == 0


@pytest.mark.slow
def test_wait_for_the_configuration_begins_when_a_recovered_node_starts():
    world = World({"job": definition(1)})
    wait(world, 3600)
    world.disk = frozen_logs.disk_of("3-run-without-object")
    raised = Record(frozen_logs.state_of("3-run-without-object").at, causes.RECOVER, (LevelRaised(OLDEST_LEVEL),))
    index = max(world.disk.log) + 1
    world.disk.log[index] = Entry(index, 1, EntryKind.RECORD, encode_record(raised))
    restart_without_configuration(world)
    effects = record_effects(world)
    work(world)
    assert effects[0].job.store_output_days == 0


def test_output_is_stored_right_after_the_rise_from_a_level_that_had_the_setting():
    world = World({"job": definition(1)})
    wait(world, 2)
    world.request(trigger(0))
    world.settings = MachineSettings(event_level=NEXT_LEVEL)
    restart_without_configuration(world)
    assert world.machine.state.level == NEXT_LEVEL
    effects = record_effects(world)
    work(world)
    assert effects[0].job.store_output_days == 7
