"""A schedule's pause holds the work that was missing when it began. A run that fails later is reported."""

import pytest

from slimjobs.core.decide import commands
from slimjobs.projections.work.queries import has_failed_schedule
from tests.core.machine.support.catch_up_scene import CATCHING_UP, CatchUpScene
from tests.core.machine.support.subscriptions import ACME
from tests.core.machine.support.work_scene import DAY, JOB

with_and_without_key = pytest.mark.parametrize("job", [JOB, CATCHING_UP], ids=["plain", "catching up"])


def pause(scene, is_paused=True):
    scene.send(commands.PauseSchedule("dump", ACME, is_paused, internal=True))
    scene.wait(60)


def fail_in_pause(scene, day):
    scene.until(day, 9.1)
    pause(scene)
    run = scene.fail()
    scene.wait(60)
    return run


@pytest.mark.slow
@with_and_without_key
def test_failure_after_the_pause_began_is_a_fault_until_it_is_dismissed(job):
    scene = CatchUpScene(job=job)
    fail_in_pause(scene, 15)
    assert [(each["Kind"], each["ExitCode"]) for each in scene.alerts("Began")] == [("RunFailed", 1)]
    assert has_failed_schedule(scene.state, "dump")
    scene.wait(2 * DAY)
    assert scene.faults() == [("RunFailed", "dump")]
    assert scene.states() == ["Missing"]
    assert scene.ends() == []
    scene.send(commands.DismissJob("dump", internal=True))
    assert [outcome for outcome, _ in scene.ends()] == ["Closed"]


@with_and_without_key
def test_a_new_pause_holds_that_failure(job):
    scene = CatchUpScene(job=job)
    fail_in_pause(scene, 15)
    pause(scene, False)
    pause(scene)
    assert scene.states() == ["Paused"]
    assert scene.faults() == []


@pytest.mark.parametrize(("job", "states"), [(JOB, ["Missing"]), (CATCHING_UP, ["Paused", "Missing"])])
def test_an_earlier_day_stays_paused_if_it_is_work_of_its_own(job, states):
    scene = CatchUpScene(job=job)
    scene.until(15, 10)
    scene.fail()
    fail_in_pause(scene, 16)
    assert scene.states() == states
    assert scene.fault().missing == 1
