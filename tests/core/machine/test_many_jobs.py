"""With thousands of jobs, no read may grow faster than their number, or examine them all in one step."""

from functools import partial

import pytest
from msgspec.structs import replace

from slimjobs.core.decide.commands import PausePool
from slimjobs.core.machine.requests.queries import ShowAttention, ShowGauges, ShowStatus
from slimjobs.core.machine.stepping import StepBudget, at_once
from slimjobs.eventlog.events.definitions import Visibility
from slimjobs.eventlog.events.queues import PoolPaused
from slimjobs.projections.runs.estimates import MIN_DURATIONS
from tests.core.machine.support.alert_scene import AlertScene, many_jobs
from tests.core.machine.support.turns import longest_turn
from tests.core.machine.support.warning_scene import with_successes
from tests.core.machine.support.work_scene import DAY, HOUR, JOB, MINUTE, Scene, plan
from tests.support.work import lines_of

pytestmark = pytest.mark.slow

SMALL = 60
LARGE = 240
ONE_SLOT = (("all", 1),)
QUERIES = [ShowStatus(True), ShowStatus(False), ShowGauges(True), ShowAttention((), (), internal=True)]


def all_queued(size):
    """All schedules have fired at once, and wait for one slot. The last job has a deadline, and gets a forecast."""
    jobs = many_jobs(size) | {"report": replace(JOB, done_by="06:00")}
    scene = with_successes(Scene(jobs=jobs, pools=ONE_SLOT), {"report": MINUTE})
    scene.declare({job: [plan("0 1 * * *")] for job in jobs})
    scene.wait(HOUR + MINUTE)
    assert len(scene.state.queued) == size
    scene.entries()  # this caches the node's problems, and imports the forecast
    return scene


@pytest.fixture(scope="module")
def scenes():
    return all_queued(SMALL), all_queued(LARGE)


def steps_of(scene, query, visits):
    return scene.world.machine.read_in_steps(query, 0, scene.world.now, StepBudget(visits))


def lines_per_step(scene, query):
    number = len(list(steps_of(scene, query, visits=10))) + 1
    steps = steps_of(scene, query, visits=10)
    return [lines_of(partial(next, steps, None)) for _ in range(number)]


@pytest.mark.parametrize("query", QUERIES, ids=repr)
def test_read_grows_no_faster_than_the_jobs(scenes, query):
    small, large = (sum(lines_per_step(scene, query)) for scene in scenes)
    assert large < 1.2 * small * LARGE / SMALL


@pytest.mark.parametrize("query", QUERIES, ids=repr)
def test_no_step_examines_all_jobs(scenes, query):
    """A step may filter them by a field, which takes a few lines for each. Examining one takes hundreds."""
    small, large = (max(lines_per_step(scene, query)) for scene in scenes)
    assert (large - small) / (LARGE - SMALL) < 30


def lines_of_status_in_a_paused_pool(size):
    """Every job has a usual duration and a queued run. The pool has room for all, so each start is estimated."""
    scene = Scene(jobs=many_jobs(size), pools=(("all", size),))
    for job in many_jobs(size):
        for _ in range(MIN_DURATIONS):
            scene.succeed(scene.trigger(job=job))
    scene.send(PausePool(PoolPaused("all", scene.world.now.wall_ms + 1000 * HOUR, "")))
    for job in many_jobs(size):
        scene.trigger(job=job)
    status = at_once(steps_of(scene, ShowStatus(True), visits=10))
    assert len([row for each in status.definitions for row in each.queue if row.estimated_start_timestamp]) == size
    return sum(lines_per_step(scene, ShowStatus(True)))


def test_estimates_in_a_large_pool_grow_no_faster_than_the_jobs():
    assert lines_of_status_in_a_paused_pool(60) < 1.1 * 4 * lines_of_status_in_a_paused_pool(15)


def test_status_has_every_job_that_existed_when_it_began():
    """Otherwise a page would be shorter than its limit, and look like the last one."""
    scene = Scene(jobs=many_jobs(3))
    steps = steps_of(scene, ShowStatus(True, after="job", limit=3), visits=1)
    next(steps)
    scene.jobs = {"job-0": JOB, "job-2": JOB, "new": JOB}
    scene.declare({})
    shown = {each.name: each.is_removed for each in at_once(steps).definitions}
    assert shown == {"job-0": False, "job-1": True, "job-2": False}


def test_status_hides_the_runs_of_a_job_that_becomes_private_between_steps():
    scene = Scene(jobs=many_jobs(2))
    steps = steps_of(scene, ShowStatus(False), visits=1)
    next(steps)
    scene.jobs = {"job-0": JOB, "job-1": replace(JOB, visibility=Visibility.PRIVATE)}
    scene.declare({"job-1": [plan("0 1 * * *")]})
    scene.trigger(job="job-1")
    scene.trigger(job="job-1")
    last = at_once(steps).definitions[-1]
    assert last.name == "job-1"
    assert (last.active, last.queue, last.schedules, last.occupied, last.queued) == ((), (), (), 0, 0)


def test_gauges_outlast_the_removal_of_jobs_between_steps():
    scene = Scene({job: [plan("0 1 * * *")] for job in many_jobs(3)}, many_jobs(3))
    steps = steps_of(scene, ShowGauges(True), visits=1)
    next(steps)
    scene.jobs = {"job-0": JOB, "new": JOB}
    scene.declare({"new": [plan("0 1 * * *")]})
    assert at_once(steps).schedules == 1


def longest_turn_before_a_checkpoint(size):
    """Every job's run has become late while nothing was logged. The leader searches for that, to write a checkpoint."""
    scene = AlertScene((), many_jobs(size), ONE_SLOT, webhooks=())
    for job in many_jobs(size):
        scene.trigger(job=job)
    scene.wait(HOUR)
    index = scene.state.index
    first, _ = longest_turn(scene, 2 * DAY)  # the idle node does not wake before the end of this time
    others, _ = longest_turn(scene, 10)
    assert scene.state.index > index
    return max(first, others)


def test_search_for_late_work_before_a_checkpoint_takes_several_turns():
    growth = longest_turn_before_a_checkpoint(400) - longest_turn_before_a_checkpoint(200)
    assert growth / 200 < 30


def lines_of_new_schedules(size):
    """Each has other times, whose first instant takes a search."""
    scene = Scene(jobs=many_jobs(size))
    schedules = {job: [plan(f"{number % 60} {1 + number // 60} * * *")] for number, job in enumerate(scene.jobs)}
    return lines_of(partial(scene.declare, schedules))


def test_configuration_with_new_schedules_grows_no_faster_than_they_do():
    assert lines_of_new_schedules(600) < 1.05 * 10 * lines_of_new_schedules(60)
