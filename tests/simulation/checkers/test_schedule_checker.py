"""Which runs the checkers allow a schedule to delete."""

import pytest
from msgspec.structs import replace

from slimjobs.core.decide.commands import AddSchedule
from slimjobs.core.ports import Rejected
from slimjobs.eventlog.events.definitions import Requeue
from slimjobs.eventlog.events.record import Record
from slimjobs.eventlog.events.runs import RunDeleted
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy, Plan, schedule_id_text
from tests.core.decide.support.log_builder import run_of
from tests.core.machine.support.cluster_steps import all_ready
from tests.simulation.engine.cluster_world import ClusterWorld
from tests.simulation.engine.world import definition

SCHEDULE = b"schedule-1"


def with_waiting_try(policy):
    """A world in which a schedule's first run has failed, and the id of its next try."""
    world = ClusterWorld(["node-0"], {"fib": replace(definition(1), requeue=Requeue(1, 600))})
    world.orchestrator.perform = lambda _: Rejected("invalid")
    world.boot_all()
    world.run_until(lambda: all_ready(world))
    world.request("node-0", AddSchedule(SCHEDULE, "fib", Plan("* * * * *", "UTC", concurrency=policy), True))
    world.run_until(lambda: bool(world.consistency.state.queued), within_seconds=70)
    [waiting] = world.consistency.state.queued
    return world, waiting


def test_schedule_replaces_the_waiting_try_of_its_run():
    world, waiting = with_waiting_try(ConcurrencyPolicy.REPLACE)
    world.run_for(60)
    assert list(world.consistency.deleted) == [waiting]


@pytest.mark.parametrize(("policy", "other"), [(ConcurrencyPolicy.REPLACE, run_of(1)), (ConcurrencyPolicy.ALLOW, None)])
def test_any_other_deletion_by_a_schedule_is_noticed(policy, other):
    world, waiting = with_waiting_try(policy)
    record = Record(0, f"schedule {schedule_id_text(SCHEDULE)}", (RunDeleted(other or waiting),))
    with pytest.raises(AssertionError, match="does not replace"):
        world.consistency.schedule_checker.read(record)
