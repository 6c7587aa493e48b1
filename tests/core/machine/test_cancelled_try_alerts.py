"""If a caller with a role cancels a try, the earlier tries are no fault. Other runs' failures stay as they were."""

from itertools import permutations
from random import Random

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.eventlog.events.definitions import Requeue
from slimjobs.eventlog.events.runs import run_id_text
from tests.core.machine.support.alert_scene import AlertScene, summaries
from tests.core.machine.support.work_scene import DAY, HOUR, JOB, MINUTE, Scene, plan

FAILED = ("RunFailed", "dump")
JOBS = {"dump": replace(JOB, requeue=Requeue(2, 600), number_parallel_job=30), "all": replace(JOB, group_of=("dump",))}
STOPS = {
    "cancel": lambda job, run, has_role: commands.CancelRun(run, has_role),
    "delete": commands.DeleteRun,
    "bulk cancel": lambda job, run, _: commands.EndRuns((run,), delete=False, keep_slots=False),
    "bulk delete": lambda job, run, _: commands.EndRuns((run,), delete=True, keep_slots=False),
}


def fail_for_good(scene):
    scene.fail_once("dump", "broken")
    for _ in range(2):
        scene.wait(30 * MINUTE)
        run = scene.fail()
    return run_id_text(run)


def subjects(scene):
    return [each.subject for each in scene.entries() if each.is_fault]


@pytest.mark.slow_after(3)
@pytest.mark.parametrize("stop", STOPS)
@pytest.mark.parametrize("seconds", [2 * MINUTE, 30 * MINUTE], ids=["waiting", "running"])
@pytest.mark.parametrize("is_scheduled", [False, True])
def test_stopped_try_causes_no_fault(stop, seconds, is_scheduled):
    scene = AlertScene([plan("1 0 15 * *")] * is_scheduled, JOBS)
    if not is_scheduled:
        scene.trigger()
    for wait in (30 * MINUTE, seconds):
        scene.fail()
        assert scene.wait(wait) == []
    [run] = (*scene.state.queued, *scene.active())
    scene.send(STOPS[stop]("dump", run, True))
    assert (scene.faults(), scene.wait(DAY + HOUR)) == ([], [])


@pytest.mark.parametrize("stop", ["cancel", "delete"])
@pytest.mark.parametrize("seconds", [1, 30 * MINUTE], ids=["waiting", "running"])
@pytest.mark.parametrize(
    ("job", "has_role", "expected"),
    [("dump", True, []), ("dump", False, [FAILED]), ("all", True, []), ("all", False, [])],
)
def test_only_a_role_excuses_the_tries_of_a_run_that_is_no_item_of_a_group(stop, seconds, job, has_role, expected):
    scene = AlertScene(jobs=JOBS)
    run = scene.trigger(job=job, internal=False)
    scene.fail()
    scene.wait(seconds)
    scene.send(STOPS[stop](job, run, has_role))
    assert (summaries(scene.wait(HOUR)), scene.faults()) == ([{"Began": [each]} for each in expected], expected)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("order", [*permutations(range(3)), range(20), range(19, -1, -1)])
def test_failure_of_another_customer_stays(order):
    scene = AlertScene(jobs=JOBS)
    broken = fail_for_good(scene)
    assert summaries(scene.wait(MINUTE)) == [{"Began": [FAILED]}]
    runs = [scene.fail_once("dump", str(each)) for each in order]
    scene.outage(5)
    for number in order:
        scene.send(commands.CancelRun(runs[number], True))
    [reminder] = scene.wait(DAY)
    assert (subjects(scene), reminder.data["Ongoing"][0]["Id"]) == ([broken], broken)


def test_cancellation_does_not_bring_back_a_dismissed_failure():
    scene = AlertScene(jobs=JOBS)
    fail_for_good(scene)
    run = scene.fail_once()
    scene.send(commands.DismissJob("dump", True))
    scene.send(commands.CancelRun(run, True))
    assert scene.faults() == []


@pytest.mark.slow_after(3)
@pytest.mark.parametrize("seed", range(10))
def test_list_is_as_if_the_cancelled_runs_had_never_run(seed):
    scene, random = Scene(jobs=JOBS), Random(seed)
    started = [scene.trigger(str(number), internal=number % 2 == 0) for number in range(6)]
    running, waiting, latest = random.sample(started, 6), [], []
    while running or waiting:
        if running and (not waiting or random.random() < 0.6):
            waiting.append(scene.fail(running.pop()))
        else:
            run = waiting.pop(random.randrange(len(waiting)))
            has_role = started.index(run) % 2 == 0 or random.random() < 0.5
            scene.wait(1)
            scene.send(commands.CancelRun(run, has_role))
            if not has_role:
                latest = [run_id_text(run)]
        assert subjects(scene) == latest
