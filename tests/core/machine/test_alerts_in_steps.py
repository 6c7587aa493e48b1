"""The leader compares the faults in steps. Whatever changes between two of them, no message says something untrue."""

from functools import partial
from itertools import count

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.core.machine.alerts import finder
from slimjobs.core.machine.alerts.finder import SightingFinder
from slimjobs.core.machine.stepping import StepBudget
from slimjobs.eventlog.events.runs import run_id_text
from tests.core.machine.support.alert_scene import AlertScene, summaries
from tests.core.machine.support.work_scene import DAY, HOUR, JOB, MINUTE, plan

FAILED = ("RunFailed", "dump")
JOBS = {"dump": JOB, "other": JOB}
PLANS = [plan("0 0 1 1 *", "healthy"), plan("0 1 15 * *")]


class Steps:
    """Makes each visit a step, and holds a comparison after one of them while a test changes the state."""

    def __init__(self, monkeypatch):
        self.held_after = None
        self.taken = None
        self.has_ended = False
        find = SightingFinder.find

        def counted(*arguments):
            self.taken = 0
            for each in find(*arguments):
                yield each
                self.taken += 1
                while self.taken == self.held_after:
                    yield None
            self.has_ended = True

        monkeypatch.setattr(finder, "StepBudget", partial(StepBudget, 1))
        monkeypatch.setattr(SightingFinder, "find", counted)

    def at_each(self, make_scene):
        """Yields a new scene for each step of its next comparison, which goes on at `received`."""
        for step in count(1):
            scene = make_scene()
            self.held_after = step
            self.taken = None
            self.has_ended = False
            while self.taken != step and not self.has_ended:
                scene.wait_for_timer()
            if self.has_ended:
                assert step > 2
                return
            yield scene

    def received(self, scene):
        self.held_after = None
        return scene.wait(5 * MINUTE)


@pytest.fixture
def steps(monkeypatch):
    return Steps(monkeypatch)


def skipped():
    scene = AlertScene(PLANS, JOBS)
    scene.outage(2 * HOUR)
    return scene


def ends(received):
    return [entry["Outcome"] for each in received for entry in each.data["Ended"]]


@pytest.mark.slow
def test_edit_that_gives_the_schedule_a_new_id_does_not_end_its_fault(steps):
    def reported():
        scene = skipped()
        scene.wait(5 * MINUTE)
        scene.succeed_once("other")
        return scene

    for scene in steps.at_each(reported):
        scene.declare([PLANS[0], plan("5 1 15 * *")])
        assert steps.received(scene) == []


@pytest.mark.parametrize("is_removed", [False, True])
def test_work_that_is_given_up_meanwhile_is_never_resolved(steps, is_removed):
    for scene in steps.at_each(skipped):
        if is_removed:
            scene.jobs = {"other": JOB}
            scene.declare({})
        else:
            scene.send(commands.DismissJob("dump", True))
        assert "Resolved" not in ends(steps.received(scene))


def test_fault_does_not_end_if_another_run_fails_meanwhile(steps):
    def repaired():
        scene = AlertScene(PLANS, JOBS)
        scene.fail_once("dump", "a")
        scene.wait(5 * MINUTE)
        scene.succeed_once("dump", "a")
        return scene

    for scene in steps.at_each(repaired):
        scene.fail_once("dump", "b")
        assert steps.received(scene) == []


@pytest.mark.slow
@pytest.mark.parametrize("has_old_item", [False, True])
def test_message_about_a_run_that_fails_meanwhile_names_it(steps, has_old_item):
    def busy():
        scene = AlertScene(PLANS[:1], JOBS)
        if has_old_item:
            scene.fail_once("dump", "old")
            scene.wait(DAY + HOUR)
        scene.succeed_once("other")
        return scene

    for scene in steps.at_each(busy):
        run = run_id_text(scene.fail_once("dump", "new"))
        [message] = steps.received(scene)
        [entry] = message.data["Ongoing" if has_old_item else "Began"]
        assert entry["Id"] == run
        assert "slimjobs retry" in message.message.text


def test_comparison_begins_again_if_the_node_was_held_up(steps):
    def failed():
        scene = AlertScene(PLANS[:1], JOBS)
        scene.fail_once()
        return scene

    for scene in steps.at_each(failed):
        now = scene.world.now
        scene.world.now = replace(now, wall_ms=now.wall_ms + 1000 * HOUR, monotonic_ns=now.monotonic_ns + HOUR * 10**9)
        assert summaries(steps.received(scene)) == [{"Began": [FAILED]}]
        assert scene.state.faults.written_at >= now.wall_ms + 1000 * HOUR
