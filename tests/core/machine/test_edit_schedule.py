"""An edit of a schedule on the leader: a time that is due, and a second delivery."""

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands, errors
from slimjobs.eventlog.events.aliases import id_of_alias
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.runs import RunEnqueued
from slimjobs.eventlog.events.schedules import Plan
from tests.core.machine.support.requests import records_of
from tests.core.machine.support.work_scene import HOUR, MINUTE, Scene, plan

ACME = id_of_alias("dump", "acme")
EIGHT = plan("0 8 * * *", "old")


def editing(key, values, schedule=ACME):
    return commands.EditSchedule(schedule, "dump", commands.PlanPatch(values, ((key,),)), internal=True)


TO_NINE = editing("Schedule", Plan("0 9 * * *", "UTC"))
NEW_ARGS = editing("Args", Plan("@daily", "UTC", Overrides(args=("new",))))


def with_schedule():
    scene = Scene()
    scene.send(commands.SetSchedule(ACME, "dump", EIGHT, internal=True, alias="acme"))
    scene.wait(HOUR)
    return scene


def test_time_that_is_due_fires_with_the_old_input():
    scene = with_schedule()
    scene.world.now = replace(scene.world.now, wall_ms=scene.world.now.wall_ms + 1000 * 7 * HOUR)
    assert scene.send(NEW_ARGS).row.plan == plan("0 8 * * *", "new")
    events = (event for record in records_of(scene.world.disk.history.values()) for event in record.events)
    assert [each.overrides.args for each in events if type(each) is RunEnqueued] == [("old",)]


def test_move_to_a_past_time_names_the_time_that_it_passes_over():
    scene = with_schedule()
    row = scene.send(editing("Schedule", Plan("30 0 * * *", "UTC"))).row
    assert row.passed_over == scene.world.now.wall_ms - 1000 * 30 * MINUTE


def test_second_delivery_keeps_a_later_edit_of_another_key():
    scene = with_schedule()
    scene.send(TO_NINE)
    scene.send(NEW_ARGS)
    assert scene.send(replace(TO_NINE, repeated=True)).row.plan == plan("0 9 * * *", "new")


@pytest.mark.parametrize(
    "between", [editing("Schedule", Plan("0 10 * * *", "UTC")), commands.RemoveSchedule("dump", ACME, internal=True)]
)
def test_second_delivery_undoes_no_later_change(between):
    scene = with_schedule()
    scene.send(TO_NINE)
    scene.send(between)
    index = scene.state.index
    assert isinstance(scene.world.request(replace(TO_NINE, repeated=True)), errors.OutcomeUnknown)
    assert scene.state.index == index


def test_declared_schedule_is_not_edited():
    scene = Scene([EIGHT])
    edit = replace(TO_NINE, schedule=scene.schedule())
    assert isinstance(scene.world.request(edit), errors.DeclaredElsewhere)
