"""A dismissal cancels the queued runs of the times that it gives up."""

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.core.decide.commands import MAX_RUNS_TO_END
from slimjobs.eventlog.events.definitions import Requeue
from slimjobs.eventlog.events.runs import RunFailed, RunSucceeded
from tests.core.audit.what_if.support.reproduction import check_reproduced
from tests.core.machine.support.catch_up_scene import CATCHING_UP, CatchUpScene, at, daily
from tests.core.machine.support.requests import records_of
from tests.core.machine.support.subscriptions import ACME, events
from tests.core.machine.support.work_scene import JOB, plan


def dismiss(scene):
    return scene.send(commands.DismissJob("dump", internal=True))


def test_only_the_running_make_up_and_other_work_go_on():
    scene = CatchUpScene(("acme", "bolt"))
    scene.down_until(17)
    scene.trigger("other")
    scene.until(18, 9.5)
    assert dismiss(scene).dropped_times == 5
    assert dismiss(scene).dropped_times == 0
    scene.work_off()
    assert len(events(scene, RunSucceeded)) == 1 + 1 + 2
    assert scene.faults() == []
    assert scene.ends() == []  # times that the leader makes up had raised no alert


def test_what_if_reproduces_the_cancellations():
    scene = CatchUpScene(("acme", "bolt"), webhooks=())
    scene.down_until(17)
    dismiss(scene)
    scene.work_off()
    assert check_reproduced(list(enumerate(records_of(scene.world.disk.history.values()), 1))) == 1


def test_dismissal_of_a_schedule_leaves_the_make_ups_of_others():
    scene = CatchUpScene(("acme", "bolt"))
    scene.trigger("other")
    scene.down_until(17)
    assert scene.send(commands.DismissSchedule("dump", ACME, internal=True)).dropped_times == 3
    scene.work_off()
    assert len(events(scene, RunSucceeded)) == 1 + 3


def test_dismissal_of_a_failed_run_cancels_the_new_run_for_its_time():
    scene = CatchUpScene()
    scene.until(15, 10)
    (failed,) = scene.active()
    scene.fail()
    scene.trigger("other")
    scene.send(commands.RunSchedule("dump", ACME, scene.new_id(), instant=at(15), instead_of=failed, internal=True))
    assert scene.send(commands.DismissRun("dump", failed, internal=True)).dropped_times == 1
    scene.work_off()
    assert len(events(scene, RunSucceeded)) == 1


@pytest.mark.slow
def test_many_make_ups_are_cancelled_in_several_records():
    scene = CatchUpScene([f"customer-{number}" for number in range(100)], job=replace(CATCHING_UP, notify=()))
    scene.down_until(20)
    scene.wait(5)
    assert dismiss(scene).dropped_times == 599
    scene.wait(2)
    assert not scene.state.queued
    assert not scene.state.dismissed_runs
    records = records_of(scene.world.disk.history.values())
    assert max(sum(isinstance(each, RunFailed) for each in record.events) for record in records) == MAX_RUNS_TO_END


def test_without_the_key_the_make_up_is_cancelled_too():
    scene = CatchUpScene(job=JOB)
    scene.trigger("other")
    scene.down_until(15)
    scene.send(commands.RunSchedule("dump", ACME, scene.new_id(), instant=at(15), internal=True))
    dismiss(scene)
    scene.work_off()
    assert len(events(scene, RunSucceeded)) == 1


def test_group_that_has_a_slot_is_cancelled_unless_an_item_has_started():
    groups = replace(CATCHING_UP, command=(), group_of=("part",), number_parallel_job=10)
    scene = CatchUpScene((), job=JOB)
    scene.jobs = {"dump": groups, "part": JOB}
    scene.declare([plan("0 9 * * *")])
    scene.down_until(18)
    assert dismiss(scene).dropped_times == 3
    scene.wait(5)
    assert len(scene.state.groups) == 1
    assert not scene.state.queued


def test_dismissal_of_a_failed_try_of_a_make_up_cancels_the_next_try():
    scene = CatchUpScene((), [daily()], job=replace(CATCHING_UP, requeue=Requeue(times=2, delay_seconds=600)))
    scene.down_until(15)
    failed = scene.fail()
    former_id = scene.schedule()
    scene.declare([daily("edited")])
    scene.send(commands.DismissRun("dump", failed, internal=True, schedule=former_id, instant=at(15)))
    scene.wait(2)
    assert not scene.state.queued
    assert scene.faults() == []
