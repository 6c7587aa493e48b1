"""Pods get a gate only when every node that may become the leader can lift it."""

from slimjobs.core.decide import commands
from slimjobs.core.machine.settings import MachineSettings
from tests.core.decide.support.log_builder import run_of
from tests.simulation.engine.world import World, definition


def test_setting_gates_every_run():
    world = World({"fib": definition(2)}, MachineSettings(gate_pods=True))
    world.settle()
    world.request(commands.Trigger(tuple(commands.RunRequest(run_of(number), "fib") for number in (1, 2)), True))
    assert [each.effect.job.gates_pods for each in world.in_flight] == [True] * 2
