"""A runner cannot tell from a job's name whether it runs under `Default`, so the leader says it."""

import pytest
from msgspec.structs import replace

from slimjobs.core.configuration.document.definitions import BUILT_IN_DEFAULT
from tests.core.machine.support.failing_attempts import wait
from tests.core.machine.support.requests import trigger
from tests.simulation.engine.world import World, definition


@pytest.mark.parametrize(("job", "is_built_in"), [("declared", False), ("undeclared", True)])
def test_only_runs_under_default_have_built_in_resources(job, is_built_in):
    world = World(dict.fromkeys(("default", "declared"), replace(definition(1), resources=BUILT_IN_DEFAULT.resources)))
    wait(world, 2)
    effects, perform = [], world.orchestrator.perform
    world.orchestrator.perform = lambda effect: effects.append(effect) or perform(effect)
    world.call(trigger(0, job=job))
    wait(world, 2)
    assert effects[0].job.has_built_in_resources is is_built_in
