"""What the leader tells a runner about storing and deleting output."""

import pytest
from msgspec.structs import replace

from slimjobs.core import ports
from slimjobs.core.decide.commands import Configure, DeclaredDefinition, DeleteRun, RunRequest, Trigger
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.eventlog.events.definitions import Source
from tests.core.machine.support.failing_attempts import run_id, wait, work
from tests.simulation.engine.world import World, definition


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
    world = World({"job": job}, MachineSettings(event_level=3))
    wait(world, 2)
    world.request(trigger(0))
    world.in_flight.clear()
    world.settings, world.call = MachineSettings(), lambda configure: None
    world.crash()
    del world.call
    world.settle_node()
    assert world.machine.state.level > 3
    return world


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
