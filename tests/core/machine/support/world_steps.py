"""Steps and sample values for the tests of one machine."""

from __future__ import annotations

from slimjobs.core.decide.commands import Configure, DeclaredDefinition
from slimjobs.core.ports import ObservedService, Scaling
from slimjobs.deploy.simulation.timeline import SECOND
from slimjobs.eventlog.events.definitions import Overrides, Source
from slimjobs.eventlog.events.runs import job_object_name
from slimjobs.projections.views import RunDetail, RunStatus
from tests.core.decide.support.log_builder import run_of
from tests.core.machine.support.requests import records_of, show
from tests.simulation.engine.world import DEFAULT, World, definition

DEFINITIONS = {"fib": definition(cap=2), "web": definition(cap=1)}
FIRST = 1_700_002_800_000  # the first full hour of a world
ASLEEP = ObservedService("cache", False, "it sleeps", 0, "v1", Scaling(1, 0, 300))
ON_DB, ON_CACHE = Overrides(depends_on=("db",)), Overrides(depends_on=("cache",))
NAME = job_object_name("fib", run_of(1))


def status_of(world: World, run: int) -> RunStatus:
    detail = world.request(show(run))
    assert isinstance(detail, RunDetail)
    return detail.row.status


def run_until(world: World, run: int, status: RunStatus) -> None:
    while world.machine.state.active_or_finished(run_of(run)) is None or status_of(world, run) is not status:
        next(step for step in world.possible() if step != world.wake)()


def configure(world, **definitions):
    everything = {"default": DEFAULT, **definitions}
    world.request(
        Configure({name: DeclaredDefinition(each, Source.CONFIGURATION) for name, each in everything.items()})
    )
    world.pass_time(SECOND)


def pass_seconds(world: World, seconds: int) -> None:
    """Let time pass for the node, its disk and its requests. Objects do not change."""
    for _ in range(seconds):
        world.pass_time(SECOND)
        world.settle_node()
        for sent in list(world.in_flight):
            world.arrive(sent)
            world.reply(sent)


def logged(world, kind):
    records = records_of(world.disk.history.values())
    return [event for record in records for event in record.events if type(event) is kind]
