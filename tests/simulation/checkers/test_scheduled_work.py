"""The schedule checker decides by itself whether a make-up follows a failure."""

import pytest

from slimjobs.core.decide.commands import RunSchedule
from slimjobs.eventlog.events.record import Record
from slimjobs.eventlog.events.runs import RunEnqueued
from slimjobs.eventlog.events.schedules import ScheduleMadeUp
from tests.core.machine.support.requests import records_of
from tests.core.machine.support.work_scene import HOUR, MIDNIGHT_MS, Scene, plan
from tests.simulation.checkers.invariants import CheckCounter
from tests.simulation.checkers.schedule_checker import ScheduleChecker

ONE_O_CLOCK = MIDNIGHT_MS + 1000 * HOUR


def scene_after(steps):
    """A schedule has fired at 01:00, and these steps have followed. Also returns the run that it fired."""
    scene = Scene([plan("0 1 * * *")])
    scene.wait(HOUR + 1)
    [fired] = scene.active()
    actions = {
        "fail": scene.fail,
        "succeed": scene.succeed,
        "retry": lambda: scene.trigger(retry_of=fired, scheduled_at=ONE_O_CLOCK),
        "edit": lambda: scene.declare([plan("0 1 * * *", "new")]),
    }
    for step in steps.split("-"):
        actions[step]()
    return scene, fired


def checked(scene):
    checker = ScheduleChecker(CheckCounter())
    for record in records_of(scene.world.disk.history.values()):
        checker.read(record)
    return checker


@pytest.mark.parametrize(
    ("steps", "make_ups"), [("fail", 1), ("fail-edit", 1), ("fail-retry-fail", 1), ("fail-retry", 0), ("succeed", 0)]
)
def test_make_ups_of_the_service_are_accepted(steps, make_ups):
    scene, fired = scene_after(steps)
    command = RunSchedule("dump", scene.schedule(), scene.new_id(), True, instant=ONE_O_CLOCK, instead_of=fired)
    scene.world.request(command)
    assert len(checked(scene).made_up) == make_ups


@pytest.mark.parametrize(
    ("steps", "instant", "error"),
    [
        ("succeed", ONE_O_CLOCK, "has succeeded"),
        ("fail-retry-succeed", ONE_O_CLOCK, "has succeeded"),
        ("fail-retry", ONE_O_CLOCK, "is under way"),
        ("edit", ONE_O_CLOCK, "is under way"),
        ("fail", ONE_O_CLOCK - 24_000 * HOUR, "has had no run"),
    ],
)
def test_false_claim_of_a_failure_is_noticed(steps, instant, error):
    scene, _ = scene_after(steps)
    checker = checked(scene)
    run = scene.new_id()
    enqueued = RunEnqueued(run, "dump", 1, scheduled_at=instant)
    made_up = ScheduleMadeUp(scene.schedule(), instant, run, "dump", after_failure=True)
    with pytest.raises(AssertionError, match=error):
        checker.read(Record(scene.state.at, "caller", (enqueued, made_up)))
