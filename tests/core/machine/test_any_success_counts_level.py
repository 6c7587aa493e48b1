"""`AnySuccessCounts` needs event level 11, since a node of the previous release would drop it."""

from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.eventlog.events.definitions import Source
from tests.core.machine.support.work_scene import JOB, Scene

WITH_KEY = commands.Configure(
    {"dump": commands.DeclaredDefinition(replace(JOB, any_success_counts=True), Source.CONFIGURATION)}, {}
)


def test_key_is_refused_while_the_level_is_held():
    scene = Scene(event_level=10)
    scene.world.settings = replace(scene.world.settings, event_level=11, hold_event_level=True)
    scene.outage(1)
    assert "Event level 11 is required for AnySuccessCounts" in scene.world.request(WITH_KEY).detail


def test_key_is_accepted_at_level_11():
    assert isinstance(Scene().world.request(WITH_KEY), commands.Result)
