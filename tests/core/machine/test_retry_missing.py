"""The leader starts no item that has changed since a node read it, and keeps to the limits within one record."""

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands, errors
from slimjobs.core.decide.commands import MissingRetried, Repetition, RetryMissing, RunRequest
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.roles import Grant, Role
from tests.core.machine.support.work_scene import HOUR, JOB, Scene, plan


def with_failures(*customers, job=JOB, **settings):
    scene = Scene(jobs={"dump": job}, **settings)
    for customer in customers:
        scene.wait(1)
        scene.fail(scene.trigger(customer))
    return scene


def read(scene, *customers, **fields):
    """The command of a node that reads the list now. Without customers, the items are scheduled times."""
    repetitions = []
    for number, item in enumerate(scene.missing()):
        request = RunRequest(scene.new_id(), "dump")
        if customers:
            request = replace(request, overrides=Overrides(args=(customers[number],)), retry_of=item.run)
        repetitions.append(Repetition(item.id, item.run, request))
    return RetryMissing("dump", tuple(repetitions), **{"internal": True, **fields})


def answer(scene, command):
    token = scene.world.call(command)
    scene.wait(1)
    return scene.world.value_of(token)


def test_one_command_starts_several_items():
    scene = with_failures("a", "b", "c")
    command = read(scene, "a", "b", "c")
    assert scene.send(command) == MissingRetried(("", "", ""))
    assert scene.states() == ["UnderWay"] * 3


@pytest.mark.parametrize("end", [None, Scene.succeed, Scene.fail])
@pytest.mark.parametrize("is_scheduled", [False, True])
def test_second_command_starts_nothing_whatever_has_become_of_the_first_ones_run(end, is_scheduled):
    scene = Scene([plan("0 1 * * *")]) if is_scheduled else with_failures("a")
    if is_scheduled:
        scene.outage(5 * HOUR)
    customers = () if is_scheduled else ("a",)
    first = read(scene, *customers)
    second = read(scene, *customers)
    assert scene.send(first) == MissingRetried(("",))
    if end is not None:
        end(scene)
    assert scene.send(second) == MissingRetried(())
    assert scene.send(first) == MissingRetried(())
    assert scene.state.run_state(second.items[0].request.run) is None


def test_leader_stops_before_an_item_that_was_dismissed_or_triggered_meanwhile():
    scene = with_failures("a", "b", "c")
    command = read(scene, "a", "b", "c")
    scene.trigger("b")
    assert scene.send(command) == MissingRetried(("",))
    assert scene.states() == ["UnderWay", "UnderWay", "Missing"]
    scene.send(commands.DismissJob("dump", internal=True))
    assert scene.send(replace(command, items=command.items[2:])) == MissingRetried(())


def test_failed_run_by_hand_and_a_skipped_time_with_its_input_get_one_run():
    scene = Scene([plan("0 1 * * *", "a")])
    scene.fail(scene.trigger("a"))
    scene.outage(5 * HOUR)
    assert scene.send(read(scene, "a", "a")) == MissingRetried(("",))
    assert scene.states() == ["UnderWay", "UnderWay"]


def test_bulk_retry_that_was_selected_earlier_must_select_again():
    scene = with_failures("a")
    command = read(scene, "a")
    request = replace(command.items[0].request, run=scene.new_id())
    bulk = commands.Trigger((request,), internal=True, selected_at=scene.state.index)
    scene.send(command)
    assert answer(scene, bulk) == errors.SELECTION_OUTDATED


@pytest.mark.parametrize(("leaves_room", "most"), [(True, 2), (False, 4)])
def test_one_record_keeps_to_the_limit_of_the_queue(leaves_room, most):
    scene = with_failures(*"abcdef", job=replace(JOB, max_queued_jobs=4))
    result = scene.send(read(scene, *"abcdef", leaves_room=leaves_room))
    assert 0 < len(result.refusals) <= most
    assert scene.states().count("UnderWay") == len(result.refusals)


@pytest.mark.parametrize("grant", [Grant(Role.READ, "eye"), Grant(Role.OPERATE, "ops", ("other",)), None])
def test_caller_needs_the_right_to_operate_the_job(grant):
    scene = with_failures("a")
    assert isinstance(answer(scene, read(scene, "a", internal=False, grant=grant)), errors.Forbidden)
    assert scene.states() == ["Missing"]
