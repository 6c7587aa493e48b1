"""Which unnamed ends and prompt returns the simulator's receiver accepts, in the messages of a real machine."""

import msgspec
import pytest
from msgspec.structs import replace

from slimjobs.core.machine.alerts import known_faults
from tests.core.machine.support.alert_scene import AlertScene
from tests.core.machine.support.requests import records_of
from tests.core.machine.support.work_scene import HOUR, JOB, MINUTE, plan
from tests.simulation.checkers.invariants import CheckCounter
from tests.simulation.checkers.prompt_returns import PromptReturns
from tests.simulation.checkers.schedule_checker import ScheduleChecker
from tests.simulation.fault_receiver import FaultReceiver

HOURLY = plan("10 * * * *", "hourly")
NIGHTLY = plan("20 0 * * *", "nightly")
EVENING = plan("0 20 * * *", "evening")


def payloads_of(received):
    return [msgspec.to_builtins(each.message.payload) for each in received]


def broken_rules(scene, payloads):
    checker = ScheduleChecker(CheckCounter())
    returns = PromptReturns(checker)
    for record in records_of(scene.world.disk.history.values()):
        checker.read(record)
        returns.read(record)
    receiver = FaultReceiver(may_return_at_once=returns.allows)
    return [rule for each in payloads for rule in receiver.receive(each)]


def fail_and_recover(scene):
    """Returns the two messages. It is 00:06 afterwards."""
    scene.fail_once()
    [began] = scene.wait(2 * MINUTE)
    scene.succeed_once()
    [ended] = scene.wait(2 * MINUTE)
    return payloads_of([began, ended])


def fail_after(scene, minutes):
    received = scene.wait(minutes * MINUTE)
    scene.fail()
    return payloads_of(received + scene.wait(MINUTE))


def test_end_of_a_lone_failure_must_be_named():
    scene = AlertScene()
    began, ended = fail_and_recover(scene)
    assert broken_rules(scene, [began, ended]) == []
    ended["data"]["Ended"] = []
    assert "1 ends are not named" in broken_rules(scene, [began, ended])[0]


def test_failure_of_the_rare_schedule_may_return_at_once():
    scene = AlertScene([plan("50 * * * *"), NIGHTLY])
    payloads = fail_and_recover(scene)
    [returned] = fail_after(scene, minutes=15)
    assert broken_rules(scene, [*payloads, returned]) == []


def test_failure_of_an_hourly_schedule_with_catch_up_may_return_at_once():
    scene = AlertScene([HOURLY], {"dump": replace(JOB, catch_up_seconds=HOUR)})
    payloads = fail_and_recover(scene)
    [returned] = fail_after(scene, minutes=5)
    assert broken_rules(scene, [*payloads, returned]) == []


def test_failure_of_a_rare_follow_up_may_return_at_once():
    scene = AlertScene({"starter": [NIGHTLY]}, {"starter": replace(JOB, on_success=("dump",)), "dump": JOB})
    payloads = fail_and_recover(scene)
    scene.wait(15 * MINUTE)
    scene.succeed(job="starter")
    [returned] = fail_after(scene, minutes=1)
    assert broken_rules(scene, [*payloads, returned]) == []


def test_failure_of_the_hourly_schedule_is_held_back_beside_a_rare_one():
    scene = AlertScene([HOURLY, EVENING])
    payloads = fail_and_recover(scene) + fail_after(scene, minutes=5)
    assert len(payloads) == 2
    assert broken_rules(scene, payloads) == []


@pytest.mark.parametrize("is_triggered", [False, True])
def test_rare_schedule_that_has_not_failed_is_no_excuse(monkeypatch, is_triggered):
    monkeypatch.setattr(known_faults, "hold_ms", lambda *_: 0)
    scene = AlertScene([EVENING] if is_triggered else [HOURLY, EVENING])
    payloads = fail_and_recover(scene)
    if is_triggered:
        scene.trigger()
    [rule] = broken_rules(scene, payloads + fail_after(scene, minutes=5))
    assert "after its end" in rule
