"""After an edit from `Allow` to `Forbid` or `Replace`, the policy counts the schedule's own unfinished runs."""

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy, ScheduleFired
from tests.core.machine.support.subscriptions import events, report, subscribe
from tests.core.machine.support.work_scene import DAY, HOUR, JOB, Scene

WIDE = replace(JOB, number_parallel_job=2)
FORBID = report(concurrency=ConcurrencyPolicy.FORBID)


def dismiss(scene):
    scene.send(commands.DismissJob("dump", internal=True))


def later_success(scene):
    scene.wait(DAY)
    scene.succeed(scene.active()[1])


def success_by_hand(scene):
    scene.succeed(scene.trigger("acme"))


def later_start(scene):
    subscribe(scene, report(not_before="2023-11-16"))


def earlier_end(scene):
    subscribe(scene, report(not_after="2023-11-14"))


def with_active_run(declared=(), **settings):
    scene = Scene(declared, {"dump": WIDE}, **settings)
    if not declared:
        subscribe(scene, report())
    scene.wait(10 * HOUR)
    (run,) = scene.active()
    return scene, run


@pytest.mark.parametrize("excuse", [dismiss, later_success, success_by_hand, later_start, earlier_end])
def test_forbid_waits_for_a_run_whose_success_is_no_longer_needed(excuse):
    scene, run = with_active_run()
    excuse(scene)
    subscribe(scene, FORBID)
    scene.wait(DAY)
    assert scene.active() == [run]


def test_replace_replaces_a_dismissed_run():
    scene, run = with_active_run()
    dismiss(scene)
    subscribe(scene, report(concurrency=ConcurrencyPolicy.REPLACE))
    scene.wait(DAY)
    assert events(scene, ScheduleFired)[-1].replaced == (run,)


def test_failure_of_a_run_whose_time_is_settled_is_not_owed():
    scene, run = with_active_run()
    later_success(scene)
    scene.fail(run)
    assert scene.state.owed.by_id == {}


def test_declared_schedule_waits_for_the_run_of_its_predecessor():
    scene, run = with_active_run([report()])
    scene.declare([FORBID])
    scene.wait(DAY)
    assert scene.active() == [run]
