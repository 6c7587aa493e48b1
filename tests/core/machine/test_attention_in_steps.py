"""The list of what needs attention and the count of faults are read in short steps, while the state changes."""

from functools import partial
from itertools import count

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.core.machine.requests.queries import SearchSchedules, ShowAttention, ShowGauges
from slimjobs.core.machine.stepping import StepBudget, at_once
from slimjobs.eventlog.events.definitions import Visibility
from slimjobs.eventlog.events.queues import QueuePaused
from tests.core.machine.support.work_scene import DAY, HOUR, JOB, Scene, plan
from tests.support.work import lines_of

LIST = ShowAttention((), (), internal=True)
GAUGES = ShowGauges(True)
OWING = SearchSchedules(True, None, None, "", owing=True, offset=0, limit=1)


def plans(size, expression="0 1 15 * *"):
    return [plan(expression, str(number)) for number in range(size)]


def fail_all(scene):
    while scene.state.active:
        scene.fail(next(iter(scene.state.active)))


def failed(size, job=JOB):
    scene = Scene(plans(size), {"dump": job})
    scene.wait(HOUR)
    fail_all(scene)
    scene.wait(2 * DAY)
    return scene


def overdue(size):
    return failed(size, replace(JOB, expect_success_seconds=DAY))


def skipped(size):
    scene = Scene(plans(size))
    scene.outage(DAY)
    return scene


def late(size):
    """One run hangs, and each schedule has a backlog behind it."""
    scene = Scene(plans(size, "0 1,2 15 * *"))
    scene.wait(3 * DAY)
    return scene


def past_deadline(size):
    """A scheduled run and a triggered one have failed, one runs, and the others are queued."""
    scene = Scene(plans(size), {"dump": replace(JOB, done_by="06:00")})
    scene.fail(scene.trigger("failed"))
    scene.wait(HOUR)
    scene.fail()
    for number in range(size):
        scene.trigger("triggered", str(number))
    scene.wait(6 * HOUR)
    return scene


def succeed_all(scene):
    while scene.active():
        scene.succeed()


def pause(scene):
    scene.send(commands.RestrictQueue(QueuePaused("dump")))


def dismiss(scene):
    scene.send(commands.DismissJob("dump", True))


def remove_first_schedule(scene):
    scene.declare(scene.schedules["dump"][1:])


def edit_schedules(scene):
    """Each gets a new id, and keeps what it owes."""
    scene.declare([replace(each, expression="0 5 15 * *") for each in scene.schedules["dump"]])


def remove_job(scene):
    scene.jobs = {"other": JOB}
    scene.declare({})
    fail_all(scene)
    scene.wait(2 * DAY)


def make_private(scene):
    scene.jobs = {"dump": replace(JOB, visibility=Visibility.PRIVATE)}
    scene.declare(scene.schedules)


INCIDENTS = [late, failed, skipped, overdue, past_deadline]
CHANGES = [fail_all, succeed_all, pause, dismiss, remove_first_schedule, edit_schedules, remove_job]


def steps_of(scene, query, visits=1):
    return scene.world.machine.read_in_steps(query, 0, scene.world.now, StepBudget(visits))


def has_more(steps):
    return next(steps, "ended") is None


def lines_per_step(scene, query):
    scene.entries()  # this caches the node's problems, which are not read in steps
    number = len(list(steps_of(scene, query, visits=4))) + 1
    steps = steps_of(scene, query, visits=4)
    return [lines_of(partial(has_more, steps)) for _ in range(number)]


def interrupted(incident, query, change):
    """For each step, the scene and the result of a read that the change interrupts after that step."""
    for taken in count(1):
        scene = incident(2)
        steps = steps_of(scene, query)
        if not all(has_more(steps) for _ in range(taken)):
            assert taken > 2
            return
        change(scene)
        yield scene, at_once(steps)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("incident", INCIDENTS)
def test_no_step_examines_all_schedules(incident):
    """A step may filter them by a field, which takes a few lines for each. Examining one takes dozens."""
    small = incident(10)
    large = incident(50)
    for query in (LIST, GAUGES):
        growth = max(lines_per_step(large, query)) - max(lines_per_step(small, query))
        assert growth / 40 < 10


def test_owing_schedules_are_summed_up_in_steps_after_the_page():
    _, *small = lines_per_step(skipped(12), OWING)
    _, *large = lines_per_step(skipped(40), OWING)
    assert max(large) < 1.2 * max(small)


@pytest.mark.parametrize("incident", INCIDENTS)
def test_steps_do_not_change_the_result(incident):
    scene = incident(3)
    assert scene.faults()
    assert at_once(steps_of(scene, LIST)).entries == scene.entries()
    assert at_once(steps_of(scene, GAUGES)).faults == scene.metric()


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("change", CHANGES)
@pytest.mark.parametrize("incident", INCIDENTS)
def test_change_between_any_steps_does_not_hide_that_there_is_a_fault(incident, change):
    for scene, listed in interrupted(incident, LIST, change):
        assert any(each.is_fault for each in listed.entries) or not scene.faults()
    for scene, gauges in interrupted(incident, GAUGES, change):
        assert gauges.faults or not scene.metric()


def test_job_that_becomes_private_between_steps_is_hidden_from_an_external_caller():
    query = ShowAttention((), (), internal=False)
    assert at_once(steps_of(skipped(2), query)).entries
    for _, listed in interrupted(skipped, query, make_private):
        assert listed.entries == ()


def test_read_ends_although_the_state_changes_after_every_step():
    scene = Scene(plans(3))
    undisturbed = len(list(steps_of(scene, LIST)))
    for taken, _ in enumerate(steps_of(scene, LIST), 1):
        scene.succeed(scene.trigger())
        assert taken <= 2 * undisturbed
